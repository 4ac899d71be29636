package broker

import (
	"slices"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// withheldRetry is how often the spill is offered again what it did not take.
const spillRetry = 200 * time.Millisecond

// withheld are messages that the spill did not take, most likely because its disk is
// full. They are confirmed, so they stay in memory until the disk takes them or
// somebody consumes them. They count as in flight for as long, which holds senders
// back. Each list is in the order of places. It belongs to a loader.
type unwrittenMessages struct {
	lists map[spillKey][]unwrittenMessage
	timer *time.Timer // runs while there are any
}

// A withholding is one of them.
type unwrittenMessage struct {
	box   *mailbox
	entry *queue.Entry
}

func (w *unwrittenMessages) init() {
	w.lists = map[spillKey][]unwrittenMessage{}
	w.timer = time.NewTimer(spillRetry)
	w.timer.Stop()
}

// fresh returns the message as one that was read.
func (w unwrittenMessage) newEntry() *queue.Entry {
	e := w.box.entryAt(w.entry.Place, w.entry.Value.(*message.Message))
	e.Volatile = true
	return e
}

func (w *unwrittenMessages) add(box *mailbox, k spillKey, e *queue.Entry) {
	if len(w.lists) == 0 {
		w.timer.Reset(spillRetry)
	}
	i, _ := w.find(k, e.Place)
	w.lists[k] = slices.Insert(w.lists[k], i, unwrittenMessage{box, e})
}

// find returns where a place is in a list, or would be.
func (w *unwrittenMessages) find(k spillKey, p queue.Place) (int, bool) {
	return slices.BinarySearchFunc(w.lists[k], p, func(w unwrittenMessage, p queue.Place) int { return w.entry.Place.Compare(p) })
}

// between returns those behind a place and before next, which may be nil.
func (w *unwrittenMessages) between(k spillKey, after queue.Place, next *queue.Entry) []unwrittenMessage {
	list := w.lists[k]
	to := len(list)
	if next != nil {
		to, _ = w.find(k, next.Place)
	}
	from, found := w.find(k, after)
	if found {
		from++
	}
	return list[min(from, to):to]
}

// remove forgets a message, and reports whether it was there.
func (w *unwrittenMessages) remove(k spillKey, p queue.Place) bool {
	i, found := w.find(k, p)
	if found {
		w.cut(k, i, i+1)
	}
	return found
}

func (w *unwrittenMessages) cut(k spillKey, from, to int) {
	if w.lists[k] = slices.Delete(w.lists[k], from, to); len(w.lists[k]) == 0 {
		delete(w.lists, k)
	}
}

// drop forgets a list and returns how many bytes it had.
func (w *unwrittenMessages) drop(k spillKey) (bytes int64) {
	for _, h := range w.lists[k] {
		bytes += int64(h.entry.Size)
	}
	delete(w.lists, k)
	return bytes
}

// offer hands what was withheld to the spill again.
func (l *loader) retrySpill() {
	for k, list := range l.unwritten.lists {
		for i, h := range list {
			if l.append(h.box, k, h.entry) != nil {
				l.unwritten.cut(k, 0, i)
				l.unwritten.timer.Reset(spillRetry)
				return
			}
		}
		delete(l.unwritten.lists, k)
	}
}
