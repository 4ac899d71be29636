package config

import (
	"fmt"

	"github.com/quorate/quorate/access"
)

// Element paths of logins and permissions.
const (
	pathUsers         = pathPlugins + "/simpleAuthenticationPlugin"
	pathUser          = pathUsers + "/users/authenticationUser"
	pathJaas          = pathPlugins + "/jaasAuthenticationPlugin"
	pathCertificates  = pathPlugins + "/jaasCertificateAuthenticationPlugin"
	pathDual          = pathPlugins + "/jaasDualAuthenticationPlugin"
	pathAuthorization = pathPlugins + "/authorizationPlugin"
	pathPermissions   = pathAuthorization + "/map/authorizationMap"
	pathPermission    = pathPermissions + "/authorizationEntries/authorizationEntry"
	pathTemporary     = pathPermissions + "/tempDestinationAuthorizationEntry/tempDestinationAuthorizationEntry"

	pathDefaultPermission = pathPermissions + "/defaultEntry/authorizationEntry" // looked up as pathPermission
)

// accessKeys are attributes of the plugins that let clients in.
var accessKeys = []Key{
	{Name: "login.anonymousAccessAllowed", XML: []string{pathUsers + "@anonymousAccessAllowed"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.access.anonymous }),
		Doc: "Whether clients get in that give neither a user nor a password."},
	{Name: "login.anonymousUser", XML: []string{pathUsers + "@anonymousUser"},
		Type: "text", Default: "anonymous", Since: version02, set: verbatim(func(t *target) *string { return &t.access.user }),
		Doc: "What such a client is called."},
	{Name: "login.anonymousGroup", XML: []string{pathUsers + "@anonymousGroup"},
		Type: "text", Default: "anonymous", Since: version02, set: verbatim(func(t *target) *string { return &t.access.group }),
		Doc: "The group that it is in."},
	{Name: "login.configuration", XML: []string{pathJaas + "@configuration", pathCertificates + "@configuration", pathDual + "@configuration"},
		Type: "text", Default: "activemq-domain", Since: version02, set: text(func(t *target) *string { return &t.access.realm }),
		Doc: "The entry of `login.config` whose login modules decide. The file is the one that `-Djava.security.auth.login.config` names, else `login.config` beside this one."},
	{Name: "login.sslConfiguration", XML: []string{pathDual + "@sslConfiguration"},
		Type: "text", Default: "activemq-ssl-domain", Since: version02, set: text(func(t *target) *string { return &t.access.sslRealm }),
		Doc: "The entry for connections with TLS. It is shown the certificate of the client, and no password."},

	{Name: "user.username", XML: []string{pathUser + "@username"},
		Type: "text", Without: "it has to be there", Since: version02, set: verbatim(func(t *target) *string { return &t.account.name }),
		Doc: "The name."},
	{Name: "user.password", XML: []string{pathUser + "@password"}, Secret: true,
		Type: "text", Without: "nobody gets in by that name", Since: version02, set: setPassword,
		Doc: "The password, blanks included."},
	{Name: "user.groups", XML: []string{pathUser + "@groups"},
		Type: "list", Without: "none: the user has no permission, not even those of `*`", Since: version02, set: text(func(t *target) *string { return &t.account.groups }),
		Doc: "The groups that the user is in."},

	{Name: "permission.read", XML: []string{pathPermission + "@read", pathTemporary + "@read"},
		Type: "list", Without: "nobody by this entry", Since: version02, set: groups(func(t *target) *[]string { return &t.permission.Read }),
		Doc: "Groups that may subscribe and browse. `*` is every group, here and below."},
	{Name: "permission.write", XML: []string{pathPermission + "@write", pathTemporary + "@write"},
		Type: "list", Without: "nobody by this entry", Since: version02, set: groups(func(t *target) *[]string { return &t.permission.Write }),
		Doc: "Groups that may send."},
	{Name: "permission.admin", XML: []string{pathPermission + "@admin", pathTemporary + "@admin"},
		Type: "list", Without: "nobody by this entry", Since: version02, set: groups(func(t *target) *[]string { return &t.permission.Admin }),
		Doc: "Groups that may create destinations, also by using them first, and delete them."},
	{Name: "permission.groupClass", XML: []string{pathPermissions + "@groupClass", pathDirectory + "@groupClass", pathPermission + "@groupClass", pathTemporary + "@groupClass"},
		Type: "text", Default: groupClass, Since: version02, set: setGroupClass,
		Doc: "What the names in the entries are. Only groups are supported."},
}

const groupClass = "org.apache.activemq.jaas.GroupPrincipal"

// exactly takes a text with the blanks around it, which count in a login.
func verbatim(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		*field(t) = s
		return "", nil
	}
}

func setPassword(t *target, s string) (string, error) {
	t.account.password, t.account.hasPassword = s, true
	return "", nil
}

func groups(field func(*target) *[]string) setter {
	return func(t *target, s string) (string, error) {
		*field(t) = access.Groups(s)
		return "", nil
	}
}

func setGroupClass(_ *target, s string) (string, error) {
	if s != groupClass {
		return "", fmt.Errorf("permissions belong to groups, and not to what else Java may know: want %s", groupClass)
	}
	return "", nil
}
