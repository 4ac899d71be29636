package model

import (
	"fmt"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// A Warning is something that an operator should look at, with ActiveMQ's name where it has one.
type Warning struct {
	ID       string `json:"id"`
	Message  string `json:"message"`
	Resource string `json:"resource"` // a destination, the store or the node
}

// mostWarnings bounds how many queues are named.
const maxWarnings = 100

// nearlyFull is from how many percent on a limit is worth a warning, as in ActiveMQ.
const usageWarningPercent = 90

// Warnings returns what is not as it should be, nothing if all is well.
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
		all = append(all, Warning{"quorate.blockedProducers", fmt.Sprintf("%d senders wait for room", u.Blocked), st.Node})
	}
	b.Each(func(d *broker.DestinationStats) {
		if lacksConsumers(d) && len(all) < maxWarnings {
			all = append(all, Warning{"org.apache.activemq.noConsumer", fmt.Sprintf("Queue %s has no consumers", d.Destination.Name), d.Destination.String()})
		}
	})
	return all
}

// unheard reports whether somebody sends to a queue from which nobody takes.
func lacksConsumers(d *broker.DestinationStats) bool {
	return d.Destination.Kind == message.Queue && d.Consumers == 0 && d.Producers > 0
}

// Percent returns how much of a limit is used.
func Percent(used, limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	return used * 100 / limit
}
