package model

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

const (
	maxBacklogItems = 20 // destinations that a Backlog lists

	bridgeSubscriptionPrefix = "NC-DS_" // begins the name of a bridge's durable subscription, as in ActiveMQ
)

// A Backlog counts the pending messages that a bridge may forward. It includes messages in flight.
type Backlog struct {
	Messages     uint64        `json:"messages"`
	Destinations int           `json:"destinations"` // queues and subscriptions that have pending messages
	Largest      []BacklogItem `json:"largest"`      // at most 20 of them, largest first
}

// A BacklogItem is a queue or a topic subscription in a Backlog.
type BacklogItem struct {
	Destination  string `json:"destination"`
	Client       string `json:"client,omitempty"` // set for a durable subscription
	Subscription string `json:"subscription,omitempty"`
	Messages     uint64 `json:"messages"`
}

// A BridgeState is a bridge with its backlog at this broker.
type BridgeState struct {
	console.Bridge
	Backlog Backlog `json:"backlog"`
}

// A BridgeReport describes the network bridges of the master.
type BridgeReport struct {
	Bridges []BridgeState `json:"bridges"`
	// Unassigned covers the durable subscriptions of other bridges: those of remote brokers, of
	// removed connectors, and of bridges that have not yet learned the remote broker's name.
	Unassigned Backlog `json:"unassigned"`
}

// Bridges returns the bridges with their backlogs. A backlog consists of the bridge's topic
// subscriptions, the queues from which it consumes, and its statically included queues.
func (m *Model) Bridges() (BridgeReport, error) {
	b, err := m.Serving()
	if err != nil {
		return BridgeReport{}, m.Elsewhere(err)
	}
	status, networks := m.Status(), m.Facts().Networks
	report := BridgeReport{Bridges: make([]BridgeState, len(status.Bridges)), Unassigned: Backlog{Largest: []BacklogItem{}}}
	demands, byClient := make([]bridgeDemand, len(status.Bridges)), map[string]*bridgeDemand{}
	for i, bridge := range status.Bridges {
		report.Bridges[i] = BridgeState{bridge, Backlog{Largest: []BacklogItem{}}}
		demands[i] = bridgeDemand{backlog: &report.Bridges[i].Backlog, queues: map[string]bool{}}
		demands[i].addStatic(networks, bridge.Connector)
		if bridge.Broker != "" {
			byClient[bridge.Connector+"_"+bridge.Broker+"_inbound_"+status.Broker] = &demands[i] // ActiveMQ's client ID of a bridge
		}
	}
	addConsumers(b, byClient)
	b.Walk(func(f *master.Found) bool {
		if d := f.Destination(); f.Durable() {
			report.addDurable(f, byClient)
		} else if d.Kind == message.Queue {
			for i := range demands {
				if demands[i].includes(d.Name) {
					demands[i].backlog.add(BacklogItem{Destination: d.String(), Messages: f.Stats().Pending})
				}
			}
		}
		return true
	})
	return report, nil
}

func (r *BridgeReport) addDurable(f *master.Found, byClient map[string]*bridgeDemand) {
	sub := f.Counted().Durable
	if !strings.HasPrefix(sub.Name, bridgeSubscriptionPrefix) {
		return
	}
	to := &r.Unassigned
	if d := byClient[sub.Client]; d != nil {
		to = d.backlog
	}
	to.add(BacklogItem{Destination: f.Destination().String(), Client: sub.Client, Subscription: sub.Name, Messages: f.Stats().Pending})
}

func (b *Backlog) add(item BacklogItem) {
	if item.Messages == 0 {
		return
	}
	b.Messages += item.Messages
	b.Destinations++
	b.Largest = append(b.Largest, item)
	slices.SortStableFunc(b.Largest, func(x, y BacklogItem) int { return cmp.Compare(y.Messages, x.Messages) })
	b.Largest = b.Largest[:min(len(b.Largest), maxBacklogItems)]
}

// A bridgeDemand holds the queues that one bridge forwards.
type bridgeDemand struct {
	backlog  *Backlog
	queues   map[string]bool
	patterns []string
}

func (d *bridgeDemand) addStatic(networks []config.Network, connector string) {
	for i := range networks {
		for _, static := range networks[i].Static {
			if networks[i].Name == connector && static.Kind == config.Queue {
				d.addQueues(message.Destination{Kind: message.Queue, Name: static.Name})
			}
		}
	}
}

func (d *bridgeDemand) addQueues(list message.Destination) {
	parts, _ := list.Split() // an invalid list names no queue
	for _, q := range parts {
		switch {
		case q.Kind != message.Queue:
		case wildcard.IsPattern(q.Name):
			d.patterns = append(d.patterns, q.Name)
		default:
			d.queues[q.Name] = true
		}
	}
}

func (d *bridgeDemand) includes(queue string) bool {
	return d.queues[queue] || slices.ContainsFunc(d.patterns, func(p string) bool { return wildcard.Match(p, queue) })
}

// addConsumers adds the queue consumers and the non-durable topic subscriptions of the connected
// bridges.
func addConsumers(b *master.Scope, byClient map[string]*bridgeDemand) {
	if len(byClient) == 0 {
		return
	}
	byConnection := map[string]*bridgeDemand{}
	for _, c := range b.Connections() {
		if d := byClient[c.ClientID]; d != nil {
			byConnection[c.ID] = d
		}
	}
	for _, c := range b.Consumers() {
		switch d, from := byConnection[c.Conn], c.Spec.Destination; {
		case d == nil || c.Spec.DurableName != "" || strings.HasPrefix(from.Name, "ActiveMQ.Advisory."):
		case from.Kind.IsTopic():
			d.backlog.add(BacklogItem{Destination: from.String(), Messages: c.Waiting + uint64(c.Outstanding)})
		default:
			d.addQueues(from)
		}
	}
}
