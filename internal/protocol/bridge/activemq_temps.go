package bridge

import (
	"math"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The name of a temporary destination is the ID of its connection and a number, so a user of the target can create it
// first. ActiveMQ then gives the mirror to its own client too, without an error or an advisory. A flow from ActiveMQ
// therefore leaves alone the names of the connections there.

// tempOwner returns the connection ID in the name of a temporary destination, or "".
func tempOwner(d *wire.Destination) string {
	if owner, _, found := strings.CutLast(d.Name, ":"); found && destination(d).Kind.IsTemp() {
		return owner
	}
	return ""
}

// belongsToSource reports whether a temporary destination is named after a connection of the source. mu is held.
func (f *flow) belongsToSource(d *wire.Destination) bool {
	owner := tempOwner(d)
	return owner != "" && f.mu.connections[owner]
}

// watchConnections subscribes to the connection advisories of the source. They share a connection with the
// deliveries, and have no prefetch limit, so that no message for a new client overtakes its advisory.
func (f *flow) watchConnections() {
	topic := &wire.Destination{Kind: wire.TypeTopic, Name: advisories + "Connection"}
	_ = f.from.Send(&wire.ConsumerInfo{ConsumerID: f.from.Consumer(advisoryConsumer), Destination: topic, PrefetchSize: math.MaxInt32, DispatchAsync: true}, func(err error) {
		if err != nil && f.from.Err() == nil { // Bridge.watch notices a closed connection
			f.near.Logger.Warn("Users of this broker can read the temporary destinations of ActiveMQ's clients: let the bridge read "+topic.Name+" there",
				"connector", f.terms.Name, "broker", f.from.Broker().BrokerName, "error", err)
		}
	})
}

// onConnection applies a connection advisory of the source.
func (f *flow) onConnection(in *wire.MessageDispatch) {
	f.acknowledge(f.from, in.ConsumerID, in.Destination, in.Message.MessageID, wire.AckStandard, nil)
	if len(in.Message.BrokerPath) > 0 { // a static inclusion has forwarded it from another broker
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var id *wire.ConnectionID
	switch info := in.Message.DataStructure.(type) {
	case *wire.ConnectionInfo:
		if id = info.ConnectionID; id != nil {
			f.mu.connections[id.Value] = true
		}
	case *wire.RemoveInfo:
		if id, _ = info.ObjectID.(*wire.ConnectionID); id != nil {
			delete(f.mu.connections, id.Value)
		}
	}
	if id == nil {
		return
	}
	for d := range f.mu.temps {
		if tempOwner(&d) == id.Value {
			f.createMirror(new(d)) // a failover: client may have moved to the target
		}
	}
	for d := range f.mu.demands.each() {
		if tempOwner(d.info.Destination) == id.Value {
			f.mu.demands.touch(d)
		}
	}
	f.applyChanges()
}
