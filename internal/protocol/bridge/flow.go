package bridge

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// The numbers of the producer and the consumers on a flow's connections. The subscriptions of
// demands are numbered from firstDemand.
const (
	producerNumber   = 1
	unusedConsumer   = 0
	advisoryConsumer = 1 // reads the advisories of a broker
	firstDemand      = 2
)

// A flow forwards messages from a source broker to a target broker. Its handlers run on the reader
// goroutines of the two connections and never wait for a response.
type flow struct {
	near   *Near
	terms  *Terms
	inward bool // the target is this broker
	drains bool // the flow owns the subscriptions of a leftover, and creates none

	address       string // address of the remote broker
	secure        bool   // the connection to that address uses TLS
	from, to      *peer.Peer
	remote, local *peer.Peer     // aliases of from and to, by location
	remoteID      *wire.BrokerID // fromID or toID
	negotiated    bool           // the two IDs have lineages; see broker.Neighbour
	fromID        *wire.BrokerID
	toID          *wire.BrokerID
	fromClient    string        // client ID at the source, which owns the durable subscriptions
	fromCluster   string        // the source in the marks of other bridges; empty if unknown
	dedup         *dedup        // shared by all flows in the same direction
	unaudited     unaudited     // second connection to an ActiveMQ broker
	joined        chan struct{} // closed when both connections are set
	started       chan struct{} // closed when start has sent its commands
	relist        chan struct{} // wakes verifySubscribers
	sessionBase   int64         // random; see flow.consumer
	reverse       *flow         // the other direction of a duplex bridge, or nil
	advised       chan struct{} // wakes awaitMirror
	nextWait      time.Time     // awaitMirror does not wait before then; only the reader of the source uses it
	nextLag       time.Time     // the same for the waits of advisoryLag

	mu struct {
		sync.Mutex
		demands        table
		last           int64 // last subscription number assigned
		forwarded      uint64
		inFlight       int
		inFlightTo     map[inFlightKey]int
		lastRetry      time.Time // see afterRefusal
		problem        string
		warned         map[string]bool             // the reasons that warnOnce has logged
		remoteDurables []*wire.ConsumerInfo        // durable subscriptions at the remote broker
		lists          int                         // how often the remote broker has sent remoteDurables
		relistAgain    map[*peer.Peer]bool         // has the brokers within their relistGap
		restored       bool                        // the flow's subscriptions at the source broker are in the table
		unverified     map[*wire.ConsumerInfo]bool // subscribers that may have been deleted; see markUnverified
		relisting      bool                        // verifySubscribers has requested a list
		started        bool
		watchAnswered  time.Time // when the target first answered the subscription to its advisories
		watching       bool      // the target has accepted the subscription to its advisories
		watchRefused   bool      // it has refused the last such request
		advisedOnce    bool      // the target has sent an advisory
		informed       bool      // the flow knows the target's subscribers, or needs none
		replay         replay
		byNumber       map[int64]*demand             // by subscription number
		temps          map[wire.Destination]original // temporary destinations of the target, mirrored at the source
		deletedTemps   map[wire.Destination]struct{} // temps that are deleted at the target but not yet at the source
		mirrored       map[wire.Destination]bool     // temps that the flow has created at the source; false after a refusal
		answerable     map[wire.Destination]bool     // all temporary destinations of the target; see noteReplyAddress
		connections    map[string]bool               // see watchConnections
		inheriting     bool                          // notifyClaimants is adding a consumer
		ending         bool
		idle           chan struct{} // if not nil, closed when no message is in flight
		empty          chan struct{} // if not nil, closed when the flow has no subscription
	}
}

