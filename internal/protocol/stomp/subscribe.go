package stomp

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
)

// An ackMode is the acknowledgement mode of a subscription [STOMP 1.2 SUBSCRIBE ack Header].
type ackMode uint8

const (
	ackAuto       ackMode = iota // a message is acknowledged when it is written
	ackClient                    // an ACK also covers all earlier messages
	ackIndividual                // an ACK covers one message
)

// A subscription is the STOMP state of a broker subscription.
type subscription struct {
	id             string // the id header of SUBSCRIBE
	hasID          bool   // the id header is optional in STOMP 1.0
	key            string // key in session.mu.subs
	number         uint64
	mode           ackMode
	destination    message.Destination
	durable        string // name of the durable subscription, if any
	transformation string // the transformation header of SUBSCRIBE, which selects the text form of map messages
	namesFormat    bool   // see frame.HeaderFormat
	receipt        *reply // the reply to SUBSCRIBE, which precedes all messages; may be nil
	source         broker.Subscription
	calls          sync.Mutex            // serializes Ack, Settle and Close, which the broker does not allow concurrently
	open, staged   ordered.List[unacked] // its deliveries without and with a transaction; guarded by session.mu
	committed      uint64                // the newest delivery that a COMMIT has included; guarded by session.mu
	queuedAcks     atomic.Int32          // its ACK and NACK frames that wait behind a blocked frame; see overtakes
	closed         atomic.Bool           // no more messages are written
}

// subscribe handles SUBSCRIBE. If the ID is in use, both subscriptions exist side by side, as in
// ActiveMQ, so clients that subscribe twice keep working.
func (s *session) subscribe(f *frame.Frame) error {
	sub, spec, err := s.parseSubscribe(f)
	if err != nil {
		return err
	}
	r := s.receiptFor(f, false)
	sub.receipt, spec.Value, spec.Redelivers = r, sub, true
	s.awaitCloses()
	s.awaitEarlierReplies(r)
	s.register(sub) // messages may be delivered and acknowledged before Subscribe returns
	if sub.source, err = s.bc.Subscribe(spec); err != nil {
		s.unregister(sub)
		s.refuse(r, err)
		return nil
	}
	s.ready(r)
	return nil
}

// register adds a subscription to the session.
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

// unregister removes a subscription from the session. Its later deliveries are not written.
func (s *session) unregister(sub *subscription) {
	sub.closed.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(s.mu.subs[sub.key]), func(o *subscription) bool { return o == sub })
	if s.mu.subs[sub.key] = rest; len(rest) == 0 {
		delete(s.mu.subs, sub.key)
	}
	delete(s.mu.numbers, sub.number)
	s.mu.returned = s.untrackAll(sub) || s.mu.returned
}

// parseSubscribe parses and validates a SUBSCRIBE frame.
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
	sub := &subscription{id: id, hasID: hasID, key: strings.TrimSpace(id), destination: d, transformation: f.Value("transformation")}
	sub.namesFormat = f.Value(frame.HeaderFormat) == "true"
	if sub.mode, err = parseAckMode(f); err != nil {
		return nil, spec, err
	}
	if !hasID {
		sub.key = name
	}
	s.nextSub++
	sub.number = s.nextSub
	spec.ID = s.id + ":-1:" + strconv.FormatUint(sub.number, 10)
	spec.ValueBytes = len(id) + len(name) + len(sub.transformation) + len(f.Value("receipt")) // the headers that outlast the frame
	spec.Destination, spec.Selector = d, withStringConversion(f.Value("selector"))
	if err := readOptions(&subscribeOptions{f: f, query: options}, &spec); err != nil {
		return nil, spec, err
	}
	spec.DurableName = cmp.Or(spec.DurableName, s.durableByAlias(f, d))
	s.keepMovedDefinition(f, &spec)
	sub.durable = spec.DurableName
	return sub, spec, s.checkSubscription(sub, &spec)
}

// durableByAlias returns the durable subscription that a SUBSCRIBE frame names with a header that ActiveMQ ignores, or "".
// Such a header is never an error. Old PHP clients add the misspelt one to every frame, with their client id as its value,
// so it only resumes an existing subscription to the same topic.
func (s *session) durableByAlias(f *frame.Frame, d message.Destination) string {
	if d.Kind != message.Topic || s.clientID == "" {
		return ""
	}
	if name := f.Value("activemq.subcriptionName"); name != "" {
		for _, own := range s.bc.OwnDurables() {
			if own.Name == name && own.Topic == d.Name {
				return name
			}
		}
	}
	return f.Value(durableAlias)
}

// durableAlias is the header with which clients of Artemis and RabbitMQ name a durable subscription.
const durableAlias = "durable-subscription-name"

