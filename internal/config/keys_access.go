package config

import (
	"fmt"

	"github.com/quorate/quorate/internal/security/access"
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

// accessKeys are the attributes of the authentication and authorization plugins.
var accessKeys = []Key{
	{Name: "login.anonymousAccessAllowed", XML: []string{pathUsers + "@anonymousAccessAllowed"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.access.anonymous }),
		Doc: "Whether clients may connect without a user name and password."},
	{Name: "login.anonymousUser", XML: []string{pathUsers + "@anonymousUser"},
		Type: "text", Default: "anonymous", set: verbatim(func(t *target) *string { return &t.access.user }),
		Doc: "User name assigned to anonymous clients."},
	{Name: "login.anonymousGroup", XML: []string{pathUsers + "@anonymousGroup"},
		Type: "text", Default: "anonymous", set: verbatim(func(t *target) *string { return &t.access.group }),
		Doc: "Group assigned to anonymous clients."},
	{Name: "login.configuration", XML: []string{pathJaas + "@configuration", pathCertificates + "@configuration", pathDual + "@configuration"},
		Type: "text", Default: "activemq-domain", set: text(func(t *target) *string { return &t.access.realm }),
		Doc: "Entry of `login.config` whose login modules authenticate clients. `-Djava.security.auth.login.config` names the file. The default is `login.config` in the configuration directory."},
	{Name: "login.sslConfiguration", XML: []string{pathDual + "@sslConfiguration"},
		Type: "text", Default: "activemq-ssl-domain", set: text(func(t *target) *string { return &t.access.sslRealm }),
		Doc: "Entry of `login.config` for TLS connections. Its login modules receive the client certificate and no password."},

	{Name: "user.username", XML: []string{pathUser + "@username"},
		Type: "text", Without: "required", set: verbatim(func(t *target) *string { return &t.account.name }),
		Doc: "Name of the user."},
	{Name: "user.password", XML: []string{pathUser + "@password"}, Secret: true,
		Type: "text", Without: "the user cannot log in", set: setPassword,
		Doc: "Password of the user. Spaces are part of the password."},
	{Name: "user.groups", XML: []string{pathUser + "@groups"},
		Type: "list", Without: "none: the user has no permissions, not even those granted to `*`", set: text(func(t *target) *string { return &t.account.groups }),
		Doc: "Groups that the user belongs to."},

	{Name: "permission.read", XML: []string{pathPermission + "@read", pathTemporary + "@read"},
		Type: "list", Without: "no group", set: groups(func(t *target) *[]string { return &t.permission.Read }),
		Doc: "Groups that may subscribe and browse. In all three lists, `*` means every group."},
	{Name: "permission.write", XML: []string{pathPermission + "@write", pathTemporary + "@write"},
		Type: "list", Without: "no group", set: groups(func(t *target) *[]string { return &t.permission.Write }),
		Doc: "Groups that may send."},
	{Name: "permission.admin", XML: []string{pathPermission + "@admin", pathTemporary + "@admin"},
		Type: "list", Without: "no group", set: groups(func(t *target) *[]string { return &t.permission.Admin }),
		Doc: "Groups that may create and delete destinations. This includes creating a destination by using it for the first time."},
	{Name: "permission.groupClass", XML: []string{pathPermissions + "@groupClass", pathDirectory + "@groupClass", pathPermission + "@groupClass", pathTemporary + "@groupClass"},
		Type: "text", Default: groupClass, set: setGroupClass,
		Doc: "Java class of the principals that the entries name. Only groups are supported."},
}

const groupClass = "org.apache.activemq.jaas.GroupPrincipal"

// verbatim is a text setter that keeps surrounding spaces, which are significant in credentials.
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
		return "", fmt.Errorf("permissions can be granted only to groups: expected %s", groupClass)
	}
	return "", nil
}
