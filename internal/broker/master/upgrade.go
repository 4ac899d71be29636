package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file serves a cluster that still has nodes of release 0.5. Delete it together with its call in beginReplay.

// checkReplayLevel refuses a replay that a master of release 0.5 would continue with other messages or ids.
func (ms *master) checkReplayLevel(q *ReplayRequest) error {
	selectsAnew := q.Wildcard || q.MessageID != "" || q.Text != ""
	if (selectsAnew || q.NewIDs) && ms.cfg.Store.Level() < store.ErasureLevel {
		return broker.Errorf(broker.KindInUse, replayOp, "a wildcard, an id, a text or new ids need all nodes to be upgraded from release 0.5")
	}
	return nil
}