func newFlow(near *Near, t *Terms, inward bool) *flow {
	f := &flow{near: near, terms: t, inward: inward, joined: make(chan struct{}), started: make(chan struct{}), relist: make(chan struct{}, 1), sessionBase: rand.Int64N(1 << 62)}
	f.mu.unverified, f.mu.inFlightTo = map[*wire.ConsumerInfo]bool{}, map[inFlightKey]int{}
	f.mu.warned = map[string]bool{}
	f.mu.last, f.mu.relistAgain, f.mu.connections = firstDemand-1, map[*peer.Peer]bool{}, map[string]bool{}
	f.mu.byNumber, f.mu.temps, f.mu.deletedTemps = map[int64]*demand{}, map[wire.Destination]original{}, map[wire.Destination]struct{}{}
	f.mu.mirrored, f.mu.answerable, f.advised = map[wire.Destination]bool{}, map[wire.Destination]bool{}, make(chan struct{}, 1)
	return f
}

// passive reports whether the flow ignores the consumers of the target.
func (f *flow) passive() bool { return f.terms.StaticOnly || f.drains }

// handler returns the command handler for the target broker if ofSink is set, and otherwise for the
// source broker.
func (f *flow) handler(ofSink bool) func(wire.Data) {
	if ofSink {
		return f.handleTarget
	}
	return f.handleDispatch
}

// join completes the flow with its connection to the local broker.
func (f *flow) join(local *peer.Peer, nearClient, farClient string, target mark) {
	f.local = local
	if f.from, f.to, f.fromClient = local, f.remote, nearClient; f.inward {
		f.from, f.to, f.fromClient = f.remote, local, farClient
	}
	localID := local.Broker().BrokerID
	f.remoteID = f.remote.Broker().BrokerID
	if here, there := neighbourOf(local.Broker()), neighbourOf(f.remote.Broker()); f.negotiated {
		localID, f.remoteID = &wire.BrokerID{Value: here.IDFor(there)}, &wire.BrokerID{Value: there.IDFor(here)}
	}
	if f.fromID, f.toID = localID, f.remoteID; f.inward {
		f.fromID, f.toID = f.remoteID, localID
	}
	f.mu.demands = newTable(f.terms, f.near.Name, f.fromID.Value, f.serves)
	f.mu.demands.foreignTarget, f.mu.demands.ordinary, f.mu.demands.target = !isQuorate(f.to), f.near.Ordinary, target
	f.mu.demands.scoped, f.mu.demands.passive, f.mu.demands.source = !f.inward || target.cluster != "", f.passive(), f.fromCluster
	f.mu.demands.foreignSource, f.mu.demands.allExclusive = !isQuorate(f.from), f.near.Exclusive
	f.mu.demands.negotiated = f.negotiated
	f.dedup = f.near.dedups.join(f)
	close(f.joined)
}

// start registers the producer, subscribes to the static and restored demands, and subscribes to
// the target's advisories.
func (f *flow) start() {
	defer close(f.started)
	_ = f.to.Send(&wire.ProducerInfo{ProducerID: f.to.Producer(producerNumber)}, nil) // Bridge.watch notices a closed connection
	if f.terms.Temporary && !f.passive() && !isQuorate(f.from) {
		f.watchConnections()
	}
	f.mu.Lock()
	f.mu.started = true
	if !f.drains { // otherwise the drainer decides
		f.mu.informed = f.terms.StaticOnly
	}
	f.reconcile()
	f.mu.Unlock()
	if !f.passive() || !f.terms.StaticOnly && isQuorate(f.to) { // a drain needs them only for flow.orphaned
		f.watchConsumers(0)
	}
}