// keepMovedDefinition resumes a durable subscription as ActiveMQ has stored it for this frame, because a replacement
// would remove its backlog. ActiveMQ ignores the options of a destination, and takes activemq.selector literally.
func (s *session) keepMovedDefinition(f *frame.Frame, spec *broker.Spec) {
	headers := &subscribeOptions{f: f}
	selector, noLocal := cmp.Or(headers.text("selector"), withStringConversion(f.Value("selector"))), headers.flag("noLocal")
	if spec.DurableName == "" || selector == spec.Selector && noLocal == spec.NoLocal {
		return
	}
	for _, d := range s.bc.OwnDurables() {
		if d.Name == spec.DurableName && d.Selector == selector && d.NoLocal == noLocal {
			spec.Selector, spec.NoLocal = selector, noLocal
		}
	}
}

// readOptions reads the activemq.* headers and consumer.* options. Options that the broker does not
// need, such as dispatchAsync, are ignored.
func readOptions(o *subscribeOptions, spec *broker.Spec) (err error) {
	spec.Browser, err = parseBool(frame.Header{Name: "browser", Value: o.text("browser")}) // a browser that is taken for a consumer empties the queue
	spec.Prefetch = o.number("prefetchSize", 1, 1<<20)                                     // at least 1, because STOMP cannot pull messages
	spec.DurableName = o.text("subscriptionName")
	spec.NoLocal = o.flag("noLocal")
	spec.Exclusive = o.flag("exclusive")
	spec.Priority = o.number("priority", -128, 127)
	spec.Retroactive = o.flag("retroactive")
	spec.Backfill, spec.Guest = spec.Retroactive, o.flag("guest")
	spec.MaxWaiting = o.number("maximumPendingMessageLimit", 0, 1<<30)
	if s := o.text("selector"); s != "" && spec.Selector == "" {
		spec.Selector = withStringConversion(s)
	}
	return err
}

// withStringConversion makes a selector convert strings to numbers in comparisons, because all
// STOMP properties are strings. ActiveMQ does the same. A selector that already has one of the two
// conversion prefixes is unchanged.
func withStringConversion(selector string) string {
	const convert, not = "convert_string_expressions:", "no_convert_string_expressions:"
	if strings.TrimSpace(selector) == "" || strings.HasPrefix(selector, convert) || strings.HasPrefix(selector, not) {
		return selector
	}
	return convert + selector
}

// checkSubscription returns an error for an invalid combination of subscription options.
func (s *session) checkSubscription(sub *subscription, spec *broker.Spec) error {
	switch {
	case spec.Browser && !sub.hasID:
		return protocolErrorf(missingHeader, "A queue browser needs the header \"id\" to identify its messages.")
	case spec.Browser && spec.Destination.Kind.IsTopic():
		return protocolErrorf(badHeader, "Only queues can be browsed, but %v is a topic.", spec.Destination)
	case spec.DurableName != "" && spec.Destination.Kind != message.Topic:
		return protocolErrorf(badHeader, "A durable subscription requires a topic, but %v is not a topic.", spec.Destination)
	case spec.DurableName != "" && s.clientID == "": // ActiveMQ creates a subscription that can never be resumed
		return protocolErrorf(missingHeader, "The durable subscription %.100q needs the header \"client-id\" in the CONNECT frame.", spec.DurableName)
	}
	return nil
}

// parseAckMode parses the ack header. ActiveMQ takes an unknown value for auto, which consumes the messages of a client
// that means to acknowledge them.
func parseAckMode(f *frame.Frame) (ackMode, error) {
	switch mode := strings.TrimSpace(f.Value("ack")); {
	case mode == "", strings.EqualFold(mode, "auto"):
		return ackAuto, nil
	case mode == "client":
		return ackClient, nil
	case mode == "client-individual":
		return ackIndividual, nil
	default:
		return 0, protocolErrorf(badHeader, "The header \"ack\" must be auto, client or client-individual, but was %.40q.", mode)
	}
}

// subscribeOptions reads an option from the header activemq.NAME or from
// ?consumer.NAME of the destination.
type subscribeOptions struct {
	f     *frame.Frame
	query url.Values
}

func (o *subscribeOptions) text(name string) string {
	if v, ok := o.f.Get("activemq." + name); ok {
		return v
	}
	if v, ok := o.f.Get(name); ok && name == "browser" {
		return v
	}
	return o.query.Get("consumer." + name)
}

func (o *subscribeOptions) flag(name string) bool {
	return frame.Header{Name: name, Value: o.text(name)}.Flag()
}

// number returns an integer option, clamped to the range from lo to hi. It returns 0 if the option
// is missing or not a number, which ActiveMQ also ignores.
func (o *subscribeOptions) number(name string, lo, hi int) int {
	n, err := strconv.ParseInt(strings.TrimSpace(o.text(name)), 10, 64)
	if err != nil {
		return 0
	}
	return int(max(int64(lo), min(n, int64(hi))))
}
