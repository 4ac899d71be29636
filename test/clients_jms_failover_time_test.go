package test

import (
	"strings"
	"testing"
	"time"
)

// TestKillsCompatibility kills the master twenty times under ActiveMQ's client with a default
// failover URL. It reports the gaps in confirmations and how much of each gap the election took.
// The remainder is the client's reconnect delay.
func TestKillsCompatibility(t *testing.T) {
	for _, version := range compatVersions(t) {
		t.Run(version, func(t *testing.T) {
			c, url := jms(t, 3)
			url, _, _ = strings.Cut(url, "?")
			alone, gaps := failOver(t, c, jmsClient(t, version), url, rounds(20))
			for mode, all := range gaps {
				var waits []time.Duration
				for i, gap := range all {
					waits = append(waits, gap-alone[i])
				}
				reportGaps(t, mode+", added by the client", waits)
				reportGaps(t, mode+", total", all)
			}
			reportGaps(t, "until the next master accepts clients", alone)
		})
	}
}
