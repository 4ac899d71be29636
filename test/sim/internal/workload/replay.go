package workload

import (
	"maps"
	"slices"
	"time"

	stored "github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// A consumption is the model of one queue's history. Only consumers take messages from that queue, so at the end of
// a round, its history must have exactly the persistent messages that they have received, except for erased ones.
type consumption map[checker.Key]bool

// replayable makes the round check the history of a route's queue.
func (f *flow) replayable(routes ...route) {
	for _, r := range routes {
		f.consumed[r.destination] = consumption{}
	}
}

// noteReceived adds a delivery to the model of its queue, if there is one.
func (w *Workload) noteReceived(source string, key checker.Key) {
	if model := w.consumed[source]; model != nil && key.Seq > 0 {
		model[key] = !w.messages[key.Seq-1].Volatile
	}
}

// readAll passes each page of a queue's history since the start of the round to visit.
func (w *Workload) readAll(source string, read func(stored.Query) (stored.Page, error), visit func(*stored.Page)) {
	q := stored.Query{Queue: source[len("/queue/"):], From: w.began.Truncate(time.Millisecond), Bodies: true, Limit: 1 + w.Rand.IntN(100)}
	for page := (stored.Page{}); !page.Done; q.After = page.Next {
		w.await(func() (err error) {
			page, err = read(q)
			return err
		})
		visit(&page)
	}
}

// CheckHistory compares the history with the model, after Finish. mayLack says that the nodes may have lost a part
// of it, so that a reported gap excuses missing messages.
func (w *Workload) CheckHistory(read func(stored.Query) (stored.Page, error), mayLack bool) {
	for _, source := range slices.Sorted(maps.Keys(w.consumed)) {
		model, listed, hasGap := w.consumed[source], consumption{}, false
		w.readAll(source, read, func(page *stored.Page) {
			if page.Gap != nil && !mayLack {
				w.Fail("%s: %v", source, page.Gap)
			}
			hasGap = hasGap || page.Gap != nil
			for _, m := range page.Messages {
				key := w.keyOf(m.Message.Body)
				if _, received := model[key]; !received || listed[key] {
					w.Fail("the history of %s has %v, which was not consumed, or not that often", source, key)
				}
				if listed[key] = true; m.At.After(time.Now()) {
					w.Fail("the history of %s says that %v was consumed in the future, at %v", source, key, m.At)
				}
			}
		})
		for key, persistent := range model {
			_, mayBeErased := w.erasures[source][key]
			if excused := hasGap || mayBeErased; persistent && !listed[key] && !excused {
				w.Fail("the history of %s lacks %s, and reports no gap", source, w.history.Timeline(key))
			}
		}
		w.Logf("check", "the history of %s has %d messages, gap %v", source, len(listed), hasGap)
	}
}
