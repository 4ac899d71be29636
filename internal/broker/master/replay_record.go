package master

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/history"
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

func storedReplays(st Store) (all replayList, err error) {
	if text := st.Record(replaysRecord); text != "" {
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			return nil, &broker.Error{Kind: broker.KindInternal, Op: replayOp, Detail: "read the unfinished replays", Err: err}
		}
	}
	return all, nil
}

// ReplayInput implements history.Options.Held. Every node has the record, and applies it before the first copy.
func ReplayInput(st Store) (held []history.Range) {
	all, _ := storedReplays(st) // no replay can continue with an unreadable record
	for i := range all {
		if r := &all[i]; !r.Done {
			held = append(held, r.input())
		}
	}
	return held
}

func (ms *master) hasExpired(r Replay) bool { return ms.cfg.Now().Sub(r.Moved) > replayLife }

func (ms *master) loadReplays() (replayList, error) {
	all, err := storedReplays(ms.cfg.Store)
	return slices.DeleteFunc(all, ms.hasExpired), err
}

// forgetReplays removes the expired replays, with their filters, from the record.
func (ms *master) forgetReplays() {
	for timing.Sleep(ms.ctx, time.Hour) == nil {
		all, err := storedReplays(ms.cfg.Store)
		if slices.ContainsFunc(all, ms.hasExpired) {
			err = ms.changeReplays(ms.ctx, func(*replayList) error { return nil })
		}
		if err != nil {
			ms.logFailure(err, "Cannot forget an expired replay")
		}
	}
}

// changeReplays logs a change of the list. Once proposed, the change is awaited even if ctx ends, because the next one builds on it.
func (ms *master) changeReplays(ctx context.Context, change func(*replayList) error) error {
	release, err := ms.replayTurns.take(ctx, replaysRecord)
	if err != nil {
		return err
	}
	defer release()
	before, err := storedReplays(ms.cfg.Store)
	if err != nil {
		return err
	}
	all := slices.DeleteFunc(slices.Clone(before), ms.hasExpired)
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
	setNumbers(&b, ms.cfg.Store, before, all)
	_, err = ms.proposeAndWait(ms.ctx, replayOp, &b, nil)
	return err
}

func (ms *master) changeReplay(ctx context.Context, id string, change func(*Replay)) error {
	return ms.changeReplays(ctx, func(all *replayList) error {
		r, err := all.find(id)
		if err == nil {
			change(r)
			if r.Moved = time.UnixMilli(ms.now()); r.Done {
				r.forgetFilter()
			}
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
