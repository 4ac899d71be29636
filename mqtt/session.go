package mqtt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker"
)

// Many clients subscribe again only if CONNACK reports that no session is present. A resumed
// session must therefore have all its subscriptions, so every subscription is recorded in a session
// note. The broker's durable subscriptions are not a sufficient record: a QoS 0 subscription has
// none, and an operator may delete the durable subscription of a QoS 1 or 2 subscription.

// subscriptionNote is the prefix of the session note that records a subscription: "about QOS
// FIRSTID ID NOLOCAL ASPUBLISHED FILTER".
const subscriptionNote = broker.SubscriptionNote

// note returns the session note of a subscription, or "" if it needs none. For a shared
// subscription with default options, the member note is enough.
func (c *connection) note(s *subscription) string {
	plain := s.firstID == 0 && s.id == 0 && !s.asPublished && s.currentQoS == s.qos
	if !c.persistent || plain && s.group != "" {
		return ""
	}
	return fmt.Sprintf("%s%d %d %d %t %t %s", subscriptionNote, s.currentQoS, s.firstID, s.id, s.noLocal, s.asPublished, s.filter)
}

// storeSubscription stores the note from which the client's next connection resumes a subscription.
// The note precedes all messages of the subscription in the log. The earlier note is deleted last,
// because a QoS 0 subscription without a note is lost at a failover.
func (c *connection) storeSubscription(s *subscription) error {
	old, now := s.storedNote, c.note(s)
	if now == old || !c.persistent { // a session that is resumed with an expiry interval of 0 keeps its notes until it is deleted
		return nil
	}
	if s.notesInFlight.Load() > 0 { // Forget ignores a note that is not committed yet
		if err := c.awaitLog(); err != nil {
			return err
		}
	}
	if now != "" {
		if err := c.bc.Note(c.clientID, now, func(error) { s.notesInFlight.Add(-1) }); err != nil {
			return err
		}
		s.notesInFlight.Add(1)
	}
	if s.storedNote = now; old != "" {
		c.bc.Forget(c.clientID, []string{old}, nil)
	}
	return nil
}

// resumable reports whether the client's next connection may find the session. Only request handlers
// may call it.
func (c *connection) resumable() bool { return c.persistent || c.resumedTransient }

// expireIncompleteSession marks a session that was resumed with an expiry interval of 0 as expired.
// Such a session stores no new subscription and no new inbound QoS 2 exchange, so after a failover it
// must not count as present.
func (c *connection) expireIncompleteSession() error {
	if !c.resumedTransient {
		return nil
	}
	c.resumedTransient = false
	return c.awaitResult(func(done func(error)) {
		if err := c.bc.NoteUnlessFollowed(c.disconnectNote(0), done); err != nil {
			done(err)
		}
	})
}

// awaitLog waits until all changes to a persistent session are committed, so that they survive a
// failover. A Forget without notes takes no log entry, and completes after the earlier changes. On
// an edge, After would also wait for a PUBLISH that flow control blocks.
func (c *connection) awaitLog() error {
	if !c.persistent {
		return nil
	}
	return c.awaitResult(func(done func(error)) { c.bc.Forget(c.clientID, nil, done) })
}

// deleteRefusedNotes deletes the notes of a refused subscription. Otherwise the client's next
// connection would start the subscription.
func (c *connection) deleteRefusedNotes(s *subscription) {
	if c.awaitLog() != nil {
		return
	}
	c.bc.Forget(c.clientID, []string{s.storedNote}, nil)
	c.finishRetained(s)
	if s.group != "" {
		notes := c.memberNotes(s)
		for _, owner := range []string{s.filter, c.clientID} { // the client's note is last, as in leaveShared
			c.bc.Forget(owner, []string{notes[owner]}, nil)
		}
	}
}

// applyNotes applies the session notes to the stored subscriptions, and adds the subscriptions that
// exist only as a note. In the result, subscriptions that own a range of packet identifiers come
// first.
//
// notes is in log order. An interrupted change leaves two notes for one filter. The later note
// applies, because messages may have been sent with its options, and the other note is deleted.
func (c *connection) applyNotes(all []*subscription, notes []string) []*subscription {
	byFilter := make(map[string]*subscription, len(all))
	for _, s := range slices.Backward(all) { // if two have the same filter, the first wins
		s.currentQoS, byFilter[s.filter] = s.qos, s
	}
	for _, n := range notes {
		rest, ok := strings.CutPrefix(n, subscriptionNote)
		if !ok {
			continue
		}
		var noted subscription
		fields := strings.SplitN(rest, " ", 6)
		if _, err := fmt.Sscan(rest, &noted.qos, &noted.firstID, &noted.id, &noted.noLocal, &noted.asPublished); err != nil || len(fields) < 6 {
			c.opt.Logger.Warn("Cannot parse the stored state of an MQTT session", "client", c.clientID, "note", n, "error", err)
			continue
		}
		filter := fields[5]
		s := byFilter[filter]
		if s == nil {
			s = c.newSubscription(filter, noted.qos)
			s.noLocal = noted.noLocal
			all, byFilter[filter] = append(all, s), s
		}
		if s.group == "" && !storesOffline(s.qos) && storesOffline(noted.qos) { // the note of a replacement that has not started
			c.bc.Forget(c.clientID, []string{n}, nil)
			continue
		}
		if s.storedNote != "" {
			c.bc.Forget(c.clientID, []string{s.storedNote}, nil)
		}
		s.storedNote, s.currentQoS, s.firstID, s.id, s.asPublished = n, noted.qos, noted.firstID, noted.id, noted.asPublished
		s.setNoLocal(noted.noLocal)
	}
	for _, s := range all {
		filter, split := strings.CutSuffix(s.filter, splitSuffix)
		if split && byFilter[filter] == nil {
			whole := c.newSubscription(filter, s.qos)
			whole.currentQoS, whole.noLocal = s.currentQoS, s.noLocal
			all, byFilter[filter] = append(all, whole), whole
		}
	}
	for _, n := range notes {
		f, filter, ok := parseFormerQoS(n)
		if !ok {
			continue
		}
		if s := byFilter[filter]; s != nil {
			s.former = append(s.former, f)
		} else {
			c.bc.Forget(c.clientID, []string{n}, nil)
		}
	}
	for _, n := range notes {
		filter, ok := strings.CutPrefix(n, pendingRetainedNote)
		if !ok {
			continue
		}
		if s := byFilter[filter]; s != nil {
			s.starting, s.pendingRetained.stored = true, true
		} else {
			c.bc.Forget(c.clientID, []string{n}, nil)
		}
	}
	slices.SortStableFunc(all, func(a, b *subscription) int { return cmp.Compare(b.firstID, a.firstID) })
	return all
}
