package broker

import (
	"slices"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// spillRetry is the time between two attempts to write messages that the spill has refused.
const spillRetry = 200 * time.Millisecond

// unwrittenMessages holds the messages that the spill has refused, usually because its disk is
// full. They are already confirmed, so they stay in memory until they are written or consumed.
// Until then they count as in flight, and block non-persistent sends if there are many. Each list is
// sorted by place. Only the loader uses the lists.
type unwrittenMessages struct {
	lists map[spillKey][]unwrittenMessage
	timer *time.Timer // runs while any list is non-empty

	admission *admission
}

// An unwrittenMessage is one message that the spill has refused.
type unwrittenMessage struct {
	box   *mailbox
	entry *queue.Entry
}

func (w *unwrittenMessages) init(a *admission) {
	w.admission = a
	w.lists = map[spillKey][]unwrittenMessage{}
	w.timer = time.NewTimer(spillRetry)
	w.timer.Stop()
}

// newEntry returns a new entry for the message, as if it had been read from the spill.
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
	w.admission.addUnspilled(int64(e.Size))
}

// find returns the index at which a place is or would be in a list, and reports whether it is
// present.
func (w *unwrittenMessages) find(k spillKey, p queue.Place) (int, bool) {
	return slices.BinarySearchFunc(w.lists[k], p, func(w unwrittenMessage, p queue.Place) int { return w.entry.Place.Compare(p) })
}

// between returns the messages after a place and before next. next may be nil.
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

// remove removes a message, and reports whether it was present.
func (w *unwrittenMessages) remove(k spillKey, p queue.Place) bool {
	i, found := w.find(k, p)
	if found {
		w.cut(k, i, i+1)
	}
	return found
}

// cut removes a part of a list and returns its size in bytes.
func (w *unwrittenMessages) cut(k spillKey, from, to int) (bytes int64) {
	for _, h := range w.lists[k][from:to] {
		bytes += int64(h.entry.Size)
	}
	w.admission.addUnspilled(-bytes)
	if w.lists[k] = slices.Delete(w.lists[k], from, to); len(w.lists[k]) == 0 {
		delete(w.lists, k)
	}
	return bytes
}

// drop removes a list and returns its size in bytes.
func (w *unwrittenMessages) drop(k spillKey) int64 { return w.cut(k, 0, len(w.lists[k])) }

// retrySpill tries again to write the unwritten messages to the spill.
func (l *loader) retrySpill() {
	for k, list := range l.unwritten.lists {
		for i, h := range list {
			if l.append(h.box, k, h.entry) != nil {
				l.unwritten.cut(k, 0, i)
				l.unwritten.timer.Reset(spillRetry)
				return
			}
		}
		l.unwritten.drop(k)
	}
}
