package client

import "time"

// Stats holds the counters and the connection state of a client.
type Stats struct {
	Sent      uint64 // messages accepted by Send or SendAsync
	Confirmed uint64 // messages confirmed by the broker
	Received  uint64 // messages delivered to subscriptions
	Connects  uint64 // connections established, including the first
	Address   string // address of the current connection; empty while disconnected
	Waiting   int    // sends that are currently unconfirmed
	// LongestGap is the longest time without any confirmation while a send was unconfirmed.
	// LongestGapAt is when that gap ended.
	LongestGap   time.Duration
	LongestGapAt time.Time
	// Gap is how long the client has currently been waiting for the next confirmation.
	Gap time.Duration
	// Inactivity is the wireFormat.maxInactivityDuration of the latest connection: the smaller of the
	// client's and the broker's. It is 0 with STOMP, or if one side has disabled it.
	Inactivity time.Duration
}

// Stats returns a snapshot of the client's statistics.
func (c *Client) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.mu.stats
	s.Waiting = len(c.mu.sends)
	if !c.mu.waitingSince.IsZero() {
		s.Gap = time.Since(c.mu.waitingSince)
	}
	return s
}

// recordConfirm counts a confirmation and measures the gap before it. mu is held.
func (c *Client) recordConfirm() {
	now := time.Now()
	c.mu.stats.Confirmed++
	if gap := now.Sub(c.mu.waitingSince); gap > c.mu.stats.LongestGap {
		c.mu.stats.LongestGap, c.mu.stats.LongestGapAt = gap, now
	}
	if c.mu.waitingSince = now; len(c.mu.sends) == 0 {
		c.mu.waitingSince = time.Time{}
	}
}
