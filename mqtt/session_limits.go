package mqtt

import "strings"

// admitSession returns an error if the user may not use the client's session, or if the session would exceed
// a limit. It changes nothing in the session. The caller calls release after it has resumed the session.
func (c *connection) admitSession() (release func(), err error) {
	if err := c.mayUseSession(); err != nil {
		return nil, err
	}
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return nil, err
	}
	if c.persistent && len(notes) == 0 {
		// A session that an earlier version stored may have subscriptions and no notes.
		if err := c.bc.MayStoreSession(); err != nil && len(c.sessionSubscriptions()) == 0 {
			return nil, err
		}
	}
	return c.bc.ReserveSubscriptions(func() int { return c.uncountedSubscriptions(notes) })
}

// uncountedSubscriptions returns how many of the subscriptions that the session will resume do not
// yet count toward the user's subscription limit. While the client is offline, only the session's
// own durable subscriptions count.
func (c *connection) uncountedSubscriptions(notes []string) (n int) {
	if end, _ := expiryOf(notes); c.cleanStart || c.opt.Now().UnixMilli() >= end {
		return 0
	}
	stored := map[string]bool{}
	for _, s := range append(c.sessionSubscriptions(), c.memberships(notes)...) {
		if stored[s.filter] = true; s.durable == "" || s.group != "" {
			n++
		}
	}
	for _, note := range notes {
		if filter, ok := notedFilter(note); ok && !stored[filter] {
			stored[filter] = true // an interrupted change leaves two notes
			n++
		}
	}
	return n
}

// notedFilter returns the topic filter in the note of a subscription. ok is false for another note.
func notedFilter(note string) (filter string, ok bool) {
	if f := strings.SplitN(note, " ", 7); strings.HasPrefix(note, subscriptionNote) && len(f) == 7 {
		return f[6], true
	}
	return "", false
}

// mayStore returns an error if a new subscription would exceed a limit on stored sessions.
func (c *connection) mayStore(s *subscription) error {
	if !c.persistent {
		return nil
	}
	if err := c.bc.MayStoreSession(); err != nil || c.note(s) == "" {
		return err
	}
	return c.bc.MayStoreSubscription()
}
