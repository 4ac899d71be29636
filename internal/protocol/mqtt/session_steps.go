package mqtt

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

// endInSteps is commit for the end of a session that is too large for one log entry. It first marks the
// session as expired and deletes the notes last, so loadSession finds every subscription after an
// interruption. After a refusal, the caller repeats the rest of the change.
func (c *connection) endInSteps(change session.Change) (refused []error, err error) {
	if c.bc.TakenOver() {
		return nil, broker.ErrNotMaster
	}
	if refused, err = eachTarget(change.Targets, c.checkTarget); refused != nil || err != nil {
		return refused, err
	}
	at := c.opt.Now().UnixMilli()
	if left := session.Parse(change.Remove).Left; left != nil {
		at = max(at, left.At+1)
	}
	mark := session.Departure{At: at}.Note()
	notes := append([]string{mark}, change.Add...)
	change.Remove = append(change.Remove, mark)
	for _, n := range notes {
		if session.Parse([]string{n}).Left != nil { // the client's next connection must not miss a departure
			err = cmp.Or(err, c.bc.NoteUnlessTakenOver(n, nil))
		} else {
			err = cmp.Or(err, c.bc.Note(c.clientID, n, nil))
		}
	}
	if err = cmp.Or(err, c.forget(c.clientID)); err != nil {
		return nil, err
	}
	if c.bc.TakenOver() {
		return nil, broker.ErrNotMaster
	}
	if refused, err = eachTarget(change.Targets, c.changeTarget); err != nil {
		return nil, err
	} else if refused != nil {
		change.Remove = notes
	}
	if err := c.forget(c.clientID, change.Remove...); err != nil {
		return nil, err
	}
	return refused, nil
}

func eachTarget(targets []session.Target, do func(session.Target) error) (refused []error, err error) {
	for _, t := range targets {
		if err = do(t); isFailover(err) {
			return nil, err
		}
		refused = append(refused, err)
	}
	if cmp.Or(refused...) == nil {
		return nil, nil
	}
	return refused, nil
}

// forget deletes notes, and waits until all earlier changes of notes are committed.
func (c *connection) forget(owner string, notes ...string) error {
	return c.awaitResult(func(done func(error)) { c.bc.Forget(owner, notes, done) })
}

func (c *connection) checkTarget(t session.Target) (err error) {
	if t.Action != session.Create {
		return nil
	}
	if t.Stored && t.Replaces == "" {
		if err = c.bc.MayStoreSession(); err == nil && t.Counted {
			err = c.bc.MayStoreSubscription()
		}
	}
	return cmp.Or(err, c.bc.MayRead(t.From, t.Durable != ""))
}

func (c *connection) changeTarget(t session.Target) error {
	if t.Action == session.Leave || t.Action == session.Delete {
		return c.leaveTarget(t)
	}
	if t.Members != "" {
		return c.bc.Note(t.Members, t.Member, nil)
	}
	if t.Replaces == "" {
		return nil // open creates the target
	}
	sub, err := c.bc.Subscribe(broker.Spec{Destination: t.From, DurableName: t.Durable, NoLocal: t.NoLocal, Pull: true, Resumed: true, Value: new(subscription)})
	if err == nil {
		sub.Close(nil)
	}
	return err
}

func (c *connection) leaveTarget(t session.Target) (err error) {
	if t.Members != "" {
		if err := c.forget(t.Members, c.clientID); err != nil {
			return err
		}
		if members, err := c.bc.Notes(t.Members); err != nil || hasStoredMembers(members) {
			return err
		}
	}
	switch {
	case t.Action == session.Leave:
		return nil
	case t.From.Kind == message.Queue:
		err = c.awaitResult(func(done func(error)) { c.bc.Delete(t.From, done) })
	default:
		err = c.awaitResult(func(done func(error)) { c.bc.RemoveDurable(cmp.Or(t.Group, c.clientID), t.Durable, done) })
	}
	switch kind := broker.KindOf(err); {
	case kind == broker.KindInUse && t.Members != "": // other members are connected
	case err != nil && kind != broker.KindNotFound:
		return err
	case t.Members != "":
		return c.forget(t.Members, session.TransientMember)
	}
	return nil
}

// hasStoredMembers reports whether the notes of a shared subscription name a stored session.
func hasStoredMembers(notes []string) bool {
	return slices.ContainsFunc(notes, func(n string) bool { return n != session.TransientMember })
}