// watchConsumers subscribes to the target's advisories, and retries after a refusal. It then reads
// the target's durable subscriptions again, because neither the first list nor an advisory shows a
// change since the login.
func (f *flow) watchConsumers(lastDelay time.Duration) {
	topics := advisories + "Consumer.>"
	if f.terms.VirtualDemand {
		topics += "," + virtualConsumers + ">"
	}
	if f.terms.Temporary && !f.drains {
		topics += "," + advisories + "TempQueue," + advisories + "TempTopic"
	}
	f.mu.Lock()
	f.mu.replay.running = f.terms.VirtualDemand || len(f.terms.ForceDurable) > 0
	f.mu.Unlock()
	_ = f.to.Send(&wire.ConsumerInfo{ConsumerID: f.to.Consumer(advisoryConsumer), Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topics}, PrefetchSize: advisoryPrefetch, DispatchAsync: true}, func(err error) {
		defer f.releaseObsolete()
		f.mu.Lock()
		defer f.mu.Unlock()
		const refusal = "cannot subscribe to the consumer advisories: "
		if f.mu.watchRefused = err != nil; lastDelay == 0 {
			f.mu.watchAnswered = time.Now()
		}
		if err == nil {
			if !f.drains { // otherwise the drainer decides
				f.mu.watching = true
				f.mu.informed = lastDelay == 0 || f.inward || !isQuorate(f.to) // otherwise the first list has omitted subscribers
			}
			if strings.HasPrefix(f.mu.problem, refusal) {
				f.mu.problem = ""
			}
			if f.relistAt(f.to); f.mu.replay.running {
				f.awaitReplay()
			}
		} else if delay := f.afterRefusal(lastDelay); f.to.Err() == nil {
			f.mu.replay.running = false
			f.reportProblemLocked(refusal + err.Error())
			time.AfterFunc(delay, func() { f.watchConsumers(delay) })
		}
	})
}

func isQuorate(p *peer.Peer) bool { return p.Offered().ProviderName == "Quorate" }

const (
	advisories       = "ActiveMQ.Advisory."
	virtualConsumers = advisories + "VirtualDestination.Consumer."
	advisoryPrefetch = 1000 // in messages
)

var errSlowAdvisories = errors.New("the broker closed the subscription to its advisories as a slow consumer")

// handleTarget handles the commands of the target broker: its advisories and its list of durable
// subscriptions.
func (f *flow) handleTarget(c wire.Data) {
	if info, ok := c.(*wire.BrokerSubscriptionInfo); ok {
		f.onDurableList(info)
		return
	}
	if control, ok := c.(*wire.ConsumerControl); ok && control.Close {
		<-f.joined
		f.to.Break(errSlowAdvisories) // only a new connection corrects the demands
		return
	}
	d, ok := c.(*wire.MessageDispatch)
	if !ok || d.Message == nil || d.Message.MessageID == nil {
		return
	}
	<-f.joined
	f.acknowledge(f.to, d.ConsumerID, d.Destination, d.Message.MessageID, wire.AckStandard, nil)
	switch data := d.Message.DataStructure.(type) { // release the claims before updating the demands, because another flow may be handing this consumer over to f
	case *wire.ConsumerInfo:
		if d.Message.Destination != nil && strings.HasPrefix(d.Message.Destination.Name, virtualConsumers) {
			f.noteVirtual(data)
		}
		if data.ConsumerID != nil && data.Destination != nil && hasWildcardChar(data.Destination.Name) { // a claim includes the filter
			f.releaseClaims(func(old *wire.ConsumerInfo) bool {
				return *old.ConsumerID == *data.ConsumerID && old.QueueFilter() != data.QueueFilter()
			})
		}
	case *wire.RemoveInfo:
		if id, ok := data.ObjectID.(*wire.ConsumerID); ok {
			f.releaseClaims(func(info *wire.ConsumerInfo) bool { return !isDurable(info) && *info.ConsumerID == *id })
		}
	case *wire.RemoveSubscriptionInfo:
		f.releaseClaims(func(info *wire.ConsumerInfo) bool {
			return isDurable(info) && info.SubscriptionName == data.SubscriptionName && info.ClientID == data.ClientID
		})
	case *wire.DestinationInfo:
		deleted := data.Destination != nil && data.OperationType == wire.RemoveDestination
		if deleted && f.reverse != nil && f.toActiveMQ() {
			f.reverse.restoreMirror(data.Destination)
		}
	}
	f.applyAdvisory(d.Message.DataStructure)
}

