package node

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/config"
)

// The store may keep the bodies of a burst in log segments instead of copying them to the index.
// Earlier releases cannot read a snapshot that has such segments, so the node allows them only
// while no member is known or suspected to run an earlier release.

// retention is the store's limit for retained log segments. It is safe for concurrent use.
type retention struct {
	size    int64       // the limit in bytes while retention is allowed
	allowed atomic.Bool // all members can read retained segments
}

// init sets the limit from the configuration. The broker blocks producers when the store's files
// exceed the usage limit by a quarter, and retained segments may hold consumed messages. They
// therefore get at most half of that margin.
func (r *retention) init(cfg *config.Config) {
	r.size = min(cfg.Store.RetainedLogSize, cfg.Usage.Store/8)
	r.allowed.Store(cfg.Store.Election == config.Alone)
}

// limit is the function for store.Options.RetainedLog.
func (r *retention) limit() int64 {
	if !r.allowed.Load() {
		return 0
	}
	return r.size
}
