package bridge

import (
	"context"
	"strings"
	"sync"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// The numbers of what a connection has besides the subscriptions of demands, which count up from
// firstDemand.
const (
	producerNumber   = 1
	advisoryConsumer = 1 // to the advisories of the broker that messages go to
	firstDemand      = 2
)

// A flow forwards from one broker to another. Its handlers run on the reading goroutines of the
// two connections, and never wait for a response.
type flow struct {
	near   *Near
	terms  *Terms
	inward bool // to this broker

	address       string // of the other broker
	from, to      *peer.Peer
	remote, local *peer.Peer // the same two: the other broker, and this one
	fromID        *wire.BrokerID
	toID          *wire.BrokerID
	fromClient    string        // client id at from: that of durable subscriptions
	dedup         *dedup        // shared with other flows between the same brokers
	unaudited     unaudited     // a second connection to an ActiveMQ
	joined        chan struct{} // closed when both connections are known
	relist        chan struct{} // signals that doubted has entries

	mu struct {
		sync.Mutex
		demands        table
		last           int64 // number of a subscription
		forwarded      uint64
		inFlight       int
		problem        string
		remoteDurables []*wire.ConsumerInfo        // durable subscriptions at the other broker
		haveList       bool                        // the other broker has sent that list
		restored       bool                        // the flow's subscriptions at the source broker are in the table
		unverified     map[*wire.ConsumerInfo]bool // subscribers that may have been deleted, see doubt
		started        bool
		byNumber       map[int64]*demand             // of subscriptions
		temps          map[wire.Destination]struct{} // of the other side, made at from
		deletedTemps   map[wire.Destination]struct{} // of them, deleted there and not here yet
		ending         bool
		idle           chan struct{} // closed when nothing is under way any more; nil: nobody waits
		empty          chan struct{} // closed when the flow has no subscription; nil: nobody waits
	}
}

func newFlow(near *Near, t *Terms, inward bool) *flow {
	f := &flow{near: near, terms: t, inward: inward, joined: make(chan struct{}), relist: make(chan struct{}, 1)}
	f.mu.unverified = map[*wire.ConsumerInfo]bool{}
	f.mu.last = firstDemand - 1
	f.mu.byNumber, f.mu.temps, f.mu.deletedTemps = map[int64]*demand{}, map[wire.Destination]struct{}{}, map[wire.Destination]struct{}{}
	return f
}

// handler returns what takes the commands of one of the two brokers.
func (f *flow) handler(ofSink bool) func(wire.Data) {
	if ofSink {
		return f.handleTarget
	}
	return f.handleSource
}

// join completes the flow with the connection to this broker.
func (f *flow) join(local *peer.Peer, nearClient, farClient string) {
	f.local = local
	if f.from, f.to, f.fromClient = local, f.remote, nearClient; f.inward {
		f.from, f.to, f.fromClient = f.remote, local, farClient
	}
	// Each broker introduces itself; this one's identifier is its name.
	f.fromID, f.toID = f.from.Broker().BrokerID, f.to.Broker().BrokerID
	f.mu.demands = newTable(f.terms, f.near.Name, f.fromID.Value, f.serves)
	f.mu.demands.foreign = !isQuorate(f.to)
	f.dedup = f.near.dedups.join(f)
	close(f.joined)
}

// begin introduces the producer, subscribes to what is wanted in any case, and listens.
func (f *flow) start() {
	_ = f.to.Send(&wire.ProducerInfo{ProducerID: f.to.Producer(producerNumber)}, nil) // an error says that the connection has ended, which is noticed
	f.mu.Lock()
	f.mu.started = true
	f.reconcile()
	f.mu.Unlock()
	if f.terms.StaticOnly {
		return
	}
	topics := advisories + "Consumer.>"
	if f.terms.VirtualDemand {
		topics += "," + virtualConsumers + ">"
	}
	if f.terms.Temporary {
		topics += "," + advisories + "TempQueue," + advisories + "TempTopic"
	}
	_ = f.to.Send(&wire.ConsumerInfo{ConsumerID: f.to.Consumer(advisoryConsumer), Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topics}, PrefetchSize: advisoryPrefetch, DispatchAsync: true}, func(err error) {
		if err == nil {
			f.refresh()
		} else if f.to.Err() == nil {
			f.reportProblem("what consumers want is not known: " + err.Error())
		}
	})
}

func isQuorate(p *peer.Peer) bool { return p.Offered().ProviderName == "Quorate" }

const (
	advisories       = "ActiveMQ.Advisory."
	virtualConsumers = advisories + "VirtualDestination.Consumer."
	advisoryPrefetch = 1000 // advisories
)

