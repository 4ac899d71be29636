package mqtt

import "github.com/quorate/quorate/internal/broker"

// NeedsBacklog implements [broker.BacklogWatcher]. A subscription of a non-persistent session is
// kept only in the master's memory. With QoS 1 or 2, its client must learn that messages may be lost
// [MQTT-4.3.2], and MQTT can report that only by ending the session.
func (c *connection) NeedsBacklog(sub broker.Subscription) bool {
	return sub.Value().(*subscription).acknowledges.Load() // a backlog can precede a lowered QoS
}