// applyAdvisory updates the demands from an advisory of the target broker.
func (f *flow) applyAdvisory(data wire.Data) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteReplyAddress(data)
	f.mu.replay.note(data)
	switch info := data.(type) {
	case *wire.ConsumerInfo:
		f.mu.demands.add(info)
		f.warnIfOutOfReach(info)
	case *wire.RemoveInfo:
		if id, ok := info.ObjectID.(*wire.ConsumerID); ok {
			f.mu.demands.remove(*id)
		}
	case *wire.RemoveSubscriptionInfo:
		f.mu.demands.onDeleted(subscriber{info.ClientID, info.SubscriptionName})
		f.markUnverified(info.SubscriptionName)
		deleted := func(s *wire.ConsumerInfo) bool {
			return subscriberOf(s) == subscriber{info.ClientID, info.SubscriptionName}
		}
		if !f.inward && slices.ContainsFunc(f.mu.remoteDurables, deleted) { // reconcile may apply the list again
			f.mu.remoteDurables = slices.DeleteFunc(slices.Clone(f.mu.remoteDurables), deleted)
		}
	case *wire.DestinationInfo:
		f.mirrorTemp(info)
	}
	f.applyChanges()
}

func (f *flow) acknowledge(at *peer.Peer, consumer *wire.ConsumerID, dest *wire.Destination, id *wire.MessageID, ackType wire.AckType, cause error) {
	a := &wire.MessageAck{Destination: dest, ConsumerID: consumer, AckType: ackType, FirstMessageID: id, LastMessageID: id, MessageCount: 1}
	if cause != nil {
		a.PoisonCause = &wire.Throwable{Class: "java.lang.Throwable", Message: cause.Error()}
	}
	_ = at.Send(a, nil) // if the connection has closed, the message is redelivered
}

// An original describes the temporary destination that a mirror stands for.
type original struct {
	path  []*wire.BrokerID // from its broker to the target
	owner int64            // see broker.OwnerKey
}

// mirrorTemp mirrors the creation or deletion of a temporary destination of the target at the
// source, so that replies can be sent to it. mu is held.
func (f *flow) mirrorTemp(info *wire.DestinationInfo) {
	d := info.Destination
	if d == nil || !destination(d).Kind.IsTemp() || !f.mu.demands.nameable(d.Name) {
		return
	}
	if info.OperationType == wire.AddDestination && f.mu.demands.reachable(info.BrokerPath) { // a new path can end a mirror
		o := original{path: append(info.BrokerPath, f.toID)}
		if f.negotiated {
			o.owner = info.OwnerKey()
		}
		f.mu.temps[*d] = o
		f.mu.demands.replyAddresses[*d] = isTopic(*d) || !f.mu.demands.foreignTarget
		delete(f.mu.deletedTemps, *d)
		f.createMirror(d)
	} else if _, made := f.mu.temps[*d]; made {
		f.mu.deletedTemps[*d] = struct{}{}
		f.mu.demands.abandon(*d)
	}
}

// createMirror creates a destination at the source if it is a temporary destination of the target. That fails while
// another connection has the name, such as the bridge of a second route. mu is held.
func (f *flow) createMirror(d *wire.Destination) {
	if o, exists := f.mu.temps[*d]; exists && !f.belongsToSource(d) {
		f.mu.mirrored[*d] = true
		info := &wire.DestinationInfo{ConnectionID: f.from.ID(), Destination: d, BrokerPath: o.path}
		info.SetOwnerKey(o.owner)
		_ = f.from.Send(info, func(err error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if err != nil && f.reverse != nil && f.mu.mirrored[*d] {
				f.mu.mirrored[*d] = false
				f.reverse.wakeRequest()
			}
		})
	}
}

