package master

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Spill stores non-persistent messages on disk when they do not fit into memory [S18]. It has one
// list for each key, sorted by place. It is cleared when the node starts.
type Spill interface {
	Append(key uint64, p store.SpillPlace, header, body []byte) error
	// Load returns up to n messages that follow after. It returns fewer if they exceed maxBytes,
	// but at least one if any exists. The messages stay in the list.
	Load(key uint64, after store.SpillPlace, n, maxBytes int) ([]store.Spilled, error)
	Remove(key uint64, places ...store.SpillPlace) error
	Drop(key uint64) error
	Clear() error // drops all lists
	Usage() int64 // bytes on disk
}

// A spillKey identifies a spill list of a mailbox. 0 means no list.
type spillKey uint64

// spill passes e to the loader, which writes it to disk. The loader also does the reads, so all
// operations on a list are ordered. The bytes count as in flight until they are written, so a slow
// disk throttles the producers.
func (s *shard) spill(box *mailbox, e *queue.Entry) {
	if box.spill == 0 {
		box.spill = spillKey(s.master.ids.Add(1))
	}
	if m := e.Value.(*message.Message); m.Attached != nil { // a read from the spill must find the size that was counted
		c := *m
		c.Attached = nil
		box.stats.volatileBytes.Add(int64(c.Size() - e.Size))
		e = &queue.Entry{Place: e.Place, Size: c.Size(), Value: &c}
	}
	s.write(box, box.spill, e)
}

// write asks the loader to append e to a spill list.
func (s *shard) write(box *mailbox, k spillKey, e *queue.Entry) {
	s.master.admission.take(int64(e.Size))
	s.master.usage.temp.left.Add(-int64(e.Size)) // keeps senders from far exceeding the limit before the next measurement
	s.loader.inbox.post(request{box: box, key: k, spill: e})
}

// write spills one message. If the spill refuses it, the message stays in memory for a retry.
func (l *loader) write(q *request) {
	if len(l.unwritten.lists[q.key]) == 0 {
		err := l.append(q.box, q.key, q.spill)
		if err == nil {
			return
		}
		if l.s.master.host.ShouldLog("spill") {
			l.s.master.cfg.Logger.Error("Cannot spill non-persistent messages; they stay in memory until the temporary store can be written", "destination", q.box.dest.String(), "err", err)
		}
	}
	l.unwritten.add(q.box, q.key, q.spill)
}

// append writes a message to the spill.
func (l *loader) append(box *mailbox, k spillKey, e *queue.Entry) error {
	m := e.Value.(*message.Message)
	if err := l.s.master.cfg.Spill.Append(uint64(k), spillPlace(e.Place), m.AppendHeader(nil), m.Body); err != nil {
		return err
	}
	if !k.offloaded() {
		box.stats.spilled.Add(int64(e.Size))
	}
	l.s.master.admission.release(int64(e.Size))
	return nil
}

func spillPlace(p queue.Place) store.SpillPlace {
	return store.SpillPlace{Lane: p.Lane, Seq: p.Seq, Sub: p.Sub}
}

// spilled reads a page of a mailbox's spilled messages, including those that are not written yet.
// Messages that are read for the machine are removed from the spill at once. Keeping them there
// would not make them safer, because the spill does not survive a restart.
func (l *loader) spilled(p *page) error {
	p.end = p.key == 0
	for !p.full() && !p.end {
		n, bytes := p.next()
		list, err := l.s.master.cfg.Spill.Load(uint64(p.key), spillPlace(p.last), n, bytes)
		if lost := (*store.SpillLostError)(nil); errors.As(err, &lost) {
			for _, e := range p.entries { // the messages that the page takes out of the spill are not lost
				if _, unwritten := l.unwritten.find(p.key, e.Place); !unwritten && !p.keep && lost.Messages > 0 {
					lost.Messages, lost.Bytes = lost.Messages-1, lost.Bytes-int64(e.Size)
				}
			}
			p.lost += int64(lost.Messages)
			if !p.key.offloaded() {
				p.box.stats.spilled.Add(-lost.Bytes)
			}
			l.s.master.cfg.Logger.Error("Non-persistent messages were lost: they cannot be read from temporary storage", "destination", p.box.dest.String(), "messages", lost.Messages, "err", err)
			continue
		}
		if err != nil {
			return err
		}
		if err := l.mergeUnwritten(p, list); err != nil {
			return err
		}
	}
	if p.keep || p.key.offloaded() || len(p.entries) == 0 {
		return nil
	}
	var places []store.SpillPlace
	for _, e := range p.entries {
		if _, unwritten := l.unwritten.find(p.key, e.Place); !unwritten {
			places = append(places, spillPlace(e.Place))
		}
	}
	if err := l.s.master.cfg.Spill.Remove(uint64(p.key), places...); err != nil {
		return err // the page is read again
	}
	for _, e := range p.entries {
		if l.unwritten.remove(p.key, e.Place) {
			l.s.master.admission.release(int64(e.Size))
		} else {
			p.box.stats.spilled.Add(-int64(e.Size))
		}
	}
	return nil
}

