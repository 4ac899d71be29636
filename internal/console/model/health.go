package model

import (
	"fmt"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
)

// A Warning is a condition that needs an operator's attention. It uses ActiveMQ's health id where
// ActiveMQ has one.
type Warning struct {
	ID       string `json:"id"`
	Message  string `json:"message"`
	Resource string `json:"resource"` // a destination, the store or the node
}

// maxWarnings is the number of warnings after which no further queues are reported.
const maxWarnings = 100

// usageWarningPercent is the usage above which a limit causes a warning, as in ActiveMQ.
const usageWarningPercent = 90

// Warnings returns the node's current warnings. The result is empty if the node is healthy.
func (m *Model) Warnings() []Warning {
	var all []Warning
	st := m.Status()
	if !st.Ready {
		all = append(all, Warning{"quorate.notReady", st.Reason, st.Node})
	}
	for _, n := range st.Notes {
		all = append(all, Warning{"quorate.note", n, st.Node})
	}
	b, err := m.Serving()
	if err != nil {
		return all
	}
	u := b.Usage()
	for _, l := range []struct {
		id, subject string
		used, limit int64
	}{{"org.apache.activemq.StoreLimit", "Message Store", u.Store, u.StoreLimit}, {"org.apache.activemq.TempStoreLimit", "TempMessage Store", u.Temp, u.TempLimit}} {
		if p := Percent(l.used, l.limit); p > usageWarningPercent {
			all = append(all, Warning{l.id, fmt.Sprintf("%s size is within %d%% of its limit", l.subject, p), st.Store.Directory})
		}
	}
	if u.Blocked > 0 {
		all = append(all, Warning{"quorate.blockedProducers", fmt.Sprintf("%d producers are blocked by flow control", u.Blocked), st.Node})
	}
	b.Each(func(d *master.DestinationStats) {
		if lacksConsumers(d) && len(all) < maxWarnings {
			all = append(all, Warning{"org.apache.activemq.noConsumer", fmt.Sprintf("Queue %s has no consumers", d.Destination.Name), d.Destination.String()})
		}
	})
	return all
}

// lacksConsumers reports whether d is a queue with producers and no consumers.
func lacksConsumers(d *master.DestinationStats) bool {
	return d.Destination.Kind == message.Queue && d.Consumers == 0 && d.Producers > 0
}

// Percent returns used as a percentage of limit, or 0 if there is no limit.
func Percent(used, limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	return used * 100 / limit
}
