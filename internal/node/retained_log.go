package node

import "github.com/quorate/quorate/internal/config"

// retainedLogLimit returns the bytes of log segments in which the store may keep the bodies of a burst,
// instead of copying them to the index. The broker blocks producers when the store's files exceed the
// usage limit by a quarter, and retained segments may hold consumed messages. They therefore get at
// most half of that margin.
func retainedLogLimit(cfg *config.Config) int64 {
	return min(cfg.Store.RetainedLogSize, cfg.Usage.Store/8)
}

// retainedLog implements store.Options.RetainedLog. Retained segments are not compressed and hold consumed
// messages, so they give way on a tight disk.
func (n *Node) retainedLog() int64 {
	if n.space.tight.Load() {
		return 0
	}
	return retainedLogLimit(n.cfg)
}
