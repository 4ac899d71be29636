package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// A probe is a non-persistent message without a body that has already expired. ActiveMQ routes it like any
// other message. Each destination that it reaches discards it and publishes an advisory. Only a dead letter queue can keep
// it, with processNonPersistent or forcePersistencyModeBrokerPlugin.

const (
	expiredAdvisories = "ActiveMQ.Advisory.Expired."
	dlqAdvisories     = "ActiveMQ.Advisory.MessageDLQd."
	probeProperty     = "QuorateMigrationProbe"

	firstProbes = 32     // the limit for one destination if probes become dead letters
	maxRoutes   = 10_000 // maximum number of cached routes, and of cached probes
	maxDead     = 10     // see revealQueues
)

func isProbe(m *wire.Message) bool {
	if m.Kind != wire.TypeMessage || len(m.Content) > 0 {
		return false
	}
	_, found := probeNumber(m)
	return found
}

// probeNumber returns the position of a probe among those that were sent together.
func probeNumber(m *wire.Message) (i int, found bool) {
	all, _, _ := wire.DecodeProperties(m.Properties) // those of a probe are valid
	for _, p := range all {
		if p.Name == probeProperty {
			n, _ := p.Value.(int32)
			i, found = max(int(n), 0), true
		}
	}
	return i, found
}

// A route describes where the new broker delivers the messages for one destination, as determined
// by probe messages.
type route struct {
	copies  map[wire.Destination]bool // the other destinations that a probe reached
	dropped bool                      // a probe did not reach the destination itself
	probes  int
	sampled bool // some messages have had no probe
}

// add records the destinations that a probe has reached.
func (r *route) add(to wire.Destination, reached []wire.Destination) {
	r.probes, r.dropped = r.probes+1, r.dropped || !slices.Contains(reached, to)
	for _, d := range reached {
		if d != to {
			r.copies[d] = true
		}
	}
}

// A prober sends probes to one ActiveMQ, and caches the routes.
type prober struct {
	enabled    bool // the new broker is ActiveMQ and publishes advisories for probes
	dead       int  // the number of probes that have become dead letters
	routes     map[wire.Destination]*route
	probed     map[content.Key]bool // the probes that routes includes
	id         *wire.MessageID      // all probes share this id, so that a DLQ that accepts non-persistent messages keeps at most one probe
	advisories *consumer            // consumer of expiry advisories; nil while no probes are being sent
}

// calibrate enables probing if the new broker is ActiveMQ and publishes an expiry advisory for a
// probe message.
func (m *mover) calibrate(ctx context.Context) error {
	if m.to.isQuorate() {
		return nil
	}
	r, err := m.prober.route(ctx, &writer{conn: m.to}, *recordQueue, &wire.Message{})
	if err != nil {
		return err
	}
	if m.prober.enabled = !r.dropped; r.dropped {
		m.opt.warn("%s publishes no advisories for expired messages, so copies made by its virtual topics and composite destinations cannot be detected", m.to)
	}
	return m.prober.pause(ctx)
}

