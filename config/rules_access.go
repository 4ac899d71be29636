package config

const (
	alwaysLookedFor = "login.config is always looked for"

	otherUsers = "users are elements of <users>: want authenticationUser"
)

// accessElements are the elements that are known of logins and permissions.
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
		pathPermission + "/destination": refused("write the pattern as attribute queue or topic"),
		pathTemporary:                   honoured((*loader).permission),

		pathPermissions + "/authorizationEntries":              group(),
		pathPermissions + "/defaultEntry":                      group(),
		pathPermissions + "/tempDestinationAuthorizationEntry": group(),
		pathDirectory: honoured((*loader).ldapAuthorizationMap),
		pathAuthorization + "/map/lDAPAuthorizationMap":   refused("want cachedLDAPAuthorizationMap"),
		pathAuthorization + "/map/simpleAuthorizationMap": refused("want authorizationMap"),
	}
}

// accessAttributes are the attributes that are known of them and not keys.
var accessAttributes = map[string]rule{
	pathJaas + "@discoverLoginConfig":         ignored(alwaysLookedFor),
	pathCertificates + "@discoverLoginConfig": ignored(alwaysLookedFor),
	pathDual + "@discoverLoginConfig":         ignored(alwaysLookedFor),

	pathDirectory + "@authentication": ignored("it is always simple: a name and a password"),

	pathPermission + "@queue":     {verdict: Honoured},
	pathPermission + "@topic":     {verdict: Honoured},
	pathPermission + "@tempQueue": ignored("tempDestinationAuthorizationEntry says who may use temporary destinations, in ActiveMQ too"),
	pathPermission + "@tempTopic": ignored("tempDestinationAuthorizationEntry says who may use temporary destinations, in ActiveMQ too"),
}
