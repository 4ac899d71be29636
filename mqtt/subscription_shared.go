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

// An MQTT 5 shared subscription, "$share/GROUP/FILTER", is a durable subscription with the client
// ID "$share/GROUP". Its members are its consumers, so each message goes to one member. The
// membership of a persistent session is stored in two notes. The note of the client lets it rejoin
// when it reconnects. The note of the subscription keeps the subscription until its last member
// leaves.

const (
	sharePrefix      = "$share/"
	sharedNamePrefix = "SHARED:" // prefix of the durable subscription's name
	memberNote       = "share "  // prefix of the client's note
)

// transientMembersNote is the note that marks a shared subscription as having members without a
// persistent session. The subscription's other notes are the client IDs of its members, so this
// value is not a valid client ID.
const transientMembersNote = "\x00"

// sharedGracePeriod is how long a shared subscription without persistent members is kept, so that
// its members can reconnect after a failover.
const sharedGracePeriod = 5 * time.Minute

// noPersistentMembers reports whether the notes of a shared subscription name no persistent
// session.
func noPersistentMembers(notes []string) bool {
	return !slices.ContainsFunc(notes, func(n string) bool { return n != transientMembersNote })
}

// deleteShared deletes a shared subscription unless members are connected or a persistent session
// has joined during the sweep. It reports whether the subscription is deleted.
func (s *sweeper) deleteShared(ctx context.Context, filter string) (deleted bool) {
	asClient(ctx, s.b, s.o, "", asBroker, func(c *connection) {
		members, err := c.bc.Notes(filter)
		deleted = err == nil && noPersistentMembers(members) && c.deleteShared(c.newShared(filter, 0)) == nil
	})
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

// parseShared splits the filter of a shared subscription [MQTT-4.8.2]. ok is false for any other
// filter.
func parseShared(filter string) (group, topics string, ok bool) {
	rest, ok := strings.CutPrefix(filter, sharePrefix)
	group, topics, _ = strings.Cut(rest, "/")
	return group, topics, ok
}

// checkShared returns an error if the filter of a shared subscription is invalid.
func checkShared(f wire.Filter) error {
	group, topics, _ := parseShared(f.Topic)
	if group == "" || topics == "" || strings.ContainsAny(group, "+#") {
		return protocolErrorf(badFilter, "invalid shared subscription %.100q: the format is $share/GROUP/FILTER, with no wildcard in GROUP", f.Topic)
	}
	return nil
}

// topics returns the topic filter without the "$share/GROUP/" prefix.
func (s *subscription) topics() string {
	if s.group == "" {
		return s.filter
	}
	_, topics, _ := parseShared(s.filter)
	return topics
}

// newShared returns a shared subscription that has not started.
func (c *connection) newShared(filter string, qos byte) *subscription {
	group, topics, _ := parseShared(filter)
	return &subscription{filter: filter, qos: qos, target: target{from: c.strategy.topic(topics), durable: sharedNamePrefix + topics, group: sharePrefix + group}}
}

// memberships returns the shared subscriptions that are listed in the client's session notes.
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

// memberNotes returns the two notes that record the client's membership of a shared subscription,
// by owner.
func (c *connection) memberNotes(s *subscription) map[string]string {
	return map[string]string{c.clientID: fmt.Sprint(memberNote, s.qos, " ", s.filter), s.filter: c.clientID}
}

// joinShared adds the client to a shared subscription, and creates the subscription if necessary.
func (c *connection) joinShared(s *subscription) error {
	if err := c.bc.MayRead(s.from, true); err != nil { // check before storing the member notes, which determine when the subscription is deleted
		return err
	}
	if c.persistent && !s.member { // the client's note is first, because the sweeper finds the other note through it
		if err := c.bc.Note(c.clientID, c.memberNotes(s)[c.clientID], nil); err != nil {
			return err
		}
	}
	member := transientMembersNote
	if c.persistent {
		member = c.clientID
	}
	// A resumed member also stores this note, because an interrupted join or leave ends without it.
	if err := c.bc.Note(s.filter, member, nil); err != nil {
		return err
	}
	return c.open(s)
}

// leaveShared removes the client from a shared subscription, and deletes the subscription if no
// member remains. It deletes the client's note last, so that the end of the session repeats an
// interrupted call.
func (c *connection) leaveShared(s *subscription) error {
	if err := c.forgetAndWait(s.filter, c.clientID); err != nil {
		return err
	}
	members, err := c.bc.Notes(s.filter) // if several members leave concurrently, the last finds none
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m string) bool { return m != c.clientID && m != transientMembersNote }) {
		if err := c.deleteShared(s); err != nil && broker.KindOf(err) != broker.KindInUse { // in use: other members are connected
			return err
		}
	}
	return c.forgetAndWait(c.clientID, c.memberNotes(s)[c.clientID])
}

// forgetAndWait deletes a note that may not be committed yet, and waits for the log.
func (c *connection) forgetAndWait(owner, note string) error {
	if _, err := c.bc.Notes(owner); err != nil { // Notes waits for uncommitted notes
		return err
	}
	return c.awaitResult(func(done func(error)) { c.bc.Forget(owner, []string{note}, done) })
}
