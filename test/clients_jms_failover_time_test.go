package test

import (
	"strings"
	"testing"
	"time"
)

// TestKillsCompatibility kills twenty masters under ActiveMQ's plain client, whose URL has no options. It
// tells for how long nothing was confirmed, and how much of that the cluster took: the rest is the client's pause between
// attempts to connect.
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
				reportGaps(t, mode+", what the client adds", waits)
				reportGaps(t, mode+", the whole of it", all)
			}
			reportGaps(t, "until the next master accepts clients", alone)
		})
	}
}
