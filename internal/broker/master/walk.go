package master

import (
	"iter"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// A walk reads the headers of the stored messages of one queue or bin entry, in order. It holds
// nothing in the store, so it may or may not see the messages that arrive or leave meanwhile, and a
// deleted queue looks empty. Its methods wait for the disk, so a shard must not call them.
//
// An unreadable header is an error, which leaves the walk at its position. A damaged body is not,
// because a walk reads no bodies.
type walk struct {
	store Store
	queue store.QueueID
	after store.Pos // the next read returns the messages that follow this position
}

// walkQueue returns a walk that starts at the first message of q.
func walkQueue(st Store, q store.QueueID) *walk { return &walk{store: st, queue: q} }

// walk returns a walk that starts at the first stored message of the mailbox.
func (b *mailbox) walk() *walk { return walkQueue(b.shard.master.cfg.Store, b.id) }

// seek makes the walk continue with the first message that follows the given position, and returns w.
func (w *walk) seek(after store.Pos) *walk {
	w.after = after
	return w
}

// page returns the next messages, or none at the end. It stops after n messages, or with the
// message that brings the size of the headers to bytes.
func (w *walk) page(n, bytes int) ([]store.Stored, error) {
	list, err := w.store.Load(w.queue, w.after, n, bytes)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	w.after = list[len(list)-1].Pos
	return list, nil
}

// readablePage is page for a reader that needs the messages before a damaged one. One unreadable header
// fails a whole read, so readablePage retries with fewer. It fails only if the next header is unreadable.
func (w *walk) readablePage(n, bytes int) ([]store.Stored, error) {
	for ; ; n /= 2 {
		if list, err := w.page(n, bytes); err == nil || n <= 1 {
			return list, err
		}
	}
}

// next returns the next message, or nil at the end.
func (w *walk) next() (*store.Stored, error) {
	list, err := w.page(1, 1)
	if len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

// at returns the message at pos, or nil if there is none.
func (w *walk) at(pos store.Pos) (*store.Stored, error) {
	st, err := w.seek(store.Pos{Lane: pos.Lane, Seq: pos.Seq - 1}).next()
	if st == nil || st.Pos != pos {
		return nil, err
	}
	return st, nil
}

// all yields the remaining messages, which it reads in pages of the given size. An error ends the sequence.
func (w *walk) all(n, bytes int) iter.Seq2[*store.Stored, error] {
	return func(yield func(*store.Stored, error) bool) {
		for {
			list, err := w.page(n, bytes)
			if err != nil {
				yield(nil, err)
			}
			if len(list) == 0 {
				return
			}
			for i := range list {
				if !yield(&list[i], nil) {
					return
				}
			}
		}
	}
}

// laneHeads yields the first message of each lane that has one, beginning with the lane from. An
// error ends the sequence.
func (w *walk) laneHeads(from store.Lane) iter.Seq2[*store.Stored, error] {
	return func(yield func(*store.Stored, error) bool) {
		for lane := from; lane <= topPriority; {
			head, err := w.seek(store.Pos{Lane: lane}).next()
			if err != nil {
				yield(nil, err)
			}
			if head == nil || !yield(head, nil) {
				return
			}
			lane = head.Lane + 1
		}
	}
}

// storePos returns the store position of p. For a non-persistent message, that is the position that
// precedes it.
func storePos(p queue.Place) store.Pos {
	return store.Pos{Lane: store.Lane(p.Lane), Seq: store.Seq(p.Seq)}
}

// storedPlace is the inverse of storePos for a stored message.
func storedPlace(pos store.Pos) queue.Place {
	return queue.Place{Lane: uint8(pos.Lane), Seq: uint64(pos.Seq)}
}

// posBefore returns the position to pass to walk.seek so that the message at p comes next.
func posBefore(p queue.Place) store.Pos {
	pos := storePos(p)
	pos.Seq--
	return pos
}
