package master

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A note is a record of session state: a name that a protocol stores in the log for an owner, such
// as a client's session. Notes survive a failover.
//
// A protocol changes notes when it handles an acknowledgement. On a relay stream, such a change
// therefore overtakes a blocked send, and the acknowledgement does not overtake the change.

func (c *localConn) SendOnce(owner, name string, m *message.Message, done func(error)) error {
	ret := &c.master.retained
	if _, err := ret.mailbox(c.Ctx, "send"); err != nil {
		return err
	}
	exists, err := ret.claim(c, owner, name)
	if err != nil {
		return err
	}
	if exists { // the note may be gone when an edge repeats the send
		c.submitTagged(&op{name: "send", done: done}, c.nextTag)
		return nil
	}
	s := outgoing{msg: m, note: &[2]string{owner, name}}
	var steps atomic.Int32 // Notes waits for a proposed note, but not for a blocked send
	step := func() {
		if steps.Add(1) == 2 {
			ret.end(owner)
		}
	}
	if err := c.sendTo(s, nil, func(err error) {
		ret.claimed(owner, name, err == nil)
		step()
		done(err)
	}); err != nil {
		ret.claimed(owner, name, false)
		return err
	}
	ret.begin(owner)
	step()
	return nil
}

// claim waits for the outcome of an earlier message with the same note, and reports whether the
// note exists. If it does not, the caller must create the note and then call claimed.
func (ret *retainedStore) claim(c *localConn, owner, name string) (exists bool, err error) {
	for key := [2]string{owner, name}; ; {
		ret.mu.Lock()
		under := ret.claims[key]
		exists := ret.notes[owner][name] != nil
		if under == nil && !exists {
			if err = c.master.registry.resources.checkExchange(len(ret.notes[owner])); err == nil {
				ret.claims[key] = make(chan struct{})
			}
		}
		ret.mu.Unlock()
		if under == nil {
			return exists, err
		}
		select {
		case <-under:
		case <-c.Ctx.Done():
			return false, broker.ClosedError("send")
		}
	}
}

// claimed ends the claim on a note that claim has granted. made is true if the send succeeded. If
// the log has not stored the note in that case, claimed adds the note in memory.
func (ret *retainedStore) claimed(owner, name string, made bool) {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	key := [2]string{owner, name}
	if made && ret.notes[owner][name] == nil {
		ret.notesFor(owner, name)[name] = &retainedEntry{names: 1}
	}
	close(ret.claims[key])
	delete(ret.claims, key)
}

// notesFor returns the notes of an owner, to which the caller then adds name. If the owner or the
// name is new, notesFor counts its memory. mu is held.
func (ret *retainedStore) notesFor(owner, name string) map[string]*retainedEntry {
	own, rs := ret.notes[owner], &ret.master.registry.resources
	if own == nil {
		own = map[string]*retainedEntry{}
		ret.notes[owner] = own
		rs.countOwner(owner, 1)
	}
	if own[name] == nil {
		rs.countNote(name, 1)
	}
	return own
}

func (c *localConn) Note(owner, name string, done func(error)) error {
	ret := &c.master.retained
	if _, err := ret.mailbox(c.Ctx, "note"); err != nil {
		return err
	}
	var b store.Batch
	m := ret.logNote(&b, owner, name)
	ret.begin(owner)
	c.propose(&op{name: "note", done: func(err error) {
		ret.end(owner)
		if done != nil {
			done(err)
		}
	}, applied: func(_ *op, res store.Result) error {
		ret.noted(m, &res.Ops[0])
		return nil
	}}, &b)
	return nil
}

func (c *localConn) NoteUnlessTakenOver(name string, done func(error)) error {
	return c.Note(c.Info().ClientID, name, func(err error) {
		switch {
		case c.TakenOver():
			c.Forget(c.Info().ClientID, []string{name}, done)
		case done != nil:
			done(err)
		}
	})
}

// begin and end count the changes to an owner's notes that are proposed and not yet applied.
func (ret *retainedStore) begin(owner string) {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	ret.beginLocked(owner)
}

func (ret *retainedStore) beginLocked(owner string) {
	u := ret.pendingNotes[owner]
	if u == nil {
		u = &pendingNotes{none: make(chan struct{})}
		ret.pendingNotes[owner] = u
	}
	u.n++
}

func (ret *retainedStore) end(owner string) {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	u := ret.pendingNotes[owner]
	if u.n--; u.n == 0 {
		close(u.none)
		delete(ret.pendingNotes, owner)
	}
}

// pendingNotes counts the note changes in flight for one owner. none is closed when the count
// reaches zero.
type pendingNotes struct {
	n    int
	none chan struct{}
}

// awaitNotes waits until no change of an owner's notes is in flight. mu is held, and is released meanwhile.
func (ret *retainedStore) awaitNotes(ctx context.Context, owner string) error {
	for u := ret.pendingNotes[owner]; u != nil; u = ret.pendingNotes[owner] {
		ret.mu.Unlock()
		select {
		case <-u.none:
		case <-ctx.Done():
		}
		ret.mu.Lock()
		if err := ctx.Err(); err != nil {
			return &broker.Error{Kind: broker.KindNotMaster, Op: "read notes", Err: err}
		}
	}
	return nil
}