// revealQueues makes an old ActiveMQ list the consumer queues that have a wildcard, such as Consumer.A.VirtualTopic.>.
// It creates them without an advisory, and no other consumer or browser sees their messages. A probe to a wildcard would
// create a topic, so each known topic gets one. A partial move probes only the jobTopics and the usual names of virtual
// topics. Only those names are probed after maxDead dead letters, because each topic may have its own dead letter queue.
func (m *mover) revealQueues(ctx context.Context) error {
	seen, err := m.from.readAdvisories(ctx)
	if err != nil {
		return err
	}
	topics, err := m.jobTopics(ctx)
	if _, refused := errors.AsType[*peer.Refused](err); err != nil && !refused { // moveSchedule reports a refusal
		return err
	}
	for d := range seen.destinations {
		if d.Kind == wire.TypeTopic && !isInternal(d) && !isList(d.Name) && (m.opt.Takes == nil || strings.HasPrefix(d.Name, "VirtualTopic.")) {
			topics = append(topics, d.Name)
		}
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	var p prober
	for _, name := range topics[:min(len(topics), maxRoutes)] { // each probe costs the broker an advisory topic
		if p.dead >= maxDead && !strings.HasPrefix(name, "VirtualTopic.") {
			continue
		}
		reached, err := p.send(ctx, &writer{conn: m.probing}, &wire.Message{Kind: wire.TypeMessage, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name}, Expiration: 1})
		if m.probing.Err() != nil {
			m.opt.warn("the old broker does not answer probes, so wildcard consumer queues may be missed: if its store is full, run this again when it has space")
			return nil
		}
		for _, d := range slices.Concat(reached...) {
			if d.Kind == wire.TypeQueue && !seen.destinations[d] {
				seen.destinations[d] = true
				err = errors.Join(err, m.from.Ask(ctx, &wire.DestinationInfo{ConnectionID: m.from.ID(), Destination: &d}))
			}
		}
		if _, refused := errors.AsType[*peer.Refused](err); err != nil && !refused { // the warning of Survey covers a forbidden topic
			return err
		}
	}
	if p.dead >= maxDead {
		m.opt.warn("the old broker turns probes into empty dead letters with the property %s, so fewer topics were probed: wildcard consumer queues of topics outside VirtualTopic.> may be missed", probeProperty)
	}
	return p.pause(ctx)
}

// jobTopics returns the topics that the included jobs can reach. They may not exist yet.
func (m *mover) jobTopics(ctx context.Context) (topics []string, err error) {
	all := map[wire.Destination]bool{}
	err = m.from.eachJob(ctx, func(j *job) {
		if to := j.listed.OriginalDestination; to != nil && m.opt.includes(to) {
			all[*to] = true
		}
	})
	for to := range all {
		r, err := m.reachOf(ctx, &to)
		if err != nil {
			return topics, err
		}
		for _, d := range append(partsOf(&to), r.destinations...) {
			if isTopic(d) && !isInternal(d) && !hasWildcardTopic(&d) {
				topics = append(topics, d.Name)
			}
		}
	}
	return topics, err
}

// route returns the route that the new broker uses for messages to a destination. A filter can single out any
// message, so each sample gets a probe with its headers and properties, unless an equal probe was sent before.
func (p *prober) route(ctx context.Context, w *writer, to wire.Destination, samples ...*wire.Message) (*route, error) {
	if p.routes == nil || len(p.routes)+len(p.probed) > maxRoutes {
		p.routes, p.probed = map[wire.Destination]*route{}, map[content.Key]bool{}
	}
	r := p.routes[to]
	if r == nil {
		r = &route{copies: map[wire.Destination]bool{}}
		p.routes[to] = r
	}
	var probes []*wire.Message
	for _, sample := range samples {
		m := newProbe(to, sample, w.path)
		if key := probeKey(m); !p.probed[key] {
			p.probed[key], probes = true, append(probes, m)
		}
	}
	for len(probes) > 0 {
		n := len(probes)
		if r.probes < firstProbes {
			n = min(n, firstProbes-r.probes)
		} else if r.sampled = p.dead > 0; r.sampled { // further dead letters could fill the broker's memory
			break
		}
		reached, err := p.send(ctx, w, probes[:n]...)
		if err != nil {
			p.routes = nil
			return nil, fmt.Errorf("probe the route of %s: %w", destinationURI(&to), err)
		}
		for _, all := range reached {
			r.add(to, all)
		}
		probes = probes[n:]
	}
	return r, nil
}

// newProbe returns a probe with the headers and properties of sample. With a negative time to live, timeStampingBrokerPlugin changes only the timestamp.
func newProbe(to wire.Destination, sample *wire.Message, path []*wire.BrokerID) *wire.Message {
	return &wire.Message{Kind: wire.TypeMessage, Destination: &to, Timestamp: 2, Expiration: 1, BrokerPath: path, Properties: sample.Properties,
		JMSType: sample.JMSType, Priority: sample.Priority, CorrelationID: sample.CorrelationID, GroupID: sample.GroupID}
}

