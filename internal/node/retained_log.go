package node

import "github.com/quorate/quorate/internal/config"

// retainedLogLimit returns the bytes of log segments in which the store may keep the bodies of a burst,
// instead of copying them to the index. The broker blocks producers when the store's files exceed the
// usage limit by a quarter, and retained segments may hold consumed messages. They therefore get at
// most half of that margin.
func retainedLogLimit(cfg *config.Config) int64 {
	return min(cfg.Store.RetainedLogSize, cfg.Usage.Store/8)
}
