package node

import (
	"slices"

	"github.com/quorate/quorate/internal/amqstore"
)

// heritage names the entries by which ActiveMQ's stores are known: LevelDB, KahaDB and mKahaDB.
var activeMQStoreMarkers = []string{"store-version.txt", "db.data", "txStore"}

// Heritage returns the entry of a directory that marks a store of ActiveMQ, or "".
func Heritage(names []string) string {
	i := slices.IndexFunc(activeMQStoreMarkers, func(name string) bool { return slices.Contains(names, name) })
	if i < 0 {
		return ""
	}
	return activeMQStoreMarkers[i]
}

// tellHeritage logs how to import a store of ActiveMQ that is in this node's directories.
func (n *Node) warnActiveMQStore() {
	if dir, command := amqstore.Leftover(n.cfg.Store.Dir, n.cfg.DataDir); command != "" {
		n.log.Warn("A store of ActiveMQ is in this directory. Its messages are not served until you import them; docs/importing.md has the steps. "+
			"Do not delete the directory: it also holds this node's store", "directory", dir, "command", command)
	}
}
