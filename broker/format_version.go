package broker

import (
	"context"

	"github.com/quorate/quorate/store"
)

// raiseFormatVersion records in the log that all nodes read the newest format. This is required
// once before the first operation that earlier versions cannot read. It rules out a downgrade, so
// it is deferred until such an operation is needed. The error names a node that may be unable to
// read the format.
func (r *master) raiseFormatVersion(ctx context.Context, op string) error {
	if r.cfg.Store.Level() >= store.BatchVersion {
		return nil
	}
	if r.cfg.Older != nil {
		if err := r.cfg.Older(); err != nil {
			return &Error{Kind: KindResourceLimit, Op: op, Detail: "all nodes must run this version first", Err: err}
		}
	}
	var b store.Batch
	b.Level(store.BatchVersion)
	_, err := r.proposeAndWait(ctx, op, &b, nil)
	return err
}