// deleteTemps deletes the mirrored temporary destinations that the target has deleted and that have
// no subscription left. mu is held.
func (f *flow) deleteTemps() {
	for d := range f.mu.deletedTemps {
		_, mirrored := f.mu.mirrored[d]
		if len(f.mu.demands.byName[d]) > 0 || mirrored && f.belongsToSource(&d) {
			continue
		}
		delete(f.mu.deletedTemps, d)
		delete(f.mu.temps, d)
		if mirrored {
			delete(f.mu.mirrored, d)
			_ = f.from.Send(&wire.DestinationInfo{ConnectionID: f.from.ID(), Destination: &d, OperationType: wire.RemoveDestination}, func(error) {})
		}
	}
}

// drain stops forwarding new messages and waits until the messages in flight are confirmed.
func (f *flow) drain(ctx context.Context) {
	f.mu.Lock()
	f.mu.ending = true
	idle := make(chan struct{})
	if f.mu.idle = idle; f.mu.inFlight == 0 {
		close(idle)
		f.mu.idle = nil
	}
	f.mu.Unlock()
	select {
	case <-idle:
	case <-f.from.Over():
	case <-f.to.Over():
	case <-ctx.Done():
	}
}

// close ends a flow that will not reconnect.
func (f *flow) close() { f.end(f.from.CloseAfter) }

// interrupt ends a flow that will reconnect. It does not log out at a Quorate source, which therefore keeps the flow's
// non-durable topic subscriptions and mirrors for the next connection.
func (f *flow) interrupt() {
	if isQuorate(f.from) {
		f.end(f.leaveSource)
	} else {
		f.close()
	}
}

// leaveSource closes the subscriptions whose messages the source stores anyway, and then drops the connection.
func (f *flow) leaveSource(last int64) {
	f.mu.Lock()
	for _, d := range f.mu.byNumber {
		if d.durable() || !isTopic(*d.info.Destination) {
			_ = f.from.Send(&wire.RemoveInfo{ObjectID: f.consumer(d), LastDeliveredSequenceID: last}, func(error) {}) // the end of the connection closes it too
		}
	}
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	_ = f.from.Ask(ctx, &wire.RemoveInfo{ObjectID: f.from.Consumer(unusedConsumer)}) // the response follows the last acknowledgements
	f.from.Break(peer.ErrClosed)
	f.from.Close() // waits for the handlers
}

// end closes both connections, that of the source with closeSource. If the outcome of some messages is unknown, all
// unacknowledged messages return to the source with the redelivered flag, but their redelivery count does not increase.
func (f *flow) end(closeSource func(last int64)) {
	last := int64(wire.NothingDelivered)
	f.mu.Lock()
	inDoubt := f.mu.inFlight > 0
	for _, d := range f.mu.byNumber {
		inDoubt = inDoubt || d.inDoubt
	}
	if f.mu.ending = true; inDoubt {
		last = wire.DeliveredUnknown
		f.warnRisk(riskResend)
	}
	f.mu.Unlock()
	var closing sync.WaitGroup
	closing.Go(func() { closeSource(last) })
	closing.Go(f.to.Close)
	closing.Wait()
	f.unaudited.close()
	f.near.dedups.leave(f)
	f.releaseClaims(func(*wire.ConsumerInfo) bool { return true })
}

// progress returns the numbers of forwarded and in-flight messages, and the current problem, if
// any.
func (f *flow) progress() (forwarded uint64, inFlight int, problem string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.forwarded, f.mu.inFlight, f.mu.problem
}

// isBlocked reports whether the flow waits to retry a subscription or a message.
func (f *flow) isBlocked() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for d := range f.mu.demands.each() {
		if d.wanted() && (d.refused || d.paused) {
			return true
		}
	}
	return f.mu.watchRefused
}

// reportProblem records a problem for the status, and logs it unless it is a repetition.
func (f *flow) reportProblem(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reportProblemLocked(text)
}

func (f *flow) reportProblemLocked(text string) {
	if f.mu.problem != text {
		f.mu.problem = text
		f.near.Logger.Warn("A network connector cannot forward some messages", "connector", f.terms.Name, "from", broker.NameOf(f.fromID.Value), "to", broker.NameOf(f.toID.Value), "error", text)
	}
}
