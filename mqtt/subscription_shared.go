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
	sharePrefix      = "$share/"
	sharedNamePrefix = "SHARED:" // begins the names of their durable subscriptions
	memberNote       = "share "  // begins the note of a client
)

// visitors is noted of a shared subscription that has members whose sessions do not last. No client is called so.
const transientMembersNote = "\x00"

// desertion is how long members have to come back after a failover that were cut off by it.
const sharedGracePeriod = 5 * time.Minute

// deserted reports whether no lasting session takes part in a shared subscription, by its notes.
func noPersistentMembers(notes []string) bool {
	return !slices.ContainsFunc(notes, func(n string) bool { return n != transientMembersNote })
}

// disband ends a shared subscription, unless members are there. It reports whether it is gone.
func (s *sweeper) deleteShared(ctx context.Context, filter string) (deleted bool) {
	asClient(ctx, s.b, s.o, "", asBroker, func(c *connection) { deleted = c.deleteShared(c.newShared(filter, 0)) == nil })
	return deleted
}

func (c *connection) deleteShared(s *subscription) error {
	err := c.awaitResult(func(done func(error)) { c.bc.RemoveDurable(s.group, s.durable, done) })
	if err != nil && broker.KindOf(err) != broker.KindNotFound {
		return err
	}
	c.bc.Forget(s.filter, []string{transientMembersNote}, nil)
	return nil
}

// shared takes the filter of a shared subscription apart [MQTT-4.8.2]. ok is false if it is another one's.
func parseShared(filter string) (group, topics string, ok bool) {
	rest, ok := strings.CutPrefix(filter, sharePrefix)
	group, topics, _ = strings.Cut(rest, "/")
	return group, topics, ok
}

// checkShared tells what keeps a shared subscription from being one.
func checkShared(f wire.Filter) error {
	group, topics, _ := parseShared(f.Topic)
	if group == "" || topics == "" || strings.ContainsAny(group, "+#") {
		return protocolErrorf(badFilter, "topic filter %.100q: want $share/, the name of a group, / and a filter", f.Topic)
	}
	return nil
}

// topics returns the filter that topics match, without the group.
func (s *subscription) topics() string {
	if s.group == "" {
		return s.filter
	}
	_, topics, _ := parseShared(s.filter)
	return topics
}

// newShared returns a shared subscription that has not begun.
func (c *connection) newShared(filter string, qos byte) *subscription {
	group, topics, _ := parseShared(filter)
	return &subscription{filter: filter, qos: qos, target: target{from: c.strategy.topic(topics), durable: sharedNamePrefix + topics, group: sharePrefix + group}}
}

// memberships returns the shared subscriptions that notes say the client's session has.
func (c *connection) memberships(notes []string) (all []*subscription) {
	for _, n := range notes {
		rest, ok := strings.CutPrefix(n, memberNote)
		if qos, filter, _ := strings.Cut(rest, " "); ok && filter != "" {
			s := c.newShared(filter, qos[0]-'0')
			s.member = true
			all = append(all, s)
		}
	}
	return all
}

// memberNotes returns what is noted of the client's part in a shared subscription, by owner.
func (c *connection) memberNotes(s *subscription) map[string]string {
	return map[string]string{c.clientID: fmt.Sprint(memberNote, s.qos, " ", s.filter), s.filter: c.clientID}
}

// join begins a shared subscription, or the client's part in it.
func (c *connection) joinShared(s *subscription) error {
	if err := c.bc.MayRead(s.from, true); err != nil { // the notes decide when the subscription is deleted
		return err
	}
	if c.persistent && !s.member {
		for owner, note := range c.memberNotes(s) {
			if err := c.bc.Note(owner, note, nil); err != nil {
				return err
			}
		}
	}
	if !c.persistent {
		if err := c.bc.Note(s.filter, transientMembersNote, nil); err != nil {
			return err
		}
	}
	return c.open(s)
}

// part ends the client's part in a shared subscription, and that itself if nobody else has one. Who has is asked when the client's
// own notes are gone: of several that part at the same time, the last one finds nobody.
func (c *connection) leaveShared(s *subscription) error {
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
	if slices.ContainsFunc(members, func(m string) bool { return m != c.clientID && m != transientMembersNote }) {
		return nil
	}
	if err := c.deleteShared(s); broker.KindOf(err) != broker.KindInUse {
		return err
	}
	return nil // others take part
}
