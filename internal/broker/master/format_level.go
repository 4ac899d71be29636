package master

import (
	"strings"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/store"
)

// A formatUpgrade brings a store of an earlier release to store.FormatLevel.
type formatUpgrade struct {
	master *master
	raised chan struct{} // closed when the log has store.FormatLevel
}

// raiseLevel is the first step of a term. It logs store.FormatLevel if all members can read it. In any
// case it logs store.PreviousLevel, unless the log has it, so all other code may use the formats of that
// level. A node that cannot read them is refused as a peer.
//
// Below that level, a master may have served without knowing handovers or the markers of backfills.
// Such a record is reliable only if it is from the previous term. The same batch deletes the others,
// so that a master can trust every record that it finds afterwards.
func (u *formatUpgrade) raiseLevel() error {
	ms := u.master
	st := ms.cfg.Store
	u.raised = make(chan struct{})
	if st.Level() >= store.PreviousLevel {
		return u.raiseIfUpgraded()
	}
	var b store.Batch
	b.Level(store.PreviousLevel)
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
	if _, err := ms.proposeAndWait(ms.ctx, raiseOp, &b, nil); err != nil {
		return err
	}
	return u.raiseIfUpgraded()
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
// store.PreviousLevel has any, because a removed job was then restored like a message. The work can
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
