package mqtt

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// A shared subscription of MQTT 5, "$share/GROUP/FILTER", is a durable subscription whose client is "$share/GROUP". Its members
// are consumers of it, so that each message goes to one of them. Sessions that last are noted as members: with the client, so
// that it takes part again when it is back, and with the subscription, which ends when its last member leaves.

const (
	share      = "$share/"
	sharedName = "SHARED:" // begins the names of their durable subscriptions
	membership = "share "  // begins the note of a client
)

// visitors is noted of a shared subscription that has members whose sessions do not last. No client is called so.
const visitors = "\x00"

// desertion is how long members have to come back after a failover that were cut off by it.
const desertion = 5 * time.Minute

// deserted reports whether no lasting session takes part in a shared subscription, by its notes.
func deserted(notes []string) bool {
	return !slices.ContainsFunc(notes, func(n string) bool { return n != visitors })
}

// disband ends a shared subscription, unless members are there. It reports whether it is gone.
func (s *sweeper) disband(ctx context.Context, filter string) (gone bool) {
	asClient(ctx, s.b, s.o, "", asBroker, func(c *conversation) { gone = c.disband(c.newShared(filter, 0)) == nil })
	return gone
}

func (c *conversation) disband(s *subscription) error {
	err := c.outcome(func(done func(error)) { c.bc.RemoveDurable(s.group, s.durable, done) })
	if err != nil && broker.KindOf(err) != broker.KindNotFound {
		return err
	}
	c.bc.Forget(s.filter, []string{visitors}, nil)
	return nil
}

// shared takes the filter of a shared subscription apart [MQTT-4.8.2]. ok is false if it is another one's.
func shared(filter string) (group, topics string, ok bool) {
	rest, ok := strings.CutPrefix(filter, share)
	group, topics, _ = strings.Cut(rest, "/")
	return group, topics, ok
}

// checkShared tells what keeps a shared subscription from being one.
func checkShared(f wire.Filter) error {
	group, topics, _ := shared(f.Topic)
	if group == "" || topics == "" || strings.ContainsAny(group, "+#") {
		return wrong(badFilter, "topic filter %.100q: want $share/, the name of a group, / and a filter", f.Topic)
	}
	return nil
}

// topics returns the filter that topics match, without the group.
func (s *subscription) topics() string {
	if s.group == "" {
		return s.filter
	}
	_, topics, _ := shared(s.filter)
	return topics
}

// newShared returns a shared subscription that has not begun.
func (c *conversation) newShared(filter string, qos byte) *subscription {
	group, topics, _ := shared(filter)
	return &subscription{filter: filter, qos: qos, place: place{from: c.names.topic(topics), durable: sharedName + topics, group: share + group}}
}

// memberships returns the shared subscriptions that notes say the client's session has.
func (c *conversation) memberships(notes []string) (all []*subscription) {
	for _, n := range notes {
		rest, ok := strings.CutPrefix(n, membership)
		if qos, filter, _ := strings.Cut(rest, " "); ok && filter != "" {
			s := c.newShared(filter, qos[0]-'0')
			s.member = true
			all = append(all, s)
		}
	}
	return all
}

// memberNotes returns what is noted of the client's part in a shared subscription, by owner.
func (c *conversation) memberNotes(s *subscription) map[string]string {
	return map[string]string{c.clientID: fmt.Sprint(membership, s.qos, " ", s.filter), s.filter: c.clientID}
}

// join begins a shared subscription, or the client's part in it.
func (c *conversation) join(s *subscription) error {
	if err := c.bc.MayRead(s.from, true); err != nil { // the notes decide when the subscription is deleted
		return err
	}
	if c.lasting && !s.member {
		for owner, note := range c.memberNotes(s) {
			if err := c.bc.Note(owner, note, nil); err != nil {
				return err
			}
		}
	}
	if !c.lasting {
		if err := c.bc.Note(s.filter, visitors, nil); err != nil {
			return err
		}
	}
	return c.open(s)
}

// part ends the client's part in a shared subscription, and that itself if nobody else has one. Who has is asked when the client's
// own notes are gone: of several that part at the same time, the last one finds nobody.
func (c *conversation) part(s *subscription) error {
	for owner, note := range c.memberNotes(s) {
		if _, err := c.bc.Notes(owner); err != nil { // which waits for one that is on its way
			return err
		}
		c.wait(func(done func(error)) error {
			c.bc.Forget(owner, []string{note}, done)
			return nil
		})
	}
	members, err := c.bc.Notes(s.filter)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(members, func(m string) bool { return m != c.clientID && m != visitors }) {
		return nil
	}
	if err := c.disband(s); broker.KindOf(err) != broker.KindInUse {
		return err
	}
	return nil // others take part
}
