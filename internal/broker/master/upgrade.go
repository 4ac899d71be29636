package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file serves a cluster that still has nodes of release 0.5. Delete it together with its calls in beginReplay and numberPage.

// checkReplayLevel refuses a replay that a master of release 0.5 would continue with other messages or ids.
func (ms *master) checkReplayLevel(q *ReplayRequest) error {
	selectsAnew := q.Wildcard || q.MessageID != "" || q.Text != ""
	if (selectsAnew || q.NewIDs) && ms.cfg.Store.Level() < store.ErasureLevel {
		return broker.Errorf(broker.KindInUse, replayOp, "a wildcard, an id, a text or new ids need all nodes to be upgraded from release 0.5")
	}
	return nil
}

// skipUnrecordedNumbers is for a replay without replayNumbers, which numbers the messages by their position in the page.
// If the page may have changed since an interrupted step, it gets new numbers: a duplicate is better than a loss.
func (ms *master) skipUnrecordedNumbers(r *Replay, gap *history.Gap) {
	skips := gap != nil && !gap.Hidden
	if mayDiffer := gap != nil || ms.cfg.Store.LastErasure() != 0; mayDiffer {
		for n := uint64(1); n <= history.MaxPage && !skips; n++ {
			_, skips = ms.cfg.Store.HasSequence(replayProducer(r.ID), r.Number+n)
		}
	}
	if skips {
		r.Number += history.MaxPage
	}
}
