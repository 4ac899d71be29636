package node

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/config"
)

// A running is the configuration that is in effect. It is immutable, and a reload replaces it.
type running struct {
	cfg       *config.Config
	report    *config.Report // loaded with cfg
	messaging broker.Config  // without the fields that depend on the term as master
}

// RunningConfig returns the configuration that is in effect, and the report of its file. A reload
// replaces both, so call RunningConfig again instead of keeping the results. They are read-only.
func (n *Node) RunningConfig() (*config.Config, *config.Report) {
	r := n.running.Load()
	return r.cfg, r.report
}
