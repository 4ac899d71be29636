package node

import (
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/store"
)

// A running is the configuration that is in effect. It is immutable, and a reload replaces it.
type running struct {
	cfg       *config.Config
	report    *config.Report // loaded with cfg
	messaging master.Config  // without the fields that depend on the term as master
}

// reloadState coordinates the reloads of a node. The mutexes are listed in locking order.
type reloadState struct {
	serial    sync.Mutex // held during a whole reload, so that an earlier reading never replaces a later one
	promotion sync.Mutex // held while a reload is applied or the master's services start, so that they miss no reload
	reading   sync.Mutex // held during World.Reload

	access atomic.Pointer[accessWatch] // nil if the node has no logins
	store  atomic.Pointer[store.Store] // nil until the store is open
	done   chan struct{}               // wakes watchConfig after a reload
}

// RunningConfig returns the configuration that is in effect, and the report of its file. A reload
// replaces both, so call RunningConfig again instead of keeping the results. They are read-only.
func (n *Node) RunningConfig() (*config.Config, *config.Report) {
	r := n.running.Load()
	return r.cfg, r.report
}
