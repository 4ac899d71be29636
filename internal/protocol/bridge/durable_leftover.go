package bridge

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A leftover is a client ID under which a connector of this broker once created durable
// subscriptions, and which may now be unused. This happens if the connector was renamed, points to
// another broker or is no longer duplex, or if this broker was renamed.
type leftover struct {
	client    string
	far       string // name of the remote broker
	connector string // empty if this broker had another name
	inward    bool   // the subscriptions are at the remote broker
	former    string // if set, the target is renamed or a copy, and the subscriptions are for this brokerName
}

// A registry tracks which bridges use which client IDs.
type registry struct {
	mu         sync.Mutex
	bridges    []*Bridge
	configured []string // names of all connectors, including those that have no bridge yet
	draining   map[leftover]bool
	remotes    map[*Bridge]occupation // see occupy
	replaced   chan struct{}          // closed by replace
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
	maps.DeleteFunc(r.remotes, func(b *Bridge, _ occupation) bool { return !slices.Contains(bridges, b) })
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

// seeksElsewhere reports whether the owner of l is disconnected, and lacks the address at which its broker now runs.
// A promotion causes that if each site has its own connector.
func (r *registry) seeksElsewhere(l leftover, address string) bool {
	owners := slices.DeleteFunc(r.all(), func(b *Bridge) bool { return b.terms.Name != l.connector || b.State().Broker != l.far })
	return len(owners) > 0 && !slices.ContainsFunc(owners, func(b *Bridge) bool {
		return b.State().Connected || slices.Contains(b.far.Target.Addresses, address)
	})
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

// leftovers returns the client IDs under which connectors of this broker have durable subscriptions for a remote broker,
// with their topics. remote lists that broker's subscriptions. The IDs may still be in use; see registry.owner.
// The subscriptions for other clusters with the target's name, and those for another name of the target, are not in found.
// foreign has one of their marks for each ID.
func (b *Bridge) leftovers(info *wire.BrokerInfo, remote []*wire.ConsumerInfo) (found map[leftover][]message.Destination, foreign map[leftover]string) {
	n, far := b.near, info.BrokerName
	found, foreign = map[leftover][]message.Destination{}, map[leftover]string{}
	add := func(l leftover, m mark, topic string) {
		if l.former == "" && !m.differs(b.markFor(info, l.inward)) {
			found[l] = append(found[l], message.Destination{Kind: message.Topic, Name: topic})
		} else if l.inward || !n.registry.leadsTo(m) {
			m.scope = scope{}
			foreign[l] = max(foreign[l], m.String())
		}
	}
	for _, d := range n.Durable() {
		m := markOf(d.Name, d.Topic)
		connector, owner, ok := strings.Cut(d.Client, "_"+far+inbound+"_")
		if name := m.brokerName(clusterOf(info), d.Client); m.place != "" && name != "" && name != far {
			add(leftover{client: d.Client, former: name}, m, d.Topic)
		} else if ok && strings.HasPrefix(d.Name, durablePrefix+owner+"_") {
			if owner != n.Name {
				connector = ""
			}
			add(leftover{client: d.Client, far: far, connector: connector}, m, d.Topic)
		}
	}
	for _, s := range remote {
		if s == nil || s.Destination == nil {
			continue
		}
		m := markOf(s.SubscriptionName, s.Destination.Name)
		connector, ok := strings.CutSuffix(s.ClientID, "_"+n.Name+inbound)
		if name := m.brokerName(n.Cluster, s.ClientID); m.place == "" && name != "" && name != n.Name {
			add(leftover{client: s.ClientID, former: name, inward: true}, m, s.Destination.Name)
		} else if ok && strings.HasPrefix(s.SubscriptionName, durablePrefix+n.Name+"_") {
			add(leftover{client: s.ClientID, far: far, connector: connector, inward: true}, m, s.Destination.Name)
		}
	}
	return found, foreign
}

// leadsTo reports whether a bridge was last connected to the target of a mark, or has never connected and has its addresses.
func (r *registry) leadsTo(m mark) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.bridges, func(b *Bridge) bool {
		if last, known := r.remotes[b]; known {
			return b.markFor(last.BrokerInfo, false).cluster == m.cluster
		}
		return b.place() == m.place
	})
}

