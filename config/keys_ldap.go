package config

import (
	"strings"
	"time"
)

const pathDirectory = pathAuthorization + "/map/cachedLDAPAuthorizationMap"

// directoryKeys say where a directory has the permissions.
var ldapKeys = []Key{
	{Name: "directory.connectionURL", XML: []string{pathDirectory + "@connectionURL"},
		Type: "text", Default: "ldap://localhost:1024", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.ConnectionURL }),
		Doc: "Address of the directory, or several with blanks between, as `ldap://HOST` or `ldaps://HOST`."},
	{Name: "directory.connectionUsername", XML: []string{pathDirectory + "@connectionUsername"},
		Type: "text", Default: "uid=admin,ou=system", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.ConnectionUsername }),
		Doc: "The name in the directory that asks it."},
	{Name: "directory.connectionPassword", XML: []string{pathDirectory + "@connectionPassword"}, Secret: true,
		Type: "text", Default: "secret", Since: version02, set: verbatim(func(t *target) *string { return &t.access.ldap.ConnectionPassword }),
		Doc: "Its password."},
	{Name: "directory.connectionProtocol", XML: []string{pathDirectory + "@connectionProtocol"},
		Type: "text", Default: "s", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.ConnectionProtocol }),
		Doc: "`ssl` makes every address one of `ldaps`."},
	{Name: "directory.queueSearchBase", XML: []string{pathDirectory + "@queueSearchBase"},
		Type: "text", Default: "ou=Queue,ou=Destination,ou=ActiveMQ,ou=system", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.QueueSearchBase }),
		Doc: "Below it is an entry for each queue or pattern, and below that one for each right. `$` stands for `>`."},
	{Name: "directory.topicSearchBase", XML: []string{pathDirectory + "@topicSearchBase"},
		Type: "text", Default: "ou=Topic,ou=Destination,ou=ActiveMQ,ou=system", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.TopicSearchBase }),
		Doc: "The same for topics."},
	{Name: "directory.tempSearchBase", XML: []string{pathDirectory + "@tempSearchBase"},
		Type: "text", Default: "ou=Temp,ou=Destination,ou=ActiveMQ,ou=system", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.TempSearchBase }),
		Doc: "Below it are the entries for the rights to temporary destinations. Without them they are everybody's."},
	{Name: "directory.adminPermissionGroupSearchFilter", XML: []string{pathDirectory + "@adminPermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Admin)", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.AdminPermissionGroupSearchFilter }),
		Doc: "Finds the entries whose members may create and delete."},
	{Name: "directory.readPermissionGroupSearchFilter", XML: []string{pathDirectory + "@readPermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Read)", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.ReadPermissionGroupSearchFilter }),
		Doc: "Finds the entries whose members may subscribe and browse."},
	{Name: "directory.writePermissionGroupSearchFilter", XML: []string{pathDirectory + "@writePermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Write)", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.WritePermissionGroupSearchFilter }),
		Doc: "Finds the entries whose members may send."},
	{Name: "directory.permissionGroupMemberAttribute", XML: []string{pathDirectory + "@permissionGroupMemberAttribute"},
		Type: "text", Default: "member", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.PermissionGroupMemberAttribute }),
		Doc: "The attribute of such an entry that names its members."},
	{Name: "directory.legacyGroupMapping", XML: []string{pathDirectory + "@legacyGroupMapping"},
		Type: "true or false", Default: "true", Since: version02, set: boolean(func(t *target) *bool { return &t.access.ldap.LegacyGroupMapping }),
		Doc: "Whether members are groups whose names are written as `cn=NAME`. Else each member is looked up, and may be a user as well."},
	{Name: "directory.groupObjectClass", XML: []string{pathDirectory + "@groupObjectClass"},
		Type: "text", Default: "groupOfNames", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.GroupObjectClass }),
		Doc: "What makes a member a group, where they are looked up."},
	{Name: "directory.userObjectClass", XML: []string{pathDirectory + "@userObjectClass"},
		Type: "text", Default: "person", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.UserObjectClass }),
		Doc: "What makes it a user."},
	{Name: "directory.groupNameAttribute", XML: []string{pathDirectory + "@groupNameAttribute"},
		Type: "text", Default: "cn", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.GroupNameAttribute }),
		Doc: "The attribute with the name of a group."},
	{Name: "directory.userNameAttribute", XML: []string{pathDirectory + "@userNameAttribute"},
		Type: "text", Default: "uid", Since: version02, set: text(func(t *target) *string { return &t.access.ldap.UserNameAttribute }),
		Doc: "The attribute with the name of a user."},
	{Name: "directory.refreshInterval", XML: []string{pathDirectory + "@refreshInterval"},
		Type: "duration", Default: "-1", Since: version02, set: setRefresh,
		Doc: "How often the permissions are read again. `-1` is every ten seconds."},
	{Name: "directory.refreshDisabled", XML: []string{pathDirectory + "@refreshDisabled"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.access.ldap.RefreshDisabled }),
		Doc: "Whether they are read at the start alone."},
}

// setRefresh takes -1 for changes that show soon.
func setRefresh(t *target, s string) (string, error) {
	field := &t.access.ldap.RefreshInterval
	if strings.TrimSpace(s) == "-1" {
		*field = -1
		return "", nil
	}
	return duration(func(*target) *time.Duration { return field }, 0, 365*24*time.Hour)(t, s)
}