// mergeUnwritten adds the messages of list and the unwritten messages to a page, in the order of
// their places. An empty list marks the end of the spill.
func (l *loader) mergeUnwritten(p *page, list []store.Spilled) error {
	look := func(e *queue.Entry) (more bool) {
		p.last = e.Place
		p.scanned++
		if p.matches(e) {
			p.take(e)
		}
		return !p.full()
	}
	for i := range list {
		e, err := unspilled(p.box, &list[i])
		if err != nil {
			return err
		}
		for _, w := range l.unwritten.between(p.key, p.last, e) {
			if !look(w.newEntry()) {
				return nil
			}
		}
		if m := e.Value.(*message.Message); p.small && len(m.Body) > browseBytes {
			e.Bare, e.Missing, m.Body = true, len(m.Body), nil
		}
		if !look(e) {
			return nil
		}
	}
	if len(list) > 0 {
		return nil
	}
	for _, w := range l.unwritten.between(p.key, p.last, nil) {
		if !look(w.newEntry()) {
			return nil
		}
	}
	p.end = true
	return nil
}

func unspilled(box *mailbox, r *store.Spilled) (*queue.Entry, error) {
	m, err := message.DecodeHeader(r.Header)
	if err != nil {
		return nil, err
	}
	if memory := box.shard.master.cfg.Limits.Budget; box.dest.Kind.IsTopic() { // the windows of subscribers count on sharing
		m.Body = memory.InternSmall(r.Body)
	} else {
		m.Body = memory.Intern(r.Body)
	}
	e := box.entryAt(queue.Place{Lane: r.Place.Lane, Seq: r.Place.Seq, Sub: r.Place.Sub}, m)
	e.Volatile = true
	return e, nil
}

// clearSpill deletes the spilled messages of a mailbox.
func (s *shard) clearSpill(box *mailbox) {
	if box.spill != 0 {
		s.loader.inbox.post(request{box: box, key: box.spill, drop: true})
		box.spill = 0
	}
}

func (l *loader) drop(k spillKey) {
	l.s.master.admission.release(l.unwritten.drop(k))
	if err := l.s.master.cfg.Spill.Drop(uint64(k)); err != nil {
		l.s.master.cfg.Logger.Warn("Cannot delete spilled messages", "err", err)
	}
}

// ignoreMissing returns nil if err means that the message is no longer in the store.
func ignoreMissing(err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

// offloadedList marks the key of a spill list that holds delivered messages. Such a list is not a
// backlog: its messages have entries in the machine, and reading does not remove them.
const offloadedList spillKey = 1 << 62

func (k spillKey) offloaded() bool { return k&offloadedList != 0 }

// list returns the key of the mailbox's spill list for spilled or offloaded messages.
func (b *mailbox) list(s queue.Source) spillKey {
	if s == queue.Spilled {
		return b.spill
	}
	return b.offloaded
}

// offload moves a non-persistent message to disk while a consumer has it, so that unacknowledged
// deliveries hold no bodies in memory. The message counts against the temp limit.
func (s *shard) offload(box *mailbox, e *queue.Entry, m *message.Message) {
	if !box.machine.Offload(e) {
		return
	}
	if box.offloaded == 0 {
		box.offloaded = spillKey(s.master.ids.Add(1)) | offloadedList
	}
	if box.tracePlace() != nil {
		e.Trace = trace.Hash(m.JMSMessageID())
	}
	s.write(box, box.offloaded, &queue.Entry{Place: e.Place, Size: e.Size, Value: m})
}

// erase removes an offloaded message that has left its mailbox.
func (l *loader) erase(k spillKey, p queue.Place) {
	if i, found := l.unwritten.find(k, p); found {
		l.s.master.admission.release(int64(l.unwritten.lists[k][i].entry.Size))
		l.unwritten.cut(k, i, i+1)
		return
	}
	if err := l.s.master.cfg.Spill.Remove(uint64(k), spillPlace(p)); err != nil {
		l.s.master.cfg.Logger.Warn("Cannot remove spilled messages", "err", err)
	}
}

// entries reads the messages of a query for single entries, from the store and from the offloaded list.
func (l *loader) entries(p *page) error {
	isVolatile := func(e *queue.Entry) bool { return e.Sub > 0 }
	want := p.query.Entries
	if !slices.ContainsFunc(want, isVolatile) {
		return l.readAt(p, want)
	}
	if err := l.readAt(p, slices.DeleteFunc(slices.Clone(want), isVolatile)); err != nil {
		return err
	}
	for _, e := range want {
		if !isVolatile(e) {
			continue
		}
		one := &page{box: p.box, key: p.key, query: &queue.Query{N: 1, Bytes: 1}, last: e.Place.Before()}
		if err := l.spilled(one); err != nil {
			if err := p.takeUnreadable(&queue.Entry{Place: e.Place}, err); err != nil {
				return err
			}
		} else if len(one.entries) > 0 && one.entries[0].Place == e.Place {
			p.take(one.entries[0])
		}
	}
	slices.SortFunc(p.entries, func(a, b *queue.Entry) int { return a.Place.Compare(b.Place) })
	return nil
}

// dropOffloaded deletes the disk copies of the delivered messages of a mailbox that has been
// removed.
func (s *shard) dropOffloaded(box *mailbox) {
	if box.offloaded != 0 {
		s.loader.inbox.post(request{box: box, key: box.offloaded, drop: true})
		box.offloaded = 0
	}
}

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
