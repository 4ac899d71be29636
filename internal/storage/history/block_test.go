package history

import (
	"testing"

	"github.com/quorate/quorate/internal/storage/store"
)

// FuzzScanner checks that a scanner ends on any records, and that each event of a queue has its place.
func FuzzScanner(f *testing.F) {
	records := appendPlace(nil, &store.Holder{ID: 1, Home: 1, Name: "q"})
	for _, kind := range []store.EventKind{store.Enqueued, store.Copied, store.Left, store.Emptied} {
		records = appendQueueEvent(append(records, byte(kind), 0), &store.Event{Kind: kind, Entry: 9, Arrived: 7, Body: store.Span{Entry: 9, Size: 3}}, nil)
	}
	f.Add(records)
	f.Fuzz(func(t *testing.T, records []byte) {
		events := 0
		for s := newScanner(&block{first: 9}, records); s.next(); {
			if events++; events > len(records) {
				t.Fatalf("%d bytes have %d events", len(records), events)
			}
			if (s.isArrival() || s.kind == store.Left) && s.place == nil {
				t.Fatalf("event %d has no place", events)
			}
		}
	})
}
