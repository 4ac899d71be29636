package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/bridge"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/store"
)

// RouteDrops describes the messages that would no longer reach the stored queues and subscriptions if next replaced old.
// Each line begins with "routing: ".
func RouteDrops(queues []store.QueueInfo, old, next *config.Config) (lines []string) {
	var stored []bridge.Durable
	var converted []string // the names that a path separator may have produced
	for _, q := range queues {
		name := q.Name
		if s := q.Subscription; s != nil {
			name = s.Topic
			if s.Client != "" || !strings.HasPrefix(name, "ActiveMQ.") { // the broker keeps its own state in such subscriptions
				stored = append(stored, bridge.Durable{Name: s.Name, Topic: name})
			}
		}
		if strings.Contains(name, ".") && !strings.HasPrefix(name, "ActiveMQ.") {
			converted = append(converted, name)
		}
	}
	if len(converted) > 0 && strings.Trim(old.Messaging.PathSeparators, next.Messaging.PathSeparators) != "" {
		lines = append(lines, fmt.Sprintf("routing: without the path separator %q, the queues and subscriptions of %s miss the messages that are sent with it: "+
			"first drain and delete those whose clients use the separator", old.Messaging.PathSeparators, firstNames(converted)))
	}
	after := networkConnectors(next)
	for _, c := range networkConnectors(old) {
		if topics := c.CutOff(after, stored); len(topics) > 0 {
			lines = append(lines, fmt.Sprintf("routing: networkConnector %q would relay fewer messages of the topics %s: a backlog at an earlier broker can be dropped, "+
				"so first check that the NC-DS_ subscriptions there are empty", c.Terms.Name, firstNames(topics)))
		}
	}
	return lines
}

func firstNames(names []string) string {
	const most = 10
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
