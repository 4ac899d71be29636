package config

const (
	alwaysLookedFor = "login.config is always searched for"

	otherUsers = "define users as <authenticationUser> elements in <users>"
)

// accessElements returns the rules for the authentication and authorization elements.
func accessElements() map[string]rule {
	return map[string]rule{
		pathUsers:                       {silent: true, enter: (*loader).users},
		pathUsers + "/users":            group(),
		pathUser:                        honoured((*loader).authenticationUser),
		pathUsers + "/userPasswords":    refused(otherUsers),
		pathUsers + "/userGroups":       refused(otherUsers),
		pathJaas:                        {silent: true, enter: (*loader).jaas},
		pathCertificates:                {silent: true, enter: (*loader).jaas},
		pathDual:                        {silent: true, enter: (*loader).jaas},
		pathAuthorization:               {silent: true, enter: (*loader).authorization},
		pathAuthorization + "/map":      group(),
		pathPermissions:                 group(),
		pathPermission:                  honoured((*loader).permission),
		pathPermission + "/destination": refused("write the pattern in the queue or topic attribute"),
		pathTemporary:                   honoured((*loader).permission),

		pathPermissions + "/authorizationEntries":              group(),
		pathPermissions + "/defaultEntry":                      group(),
		pathPermissions + "/tempDestinationAuthorizationEntry": honoured((*loader).temporaryPermissions),
		pathPlugins + "/wildcardAuthorizationPlugin": refused("not supported, so users could use the wildcards and lists that it forbids. " +
			"Remove it, and limit each user with authorizationPlugin, whose permissions apply to every destination that a wildcard or a list reaches"),

		pathDirectory: honoured((*loader).ldapAuthorizationMap),
		pathAuthorization + "/map/lDAPAuthorizationMap":   refused("not supported: use cachedLDAPAuthorizationMap"),
		pathAuthorization + "/map/simpleAuthorizationMap": refused("not supported: use authorizationMap"),
	}
}

// accessAttributes holds the rules for the authentication and authorization attributes that are not
// keys.
var accessAttributes = map[string]rule{
	pathJaas + "@discoverLoginConfig":         ignored(alwaysLookedFor),
	pathCertificates + "@discoverLoginConfig": ignored(alwaysLookedFor),
	pathDual + "@discoverLoginConfig":         ignored(alwaysLookedFor),

	pathBroker + "@connectionTakeoverSameUserOnly":                  mapped("with logins, only the same user can replace a connection"),
	pathBroker + "@invalidConnectionUserIdTakeoverStatisticEnabled": ignored(noStatistic),
	pathBroker + "@scopeXaTransactionsByUser": {verdict: Refused, unless: []string{"false"},
		reason: "another user can complete a prepared transaction if that user has the permissions for all its operations: remove this attribute, and restrict the permissions"},

	pathDirectory + "@authentication": ignored("simple authentication with a name and a password is always used"),

	pathPermission + "@queue":     {verdict: Honoured},
	pathPermission + "@topic":     {verdict: Honoured},
	pathPermission + "@tempQueue": ignored("tempDestinationAuthorizationEntry controls access to temporary destinations, as in ActiveMQ"),
	pathPermission + "@tempTopic": ignored("tempDestinationAuthorizationEntry controls access to temporary destinations, as in ActiveMQ"),
}
