package config

import (
	"strings"
	"time"
)

const pathDirectory = pathAuthorization + "/map/cachedLDAPAuthorizationMap"

// ldapKeys configure the permissions that are stored on an LDAP server.
var ldapKeys = []Key{
	{Name: "directory.connectionURL", XML: []string{pathDirectory + "@connectionURL"},
		Type: "text", Default: "ldap://localhost:1024", set: text(func(t *target) *string { return &t.access.ldap.ConnectionURL }),
		Doc: "URL of the LDAP server, as `ldap://HOST` or `ldaps://HOST`. Separate several URLs with spaces."},
	{Name: "directory.connectionUsername", XML: []string{pathDirectory + "@connectionUsername"},
		Type: "text", Default: "uid=admin,ou=system", set: text(func(t *target) *string { return &t.access.ldap.ConnectionUsername }),
		Doc: "Distinguished name that the broker uses to bind to the LDAP server."},
	{Name: "directory.connectionPassword", XML: []string{pathDirectory + "@connectionPassword"}, Secret: true,
		Type: "text", Default: "secret", set: verbatim(func(t *target) *string { return &t.access.ldap.ConnectionPassword }),
		Doc: "Password for `connectionUsername`."},
	{Name: "directory.connectionProtocol", XML: []string{pathDirectory + "@connectionProtocol"},
		Type: "text", Default: "s", set: text(func(t *target) *string { return &t.access.ldap.ConnectionProtocol }),
		Doc: "With `ssl`, every URL is treated as `ldaps`."},
	{Name: "directory.queueSearchBase", XML: []string{pathDirectory + "@queueSearchBase"},
		Type: "text", Default: "ou=Queue,ou=Destination,ou=ActiveMQ,ou=system", set: text(func(t *target) *string { return &t.access.ldap.QueueSearchBase }),
		Doc: "Search base for queues. It contains one entry for each queue or pattern, and each of those contains one entry for each permission. `$` in a pattern means `>`."},
	{Name: "directory.topicSearchBase", XML: []string{pathDirectory + "@topicSearchBase"},
		Type: "text", Default: "ou=Topic,ou=Destination,ou=ActiveMQ,ou=system", set: text(func(t *target) *string { return &t.access.ldap.TopicSearchBase }),
		Doc: "Search base for topics, with the same structure as `queueSearchBase`."},
	{Name: "directory.tempSearchBase", XML: []string{pathDirectory + "@tempSearchBase"},
		Type: "text", Default: "ou=Temp,ou=Destination,ou=ActiveMQ,ou=system", set: text(func(t *target) *string { return &t.access.ldap.TempSearchBase }),
		Doc: "Search base for the permissions on temporary destinations. If it has no entries, every user may use temporary destinations."},
	{Name: "directory.adminPermissionGroupSearchFilter", XML: []string{pathDirectory + "@adminPermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Admin)", set: text(func(t *target) *string { return &t.access.ldap.AdminPermissionGroupSearchFilter }),
		Doc: "Filter for the entries whose members may create and delete destinations."},
	{Name: "directory.readPermissionGroupSearchFilter", XML: []string{pathDirectory + "@readPermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Read)", set: text(func(t *target) *string { return &t.access.ldap.ReadPermissionGroupSearchFilter }),
		Doc: "Filter for the entries whose members may subscribe and browse."},
	{Name: "directory.writePermissionGroupSearchFilter", XML: []string{pathDirectory + "@writePermissionGroupSearchFilter"},
		Type: "text", Default: "(cn=Write)", set: text(func(t *target) *string { return &t.access.ldap.WritePermissionGroupSearchFilter }),
		Doc: "Filter for the entries whose members may send."},
	{Name: "directory.permissionGroupMemberAttribute", XML: []string{pathDirectory + "@permissionGroupMemberAttribute"},
		Type: "text", Default: "member", set: text(func(t *target) *string { return &t.access.ldap.PermissionGroupMemberAttribute }),
		Doc: "Attribute of a permission entry that lists its members."},
	{Name: "directory.legacyGroupMapping", XML: []string{pathDirectory + "@legacyGroupMapping"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.access.ldap.LegacyGroupMapping }),
		Doc: "Whether every member is a group, written as `cn=NAME`. Otherwise each member is looked up and may be a group or a user."},
	{Name: "directory.groupObjectClass", XML: []string{pathDirectory + "@groupObjectClass"},
		Type: "text", Default: "groupOfNames", set: text(func(t *target) *string { return &t.access.ldap.GroupObjectClass }),
		Doc: "Object class that identifies a member as a group, if members are looked up."},
	{Name: "directory.userObjectClass", XML: []string{pathDirectory + "@userObjectClass"},
		Type: "text", Default: "person", set: text(func(t *target) *string { return &t.access.ldap.UserObjectClass }),
		Doc: "Object class that identifies a member as a user, if members are looked up."},
	{Name: "directory.groupNameAttribute", XML: []string{pathDirectory + "@groupNameAttribute"},
		Type: "text", Default: "cn", set: text(func(t *target) *string { return &t.access.ldap.GroupNameAttribute }),
		Doc: "Attribute that holds the name of a group."},
	{Name: "directory.userNameAttribute", XML: []string{pathDirectory + "@userNameAttribute"},
		Type: "text", Default: "uid", set: text(func(t *target) *string { return &t.access.ldap.UserNameAttribute }),
		Doc: "Attribute that holds the name of a user."},
	{Name: "directory.refreshInterval", XML: []string{pathDirectory + "@refreshInterval"},
		Type: "duration", Default: "-1", set: setRefresh,
		Doc: "Interval at which the permissions are reloaded. `-1` means every ten seconds."},
	{Name: "directory.refreshDisabled", XML: []string{pathDirectory + "@refreshDisabled"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.access.ldap.RefreshDisabled }),
		Doc: "Whether the permissions are loaded only at startup."},
}

// setRefresh parses refreshInterval. -1 selects a short default interval.
func setRefresh(t *target, s string) (string, error) {
	field := &t.access.ldap.RefreshInterval
	if strings.TrimSpace(s) == "-1" {
		*field = -1
		return "", nil
	}
	return duration(func(*target) *time.Duration { return field }, 0, 365*24*time.Hour)(t, s)
}
