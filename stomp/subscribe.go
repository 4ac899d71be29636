package stomp

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/stomp/frame"
)

// An ackMode says what the client does with what it receives
// [STOMP 1.2 SUBSCRIBE ack Header].
type ackMode uint8

const (
	ackAuto       ackMode = iota // nothing: written is acknowledged
	ackClient                    // an ACK is for all before it, too
	ackIndividual                // an ACK is for one message
)

// A subscription is the client's side of a broker's subscription.
type subscription struct {
	id             string // as the client calls it
	hasID          bool   // it has an id: in 1.0 it need not
	key            string // in session.subs
	number         uint64
	mode           ackMode
	destination    message.Destination
	durable        string // its name, if it is durable
	transformation string // the header of that name, which selects the text form of map messages
	source         *broker.Subscription
	calls          sync.Mutex  // the broker takes one of Ack, Reject and Close at a time
	unacked        []unacked   // in the order of delivery; guarded by session.mu
	staged         int         // so many at the start of unacked are known to be in transactions; likewise
	closed         atomic.Bool // nothing of it is written any more
}

// subscribe begins a subscription. One whose id is in use comes beside the other, as with
// ActiveMQ: clients that subscribe again to what they have go on working.
func (s *session) subscribe(f *frame.Frame) error {
	sub, spec, err := s.parseSubscribe(f)
	if err != nil {
		return err
	}
	r := s.receiptFor(f, false)
	spec.Value, spec.Redelivers = sub, true
	s.register(sub) // its first messages may come, and be acknowledged, before Subscribe returns
	if sub.source, err = s.bc.Subscribe(spec); err != nil {
		s.unregister(sub)
		s.refuse(r, err)
		return nil
	}
	s.ready(r)
	return nil
}

// register makes a subscription known.
func (s *session) register(sub *subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.subs == nil {
		s.mu.subs = make(map[string][]*subscription)
		s.mu.numbers = make(map[uint64]*subscription)
	}
	s.mu.subs[sub.key] = append(s.mu.subs[sub.key], sub)
	s.mu.numbers[sub.number] = sub
}

// unregister makes a subscription unknown. What comes for it is not written.
func (s *session) unregister(sub *subscription) {
	sub.closed.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(s.mu.subs[sub.key]), func(o *subscription) bool { return o == sub })
	if s.mu.subs[sub.key] = rest; len(rest) == 0 {
		delete(s.mu.subs, sub.key)
	}
	delete(s.mu.numbers, sub.number)
}

// specify reads a SUBSCRIBE frame.
func (s *session) parseSubscribe(f *frame.Frame) (*subscription, broker.Spec, error) {
	var spec broker.Spec
	name, err := requiredHeader(f, "destination")
	if err != nil {
		return nil, spec, err
	}
	d, options, err := s.destination(name)
	if err != nil {
		return nil, spec, err
	}
	id, hasID := f.Get("id")
	if !hasID && s.version >= frame.V11 {
		return nil, spec, protocolErrorf(missingHeader, "A SUBSCRIBE frame of STOMP %v needs the header \"id\".", s.version)
	}
	sub := &subscription{id: id, hasID: hasID, key: strings.TrimSpace(id), mode: parseAckMode(f), destination: d, transformation: f.Value("transformation")}
	if !hasID {
		sub.key = name
	}
	s.nextSub++
	sub.number = s.nextSub
	spec.Destination, spec.Selector = d, withStringConversion(f.Value("selector"))
	s.readOptions(&subscribeOptions{f: f, query: options}, &spec)
	if s.clientID == "" && d.Kind.IsTopic() {
		// ActiveMQ makes a subscription that nobody can come back to. Its client gets the
		// same from one that is not durable.
		spec.DurableName = ""
	}
	sub.durable = spec.DurableName
	return sub, spec, s.checkSubscription(sub, &spec)
}

// readOptions reads activemq.* headers and consumer.* options. Those that the
// broker has no use for (dispatchAsync) are known and change nothing.
func (s *session) readOptions(o *subscribeOptions, spec *broker.Spec) {
	spec.Browser = o.flag("browser")
	spec.Prefetch = o.number("prefetchSize", 1, 1<<20) // not 0: nobody can pull over STOMP
	spec.DurableName = o.text("subscriptionName", "subcriptionName", "durable-subscription-name")
	spec.NoLocal = o.flag("noLocal")
	spec.Exclusive = o.flag("exclusive")
	spec.Priority = o.number("priority", -128, 127)
	spec.Retroactive = o.flag("retroactive")
	spec.Backfill = spec.Retroactive
	spec.MaxWaiting = o.number("maximumPendingMessageLimit", 0, 1<<30)
	if s := o.text("selector"); s != "" && spec.Selector == "" {
		spec.Selector = withStringConversion(s)
	}
}

// convertible has a selector compare text with numbers: all properties of STOMP
// are text. ActiveMQ does the same, and understands the opposite, too.
func withStringConversion(selector string) string {
	const convert, not = "convert_string_expressions:", "no_convert_string_expressions:"
	if strings.TrimSpace(selector) == "" || strings.HasPrefix(selector, convert) || strings.HasPrefix(selector, not) {
		return selector
	}
	return convert + selector
}

// allowed refuses what does not go together.
func (s *session) checkSubscription(sub *subscription, spec *broker.Spec) error {
	switch {
	case spec.Browser && !sub.hasID:
		return protocolErrorf(missingHeader, "A browser needs the header \"id\", which tells its messages apart.")
	case spec.Browser && spec.Destination.Kind.IsTopic():
		return protocolErrorf(badHeader, "Only queues can be browsed, %v is a topic.", spec.Destination)
	case spec.DurableName != "" && spec.Destination.Kind != message.Topic:
		return protocolErrorf(badHeader, "Only a subscription to a topic can be durable, %v is none.", spec.Destination)
	}
	return nil
}

// mode reads the header ack. What is neither of the two others is auto, as with ActiveMQ.
func parseAckMode(f *frame.Frame) ackMode {
	switch strings.TrimSpace(f.Value("ack")) {
	case "client":
		return ackClient
	case "client-individual":
		return ackIndividual
	}
	return ackAuto
}

// subscribeOptions reads an option from the header activemq.NAME or from
// ?consumer.NAME of the destination.
type subscribeOptions struct {
	f     *frame.Frame
	query url.Values
}

func (o *subscribeOptions) get(name string) (string, bool) {
	if v, ok := o.f.Get("activemq." + name); ok {
		return v, true
	}
	if name == "browser" || strings.Contains(name, "-") {
		if v, ok := o.f.Get(name); ok {
			return v, true
		}
	}
	if o.query.Has("consumer." + name) {
		return o.query.Get("consumer." + name), true
	}
	return "", false
}

// text gives the first of the names that is there.
func (o *subscribeOptions) text(names ...string) string {
	for _, name := range names {
		if v, ok := o.get(name); ok {
			return v
		}
	}
	return ""
}

func (o *subscribeOptions) flag(name string) bool { return strings.TrimSpace(o.text(name)) == "true" }

// number returns the nearest number in the range. An option that is no number is not there,
// as with ActiveMQ; 0 is returned then.
func (o *subscribeOptions) number(name string, lo, hi int) int {
	v, _ := o.get(name)
	n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if err != nil {
		return 0
	}
	return int(max(int64(lo), min(n, int64(hi))))
}
