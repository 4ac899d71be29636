package mqtt

import (
	"slices"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// A stored session belongs to the user who last connected to it. Another user may connect with the
// session's client id only if that user may read all topics of the session. That user then becomes
// the owner.

// mayUseSession returns an error if the user may not resume, replace or change the client's stored
// session. A session that an earlier version stored has no owner, so every user needs the
// permission to read its topics.
func (c *connection) mayUseSession() error {
	if c.bc.OwnsSession(nil) { // authentication is disabled, so sessions have no owners
		return nil
	}
	notes, err := c.bc.Notes(c.clientID)
	if err != nil || c.bc.OwnsSession(notes) {
		return err
	}
	will, err := c.bc.DelayedWill()
	if err != nil {
		return err
	}
	for _, p := range c.sessionSources(notes, will) {
		if err := c.bc.MayRead(p.from, p.durable != ""); err != nil {
			return c.bc.RefuseSession(err)
		}
	}
	return nil
}

// sessionSources returns the destinations that a user must be allowed to read in order to take over
// another user's session. will is the topic of the session's delayed will, or zero.
func (c *connection) sessionSources(notes []string, will message.Destination) (all []target) {
	stored := map[string]bool{}
	// The session may have been created through a connector with the other subscription strategy.
	for _, s := range append(c.storedSubscriptions(c.strategy.virtual || len(notes) > 0), c.memberships(notes)...) {
		all, stored[s.filter] = append(all, s.target), true
	}
	for _, n := range notes {
		if filter, ok := notedFilter(n); ok && !stored[filter] {
			all = append(all, target{from: c.strategy.topic(filter)})
		}
	}
	if !will.IsZero() {
		all = append(all, target{from: will})
	}
	if len(all) == 0 && len(exchangeNotes(notes)) > 0 && slices.ContainsFunc(notes, broker.IsOwnerNote) {
		// The topics of unfinished QoS 2 exchanges are not stored, so require the permission for
		// all topics.
		all = append(all, target{from: message.Destination{Kind: message.Topic, Name: ">"}})
	}
	return all
}

// storeOwner records the user as the owner of the session, and removes earlier, the notes of
// earlier owners. If stored is false, the session does not outlive the connection, and storeOwner
// only removes those notes.
func (c *connection) storeOwner(earlier []string, stored bool) error {
	own := ""
	if stored {
		own = c.bc.OwnerNote()
	}
	if own != "" && (c.cleanStart || !slices.Contains(earlier, own)) {
		if err := c.bc.Note(c.clientID, own, nil); err != nil {
			return err
		}
	}
	if earlier = slices.DeleteFunc(slices.Clone(earlier), func(n string) bool { return n == own }); len(earlier) > 0 {
		c.bc.Forget(c.clientID, earlier, nil)
	}
	return nil
}

// splitOwners separates the owner notes of a session from its other notes.
func splitOwners(notes []string) (owners, others []string) {
	for _, n := range notes {
		if broker.IsOwnerNote(n) {
			owners = append(owners, n)
		} else {
			others = append(others, n)
		}
	}
	return owners, others
}