// hear takes what the broker says that messages go to: who consumes there.
func (f *flow) handleTarget(c wire.Data) {
	if info, ok := c.(*wire.BrokerSubscriptionInfo); ok {
		f.onDurableList(info)
		return
	}
	d, ok := c.(*wire.MessageDispatch)
	if !ok || d.Message == nil || d.Message.MessageID == nil {
		return
	}
	<-f.joined
	f.acknowledge(f.to, d.ConsumerID, d.Destination, d.Message.MessageID, wire.AckStandard, nil)
	switch data := d.Message.DataStructure.(type) { // before the flow learns it: another one may hand the consumer over just now
	case *wire.ConsumerInfo:
		if dest := d.Message.Destination; dest != nil && strings.HasPrefix(dest.Name, virtualConsumers) {
			data.SubscriptionName, data.BlankSubscription = "", false // the name is that of a subscription to another topic
		}
	case *wire.RemoveInfo:
		if id, ok := data.ObjectID.(*wire.ConsumerID); ok {
			f.releaseClaims(func(info *wire.ConsumerInfo) bool { return !isDurable(info) && *info.ConsumerID == *id })
		}
	case *wire.RemoveSubscriptionInfo:
		f.releaseClaims(func(info *wire.ConsumerInfo) bool {
			return isDurable(info) && info.SubscriptionName == data.SubscriptionName && info.ClientID == data.ClientID
		})
	}
	f.applyAdvisory(d.Message.DataStructure)
}

// learn takes what an advisory says.
func (f *flow) applyAdvisory(data wire.Data) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch info := data.(type) {
	case *wire.ConsumerInfo:
		f.mu.demands.add(info)
	case *wire.RemoveInfo:
		if id, ok := info.ObjectID.(*wire.ConsumerID); ok {
			f.mu.demands.remove(*id)
		}
	case *wire.RemoveSubscriptionInfo:
		f.mu.demands.removeSubscriber(subscriber{info.ClientID, info.SubscriptionName})
		f.markUnverified(info.SubscriptionName)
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
	_ = at.Send(a, nil) // if the connection has ended, the message comes again
}

// temporary makes a temporary destination of the other side known here, so that replies can be
// sent to it. mu is held.
func (f *flow) mirrorTemp(info *wire.DestinationInfo) {
	d := info.Destination
	if d == nil || d.Kind != wire.TypeTempQueue && d.Kind != wire.TypeTempTopic || !f.mu.demands.reachable(info.BrokerPath) {
		return
	}
	if info.OperationType == wire.AddDestination {
		f.mu.temps[*d] = struct{}{}
		delete(f.mu.deletedTemps, *d)
		add := &wire.DestinationInfo{ConnectionID: f.from.ID(), Destination: d, BrokerPath: append(info.BrokerPath, f.toID)}
		_ = f.from.Send(add, func(error) {}) // refused where this side has it already, as after a loop
	} else if _, made := f.mu.temps[*d]; made {
		f.mu.deletedTemps[*d] = struct{}{}
		f.mu.demands.abandon(*d)
	}
}

// deleteTemps deletes temporary destinations that the other side has deleted and that have no
// subscription any more. mu is held.
func (f *flow) deleteTemps() {
	for d := range f.mu.deletedTemps {
		if len(f.mu.demands.byName[d]) == 0 {
			delete(f.mu.deletedTemps, d)
			delete(f.mu.temps, d)
			_ = f.from.Send(&wire.DestinationInfo{ConnectionID: f.from.ID(), Destination: &d, OperationType: wire.RemoveDestination}, func(error) {})
		}
	}
}

// drain takes no more messages, and waits until those under way are confirmed.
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

// end ends both connections. If nobody knows what became of some messages, all go back marked, but their
// count does not rise each time.
func (f *flow) close() {
	last := int64(wire.NothingDelivered)
	f.mu.Lock()
	if f.mu.ending = true; f.mu.inFlight > 0 {
		last = wire.DeliveredUnknown
	}
	f.mu.Unlock()
	var closing sync.WaitGroup
	closing.Go(func() { f.from.CloseAfter(last) })
	closing.Go(f.to.Close)
	closing.Wait()
	f.unaudited.close()
	f.near.dedups.leave(f)
	f.releaseClaims(func(*wire.ConsumerInfo) bool { return true })
}

// progress returns how many messages were forwarded and are under way, and what is wrong.
func (f *flow) progress() (forwarded uint64, inFlight int, problem string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.forwarded, f.mu.inFlight, f.mu.problem
}

// complain notes what an operator has to look at, and logs it once.
func (f *flow) reportProblem(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reportProblemLocked(text)
}

func (f *flow) reportProblemLocked(text string) {
	if f.mu.problem != text {
		f.mu.problem = text
		f.near.Logger.Warn("A network connector does not forward everything", "connector", f.terms.Name, "from", f.fromID.Value, "to", f.toID.Value, "error", text)
	}
}
