package node

import (
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore"
)

// activeMQStoreMarkers are the directory entries that identify an ActiveMQ store: LevelDB, KahaDB
// and mKahaDB.
var activeMQStoreMarkers = []string{"store-version.txt", "db.data", "txStore"}

// ActiveMQStore detects an ActiveMQ store. It returns the name among the directory entries that
// identifies such a store, or "".
func ActiveMQStore(names []string) string {
	i := slices.IndexFunc(activeMQStoreMarkers, func(name string) bool { return slices.Contains(names, name) })
	if i < 0 {
		return ""
	}
	return activeMQStoreMarkers[i]
}

// warnActiveMQStore logs import instructions if the node's directories contain an ActiveMQ store.
func (n *Node) warnActiveMQStore() {
	if dir, command := amqstore.Leftover(n.cfg.Store.Dir, n.cfg.DataDir); command != "" {
		n.log.Warn("Found an ActiveMQ store. Its messages are not delivered until you import them; see docs/importing.md. "+
			"Do not delete the directory: it also holds this node's store", "directory", dir, "command", command)
	}
}
