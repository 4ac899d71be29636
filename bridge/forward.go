package bridge

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// take takes what the broker says that messages come from.
func (f *flow) handleDispatch(c wire.Data) {
	switch c := c.(type) {
	case *wire.MessageDispatch:
		<-f.joined
		if c.ConsumerID != nil && c.Message != nil && c.Message.MessageID != nil && c.Destination != nil {
			f.forward(c)
		}
	case *wire.BrokerSubscriptionInfo:
		f.onDurableList(c)
	case *wire.ConsumerControl: // the broker lets go of a consumer that it finds slow
		f.mu.Lock()
		defer f.mu.Unlock()
		if d := f.demandOf(c.ConsumerID); d != nil && c.Close {
			f.pause(d, errors.New("the subscription was ended because it is slow"))
			f.mu.demands.touch(d)
			f.applyChanges()
		}
	}
}

// demandOf returns the demand of a subscription, nil if there is none. mu is held.
func (f *flow) demandOf(id *wire.ConsumerID) *demand {
	if id == nil {
		return nil
	}
	return f.mu.byNumber[id.Value]
}

// forward passes a message on. While the other side does not read, it waits, and with it all that
// comes on this connection.
func (f *flow) forward(in *wire.MessageDispatch) {
	first, shared := f.dedup.first()
	if first.to.Room() != nil && f.to.Room() != nil {
		return // the bridge ends, and the message comes again
	}
	p, copied := f.track(in)
	if p == nil {
		return // it goes back to where it was
	}
	var via *peer.Peer
	err := errDuplicate
	if f.mayForward(p.demand, in) {
		via, err = f.prepare(in.Message, p.demand)
	}
	switch {
	case err != nil:
	case shared && isTopic(*in.Destination) || copied:
		err = f.dedup.send(via, p, in)
	case f.returns(in.Message) && f.toActiveMQ():
		f.sendLater(via, p, in)
	default:
		err = f.transmit(via, p, in)
	}
	switch {
	case errors.Is(err, errDuplicate):
		p.skipped = true
		p.settle(nil)
	case err != nil:
		p.settle(err)
	}
}

// sendLater forwards a message after returnDelay.
func (f *flow) sendLater(via *peer.Peer, p *transfer, in *wire.MessageDispatch) {
	f.dedup.returning.add(in.Message, f.to.Over(), func() {
		err := via.Room()
		if err == nil {
			err = f.transmit(via, p, in)
		}
		if err != nil {
			p.settle(err)
		}
	})
}

// pass notes that a message is under way. It returns nil if it must not be, and whether other
// subscriptions of this flow may bring it, too.
func (f *flow) track(in *wire.MessageDispatch) (p *transfer, copied bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := f.demandOf(in.ConsumerID)
	if d == nil {
		return nil, false
	}
	if f.mu.ending || d.phase > open {
		d.skippedDeliveries = true
		return nil, false
	}
	d.inFlight++
	f.mu.inFlight++
	if isTopic(*in.Destination) {
		if all := f.mu.demands.covering(*in.Destination); len(all) > 1 {
			for _, o := range all {
				o.overlaps = true
			}
		}
	}
	return &transfer{f: f, demand: d, consumer: in.ConsumerID, dest: in.Destination, id: in.Message.MessageID}, d.overlaps
}

// passes reports whether a message may go to the other side. Subscriptions see to that, but for
// durable ones, which would keep what they leave out.
func (f *flow) mayForward(d *demand, in *wire.MessageDispatch) bool {
	path := in.Message.BrokerPath
	return !isBridgeAdvisory(in.Destination) && (!d.durable() || within(path, f.terms.MessageTTL) && !contains(path, f.toID.Value))
}

// interpreted reports whether a message is an advisory that bridges listen to: each broker has
// its own.
func isBridgeAdvisory(d *wire.Destination) bool {
	subject, ok := strings.CutPrefix(d.Name, advisories)
	return ok && d.Kind == wire.TypeTopic && slices.ContainsFunc([]string{"Consumer.", "TempQueue", "TempTopic", "VirtualDestination.Consumer."},
		func(s string) bool { return strings.HasPrefix(subject, s) })
}

// addressed makes a message of a delivery, as this side sends it.
func (f *flow) outgoing(in *wire.MessageDispatch) *wire.Message {
	m := in.Message
	m.ProducerID, m.Destination, m.TargetConsumerID, m.RedeliveryCounter, m.FirstForConsumer = f.to.Producer(producerNumber), in.Destination, nil, in.RedeliveryCounter, false
	if m.OriginalTransactionID == nil {
		m.OriginalTransactionID = m.TransactionID
	}
	m.TransactionID = nil
	m.BrokerPath = append(slices.Clone(m.BrokerPath), f.fromID)
	return m
}

// A passing is a message under way, without its body.
type transfer struct {
	f          *flow
	demand     *demand
	consumer   *wire.ConsumerID
	dest       *wire.Destination
	id         *wire.MessageID
	registered bool        // it is known to copies
	skipped    bool        // the other side does not get it from this subscription
	duplicates []*transfer // copies of it that other subscriptions have brought
}

// settle has the outcome of a message at the other side, which counts for its copies as well.
func (p *transfer) settle(err error) {
	for _, one := range append(p.f.dedup.finish(p, err == nil), p) {
		one.skipped = one.skipped || one != p
		one.f.settled(one, err)
	}
}

// settled acknowledges a message, or has it come again later. One that never can be forwarded
// becomes a dead letter where it is.
func (f *flow) settled(p *transfer, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.to.Err() != nil && err != nil {
		return // nobody knows what became of it: it comes again
	}
	d := p.demand
	d.inFlight--
	f.mu.inFlight--
	switch {
	case err == nil:
		f.consume(p)
		if f.mu.forwarded++; d.delay != 0 {
			d.delay, f.mu.problem = 0, ""
		}
	case isPermanent(p.dest, err):
		f.reportProblemLocked("message " + p.id.String() + " becomes a dead letter: " + err.Error())
		f.acknowledge(f.from, p.consumer, p.dest, p.id, wire.AckPoison, err)
	case isTopic(*p.dest) && !d.durable(): // a pause would lose those behind it, too
		f.reportProblemLocked(destination(p.dest).String() + ": " + err.Error())
		p.skipped = true
		f.consume(p)
	default:
		f.pause(d, err)
	}
	f.mu.demands.touch(d)
	f.applyChanges()
	if f.mu.inFlight == 0 && f.mu.idle != nil {
		close(f.mu.idle)
		f.mu.idle = nil
	}
}

// consume removes a message from the source broker. A Quorate counts a skipped message separately. ActiveMQ has no such
// acknowledgement for a single message.
func (f *flow) consume(p *transfer) {
	ackType := wire.AckIndividual
	if p.skipped && isQuorate(f.from) {
		ackType = wire.AckUnmatched
	}
	f.acknowledge(f.from, p.consumer, p.dest, p.id, ackType, nil)
}

// hopeless reports whether a message will be refused each time: it is too long, or its
// temporary destination has gone.
func isPermanent(d *wire.Destination, err error) bool {
	var refused *peer.Refused
	if errors.Is(err, wire.ErrTooBig) || errors.Is(err, wire.ErrVersion) {
		return true
	}
	temporary := d.Kind == wire.TypeTempQueue || d.Kind == wire.TypeTempTopic
	return temporary && errors.As(err, &refused)
}
