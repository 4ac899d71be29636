package master

import (
	"iter"
	"sync"

	"github.com/quorate/quorate/internal/storage/store"
)

// orphanAcks tracks stored messages that an open transaction has acknowledged and whose consumer
// has closed. Without a consumer, their queue can be deleted, which moves them to the bin and
// discards the queue's machine. RestoreFromBin must not restore such messages, and orphanAcks is then
// the only record that the commit will consume them.
type orphanAcks struct {
	sync.Mutex
	all map[store.QueueID]map[store.Pos]struct{}

	volatile map[*delivery]*mailbox // such non-persistent messages, which a deletion would destroy
}

// countVolatile returns how many non-persistent messages of box have an orphaned acknowledgement.
func (l *orphanAcks) countVolatile(box *mailbox) (n int64) {
	l.Lock()
	defer l.Unlock()
	for _, b := range l.volatile {
		if b == box {
			n++
		}
	}
	return n
}

// add records the deliveries of list that a transaction has acknowledged.
func (l *orphanAcks) add(list iter.Seq[*delivery]) {
	l.Lock()
	defer l.Unlock()
	for d := range list {
		if d.Tx() == nil || d.source == nil {
			continue
		}
		if l.all == nil {
			l.all, l.volatile = map[store.QueueID]map[store.Pos]struct{}{}, map[*delivery]*mailbox{}
		}
		box := d.source.box
		if d.entry.Volatile {
			l.volatile[d] = box
			continue
		}
		if l.all[box.id] == nil {
			l.all[box.id] = map[store.Pos]struct{}{}
		}
		l.all[box.id][box.pos(d.entry)] = struct{}{}
	}
}

// remove deletes the deliveries of a transaction that has ended.
func (l *orphanAcks) remove(list []*delivery) {
	l.Lock()
	defer l.Unlock()
	for _, d := range list {
		delete(l.volatile, d)
		if d.source == nil || d.entry.Volatile { // a volatile message shares its position with a stored one
			continue
		}
		box := d.source.box
		delete(l.all[box.id], box.pos(d.entry))
		if len(l.all[box.id]) == 0 {
			delete(l.all, box.id)
		}
	}
}

// among returns the positions of the messages of list that have an orphaned acknowledgement in
// queue q.
func (l *orphanAcks) among(q store.QueueID, list []store.Stored) map[store.Pos]bool {
	l.Lock()
	defer l.Unlock()
	found := map[store.Pos]bool{}
	for i := range list {
		if _, ok := l.all[q][list[i].Pos]; ok {
			found[list[i].Pos] = true
		}
	}
	return found
}
