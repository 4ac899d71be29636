package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/store"
)

// raiseFormatVersion records in the log that all nodes read the newest format. The record is
// required once, before the first operation that earlier versions cannot read. Because the record
// rules out a downgrade, it is written only when such an operation is needed, or by activateBin.
// If a node may be unable to read the format, raiseFormatVersion returns an error that names it.
func (r *master) raiseFormatVersion(ctx context.Context, op string) error {
	if r.cfg.Store.Level() >= store.BatchVersion {
		return nil
	}
	if err := r.checkFormatVersion(); err != nil {
		return &Error{Kind: KindResourceLimit, Op: op, Detail: "all nodes must run this version first", Err: err}
	}
	var b store.Batch
	b.Level(store.BatchVersion)
	_, err := r.proposeAndWait(ctx, op, &b, nil)
	return err
}

// checkFormatVersion returns an error if a node may be unable to read the newest format.
func (r *master) checkFormatVersion() error {
	if r.cfg.Older == nil || r.cfg.Store.Level() >= store.BatchVersion {
		return nil
	}
	return r.cfg.Older()
}

// activateBin raises the format version of a new cluster as soon as all nodes are up. From then on, a
// quorum is enough for the bin and for XA. A new cluster has no earlier version to return to.
func (r *master) activateBin() {
	terms, ok := r.cfg.Store.(termHistory)
	if r.cfg.EarlyBin == nil || r.cfg.Bin.Keep <= 0 || !ok || terms.PreviousReignIndex() != 0 {
		return
	}
	for r.cfg.EarlyBin() && r.raiseFormatVersion(r.ctx, "activate the bin") != nil {
		select {
		case <-time.After(binPeriod):
		case <-r.ctx.Done():
			return
		}
	}
}
