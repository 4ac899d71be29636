package broker

import (
	"context"

	"github.com/quorate/quorate/store"
)

// raise has the log note that all nodes read the latest format, which is needed once for
// what an earlier version does not know. From then on no node can go back to an earlier
// version, so this waits until somebody needs it. The error names a node that may not
// read it.
func (r *master) raiseFormatVersion(ctx context.Context, op string) error {
	if r.cfg.Store.Level() >= store.BatchVersion {
		return nil
	}
	if r.cfg.Older != nil {
		if err := r.cfg.Older(); err != nil {
			return &Error{Kind: KindResourceLimit, Op: op, Detail: "not before all nodes run this version", Err: err}
		}
	}
	var b store.Batch
	b.Level(store.BatchVersion)
	_, err := r.proposeAndWait(ctx, op, &b, nil)
	return err
}
