package bridge

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A leftover is a client ID under which a connector of this broker once created durable
// subscriptions, and which may now be unused. This happens if the connector was renamed, points to
// another broker or is no longer duplex, or if this broker was renamed.
type leftover struct {
	client    string
	far       string // name of the remote broker
	connector string // empty if this broker had another name
	inward    bool   // the subscriptions are at the remote broker
}

// A registry tracks which bridges use which client IDs.
type registry struct {
	mu         sync.Mutex
	bridges    []*Bridge
	configured []string // names of all connectors, including those that have no bridge yet
	draining   map[leftover]bool
	replaced   chan struct{} // closed by replace
}

func (r *registry) add(bridges []*Bridge) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bridges = append(r.bridges, bridges...)
}

func (r *registry) replace(bridges []*Bridge, configured []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.replaced)
	r.bridges, r.configured, r.replaced = bridges, configured, make(chan struct{})
}

// changed returns a channel that is closed when the bridges are next replaced.
func (r *registry) changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replaced
}

func (r *registry) all() []*Bridge {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.bridges)
}

func (r *registry) connectors() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.configured
}

// owner reports whether a bridge uses a client ID. The result known is false while a bridge that
// might use the ID has never connected. Names may contain underscores, so the client ID NC_dc_east
// may belong to the connector NC_dc for the broker east, or to NC for dc_east. Every possible split
// is checked.
func (r *registry) owner(l leftover, configured []string) (owned, known bool) {
	if l.inward || l.connector == "" {
		return r.uses(l, configured)
	}
	names := l.connector + "_" + l.far
	known = true
	for i, c := range names {
		if c != '_' {
			continue
		}
		l.connector, l.far = names[:i], names[i+1:]
		used, sure := r.uses(l, configured)
		if used {
			return true, true
		}
		known = known && sure
	}
	return false, known
}

// uses is like owner, for one split into a connector name and a broker name.
func (r *registry) uses(l leftover, configured []string) (owned, known bool) {
	all := slices.DeleteFunc(r.all(), func(b *Bridge) bool { return b.terms.Name != l.connector })
	known = len(all) > 0 || !slices.Contains(configured, l.connector)
	for _, b := range all {
		if l.inward && !b.terms.Duplex {
			continue
		}
		far := b.State().Broker
		if far == l.far {
			return true, true
		}
		known = known && far != ""
	}
	return false, known
}

// reserve reports whether the caller may drain a leftover, which only one bridge may do at a time.
// If so, the caller must call release.
func (r *registry) reserve(l leftover) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.draining[l] {
		return false
	}
	r.draining[l] = true
	return true
}

func (r *registry) release(l leftover) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.draining, l)
}

