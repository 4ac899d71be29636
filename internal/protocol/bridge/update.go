package bridge

import (
	"context"
	"reflect"
	"slices"

	"github.com/quorate/quorate/internal/base/logging"
)

// A Connector is a network connector: its settings, and the brokers that get a bridge each.
type Connector struct {
	Terms   *Terms
	Brokers []Far
}

// Update replaces the network connectors. A bridge whose settings and remote broker are unchanged
// keeps running. The other bridges stop as they do in Stop, before their successors start. The
// durable subscriptions of a stopped bridge keep their messages. After Stop or Cut, Update does
// nothing.
func (n *Network) Update(connectors []Connector) {
	n.changing.Lock()
	defer n.changing.Unlock()
	if n.ctx.Err() != nil {
		return
	}
	obsolete := n.near.registry.all()
	var next, added []*Bridge
	var names []string
	for _, c := range connectors {
		names = append(names, c.Terms.Name)
		for _, far := range c.Brokers {
			i := slices.IndexFunc(obsolete, func(b *Bridge) bool { return reflect.DeepEqual(b.terms, c.Terms) && reflect.DeepEqual(b.far, far) })
			if i >= 0 {
				next = append(next, obsolete[i])
				obsolete[i].rejoin()
				obsolete = slices.Delete(obsolete, i, i+1)
				continue
			}
			b := &Bridge{near: &n.near, terms: c.Terms, far: far}
			next, added = append(next, b), append(added, b)
		}
	}
	for _, b := range obsolete {
		b.stop()
	}
	for _, b := range obsolete {
		<-b.done
	}
	n.logMissing(logging.NetworkStopped, n.names, names)
	n.logMissing(logging.NetworkStarted, names, n.names)
	n.names = names
	n.near.registry.replace(next, names) // only now, because the subscriptions of a bridge that is not listed may be drained
	for _, b := range added {
		n.start(b)
	}
}

// rejoin applies the reloaded rules of this broker to the flows.
func (b *Bridge) rejoin() {
	b.mu.Lock()
	flows := b.mu.flows
	b.mu.Unlock()
	for _, f := range flows {
		f.mu.Lock()
		f.mu.demands.rejoin()
		f.applyChanges()
		f.mu.Unlock()
	}
}

// logMissing logs a line for each connector in names that others does not have.
func (n *Network) logMissing(line *logging.Line, names, others []string) {
	for _, name := range names {
		if !slices.Contains(others, name) {
			line.Log(n.near.Logger, name, n.near.Name)
		}
	}
}

// start runs a bridge until the network or the bridge is stopped. Network.changing is held.
func (n *Network) start(b *Bridge) {
	ctx, stop := context.WithCancel(n.ctx)
	b.stop, b.done = stop, make(chan struct{})
	n.work.Go(func() {
		defer close(b.done)
		defer stop()
		b.run(ctx)
	})
}
