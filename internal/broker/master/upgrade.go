package master

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	raiseOp     = "raise the format level"
	raisePeriod = 100 * time.Millisecond // time between two checks whether all members are upgraded
)

// raiseIfUpgraded logs store.FormatLevel if the log lacks it and all members can read it. It must
// not be called again after it has closed u.raised.
func (u *formatUpgrade) raiseIfUpgraded() error {
	ms := u.master
	if ms.cfg.Store.Level() < store.FormatLevel {
		if !ms.cfg.MembersUpgraded() {
			return nil
		}
		var b store.Batch
		b.Level(store.FormatLevel)
		if _, err := ms.proposeAndWait(ms.ctx, raiseOp, &b, nil); err != nil {
			return err
		}
	}
	close(u.raised)
	return nil
}

// edgesReportEarly reports whether all edges report their written bytes in steps that suit queue.MinByteBudget. Those
// of release 0.4 take larger steps.
func (u *formatUpgrade) edgesReportEarly() bool { return u.isRaised() }

// volatileBin returns how the non-persistent messages of a purge or deletion enter the bin. Release 0.4 can only keep
// them in an entry of their own.
func (u *formatUpgrade) volatileBin(reason ledger.Reason) store.How {
	switch {
	case !u.isRaised():
		return store.HowRemoved
	case reason == ledger.Purged:
		return store.HowPurgedVolatile
	}
	return store.HowDeletedVolatile
}

// isRaised reports whether the log has store.FormatLevel. It takes no lock.
func (u *formatUpgrade) isRaised() bool {
	select {
	case <-u.raised:
		return true
	default:
		return false
	}
}

// raiseLater logs store.FormatLevel when the last member is upgraded during the term.
func (u *formatUpgrade) raiseLater() {
	ms := u.master
	if u.isRaised() {
		return
	}
	for !u.isRaised() {
		if timing.Sleep(ms.ctx, raisePeriod) != nil {
			return
		}
		if err := u.raiseIfUpgraded(); err != nil && ms.host.ShouldLog(raiseOp) {
			ms.logFailure(err, "Cannot raise the format level yet")
		}
	}
	ms.cfg.Logger.Info("All nodes are upgraded, and none can return to the previous release", "formatLevel", store.FormatLevel)
	ms.marks.beginLater()
	u.renegotiateBridges()
}

// renegotiateBridges makes the bridges between Quorate clusters log in again, because this cluster states its lineage
// only from store.FormatLevel on.
func (u *formatUpgrade) renegotiateBridges() {
	for _, c := range u.master.conns.list() {
		if c.clusterMark != "" && !c.negotiated {
			c.Fail(broker.Errorf(broker.KindUnknown, "reconnect", "the cluster is upgraded, so its bridges log in again"))
		}
	}
}

// beginLater begins the marks in the middle of a term. A dispatch that has not seen the new level can deliver only
// messages that the store has now. After a failure, the next master flags every message and begins the marks itself.
func (d *deliveryMarks) beginLater() {
	applied, _, _ := d.master.cfg.Store.Applied()
	if err := d.begin(applied + 1); err != nil {
		d.master.logFailure(err, "Cannot begin to record deliveries; the next master flags all pending messages as redelivered")
	}
}

// await waits until the log has store.FormatLevel, or until ctx or the term ends. Work that is due once
// at that level calls it first, on a goroutine of the master.
func (u *formatUpgrade) await(ctx context.Context) error {
	if u.isRaised() {
		return nil
	}
	select {
	case <-u.raised:
		return nil
	case <-u.master.ctx.Done():
		return broker.NotServing()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AwaitLevel waits until the log has store.FormatLevel, or until ctx or the term ends.
func (b *Broker) AwaitLevel(ctx context.Context) error {
	ms := b.current()
	if ms == nil {
		return broker.NotServing()
	}
	return ms.upgrade.await(ctx)
}