// probeProperties returns the properties of a sample for the probe at position i.
func probeProperties(sample []byte, i int) ([]byte, error) {
	properties, _, _ := wire.DecodeProperties(sample) // a selector cannot read damaged properties either
	properties = slices.DeleteFunc(properties, func(p wire.Property) bool {
		return strings.HasPrefix(p.Name, propScheduled) || p.Name == "ActiveMQ.Retain" // an empty message would delete the retained one
	})
	return wire.AppendMap(nil, append(properties, wire.Property{Name: probeProperty, Value: int32(i)}))
}

func probeKey(m *wire.Message) content.Key {
	return content.NewKey(destinationURI(m.Destination), m.JMSType, fmt.Sprint(m.Priority), m.CorrelationID, m.GroupID, string(m.Properties))
}

// send sends probes and returns the destinations that each has reached.
func (p *prober) send(ctx context.Context, w *writer, probes ...*wire.Message) (reached [][]wire.Destination, err error) {
	conn := w.conn
	if len(probes) == 0 {
		return nil, nil
	}
	if p.advisories == nil { // without DispatchAsync, the advisories arrive before the response to the probe
		all := &wire.Destination{Kind: wire.TypeTopic, Name: expiredAdvisories + ">," + dlqAdvisories + ">"}
		if p.advisories, err = conn.subscribe(ctx, &wire.ConsumerInfo{Destination: all, PrefetchSize: 1 << 30}); err != nil {
			return nil, err
		}
		for p.advisories.poll() != nil { // alwaysRetroactive replays those of earlier probes
		}
	}
	for i, m := range probes {
		if m.Properties, err = probeProperties(m.Properties, i); err != nil {
			return nil, err
		}
		if m.JMSType == "Advisory" { // a listed job has this type too, and ActiveMQ would not report its expiry
			m.JMSType = ""
		}
		conn.assignID(m)
		p.id = cmp.Or(p.id, m.MessageID)
		if m.MessageID = p.id; i == len(probes)-1 {
			err = conn.Ask(ctx, m)
		} else if err = conn.WaitWritable(); err == nil {
			err = conn.Send(m, func(error) {}) // a refused probe reaches nothing
		}
		if err != nil {
			return nil, err
		}
	}
	reached = make([][]wire.Destination, len(probes))
	for d := p.advisories.poll(); d != nil; d = p.advisories.poll() {
		if d.Message.Destination == nil {
			continue
		}
		expired, ok := d.Message.DataStructure.(*wire.Message)
		if !ok || expired.MessageID == nil || expired.MessageID.Identity() != p.id.Identity() {
			continue
		}
		i, numbered := probeNumber(expired)
		if !numbered || i >= len(probes) {
			continue
		}
		conn.restamps = conn.restamps || expired.Timestamp != probes[i].Timestamp
		kind, name, _ := strings.Cut(strings.TrimPrefix(d.Message.Destination.Name, expiredAdvisories), ".")
		switch {
		case strings.HasPrefix(d.Message.Destination.Name, dlqAdvisories):
			p.dead++
		case kind == "Queue":
			reached[i] = append(reached[i], wire.Destination{Kind: wire.TypeQueue, Name: name})
		default:
			reached[i] = append(reached[i], wire.Destination{Kind: wire.TypeTopic, Name: name})
		}
	}
	return reached, nil
}

// pause closes the consumer of advisories, so that the advisories of other messages do not
// accumulate.
func (p *prober) pause(ctx context.Context) error {
	r := p.advisories
	if p.advisories = nil; r == nil || r.conn.Err() != nil {
		return nil
	}
	return r.close(ctx)
}

