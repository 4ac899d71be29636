package bridge

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/sleep"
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
	if !slices.Equal(r.bridges, bridges) {
		close(r.replaced)
		r.replaced = make(chan struct{})
	}
	r.bridges, r.configured = bridges, configured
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

// leftovers returns the client IDs under which connectors of this broker have durable subscriptions for the broker far,
// with their topics. remote lists that broker's subscriptions. The IDs may still be in use; see registry.owner.
func (n *Near) leftovers(far string, remote []*wire.ConsumerInfo) map[leftover][]message.Destination {
	found := map[leftover][]message.Destination{}
	add := func(l leftover, topic string) {
		found[l] = append(found[l], message.Destination{Kind: message.Topic, Name: topic})
	}
	for _, d := range n.Durable() {
		connector, broker, ok := strings.Cut(d.Client, "_"+far+inbound+"_")
		if ok && strings.HasPrefix(d.Name, durablePrefix+broker+"_") {
			if broker != n.Name {
				connector = ""
			}
			add(leftover{d.Client, far, connector, false}, d.Topic)
		}
	}
	for _, s := range remote {
		if s == nil || s.Destination == nil {
			continue
		}
		connector, ok := strings.CutSuffix(s.ClientID, "_"+n.Name+inbound)
		if ok && strings.HasPrefix(s.SubscriptionName, durablePrefix+n.Name+"_") {
			add(leftover{s.ClientID, far, connector, true}, s.Destination.Name)
		}
	}
	return found
}

// heirs returns the bridges that may have replaced the connector of a leftover: those that may lead to its broker and
// forward one of its topics. Without such a bridge, all that may lead there qualify.
func (r *registry) heirs(l leftover, topics []message.Destination) []*Bridge {
	all := slices.DeleteFunc(r.all(), func(b *Bridge) bool { far := b.State().Broker; return far != "" && far != l.far })
	forwarding := slices.DeleteFunc(slices.Clone(all), func(b *Bridge) bool {
		t := b.terms
		return l.inward && !t.Duplex || !slices.ContainsFunc(topics, func(d message.Destination) bool {
			return t.permits(d) && (!t.StaticOnly || firstMatch(t.Static, d) >= 0)
		})
	})
	if len(forwarding) > 0 {
		return forwarding
	}
	return all
}

// drainsLike reports whether two connectors would do the same with each message of a leftover.
func (t *Terms) drainsLike(o *Terms) bool {
	relevant := func(t *Terms) []any {
		return []any{t.User, t.RemoteUser, t.MessageTTL, t.StaticOnly, t.Excluded, t.Included, t.Static, t.ForceDurable}
	}
	return reflect.DeepEqual(relevant(t), relevant(o))
}

// drainLeftovers forwards the backlog of each leftover that no bridge uses, and deletes its subscriptions. It begins
// again whenever a reload changes the bridges, and returns when ctx ends.
func (b *Bridge) drainLeftovers(ctx context.Context, out *flow) {
	changed := b.near.registry.changed()
	out.mu.Lock()
	remote, listed := out.mu.remoteDurables, out.mu.haveList
	out.mu.Unlock()
	for {
		untilReload, cancel := context.WithCancel(ctx)
		var draining sync.WaitGroup
		all := b.near.leftovers(out.remote.Broker().BrokerName, remote)
		draining.Go(func() { b.drainAll(untilReload, out, all) })
		select {
		case <-changed:
		case <-ctx.Done():
		}
		cancel()
		if draining.Wait(); ctx.Err() != nil {
			return
		}
		if changed = b.near.registry.changed(); listed {
			if list, err := b.readList(ctx, out.address); err == nil { // otherwise the next connection finds the rest
				remote = list.SubscriptionInfos
			}
		}
	}
}

// drainAll returns when all leftovers are drained or in use, or ctx ends.
func (b *Bridge) drainAll(ctx context.Context, out *flow, all map[leftover][]message.Destination) {
	r, problem := b.near.registry, ""
	defer func() { out.clearProblem(problem) }()
	for first := true; len(all) > 0 && (first || sleep.For(ctx, minRetryDelay) == nil); first = false {
		maps.DeleteFunc(all, func(l leftover, topics []message.Destination) bool {
			owned, known := r.owner(l, r.connectors())
			heirs := r.heirs(l, topics)
			if owned || !known || ctx.Err() != nil || !slices.Contains(heirs, b) {
				return owned
			}
			var err error
			if i := slices.IndexFunc(heirs, func(o *Bridge) bool { return !o.terms.drainsLike(b.terms) }); i >= 0 {
				err = fmt.Errorf("they may belong to the connector %s, which has other lists or logins: restore the old name, or delete them", heirs[i].terms.Name)
			} else if !r.reserve(l) {
				return false
			} else {
				err = b.drainLeftover(ctx, out.address, l)
				r.release(l)
			}
			if err != nil && ctx.Err() == nil && !first { // at first, the broker of another connector may be unknown
				problem = "the subscriptions of client id " + l.client + " cannot be drained: " + digits.ReplaceAllString(err.Error(), "#")
				out.reportProblem(problem)
			}
			return err == nil
		})
	}
}

// drainLeftover runs a flow that owns the subscriptions of a leftover and has no consumers. It returns nil when all of them are deleted.
func (b *Bridge) drainLeftover(ctx context.Context, address string, l leftover) error {
	f := newFlow(b.near, b.terms, l.inward)
	f.fromClient, f.passive = l.client, true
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
