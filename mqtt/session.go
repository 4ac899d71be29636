package mqtt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker"
)

// Many clients subscribe again only if they hear that their session has ended. So one that goes on has all that they have subscribed to. What the
// broker's durable subscriptions do not tell stands in notes: all of them, since those with QoS 0 have no durable one, and somebody may delete that of the others.

// about begins such a note: "about QOS FIRSTID ID NOLOCAL ASPUBLISHED FILTER".
const subscriptionNote = broker.SubscriptionNote

// note returns what is to be noted of a subscription; "" if that is nothing. Of a shared one its membership is noted.
func (c *connection) note(s *subscription) string {
	plain := s.firstID == 0 && s.id == 0 && !s.asPublished && s.currentQoS == s.qos
	if !c.persistent || plain && s.group != "" {
		return ""
	}
	return fmt.Sprintf("%s%d %d %d %t %t %s", subscriptionNote, s.currentQoS, s.firstID, s.id, s.noLocal, s.asPublished, s.filter)
}

// remember notes what the next connection of the client has to know of a subscription. The log has it before any message of
// the subscription.
func (c *connection) storeSubscription(s *subscription) error {
	old := s.storedNote
	if s.storedNote = c.note(s); s.storedNote == old {
		return nil
	}
	if old != "" {
		c.bc.Forget(c.clientID, []string{old}, nil)
	}
	if s.storedNote == "" {
		return nil
	}
	return c.bc.Note(c.clientID, s.storedNote, nil)
}

// logged waits until the next master would know what a lasting session has.
func (c *connection) awaitLog() error {
	if !c.persistent {
		return nil
	}
	return c.awaitResult(c.bc.After)
}

// disclaim forgets what is noted of a subscription that was refused. The client's next connection would begin it.
func (c *connection) deleteRefusedNotes(s *subscription) {
	if c.awaitLog() != nil {
		return
	}
	c.bc.Forget(c.clientID, []string{s.storedNote}, nil)
	if s.group != "" {
		for owner, note := range c.memberNotes(s) {
			c.bc.Forget(owner, []string{note}, nil)
		}
	}
}

// recall gives subscriptions what is noted of them, adds those of which nothing else is left, and has those first that have a range of
// identifiers.
func (c *connection) applyNotes(all []*subscription, notes []string) []*subscription {
	byFilter := make(map[string]*subscription, len(all))
	for _, s := range slices.Backward(all) { // of two with the same filter, the first counts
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
			c.opt.Logger.Warn("A note of an MQTT session cannot be read", "client", c.clientID, "note", n, "error", err)
			continue
		}
		filter := fields[5]
		s := byFilter[filter]
		if s == nil {
			s = c.newSubscription(filter, noted.qos)
			s.noLocal = noted.noLocal
			all, byFilter[filter] = append(all, s), s
		}
		if s.storedNote != "" || s.group == "" && !storesOffline(s.qos) && storesOffline(noted.qos) { // of one that was replaced
			c.bc.Forget(c.clientID, []string{n}, nil)
			continue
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