// routesOf returns the routes of a batch by destination.
func (m *mover) routesOf(ctx context.Context, w *writer, all []*wire.MessageDispatch) (routes map[wire.Destination]*route, err error) {
	defer func() { err = errors.Join(err, m.prober.pause(ctx)) }()
	samples := map[wire.Destination][]*wire.Message{}
	for _, d := range all {
		to := cmp.Or(w.queue, d.Message.Destination, d.Destination)
		if to == nil {
			continue // writer.convert reports the missing destination
		}
		for name := range strings.SplitSeq(to.Name, ",") {
			dest := wire.Destination{Kind: to.Kind, Name: name}
			samples[dest] = append(samples[dest], d.Message)
		}
	}
	routes = map[wire.Destination]*route{}
	for dest, messages := range samples {
		if err := m.checkFilters(ctx, dest); err != nil {
			return nil, err
		}
		if routes[dest], err = m.routeOf(ctx, w, dest, messages...); err != nil {
			return nil, err
		}
	}
	return routes, nil
}

// routeOf is prober.route for the new broker. A filter or a selector could lead a message without a probe anywhere in
// the reach of its destination, so a sampled route includes that whole reach.
func (m *mover) routeOf(ctx context.Context, w *writer, to wire.Destination, samples ...*wire.Message) (*route, error) {
	r, err := m.prober.route(ctx, w, to, samples...)
	if err != nil || !r.sampled {
		return r, err
	}
	reach, err := m.reachOf(ctx, &to)
	if err != nil {
		return nil, err
	}
	if reach.destinations == nil && !m.opt.AllowCopies {
		return nil, fmt.Errorf("%w if it has a filter for %s: it turns probes into dead letters, and the old broker does not report its routing rules; "+
			"turn off processNonPersistent and forcePersistencyModeBrokerPlugin at the new broker, or accept the copies with --allow-copies, and run this again", errCopies, destinationURI(&to))
	}
	m.warnOnce("the new broker turns probes into empty dead letters with the property %s", probeProperty)
	var state *brokerState
	for _, d := range reach.destinations {
		if d == to {
			continue
		}
		if !wildcard.IsPattern(d.Name) {
			r.copies[d] = true
			continue
		}
		if state == nil {
			if state, err = m.to.readAdvisories(ctx); err != nil {
				return nil, err
			}
		}
		for existing := range state.destinations {
			if existing != to && existing.Kind == d.Kind && !isInternal(existing) && overlap(kindOf(&d), d.Name, existing.Name) {
				r.copies[existing] = true
			}
		}
	}
	return r, nil
}

// checkFilters refuses a destination that keeps only some of its messages. No probe can prove that it keeps a message,
// because a probe differs in several headers. Only Quorate shows its rules, and both brokers need the same.
func (m *mover) checkFilters(ctx context.Context, d wire.Destination) error {
	switch r, err := m.reachOf(ctx, &d); {
	case err != nil:
		return err
	case r.problem != "":
		return &peer.Refused{Message: r.problem}
	case r.diverts:
		return &peer.Refused{Message: fmt.Sprintf("a composite destination keeps only the messages of %s that its filters select or reject, and the new broker could decide differently: "+
			"remove that rule at both brokers temporarily, and run this again", destinationURI(&d))}
	case r.destinations == nil:
		m.warnOnce("the old broker does not report its routing rules: remove any composite destination with sendWhenNotMatched at the new broker, or it can divert messages unnoticed")
	}
	return nil
}

// inMoveOrder sorts the queues so that a queue moves before the queues into which the new broker
// copies its messages. Those target queues are then still empty at the new broker, so the unwanted
// copies can be removed from them.
func (m *mover) inMoveOrder(ctx context.Context, all []Queue) ([]*Queue, error) {
	var queues []*Queue
	copies := map[*Queue]int{}
	for i := range all {
		q := &all[i]
		if q.refused {
			continue
		}
		if queues = append(queues, q); !m.prober.enabled {
			continue
		}
		r, err := m.prober.route(ctx, &writer{conn: m.to}, wire.Destination{Kind: wire.TypeQueue, Name: q.Name}, &wire.Message{Priority: 4})
		if err == nil {
			copies[q] = len(r.copies)
		} else if _, refused := errors.AsType[*peer.Refused](err); !refused { // a refusal is reported when the queue moves
			return nil, err
		}
	}
	slices.SortStableFunc(queues, func(a, b *Queue) int { return cmp.Compare(copies[b], copies[a]) })
	return queues, m.prober.pause(ctx)
}
