package bridge

import (
	"slices"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// noteVirtual records and adjusts a consumer of a virtual destination. That of a topic needs a durable subscription, because it
// represents queues and durable subscriptions.
func (f *flow) noteVirtual(info *wire.ConsumerInfo) {
	if info.ConsumerID == nil || info.Destination == nil || info.Destination.Kind != wire.TypeTopic {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	info.Priority = 0    // ActiveMQ copies that of a placeholder, whose virtual topics need a subscription
	if isDurable(info) { // ActiveMQ copies the names of the subscription behind a composite topic
		info.ClientID = virtualClient + info.Destination.Name
		f.warnOfVirtualDurable(info.Destination)
		return
	}
	t := &f.mu.demands
	if t.isVirtual(info) && !t.foreignTarget { // the path of another bridge's subscription may have changed
		if t.remove(*info.ConsumerID); contains(info.BrokerPath, vanished.Value) {
			t.recount(info.Destination.Name, false)
		}
	}
	if t.reachable(info.BrokerPath) && !t.isVirtual(info) {
		t.virtual[*info.ConsumerID] = append(t.virtual[*info.ConsumerID], *info.Destination)
	}
}

// limitFedQueues keeps the consumer queues in the record of a topic's message that a connector forwards to the target. The
// target skips those, because it gets their copies from the source's queues.
func (f *flow) limitFedQueues(m *wire.Message) {
	fed := m.FedQueues()
	if len(fed) == 0 {
		return
	}
	m.SetFedQueues(slices.DeleteFunc(fed, func(name string) bool {
		forwards := func(t *Terms) bool { return t.forwards(message.Destination{Kind: message.Queue, Name: name}, f.inward) }
		if forwards(f.terms) {
			return false
		}
		byAnother, _ := f.connectors(forwards)
		return !byAnother
	}))
}

func (t *table) isVirtual(info *wire.ConsumerInfo) bool {
	return slices.Contains(t.virtual[*info.ConsumerID], *info.Destination)
}

// A replay is the series of advisories with which the target announces its existing consumers. No list shows virtual
// consumers or those of a forceDurable topic, so their absence means nothing until the replay ends.
type replay struct {
	running bool
	growth  int // additions minus removals since awaitReplay was called
}

func (r *replay) note(advisory wire.Data) {
	switch data := advisory.(type) {
	case *wire.ConsumerInfo:
		r.growth++
	case *wire.DestinationInfo:
		if r.growth++; data.OperationType == wire.RemoveDestination {
			r.growth -= 2
		}
	case *wire.RemoveInfo:
		r.growth--
	}
}

// ordinaryGrowth is the growth in one probeInterval that applications may cause. A replay exceeds it above about 5 KB/s.
const ordinaryGrowth = 10

// awaitReplay ends the replay once the target answers a request after a period of ordinary growth. No broker marks the end,
// and silence alone could be a stalled network. mu is held.
func (f *flow) awaitReplay() {
	f.mu.replay.growth = 0
	time.AfterFunc(probeInterval, func() {
		_ = f.to.Send(&wire.FlushCommand{}, func(error) { // Bridge.watch notices a closed connection
			f.mu.Lock()
			defer f.mu.Unlock()
			if r := &f.mu.replay; f.to.Err() == nil {
				if r.running = r.running && r.growth > ordinaryGrowth; r.running {
					f.awaitReplay()
				}
			}
		})
	})
}

// isInformed reports whether the flow knows all consumers that can need a durable subscription. mu is held.
func (f *flow) isInformed() bool { return f.mu.informed && !f.mu.replay.running }
