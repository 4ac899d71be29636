package node

import "github.com/quorate/quorate/config"

// Configuration implements model.Configured.
func (n *Node) Configuration() (*config.Config, *config.Report) {
	r := n.running.Load()
	return r.cfg, r.report
}
