package slapd

import "strings"

// Permissions returns LDIF with two groups, a user, and permission entries in the layout that
// ActiveMQ expects. Each input line has a DN relative to ou=mq,dc=x, a colon, and the entry's
// members separated by semicolons:
//
//	cn=read,cn=orders.$,ou=queue: cn=staff,ou=groups,dc=x
func Permissions(lines string) string {
	var b strings.Builder
	unit := func(name, parent string) {
		b.WriteString("dn: ou=" + name + "," + parent + "\nobjectClass: organizationalUnit\nou: " + name + "\n\n")
	}
	b.WriteString("dn: dc=x\nobjectClass: domain\ndc: x\n\n")
	unit("groups", "dc=x")
	unit("people", "dc=x")
	unit("mq", "dc=x")
	for _, kind := range []string{"queue", "topic", "temp"} {
		unit(kind, "ou=mq,dc=x")
	}
	b.WriteString("dn: uid=bob,ou=people,dc=x\nobjectClass: person\nobjectClass: inetOrgPerson\nuid: bob\ncn: Bob\nsn: B\n\n")
	for _, name := range []string{"staff", "admins"} {
		b.WriteString("dn: cn=" + name + ",ou=groups,dc=x\nobjectClass: groupOfNames\ncn: " + name + "\nmember: uid=bob,ou=people,dc=x\n\n")
	}
	created := map[string]bool{}
	for line := range strings.Lines(lines) {
		dn, members, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if !ok {
			continue
		}
		permission, parent, _ := strings.Cut(dn, ",")
		if name, _, nested := strings.Cut(parent, ","); nested && !created[parent] {
			created[parent] = true
			b.WriteString("dn: " + parent + ",ou=mq,dc=x\nobjectClass: applicationProcess\ncn: " + strings.TrimPrefix(name, "cn=") + "\n\n")
		}
		b.WriteString("dn: " + dn + ",ou=mq,dc=x\nobjectClass: groupOfNames\ncn: " + strings.TrimPrefix(permission, "cn=") + "\n")
		for member := range strings.SplitSeq(members, ";") {
			b.WriteString("member: " + strings.TrimSpace(member) + "\n")
		}
		b.WriteString("\n")
	}
	return b.String()
}