// logNote adds a note to a batch. The caller passes the result and the outcome to noted.
func (ret *retainedStore) logNote(b *store.Batch, owner, name string) *message.Message {
	m := noteOf(owner, name)
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: ret.box.id}}, Header: m.AppendHeader(nil)})
	return m
}

// logVolatileNotes stores the notes that are only in memory, for the next master. This master is fenced.
func (ret *retainedStore) logVolatileNotes(ctx context.Context) {
	var batches []*store.Batch
	ret.mu.Lock()
	for owner, notes := range ret.notes {
		for name, e := range notes {
			if e.pos == (store.Pos{}) {
				batches = append(batches, new(store.Batch))
				ret.logNote(batches[len(batches)-1], owner, name)
			}
		}
	}
	ret.mu.Unlock()
	for i, b := range batches {
		if p := ret.master.proposeBatch(b); (i%1024 == 1023 || i == len(batches)-1) && p.wait(ctx) != nil {
			return // the other notes end as in a failover
		}
	}
}

// noted adds a note to the index after the log has applied it.
func (ret *retainedStore) noted(m *message.Message, out *store.Outcome) {
	if len(out.Seqs) > 0 {
		ret.arrived(m, store.Pos{Seq: out.Seqs[0]}, 0)
	}
}

func (c *localConn) Notes(owner string) ([]string, error) {
	return c.master.retained.settledNotes(c.Ctx, owner)
}

// settledNotes returns the sorted names of an owner's notes, when no change of them is in flight.
func (ret *retainedStore) settledNotes(ctx context.Context, owner string) ([]string, error) {
	select {
	case <-ret.loaded:
	case <-ctx.Done():
		return nil, broker.ClosedError("read notes")
	}
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if err := ret.awaitNotes(ctx, owner); err != nil {
		return nil, err
	}
	var all []string
	for name := range ret.notes[owner] {
		all = append(all, name)
	}
	slices.Sort(all)
	return all, nil
}

// Noted returns, for each owner, the names of the notes that begin with prefix.
func (b *Broker) Noted(prefix string) map[string][]string {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.retained.mu.Lock()
	defer ms.retained.mu.Unlock()
	all := map[string][]string{}
	for owner, names := range ms.retained.notes {
		for name := range names {
			if strings.HasPrefix(name, prefix) {
				all[owner] = append(all[owner], name)
			}
		}
	}
	return all
}

func (c *localConn) Forget(owner string, names []string, done func(error)) {
	ret := &c.master.retained
	if len(names) > maxBatchOps {
		ret.begin(owner) // Notes must not return between the parts
		defer ret.end(owner)
		c.Forget(owner, names[:maxBatchOps], nil) // the pipeline passes a failure of the log to the last part
		c.Forget(owner, names[maxBatchOps:], done)
		return
	}
	var b store.Batch
	forget := ret.logForget(&b, owner, names)
	if b.Len() == 0 {
		c.submitSends(&op{name: "forget", done: done, local: forget}, requestTag{}) // fenced, because of logVolatileNotes
		return
	}
	ret.begin(owner) // the client's next connection must not find a note whose deletion is in flight
	c.propose(&op{name: "forget", done: func(err error) {
		ret.end(owner)
		if done != nil {
			done(err)
		}
	}, applied: func(*op, store.Result) error {
		forget()
		return nil
	}}, &b)
}

// logForget adds the removal of notes to a batch, and returns the function that updates the index.
func (ret *retainedStore) logForget(b *store.Batch, owner string, names []string) func() {
	ret.mu.Lock()
	old := make([]*retainedEntry, len(names))
	for i, name := range names {
		if old[i] = ret.notes[owner][name]; old[i] != nil && old[i].pos != (store.Pos{}) {
			b.Remove(ret.box.id, old[i].pos)
		}
	}
	ret.mu.Unlock()
	return func() {
		ret.mu.Lock()
		defer ret.mu.Unlock()
		own := ret.notes[owner]
		for i, name := range names {
			if old[i] != nil && own[name] == old[i] {
				ret.master.registry.resources.countNote(name, -1)
				delete(own, name)
			}
		}
		if own != nil && len(own) == 0 {
			ret.master.registry.resources.countOwner(owner, -1)
			delete(ret.notes, owner)
		}
	}
}

func (c *localConn) SortNotes(owner string, names []string) {
	ret := &c.master.retained
	ret.mu.Lock()
	defer ret.mu.Unlock()
	own := ret.notes[owner]
	position := func(name string) store.Pos {
		if e := own[name]; e != nil {
			return e.pos
		}
		return store.Pos{}
	}
	slices.SortStableFunc(names, func(a, b string) int {
		switch p, q := position(a), position(b); {
		case p.Less(q):
			return -1
		case q.Less(p):
			return 1
		}
		return 0
	})
}

func (ret *retainedStore) notesOf(owner string) []string {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	return slices.Collect(maps.Keys(ret.notes[owner]))
}
