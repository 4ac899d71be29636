package master

import (
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	raiseOp     = "raise the format level"
	raisePeriod = 100 * time.Millisecond // time between two checks whether all members are upgraded

	// handoverLevel is the format level from which every master knows handovers and the markers of backfills.
	handoverLevel = 7
)

// A formatUpgrade brings a store of an earlier release to store.FormatLevel.
type formatUpgrade struct {
	master *master
	raised bool // the log has store.FormatLevel; only raiseLater uses it after the start of the term
}

// raiseLevel is the first step of a term. It logs store.FormatLevel if all members can read it. In any
// case it logs store.PreviousLevel, unless the log has it, so all other code may use the formats of that
// level. A node that cannot read them is refused as a peer.
func (u *formatUpgrade) raiseLevel() error {
	ms := u.master
	if level := ms.cfg.Store.Level(); level < store.PreviousLevel {
		var b store.Batch
		b.Level(store.PreviousLevel)
		if level < handoverLevel {
			u.deleteUnreliableRecords(&b)
		}
		if _, err := ms.proposeAndWait(ms.ctx, raiseOp, &b, nil); err != nil {
			return err
		}
	}
	return u.raiseIfUpgraded()
}

// raiseIfUpgraded logs store.FormatLevel if the log lacks it and all members can read it.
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
	u.raised = true
	return nil
}

// raiseLater logs store.FormatLevel when the last member is upgraded during the term.
func (u *formatUpgrade) raiseLater() {
	ms := u.master
	if u.raised {
		return
	}
	for !u.raised {
		if timing.Sleep(ms.ctx, raisePeriod) != nil {
			return
		}
		if err := u.raiseIfUpgraded(); err != nil && ms.host.ShouldLog(raiseOp) {
			ms.logFailure(err, "Cannot raise the format level yet")
		}
	}
	ms.cfg.Logger.Info("All nodes are upgraded, and none can return to the previous release", "formatLevel", store.FormatLevel)
}

// deleteUnreliableRecords adds the cleanup of a store below handoverLevel to the batch that raises its level. A master
// may have served there without knowing handovers or markers, so such a record is reliable only if it is from the
// previous term. Afterwards, a master can trust every record that it finds.
func (u *formatUpgrade) deleteUnreliableRecords(b *store.Batch) {
	ms := u.master
	st := ms.cfg.Store
	for _, q := range st.Queues() {
		switch {
		case isHandoverQueue(&q) && !u.beganInPreviousTerm(q.ID):
			ms.cfg.Logger.Warn(handoverDiscarded, "error", "another node was master in the meantime")
			b.DeleteQueue(q.ID)
		case isMarker(&q) && !strings.HasPrefix(q.Name, markerPrefix(st.PreviousTermIndex())):
			if sub, ok := ms.durables.markedBy(&q); ok { // it stays, because a master may have confirmed it
				ms.cfg.Logger.Warn("A retroactive durable subscription may lack earlier messages", "client", sub.Subscription.Client, "subscription", sub.Subscription.Name)
			}
			b.DeleteQueue(q.ID)
		}
	}
}

// beganInPreviousTerm reports whether the first message of a queue is known to be from the previous term.
func (u *formatUpgrade) beganInPreviousTerm(q store.QueueID) bool {
	previous := u.master.cfg.Store.PreviousTermIndex()
	first, err := walkQueue(u.master.cfg.Store, q).next()
	if err != nil || first == nil {
		return false
	}
	return previous != 0 && first.Index > previous
}

// finishJobRestore schedules the messages in the queue removedJobs. Only a store from below
// format level 7 has any, because a removed job was then restored like a message. The work can
// need disk space and outlast a term, so it runs in the background of each master.
func (u *formatUpgrade) finishJobRestore() {
	ms := u.master
	for {
		q, _ := ms.cfg.Store.Lookup(store.KindQueue, removedJobs)
		if q.Depth == 0 {
			return
		}
		_, err := ms.bin.restoreJobs(ms.ctx, "restore from the bin", &q)
		if err == nil {
			return
		}
		if ms.host.ShouldLog("restored jobs") {
			ms.logFailure(err, "Cannot schedule the messages that were restored from the bin yet")
		}
		if timing.Sleep(ms.ctx, binPeriod) != nil {
			return
		}
	}
}
