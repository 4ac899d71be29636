package master

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// replayNumbers says which messages have the latest sequence numbers of a replay. A step logs it before its sends. A
// repeated step thus gives each message the same number, even if an erasure, a policy or a gap has changed the page.
// The record has the JSON form of this type.
type replayNumbers struct {
	Base  uint64    // precedes the number of the first exit
	Exits []exitKey // in the order of their numbers
}

// An exitKey has the fields Entry and N of a history.Cursor.
type exitKey [2]uint64

func exitKeyOf(c history.Cursor) exitKey { return exitKey{uint64(c.Entry), uint64(c.N)} }

// numbersRecord returns the name of the cluster record with the replayNumbers of a replay.
func numbersRecord(id string) string { return "replay " + id }

// assign forgets the exits up to a cursor, and returns the number of each message. It reports whether a number is new.
func (n *replayNumbers) assign(after history.Cursor, page []history.Consumed) (numbers []uint64, added bool) {
	for passed := exitKeyOf(after); len(n.Exits) > 0 && slices.Compare(n.Exits[0][:], passed[:]) <= 0; {
		n.forget(1)
	}
	known := make(map[exitKey]int, len(n.Exits))
	for i, key := range n.Exits {
		known[key] = i
	}
	for i := range page {
		key := exitKeyOf(page[i].Cursor)
		at, found := known[key]
		if !found {
			at, added = len(n.Exits), true
			n.Exits = append(n.Exits, key)
		}
		numbers = append(numbers, n.Base+uint64(at)+1)
	}
	n.forget(max(len(n.Exits)-broker.ProducerWindow, 0)) // duplicate detection forgets them too
	return numbers, added
}

func (n *replayNumbers) forget(count int) { n.Base, n.Exits = n.Base+uint64(count), n.Exits[count:] }

// numberPage returns the sequence numbers for the messages of the page that follows r.After.
func (ms *master) numberPage(ctx context.Context, r *Replay, page *history.Page) ([]uint64, error) {
	var n replayNumbers
	if text := ms.cfg.Store.Record(numbersRecord(r.ID)); text == "" {
		ms.skipUnrecordedNumbers(r, page.Gap)
		n.Base = r.Number
	} else if err := json.Unmarshal([]byte(text), &n); err != nil {
		return nil, &broker.Error{Kind: broker.KindInternal, Op: replayOp, Detail: "read the numbers of the replay", Err: err}
	}
	numbers, added := n.assign(r.After, page.Messages)
	if !added || ms.cfg.Store.Level() < store.ErasureLevel { // a master of release 0.5 would not maintain the record
		return numbers, nil
	}
	text, err := json.Marshal(n)
	if err != nil {
		return nil, err
	}
	return numbers, ms.changeReplay(ctx, r.ID, func(stored *Replay) { stored.newNumbers = string(text) })
}

// setNumbers adds the changes of the replayNumbers to a batch that replaces one list with another.
func setNumbers(b *store.Batch, st Store, before, after replayList) {
	for i := range before {
		name := numbersRecord(before[i].ID)
		switch r, gone := after.find(before[i].ID); {
		case gone == nil && r.newNumbers != "":
			b.SetRecord(name, r.newNumbers)
		case (gone != nil || r.Done) && st.Record(name) != "":
			b.SetRecord(name, "")
		}
	}
}