// heirs returns the bridges that may have replaced the connector of a leftover: those that may lead to its broker and
// forward one of its topics, or else all that may lead there.
func (r *registry) heirs(l leftover, topics []message.Destination) []*Bridge {
	all := slices.DeleteFunc(r.all(), func(b *Bridge) bool { far := b.State().Broker; return far != "" && far != l.far })
	forwarding := slices.DeleteFunc(slices.Clone(all), func(b *Bridge) bool {
		return !slices.ContainsFunc(topics, func(d message.Destination) bool { return b.terms.forwards(d, l.inward) })
	})
	if len(forwarding) > 0 {
		return forwarding
	}
	return all
}

// hasFlow reports whether the connector forwards messages in a direction.
func (t *Terms) hasFlow(inward bool) bool { return t.Duplex || !inward }

// forwards reports whether the connector would subscribe to a topic in one direction.
func (t *Terms) forwards(d message.Destination, inward bool) bool {
	mayHaveDemand := !t.StaticOnly || firstMatch(t.Static, d) >= 0
	return t.hasFlow(inward) && t.permits(d) && mayHaveDemand
}

// forwardsPartOf is like forwards, for any match of a wildcard.
func (t *Terms) forwardsPartOf(d message.Destination, inward bool) bool {
	return t.forwards(d, inward) || t.hasFlow(inward) && slices.ContainsFunc(slices.Concat(t.Included, t.Static), func(entry message.Destination) bool {
		return entry.Kind == d.Kind && wildcard.Overlap(entry.Name, d.Name)
	})
}

// connectors returns the bridges that pass a test and may lead to the flow's remote broker. The result certain reports
// whether one of them is known to lead there.
func (f *flow) connectors(test func(*Terms) bool) (certain bool, possible []*Bridge) {
	r, far := f.near.registry, f.remoteID
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range r.bridges {
		switch last, known := r.remotes[b]; {
		case !test(b.terms):
		case known && broker.MayBeSame(last.BrokerID.Value, far.Value), slices.Contains(b.far.Target.Addresses, f.address):
			certain, possible = true, append(possible, b)
		case !known:
			possible = append(possible, b)
		}
	}
	return certain, possible
}

// drainsLike reports whether two connectors would do the same with each message of a leftover.
func (t *Terms) drainsLike(o *Terms) bool {
	relevant := func(t *Terms) []any {
		return []any{t.User, t.RemoteUser, t.MessageTTL, t.ConsumerTTL, t.StaticOnly, t.DynamicOnly, t.VirtualDemand, t.Excluded, t.Included, t.Static, t.ForceDurable}
	}
	return reflect.DeepEqual(relevant(t), relevant(o))
}

// inherits reports whether b may drain a leftover that no bridge is known to use. obstacle is "" if another bridge may.
func (b *Bridge) inherits(l leftover, topics []message.Destination, known bool) (yes bool, obstacle string) {
	heirs := b.near.registry.heirs(l, topics)
	mine := slices.Contains(heirs, b)
	differs := func(o *Bridge) bool { return !mine || !o.terms.drainsLike(b.terms) }
	unconnected := func(o *Bridge) bool { return o.State().Broker == "" && differs(o) }
	forwards := func(d message.Destination) bool { return b.terms.forwards(d, l.inward) }
	// A wildcard subscription may hold topics that the old connector excluded, and its exclusions are unknown.
	tooWide := func(d message.Destination) bool { return hasWildcardChar(d.Name) && !forwards(d) }
	undecided := slices.ContainsFunc(heirs, unconnected) && (mine || len(heirs) == 1)
	switch i := slices.IndexFunc(heirs, differs); {
	case !known, undecided:
		return false, "they wait until the other connectors have connected, because one of those may lead to the same broker"
	case mine && (!slices.ContainsFunc(topics, forwards) || slices.ContainsFunc(topics, tooWide)):
		return false, "no connector forwards all their topics: restore the old connector, or delete them"
	case mine && i >= 0:
		return false, "they may belong to the connector " + heirs[i].terms.Name + ", which has other lists or logins: restore the old name, or delete them"
	}
	return mine, ""
}
