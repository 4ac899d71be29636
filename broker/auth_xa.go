package broker

import (
	"fmt"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// mayEnd asks whether the user may take part in a branch that there is, and end it: who began it
// may, on any connection. When that is not known any more, or somebody else recovers a prepared
// one, it takes the rights to all that the branch does.
func (c *Conn) mayEnd(b *branch) error {
	if !c.authEnabled() {
		return nil
	}
	user := c.principal.Load().user
	tx, prepared := c.r.branches.get(b)
	if tx != nil && (tx.c.is(c) || tx.c.authEnabled() && user.Is(tx.c.principal.Load().user)) {
		return nil
	}
	if tx != nil && prepared == nil || !c.mayPerform(c.r.cfg.Store.Touches(b.xid)) || !c.mayUseDestinations(prepared) {
		return &Error{Kind: KindSecurity, Detail: fmt.Sprintf("User %s is not authorized to end: transaction %s", user.User, b.xid)}
	}
	return nil
}

// mayForget asks whether the user may know how an operator ended a branch, and say so: it takes a
// right to one of the queues that the branch used. What it had sent through a composite is not
// known any more, so it need not be all of them.
func (c *Conn) mayForget(x store.Xid) error {
	if !c.authEnabled() {
		return nil
	}
	exists := false // a queue that has not been deleted since
	for _, u := range c.r.cfg.Store.Uses(x) {
		box, right := c.r.boxOf(u.Queue), access.Write
		if box == nil {
			continue
		}
		if u.Takes {
			right = access.Read
		}
		if c.mayAll(right, box.dest) == nil {
			return nil
		}
		exists = true
	}
	if !exists {
		return nil
	}
	return &Error{Kind: KindSecurity, Detail: fmt.Sprintf("User %s is not authorized to end: transaction %s", c.principal.Load().user.User, x)}
}

// A touch is a destination that a branch uses, and the permission that the use needs.
type destinationUse struct {
	right access.Right
	dest  message.Destination
}

// destinations returns all destinations of a branch. The store does not know those that are only in memory:
// topics without durable subscriptions, and temporary destinations.
func (g *txWork) destinations() map[destinationUse]struct{} {
	all := map[destinationUse]struct{}{}
	for i := range g.sends {
		all[destinationUse{access.Write, g.sends[i].msg.Destination}] = struct{}{}
	}
	for _, a := range g.acks {
		all[destinationUse{access.Read, a.source.box.dest}] = struct{}{}
	}
	return all
}

// mayTouch asks for the permissions to all destinations of a prepared branch, which may be nil.
func (c *Conn) mayUseDestinations(prepared *txWork) bool {
	if prepared == nil {
		return true
	}
	for t := range prepared.touched {
		if c.mayAll(t.right, t.dest) != nil {
			return false
		}
	}
	return true
}

// mayDo asks for the rights to what a prepared branch does.
func (c *Conn) mayPerform(touches []store.Touch) bool {
	for _, t := range touches {
		if t.Header != nil {
			m, err := message.DecodeHeader(t.Header)
			if err != nil || c.mayAll(access.Write, m.Destination) != nil {
				return false
			}
		}
		if t.Queue != 0 {
			if box := c.r.boxOf(t.Queue); box != nil && c.mayAll(access.Read, box.dest) != nil {
				return false
			}
		}
	}
	return true
}
