package master

import (
	"iter"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/storage/store"
)

// walkedPositions are the positions of the messages of newWalkedQueue, in the order of a walk.
var walkedPositions = []store.Pos{{Lane: 0, Seq: 2}, {Lane: 0, Seq: 4}, {Lane: 3, Seq: 1}, {Lane: 3, Seq: 5}, {Lane: topPriority, Seq: 3}}

// newWalkedQueue stores a queue with messages in three lanes.
func newWalkedQueue(t *testing.T) (*badHeader, store.QueueID) {
	r := newRig(t, nil)
	ms := r.b.current()
	var create, fill store.Batch
	create.CreateQueue(store.KindQueue, "walked", nil)
	out, err := ms.proposeAndWait(t.Context(), "test", &create, nil)
	r.must(err)
	for _, lane := range []store.Lane{3, 0, topPriority, 0, 3} {
		fill.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue, Lane: lane}}, Header: persistent(queueNamed("walked"), "").AppendHeader(nil)})
	}
	r.must(errorOf(ms.proposeAndWait(t.Context(), "test", &fill, nil)))
	return &badHeader{Store: ms.cfg.Store, failRead: true}, out.Queue
}

func positionsOf(messages iter.Seq2[*store.Stored, error]) (all []store.Pos, failures int) {
	for st, err := range messages {
		if err != nil {
			failures++
		} else {
			all = append(all, st.Pos)
		}
	}
	return all, failures
}

func TestWalk(t *testing.T) {
	st, q := newWalkedQueue(t)
	all := walkedPositions
	for name, c := range map[string]struct {
		messages iter.Seq2[*store.Stored, error]
		want     []store.Pos
	}{
		"pages limited by count": {walkQueue(st, q).all(2, 1<<20), all},
		"pages limited by size":  {walkQueue(st, q).all(10, 1), all},
		"after a position":       {walkQueue(st, q).seek(all[2]).all(10, 1<<20), all[3:]},
		"a missing queue":        {walkQueue(st, q+100).all(10, 1<<20), nil},
		"all lanes":              {walkQueue(st, q).laneHeads(0), []store.Pos{all[0], all[2], all[4]}},
		"from an empty lane":     {walkQueue(st, q).laneHeads(4), all[4:]},
	} {
		if got, failures := positionsOf(c.messages); !slices.Equal(got, c.want) || failures > 0 {
			t.Errorf("%s: got %v and %d errors, want %v", name, got, failures, c.want)
		}
	}
	if got, err := walkQueue(st, q).at(all[3]); got == nil || got.Pos != all[3] {
		t.Errorf("at %v: got %v, %v", all[3], got, err)
	}
	if got, err := walkQueue(st, q).at(store.Pos{Lane: 0, Seq: 3}); got != nil || err != nil {
		t.Errorf("at a position without a message: got %v, %v", got, err)
	}
}

// An unreadable header is never skipped, and the walk continues there once the header is repaired.
func TestWalkStopsAtAnUnreadableHeader(t *testing.T) {
	st, q := newWalkedQueue(t)
	all, w := walkedPositions, walkQueue(st, q)
	st.seq.Store(uint64(all[3].Seq))
	if got, failures := positionsOf(w.all(2, 1<<20)); !slices.Equal(got, all[:2]) || failures != 1 {
		t.Errorf("got %v and %d errors, want %v and one error", got, failures, all[:2])
	}
	if list, err := w.readablePage(8, 1<<20); len(list) != 1 || list[0].Pos != all[2] {
		t.Errorf("the page before the header is %v, %v", list, err)
	}
	if list, err := w.readablePage(8, 1<<20); err == nil {
		t.Errorf("the page at the header is %v", list)
	}
	st.seq.Store(0)
	if got, failures := positionsOf(w.all(2, 1<<20)); !slices.Equal(got, all[3:]) || failures > 0 {
		t.Errorf("after the repair: got %v and %d errors, want %v", got, failures, all[3:])
	}
}
