package bridge

import (
	"cmp"
	"errors"
	"hash/crc32"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// handleDispatch handles the deliveries and control commands of the source broker.
func (f *flow) handleDispatch(c wire.Data) {
	switch c := c.(type) {
	case *wire.MessageDispatch:
		<-f.joined
		if c.Message == nil {
			f.onEmpty(c.ConsumerID)
		} else if c.ConsumerID == nil || c.Message.MessageID == nil || c.Destination == nil {
			return
		} else if c.ConsumerID.Value == advisoryConsumer {
			f.onConnection(c)
		} else {
			f.forward(c)
		}
	case *wire.BrokerSubscriptionInfo:
		f.onDurableList(c)
	case *wire.BrokerInfo:
		f.onReadable(c)
	case *wire.ConsumerControl: // the broker closes a slow consumer
		if c.Close && c.ConsumerID != nil && c.ConsumerID.Value == advisoryConsumer {
			<-f.joined
			f.from.Break(errSlowAdvisories)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if d := f.demandOf(c.ConsumerID); d != nil && c.Close {
			f.pause(d, errors.New("the broker closed the subscription as a slow consumer"))
			f.mu.demands.touch(d)
			f.applyChanges()
		} else if c.Close && c.ConsumerID != nil {
			f.renewPlaceholder(*c.ConsumerID)
		}
	}
}

// demandOf returns the demand of a subscription, or nil if there is none. mu is held.
func (f *flow) demandOf(id *wire.ConsumerID) *demand {
	if id == nil {
		return nil
	}
	return f.mu.byNumber[id.Value]
}

// forward sends a message to the target. It blocks while the target does not read, which also
// blocks all other commands from the source connection.
func (f *flow) forward(in *wire.MessageDispatch) {
	var renamed bool
	in.Destination, renamed = withoutPrefixes(in.Destination)
	first, shared := f, false
	if isTopic(*in.Destination) { // only topic messages use another flow's network connection
		first, shared = f.dedup.first()
	}
	f.from.HoldUntilWritten(first.to)
	if first.to.WaitWritable() != nil && f.to.WaitWritable() != nil {
		return // the bridge is closing, and the message will be redelivered
	}
	p, copied := f.track(in, shared)
	if p == nil {
		return // the message returns to the source
	}
	f.awaitMirrors(in.Message.ReplyTo)
	p.wildcard = sentToWildcard(in, p.subscribed)
	var via *peer.Peer
	var err error
	if namesRequest(in.Destination) { // a wildcard has matched it
		err = errRequest
	} else if err = f.admit(p, in); err == nil {
		p.admitted, p.dest = true, in.Destination // another connector may forward the other topics of a list
		// ActiveMQ has such a topic only under its escaped name.
		if renamed && !f.toActiveMQ() {
			p.undelivered = cmp.Or(p.undelivered, errTrailingSpace)
		}
		via, err = f.prepare(in.Message, p)
	}
	switch {
	case err != nil:
	case shared || copied || p.undelivered != nil: // a full dead letter queue returns the message again and again
		err = f.dedup.send(via, p, in)
	case f.returns(in.Message) && f.toActiveMQ():
		f.sendLater(via, p, in)
	default:
		err = f.transmit(via, p, in)
	}
	switch {
	case errors.Is(err, errDuplicate), errors.Is(err, errNotForTarget), errors.Is(err, errUnlistedTopic):
		p.skipped = true
		p.settle(nil)
	case err != nil:
		p.settle(err)
	}
	for _, target := range [...]*peer.Peer{via, first.to, f.to} {
		f.from.HoldUntilWritten(target)
	}
}

var errRequest = errors.New("scheduler and statistics requests are not forwarded, because they would run with the permissions of the bridge's user")

// namesRequest is broker.IsRequest for each name of a list, which ActiveMQ splits before its scheduler sees it.
func namesRequest(d *wire.Destination) bool {
	for name := range strings.SplitSeq(d.Name, ",") {
		if broker.IsRequest(message.Destination{Name: name}) {
			return true
		}
	}
	return false
}

// sendLater forwards a message after returnDelay.
func (f *flow) sendLater(via *peer.Peer, p *transfer, in *wire.MessageDispatch) {
	f.dedup.returning.add(f.near.Budget, in.Message, f.to.Over(), func() {
		err := via.WaitWritable()
		if err == nil {
			err = f.transmit(via, p, in)
		}
		if err != nil {
			p.settle(err)
		}
	})
}

// track records that a message is in flight. It returns nil if the message must not be forwarded
// now. The result copied reports whether other subscriptions of this flow may deliver the same
// message.
func (f *flow) track(in *wire.MessageDispatch, shared bool) (p *transfer, copied bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := f.demandOf(in.ConsumerID)
	if d == nil {
		return nil, false
	}
	isClosing := f.mu.ending || d.phase > open || d.mustClose
	if isClosing || f.belongsToSource(d.info.Destination) {
		if d.mustClose = true; !f.mu.ending {
			f.holdBack(*in.Destination)
			f.applyChanges()
		}
		return nil, false
	}
	d.inFlight++
	f.mu.inFlight++
	k := inFlightKey{d, *in.Destination}
	if !isTopic(k.dest) {
		k.demand = nil // the subscriptions of a queue share its order
	}
	f.mu.inFlightTo[k]++
	retried := d.durable() || in.Destination.Kind == wire.TypeQueue // other refused messages have no order to keep
	if sent := cmp.Or(in.Message.OriginalDestination, in.Message.Destination, in.Destination); isTopic(*in.Destination) {
		if all := f.mu.demands.covering(*in.Destination); len(all) > 1 {
			for _, o := range all {
				o.overlaps = true
			}
		}
		toList := strings.Contains(sent.Name, ",") || strings.Contains(in.Destination.Name, ",")
		if toList && !isQuorate(f.from) && hasWildcardChar(d.info.Destination.Name) {
			f.warnOnce("A bridge from ActiveMQ can miss messages", riskList, "subscription", d.info.Destination.Name)
		}
		routed := *in.Destination != *sent || in.Message.OriginalDestination != nil // a rule can forward its target to itself
		mayBeDuplicate := routed && (shared || f.mayMeetOtherParts(d, *in.Destination))
		if toList || mayBeDuplicate {
			in.RedeliveryCounter = max(in.RedeliveryCounter, 1)
		}
	} else if f.mayFeedTwice(in.Message, *sent) {
		f.warnOnce("A bridge forwards both a topic and a queue that the topic feeds, so exclude one of them",
			"the queue gets each message twice if the other broker has the same virtual destination", "topic", sent.Name, "queue", in.Destination.Name)
	}
	return &transfer{f: f, demand: d, subscribed: *d.info.Destination, consumer: in.ConsumerID, dest: in.Destination, id: in.Message.MessageID, sender: in.Message.Sender(),
		hops: len(in.Message.BrokerPath), round: d.round, opened: d.opened, counted: k,
		follows: retried && f.mu.inFlightTo[k] > 1}, d.overlaps || namesSeveralTopics(in.Destination)
}

// mayFeedTwice reports whether a queue's message was sent to a topic that the flow forwards too, to a broker that does not
// skip the queues that the source has fed. mu is held.
func (f *flow) mayFeedTwice(m *wire.Message, sent wire.Destination) bool {
	if f.negotiated || !isTopic(sent) {
		return false
	}
	return len(f.mu.demands.covering(sent)) > 0 && !deadLetterProperty.Match(m.Properties)
}

// deadLetterProperty matches the encoded properties of a dead letter. ActiveMQ records no cause after a STOMP NACK.
var deadLetterProperty = regexp.MustCompile("dlqDeliveryFailureCause|originalExpiration")

// mayMeetOtherParts reports whether a subscriber of d may get a message that a rule has routed from another subscription or
// route too. Like a part of a list, that copy has another destination, so no broker detects the duplicate. mu is held.
func (f *flow) mayMeetOtherParts(d *demand, delivered wire.Destination) bool {
	knowsAllSubscribers := !f.passive() && f.terms.MessageTTL == 1
	return d.partial || !knowsAllSubscribers || len(f.mu.demands.covering(delivered)) > 1
}

// namesSeveralTopics reports whether a message to d reaches the subscriptions of several topics.
func namesSeveralTopics(d *wire.Destination) bool {
	return isTopic(*d) && (strings.Contains(d.Name, ",") || wildcard.IsPattern(d.Name))
}

// isBridgeAdvisory reports whether d is an advisory topic that bridges consume. These advisories
// are not forwarded, because each broker publishes its own.
func isBridgeAdvisory(d *wire.Destination) bool {
	subject, ok := strings.CutPrefix(d.Name, advisories)
	return ok && d.Kind == wire.TypeTopic && slices.ContainsFunc([]string{"Consumer.", "TempQueue", "TempTopic", "VirtualDestination.Consumer."},
		func(s string) bool { return strings.HasPrefix(subject, s) })
}

// outgoing turns a delivery from the source into the message that is sent to the target.
func (f *flow) outgoing(in *wire.MessageDispatch) *wire.Message {
	m := in.Message
	m.ProducerID, m.Destination, m.TargetConsumerID, m.RedeliveryCounter, m.FirstForConsumer = f.to.Producer(producerNumber), in.Destination, nil, in.RedeliveryCounter, false
	if f.toActiveMQ() {
		m.Destination = literal(m.Destination)
		escapeNames(m)
	}
	if d := m.Destination; d.Kind == wire.TypeTopic && strings.Contains(d.Name, ",") { // a flow keeps its lists without prefixes
		m.Destination = &wire.Destination{Kind: d.Kind, Name: message.Topics(d.Name).Name}
	}
	if m.OriginalTransactionID == nil {
		m.OriginalTransactionID = m.TransactionID
	}
	m.TransactionID = nil
	m.BrokerPath = append(slices.Clone(m.BrokerPath), f.fromID)
	return m
}

var errTrailingSpace = errors.New("the message has several topics, and a list cannot name the one that ends with white space")

// withoutPrefixes is the inverse of message.Topics. It escapes the white space at the end of a listed topic, and reports
// whether there was any. The target would drop that space, and read "a.> " as a wildcard.
func withoutPrefixes(d *wire.Destination) (_ *wire.Destination, renamed bool) {
	if d.Kind != wire.TypeTopic || !strings.Contains(d.Name, ",") {
		return d, false
	}
	names := strings.Split(d.Name, ",")
	for i, name := range names {
		if kept := strings.TrimRightFunc(name, unicode.IsSpace); kept != name && strings.HasPrefix(name, "topic://") {
			names[i], renamed = kept+url.PathEscape(name[len(kept):]), true
		}
	}
	return &wire.Destination{Kind: d.Kind, Name: message.Destination{Name: strings.Join(names, ",")}.TopicNames()}, renamed
}

type inFlightKey struct {
	demand *demand
	dest   wire.Destination
}

// A transfer is a message in flight, without its body.
type transfer struct {
	f           *flow
	demand      *demand
	subscribed  wire.Destination // that of the demand
	consumer    *wire.ConsumerID
	dest        *wire.Destination
	id          *wire.MessageID
	sender      string
	hops        int    // before this bridge
	round       int    // that of the demand at the delivery
	opened      uint64 // likewise
	counted     inFlightKey
	follows     bool        // the target must not accept the message ahead of a refused one; see wire.FollowingProducer
	wildcard    bool        // see sentToWildcard
	admitted    bool        // this or an overlapping subscription sends the message
	registered  bool        // tracked by the dedup
	skipped     bool        // this subscription did not forward the message
	undelivered error       // if set, the message is dead-lettered with this cause instead of acknowledged
	duplicates  []*transfer // copies that other subscriptions delivered
}

// queueSessions is the number of sessions among which a flow divides its queues. Each blocked one holds a message in memory.
const queueSessions = 64

// producer returns the producer of a message for Quorate. A full destination there blocks the later messages of
// its session, so queues use several. Topics share one, because a wildcard subscriber sees their order.
func (p *transfer) producer() *wire.ProducerID {
	id := p.f.to.Producer(producerNumber)
	if p.follows {
		id.Value = wire.FollowingProducer
	}
	if p.dest.Kind == wire.TypeQueue {
		id.SessionID += 1 + int64(crc32.ChecksumIEEE([]byte(p.dest.Name))%queueSessions)
	}
	return id
}

// settle applies the target's response to a message and to its duplicates.
func (p *transfer) settle(err error) {
	for _, one := range append(p.f.dedup.finish(p, err == nil), p) {
		one.skipped = one.skipped || one != p
		one.f.settled(one, err)
	}
}

// settled acknowledges a message at the source, or pauses the subscription so that the message is
// redelivered later. A message that can never be forwarded is dead-lettered at the source.
func (f *flow) settled(p *transfer, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.to.Err() != nil && err != nil {
		return // the outcome is unknown, so the message will be redelivered
	}
	d := p.demand
	d.inFlight--
	f.mu.inFlight--
	if p.round < d.round {
		d.overdue--
	}
	if f.mu.inFlightTo[p.counted]--; f.mu.inFlightTo[p.counted] <= 0 {
		delete(f.mu.inFlightTo, p.counted)
	}
	switch {
	case err == nil:
		if p.undelivered == nil && p.admitted && f.orphaned(d, p.dest.Name) { // since admit
			p.undelivered = errNoSubscriber
		}
		if p.undelivered != nil && !d.warned {
			d.warned = true
			f.near.Logger.Warn("A bridge or its target has changed: pending messages that it cannot deliver go to the dead letter queue",
				"connector", f.terms.Name, "broker", f.from.Broker().BrokerName, "subscription", d.info.SubscriptionName, "error", p.undelivered)
			if !isQuorate(f.from) {
				f.warnOnce("Send a bridge's dead letters at ActiveMQ again as new messages", "ActiveMQ's retry keeps their ids, so it can drop them as duplicates", "from", f.from.Broker().BrokerName)
			}
		}
		f.consume(p)
		if !p.skipped {
			f.mu.forwarded++
		}
		if d.delay != 0 {
			d.delay, f.mu.problem = 0, ""
		}
	case p.isPermanent(err), f.inward && isOversized(err):
		f.reportProblemLocked("message " + p.id.String() + " is dead-lettered: " + err.Error())
		p.undelivered = err
		f.consume(p)
	case isTopic(*p.dest) && !d.durable(): // skip the message, because a pause closes the subscription and would lose the following messages too
		f.reportProblemLocked(destination(p.dest).String() + ": " + err.Error())
		p.skipped = true
		f.consume(p)
	case errors.Is(err, errUnlistedQueue), errors.Is(err, errUndecided), errors.Is(err, errUninformed):
		f.pause(d, err)
	default:
		if _, refused := err.(*peer.Refused); !refused { // a connection other than f.to has failed; its error may wrap a refusal
			d.inDoubt = true
		}
		f.pause(d, err)
		f.holdBack(*p.dest)
	}
	f.mu.demands.touch(d)
	f.applyChanges()
	if f.mu.inFlight == 0 && f.mu.idle != nil {
		close(f.mu.idle)
		f.mu.idle = nil
	}
}

// consume acknowledges or dead-letters a message. No other function removes one from the source. If the source is
// Quorate, a skipped message is acknowledged as unmatched, so that it is counted separately.
// ActiveMQ has no such acknowledgement for a single message.
func (f *flow) consume(p *transfer) {
	ackType := wire.AckIndividual
	if p.undelivered != nil {
		ackType, p.demand.opened = wire.AckPoison, f.dedup.confirmed.Load()
	} else if p.skipped && isQuorate(f.from) {
		ackType = wire.AckUnmatched
	}
	f.acknowledge(f.from, p.consumer, p.dest, p.id, ackType, p.undelivered)
}

// isOversized reports whether Quorate has refused a message for the size of its body. No frame limit stops a fetched message earlier.
func isOversized(err error) bool {
	refused, ok := errors.AsType[*peer.Refused](err)
	return ok && strings.Contains(refused.Message, wording.MessageLimit)
}

// refusedSchedule matches Quorate's error for an invalid schedule, which a source without a scheduler does not check.
var refusedSchedule = regexp.MustCompile("^" + wording.Send + ": (" + wording.Property + "|" + wording.Properties + ")" + broker.PropScheduled)

// isPermanent reports whether a retry would fail again: the message is too large or has an invalid schedule, the target's
// OpenWire version cannot encode it, its temporary destination has refused it, or the connector or target
// forbids the wildcard in its name. A pause for such a wildcard would block the names that are allowed.
func (p *transfer) isPermanent(err error) bool {
	unencodable := errors.Is(err, wire.ErrTooBig) || errors.Is(err, wire.ErrVersion)
	forbidden := errors.Is(err, errRequest) || errors.Is(err, errTooWide)
	if unencodable || forbidden {
		return true
	}
	refused, ok := errors.AsType[*peer.Refused](err)
	switch {
	case !ok:
		return false
	case strings.Contains(refused.Message, wording.HeaderTooLarge), refusedSchedule.MatchString(refused.Message):
		return true
	case p.wildcard:
		return strings.HasSuffix(refused.Class, "SecurityException") || strings.HasSuffix(refused.Class, "InvalidDestinationException")
	}
	return destination(p.dest).Kind.IsTemp()
}
