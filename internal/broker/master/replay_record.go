package master

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	replaysRecord = "replays"          // the cluster record with a replayList
	replayLife    = 7 * 24 * time.Hour // an unfinished replay is forgotten this long after its last step
)

// A replayList has the unfinished replays.
type replayList []Replay

func (l replayList) resembling(q *ReplayRequest) *Replay {
	if i := slices.IndexFunc(l, func(r Replay) bool { return r.resembles(q) }); i >= 0 {
		return &l[i]
	}
	return nil
}

func (l replayList) find(id string) (*Replay, error) {
	if i := slices.IndexFunc(l, func(r Replay) bool { return r.ID == id }); i >= 0 {
		return &l[i], nil
	}
	return nil, broker.Errorf(broker.KindNotFound, replayOp, "the replay %.100q is unknown: another request may have finished or abandoned it", id)
}

func (l *replayList) remove(id string) {
	*l = slices.DeleteFunc(*l, func(r Replay) bool { return r.ID == id })
}

// add leaves half of the record free for the gaps that the replays may meet.
func (l *replayList) add(r Replay) error {
	*l = append(*l, r)
	text, err := json.Marshal(*l)
	if len(text) > store.MaxRecord/2 {
		return broker.Errorf(broker.KindResourceLimit, replayOp, "the request and %d unfinished replays take more than %d bytes: shorten the selector, or finish or abandon a replay", len(*l)-1, store.MaxRecord/2)
	}
	return err
}

func (ms *master) loadReplays() (all replayList, err error) {
	if text := ms.cfg.Store.Record(replaysRecord); text != "" {
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			return nil, &broker.Error{Kind: broker.KindInternal, Op: replayOp, Detail: "read the unfinished replays", Err: err}
		}
	}
	return slices.DeleteFunc(all, func(r Replay) bool { return ms.cfg.Now().Sub(r.Moved) > replayLife }), nil
}

// changeReplays logs a change of the list. Once proposed, the change is awaited even if ctx ends, because the next one builds on it.
func (ms *master) changeReplays(ctx context.Context, change func(*replayList) error) error {
	release, err := ms.replayTurns.take(ctx, replaysRecord)
	if err != nil {
		return err
	}
	defer release()
	all, err := ms.loadReplays()
	if err != nil {
		return err
	}
	if err := change(&all); err != nil {
		return err
	}
	var text []byte
	if len(all) > 0 {
		if text, err = json.Marshal(all); err != nil {
			return err
		}
	}
	var b store.Batch
	b.SetRecord(replaysRecord, string(text))
	_, err = ms.proposeAndWait(ms.ctx, replayOp, &b, nil)
	return err
}

func (ms *master) changeReplay(ctx context.Context, id string, change func(*Replay)) error {
	return ms.changeReplays(ctx, func(all *replayList) error {
		r, err := all.find(id)
		if err == nil {
			change(r)
			r.Moved = time.UnixMilli(ms.now())
		}
		return err
	})
}

// replayTurns lets one request at a time work on a replay, or on the record.
type replayTurns struct {
	taken sync.Map // by key: a channel that is closed when the turn ends
}

func (t *replayTurns) take(ctx context.Context, key string) (release func(), err error) {
	for mine := make(chan struct{}); ; {
		other, busy := t.taken.LoadOrStore(key, mine)
		if !busy {
			return func() { t.taken.Delete(key); close(mine) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, &broker.Error{Kind: broker.KindUnknown, Op: replayOp, Err: ctx.Err()}
		}
	}
}
