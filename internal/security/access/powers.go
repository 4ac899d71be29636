package access

import (
	"slices"
	"strings"
)

// A user with the write permission on one of these queues may act for other users. The queues need not exist.
// Advisory topics would not do, because ActiveMQ needs permissions on those for every user.
const (
	BridgeQueue    = "Quorate.Bridge"    // for a network bridge
	MigrationQueue = "Quorate.Migration" // for a migration or an import, which keep their records in this queue and below it
)

// AdminGroups are the groups whose members administer the cluster.
var AdminGroups = []string{"admin", "admins", "administrators"}

// IsMigrationQueue reports whether a queue is MigrationQueue or lies below it.
func IsMigrationQueue(name string) bool {
	rest, ok := strings.CutPrefix(name, MigrationQueue)
	return ok && (rest == "" || rest[0] == '.')
}

// withholds reports whether the entry matches d only by a general wildcard, although the permission is a power of a bridge or a
// migration. Applications are often granted ">", so only an administrator gets such a power from it.
func (e *Entry) withholds(id *Identity, right Right, d Destination) bool {
	isPower := d.Kind == Queue && (d.Name == BridgeQueue || IsMigrationQueue(d.Name))
	if right != Write || !isPower || strings.HasPrefix(e.Pattern, "Quorate.") {
		return false
	}
	return !slices.ContainsFunc(id.Groups, func(g string) bool { return slices.Contains(AdminGroups, g) })
}