// leftovers returns the client IDs under which connectors of this broker have durable subscriptions
// for the remote broker, whether the subscriptions are stored here or there. The IDs may still be
// in use; see registry.owner. f must be an outward flow.
func (f *flow) leftovers() []leftover {
	far, found := f.remote.Broker().BrokerName, map[leftover]bool{}
	for _, d := range f.near.Durable() {
		connector, broker, ok := strings.Cut(d.Client, "_"+far+inbound+"_")
		if ok && strings.HasPrefix(d.Name, durablePrefix+broker+"_") {
			if broker != f.near.Name {
				connector = ""
			}
			found[leftover{d.Client, far, connector, false}] = true
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.mu.remoteDurables {
		connector, ok := strings.CutSuffix(s.ClientID, "_"+f.near.Name+inbound)
		if ok && strings.HasPrefix(s.SubscriptionName, durablePrefix+f.near.Name+"_") {
			found[leftover{s.ClientID, far, connector, true}] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// drainLeftovers forwards the backlog of each leftover that no bridge uses, and deletes its subscriptions. It looks for
// leftovers again after each reload, and returns when ctx ends.
func (b *Bridge) drainLeftovers(ctx context.Context, out *flow) {
	r := b.near.registry
	changed, all := r.changed(), out.leftovers()
	for {
		all = slices.DeleteFunc(all, func(l leftover) bool {
			owned, known := r.owner(l, r.connectors())
			if owned || !known || ctx.Err() != nil || !r.reserve(l) {
				return owned
			}
			defer r.release(l)
			err := b.drainLeftover(ctx, out.address, l)
			if err != nil && ctx.Err() == nil {
				out.reportProblem("the subscriptions of client id " + l.client + " cannot be drained: " + digits.ReplaceAllString(err.Error(), "#"))
			}
			return err == nil
		})
		var retry <-chan time.Time
		if len(all) > 0 {
			retry = time.After(minRetryDelay)
		}
		select {
		case <-retry:
		case <-changed:
			changed, all = r.changed(), out.leftovers()
		case <-ctx.Done():
			return
		}
	}
}

// drainingFlow returns a flow that owns the subscriptions of a leftover and has no consumers. Any connector to the same
// broker may be the successor of the leftover's, so the flow forwards what one of them would.
func (b *Bridge) drainingFlow(l leftover) *flow {
	terms := *b.terms
	terms.StaticOnly, terms.Static, terms.ForceDurable = true, nil, nil
	f := newFlow(b.near, &terms, l.inward)
	f.fromClient, f.connectors = l.client, []*Terms{b.terms}
	sameAddress := func(a string) bool { return slices.Contains(b.far.Target.Addresses, a) }
	for _, o := range b.near.registry.all() {
		if o == b || o.State().Broker != l.far && !slices.ContainsFunc(o.far.Target.Addresses, sameAddress) {
			continue
		}
		f.connectors = append(f.connectors, o.terms)
		terms.Excluded = slices.DeleteFunc(slices.Concat(terms.Excluded, o.terms.Excluded), func(d message.Destination) bool { return !terms.excludes(d) || !o.terms.excludes(d) })
		if terms.MessageTTL >= 0 && (o.terms.MessageTTL < 0 || o.terms.MessageTTL > terms.MessageTTL) {
			terms.MessageTTL = o.terms.MessageTTL
		}
	}
	return f
}

// connectorsFor returns the connectors that could have created a subscription, or else all of the flow.
func (f *flow) connectorsFor(subscribed wire.Destination) []*Terms {
	if len(f.connectors) > 1 {
		if some := slices.DeleteFunc(slices.Clone(f.connectors), func(t *Terms) bool { return !t.permits(destination(&subscribed)) }); len(some) > 0 {
			return some
		}
	}
	return f.connectors
}

// drainLeftover returns nil when all subscriptions of a leftover are deleted.
func (b *Bridge) drainLeftover(ctx context.Context, address string, l leftover) error {
	f := b.drainingFlow(l)
	empty := make(chan struct{})
	f.mu.empty = empty
	dial, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := b.login(dial, address, f); err != nil {
		return err
	}
	b.near.Logger.Info("Draining the durable subscriptions of a network connector that was renamed or changed", "connector", b.terms.Name, "broker", f.from.Broker().BrokerName, "client", l.client)
	defer f.close()
	f.start()
	select {
	case <-empty:
		return nil
	case <-f.from.Over():
		return f.from.Err()
	case <-f.to.Over():
		return f.to.Err()
	case <-ctx.Done():
		if context.Cause(ctx) == errNotMaster {
			f.local.Break(errNotMaster)
		}
		return ctx.Err()
	}
}

// warnOrphans logs this broker's subscriptions for a remote broker to which no bridge leads. It logs
// nothing while the remote broker of a bridge is unknown.
func (n *Near) warnOrphans() {
	all := n.Durable()
	for _, b := range n.registry.all() {
		far := b.State().Broker
		all = slices.DeleteFunc(all, func(d Durable) bool { return far == "" || strings.Contains(d.Client, "_"+far+inbound+"_") })
	}
	for _, d := range all {
		if isBridgeSubscription(d.Name) && strings.HasSuffix(d.Client, inbound+"_"+n.Name) {
			n.Logger.Warn("A durable subscription collects messages that no bridge forwards: add its network connector again, or delete the subscription",
				"client", d.Client, "subscription", d.Name)
		}
	}
}
