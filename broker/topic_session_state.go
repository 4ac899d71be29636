package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A note is a name that a protocol remembers in the log for an owner, a client's session for example. The next master knows
// it, too.

// SendOnce is Send for a message that its client may send again. It notes a name with the message, in one entry of the log.
// While the note is there, the message has come: it is confirmed and otherwise ignored. A message that goes to nothing
// that lasts is noted in memory.
func (c *Conn) SendOnce(owner, name string, m *message.Message, done func(error)) error {
	sh := &c.r.shelf
	if _, err := sh.mailbox(c.ctx, "send"); err != nil {
		return err
	}
	there, err := sh.claim(c, owner, name)
	if err != nil {
		return err
	}
	if there {
		c.After(done)
		return nil
	}
	s := sending{msg: m, note: &[2]string{owner, name}}
	if err := c.sendTo(s, nil, func(err error) {
		sh.claimed(owner, name, err == nil)
		done(err)
	}); err != nil {
		sh.claimed(owner, name, false)
		return err
	}
	return nil
}

// claim waits for the outcome of an earlier message with the same note, and reports whether that is there. Else it is the
// caller's to make.
func (sh *shelf) claim(c *Conn, owner, name string) (there bool, err error) {
	for key := [2]string{owner, name}; ; {
		sh.mu.Lock()
		under := sh.claims[key]
		there := sh.notes[owner][name] != nil
		if under == nil && !there {
			if err = c.r.directory.resources.checkExchange(len(sh.notes[owner])); err == nil {
				sh.claims[key] = make(chan struct{})
			}
		}
		sh.mu.Unlock()
		if under == nil {
			return there, err
		}
		select {
		case <-under:
		case <-c.ctx.Done():
			return false, c.usable("send")
		}
	}
}

// claimed ends a claim. A note that the log has not is in memory.
func (sh *shelf) claimed(owner, name string, made bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	key := [2]string{owner, name}
	if made && sh.notes[owner][name] == nil {
		sh.notesFor(owner, name)[name] = &kept{names: 1}
	}
	close(sh.claims[key])
	delete(sh.claims, key)
}

// notesFor returns the notes of an owner, to which the caller adds name. It counts the owner and the name if they are new. mu is held.
func (sh *shelf) notesFor(owner, name string) map[string]*kept {
	own, rs := sh.notes[owner], &sh.r.directory.resources
	if own == nil {
		own = map[string]*kept{}
		sh.notes[owner] = own
		rs.countOwner(owner, 1)
	}
	if own[name] == nil {
		rs.countNote(name, 1)
	}
	return own
}

// Note notes a name.
func (c *Conn) Note(owner, name string, done func(error)) error {
	box, err := c.r.shelf.mailbox(c.ctx, "note")
	if err != nil {
		return err
	}
	m, sh := noteOf(owner, name), &c.r.shelf
	var b store.Batch
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: m.AppendHeader(nil)})
	sh.begin(owner)
	c.propose(&op{name: "note", done: func(err error) {
		sh.end(owner)
		if done != nil {
			done(err)
		}
	}, applied: func(_ *op, res store.Result) error {
		sh.noted(m, &res.Ops[0])
		return nil
	}}, &b)
	return nil
}

// begin and end count the notes of an owner that are on their way into the log.
func (sh *shelf) begin(owner string) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	u := sh.underway[owner]
	if u == nil {
		u = &underway{none: make(chan struct{})}
		sh.underway[owner] = u
	}
	u.n++
}

func (sh *shelf) end(owner string) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	u := sh.underway[owner]
	if u.n--; u.n == 0 {
		close(u.none)
		delete(sh.underway, owner)
	}
}

// An underway is how many notes are, and a channel that is closed when there are none.
type underway struct {
	n    int
	none chan struct{}
}

// noted takes up a note that the log has.
func (sh *shelf) noted(m *message.Message, out *store.Outcome) {
	if len(out.Seqs) > 0 {
		sh.arrived(m, store.Pos{Seq: out.Seqs[0]}, 0)
	}
}

// Notes returns the names that are noted for an owner, in order. It waits for those that an earlier connection has on their
// way into the log.
func (c *Conn) Notes(owner string) ([]string, error) {
	sh := &c.r.shelf
	select {
	case <-sh.loaded:
	case <-c.ctx.Done():
		return nil, c.usable("read notes")
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for u := sh.underway[owner]; u != nil; u = sh.underway[owner] {
		sh.mu.Unlock()
		select {
		case <-u.none:
		case <-c.ctx.Done():
		}
		sh.mu.Lock()
		if err := c.ctx.Err(); err != nil {
			return nil, &Error{Kind: KindNotMaster, Op: "read notes", Err: err}
		}
	}
	var all []string
	for name := range sh.notes[owner] {
		all = append(all, name)
	}
	slices.Sort(all)
	return all, nil
}

// Noted returns, for each owner, the names noted for it that begin with prefix.
func (b *Broker) Noted(prefix string) map[string][]string {
	r := b.current()
	if r == nil {
		return nil
	}
	r.shelf.mu.Lock()
	defer r.shelf.mu.Unlock()
	all := map[string][]string{}
	for owner, names := range r.shelf.notes {
		for name := range names {
			if strings.HasPrefix(name, prefix) {
				all[owner] = append(all[owner], name)
			}
		}
	}
	return all
}

// Forget forgets names of an owner. Those that are not noted are passed over.
func (c *Conn) Forget(owner string, names []string, done func(error)) {
	sh := &c.r.shelf
	var b store.Batch
	sh.mu.Lock()
	old := make([]*kept, len(names))
	for i, name := range names {
		if old[i] = sh.notes[owner][name]; old[i] != nil && old[i].pos != (store.Pos{}) {
			b.Remove(sh.box.id, old[i].pos)
		}
	}
	sh.mu.Unlock()
	forget := func() {
		sh.mu.Lock()
		defer sh.mu.Unlock()
		own := sh.notes[owner]
		for i, name := range names {
			if old[i] != nil && own[name] == old[i] {
				c.r.directory.resources.countNote(name, -1)
				delete(own, name)
			}
		}
		if own != nil && len(own) == 0 {
			c.r.directory.resources.countOwner(owner, -1)
			delete(sh.notes, owner)
		}
	}
	if b.Len() == 0 {
		c.submit(&op{name: "forget", done: done, local: forget})
		return
	}
	sh.begin(owner) // the next connection of the client must not find a note that is about to go
	c.propose(&op{name: "forget", done: func(err error) {
		sh.end(owner)
		if done != nil {
			done(err)
		}
	}, applied: func(*op, store.Result) error {
		forget()
		return nil
	}}, &b)
}
