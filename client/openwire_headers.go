package client

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
)

// Applications use STOMP's destination names and headers with both protocols. This file maps them
// to OpenWire. The mapping follows ActiveMQ's, so a message looks the same over both protocols.

// prefixes maps destination prefixes to OpenWire types.
var prefixes = []struct {
	prefix string
	kind   wire.Type
	own    bool // a temporary destination of this client
}{
	{"/queue/", wire.TypeQueue, false}, {"/topic/", wire.TypeTopic, false},
	{"/temp-queue/", wire.TypeTempQueue, true}, {"/temp-topic/", wire.TypeTempTopic, true},
	{"/remote-temp-queue/", wire.TypeTempQueue, false}, {"/remote-temp-topic/", wire.TypeTempTopic, false},
}

// messageKinds maps OpenWire types to the kinds of package message, which joins and splits
// composite names.
var messageKinds = map[wire.Type]message.Kind{wire.TypeQueue: message.Queue, wire.TypeTopic: message.Topic,
	wire.TypeTempQueue: message.TempQueue, wire.TypeTempTopic: message.TempTopic}

// parseDestination parses a name such as "/queue/a", or a comma-separated list of names. It
// prefixes the client's own temporary destinations with the connection ID.
func parseDestination(name, connection string) (*wire.Destination, error) {
	var all []message.Destination
	for part := range strings.SplitSeq(name, ",") {
		one := message.Destination{Kind: message.Queue, Name: strings.TrimSpace(part)}
		if len(all) > 0 {
			one.Kind = all[0].Kind
		}
		for _, k := range prefixes {
			if rest, ok := strings.CutPrefix(one.Name, k.prefix); ok {
				if one = (message.Destination{Kind: messageKinds[k.kind], Name: rest}); k.own && rest != "" {
					one.Name = connection + ":" + rest
				}
				break
			}
		}
		if one.Name == "" {
			return nil, fmt.Errorf("invalid destination %q: use /queue/NAME or /topic/NAME", name)
		}
		all = append(all, one)
	}
	joined := message.Join(all)
	for t, k := range messageKinds {
		if k == joined.Kind {
			return &wire.Destination{Kind: t, Name: joined.Name}, nil
		}
	}
	return nil, fmt.Errorf("destination %q is neither a queue nor a topic", name)
}

// name is the inverse of parseDestination. It returns "" for nil.
func (p *openwire) name(d *wire.Destination) string {
	if d == nil {
		return ""
	}
	if !strings.Contains(d.Name, ",") {
		return p.nameOf(d.Kind, d.Name)
	}
	var names []string
	for _, one := range split(d) {
		names = append(names, p.nameOf(one.Kind, one.Name))
	}
	return strings.Join(names, ",")
}

// split returns the parts of a list of destinations, or d itself if it is no valid list.
func split(d *wire.Destination) (parts []wire.Destination) {
	all, err := message.Destination{Kind: messageKinds[d.Kind], Name: d.Name}.Split()
	if err != nil {
		return []wire.Destination{*d}
	}
	for _, one := range all {
		for t, k := range messageKinds {
			if k == one.Kind {
				parts = append(parts, wire.Destination{Kind: t, Name: one.Name})
			}
		}
	}
	return parts
}

func (p *openwire) nameOf(kind wire.Type, name string) string {
	rest, own := strings.CutPrefix(name, p.connection.Value+":")
	for _, k := range prefixes {
		if k.kind == kind && k.own == (own && (kind == wire.TypeTempQueue || kind == wire.TypeTempTopic)) {
			if k.own {
				name = rest
			}
			return k.prefix + name
		}
	}
	return name
}

// setHeaders applies headers and properties to an OpenWire message. Non-standard headers become properties too.
func (p *openwire) setHeaders(w *wire.Message, headers []frame.Header, properties []wire.Property) error {
	for _, h := range headers {
		var err error
		switch h.Name {
		case "persistent", "JMSDeliveryMode":
			var on bool
			on, err = boolean(h)
			w.Persistent = w.Persistent || on
		case "priority":
			var n int64
			n, err = number(h, 0, 255)
			w.Priority = uint8(min(n, 9))
		case "expires":
			w.Expiration, err = number(h, 0, math.MaxInt64)
		case "correlation-id":
			w.CorrelationID = h.Value
		case "reply-to":
			w.ReplyTo, err = parseDestination(h.Value, p.connection.Value)
		case "type":
			w.JMSType = h.Value
		case "JMSXGroupID":
			w.GroupID = h.Value
		case "JMSXGroupSeq":
			var n int64
			n, err = number(h, math.MinInt32, math.MaxInt32)
			w.GroupSequence = int32(n)
		default:
			if !frame.IsStandardHeader(h.Name) { // the others are reserved
				properties = append(properties, wire.Property{Name: h.Name, Value: h.Value})
			}
		}
		if err != nil {
			return fmt.Errorf("header %s: %w", h.Name, err)
		}
	}
	if properties == nil {
		return nil
	}
	var err error
	w.Properties, err = wire.AppendMap(nil, properties)
	return err
}

func boolean(h frame.Header) (bool, error) {
	if value, valid := h.Bool(); valid {
		return value, nil
	}
	if h.Name == "JMSDeliveryMode" {
		return false, fmt.Errorf("%.40q is neither persistent nor non_persistent", h.Value)
	}
	return false, fmt.Errorf("%.40q is neither true nor false", h.Value)
}

func number(h frame.Header, lo, hi int64) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(h.Value), 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, fmt.Errorf("%.40q is not an integer from %d to %d", h.Value, lo, hi)
	}
	return n, nil
}

// headers returns the headers of a delivery with the given result of body.
func (p *openwire) headers(d *wire.MessageDispatch, kind BodyKind, content []byte) []frame.Header {
	m := d.Message
	to := d.Destination
	if to == nil {
		to = m.Destination
	}
	hs := make([]frame.Header, 0, 12)
	hs = header(hs, "message-id", m.MessageID.String())
	hs = header(hs, "destination", p.name(to))
	if m.Kind == wire.TypeBytesMessage || m.Kind == wire.TypeObjectMessage {
		length := len(content)
		if kind == OmittedBody { // an unreadable body must not pass for an empty one
			length = len(m.Content)
		}
		hs = header(hs, "content-length", strconv.Itoa(length))
	}
	hs = header(hs, "expires", strconv.FormatInt(m.Expiration, 10))
	hs = header(hs, "priority", strconv.Itoa(int(m.Priority)))
	hs = header(hs, "timestamp", strconv.FormatInt(m.Timestamp, 10))
	if m.Persistent {
		hs = header(hs, "persistent", "true")
	}
	if n := d.RedeliveryCounter; n > 0 {
		hs = header(header(hs, "redelivered", "true"), "JMSXDeliveryCount", strconv.Itoa(int(n)+1))
	}
	hs = header(hs, "correlation-id", m.CorrelationID)
	hs = header(hs, "type", m.JMSType)
	hs = header(hs, "JMSXGroupID", m.GroupID)
	hs = header(hs, "JMSXUserID", m.UserID)
	if m.FirstForConsumer {
		hs = header(hs, "JMSXGroupFirstForConsumer", "true")
	}
	if m.GroupSequence != 0 {
		hs = header(hs, "JMSXGroupSeq", strconv.Itoa(int(m.GroupSequence)))
	}
	hs = header(hs, "reply-to", p.name(m.ReplyTo))
	hs = header(hs, "original-destination", p.name(m.OriginalDestination))
	hs = header(hs, "remoteBlobUrl", m.RemoteBlobURL)
	return properties(hs, m.Properties)
}

// properties appends a header for each property that has a text form. A property must not pass for a
// statement of the broker, such as the sender's name, or replace a field of a forwarded message.
func properties(hs []frame.Header, encoded []byte) []frame.Header {
	all, _ := wire.DecodeMap(encoded) // Delivery.Properties reports malformed properties
	for _, p := range all {
		switch p.Name {
		case "content-length", "persistent", "redelivered", "JMSXUserID", "JMSXDeliveryCount", "JMSXGroupFirstForConsumer",
			"expires", "priority", "JMSDeliveryMode", "JMSXGroupSeq", "JMSCorrelationID", "JMSReplyTo", "JMSType", "JMSPriority", "JMSExpiration":
			continue
		case "correlation-id", "type", "reply-to", "JMSXGroupID", "original-destination":
			if _, isSet := lookUp(hs, p.Name); isSet {
				continue
			}
		case frame.HeaderDuplicate:
			p.Name = frame.HeaderOriginalDuplicate
		case frame.HeaderOriginalDuplicate:
			if slices.ContainsFunc(all, func(o wire.Property) bool { return o.Name == frame.HeaderDuplicate }) {
				continue
			}
		}
		switch v := p.Value.(type) {
		case nil, []byte, []any, []wire.Property:
		case string:
			hs = append(hs, frame.Header{Name: p.Name, Value: v})
		case wire.Char:
			hs = append(hs, frame.Header{Name: p.Name, Value: string(rune(v))})
		default:
			hs = append(hs, frame.Header{Name: p.Name, Value: fmt.Sprint(v)})
		}
	}
	return hs
}

// consumerInfo returns the ConsumerInfo command for a subscription. Options come from the fields of
// spec, from headers such as activemq.exclusive, and from the destination's query, such as
// ?consumer.exclusive=true.
func (p *openwire) consumerInfo(spec *Spec) (*wire.ConsumerInfo, error) {
	to, err := p.destination(spec.Destination)
	if err != nil {
		return nil, err
	}
	_, query, _ := strings.Cut(spec.Destination, "?")
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, fmt.Errorf("options of destination %q: %w", spec.Destination, err)
	}
	o := options{headers: spec.Headers, query: values}
	browser, err := boolean(frame.Header{Value: o.text("browser")})
	if err != nil {
		return nil, fmt.Errorf("option browser of a subscription: %w", err)
	}
	info := &wire.ConsumerInfo{Destination: to, DispatchAsync: true, Browser: spec.Browse || browser, Selector: spec.Selector, SubscriptionName: spec.Durable,
		NoLocal: o.flag("noLocal"), Exclusive: o.flag("exclusive"), Retroactive: o.flag("retroactive"), NoRangeAcks: o.flag("guest"),
		Priority: int8(o.number("priority", math.MinInt8, math.MaxInt8)), MaximumPendingMessageLimit: int32(o.number("maximumPendingMessageLimit", 0, math.MaxInt32))}
	if info.SubscriptionName == "" {
		info.SubscriptionName = cmp.Or(o.text("subscriptionName"), o.text("subcriptionName"), o.text("durable-subscription-name"))
	}
	if info.Selector == "" {
		info.Selector = o.text("selector")
	}
	info.Selector = withStringConversion(info.Selector)
	info.PrefetchSize = int32(spec.Prefetch)
	if n := o.number("prefetchSize", 0, math.MaxInt32); info.PrefetchSize <= 0 {
		info.PrefetchSize = int32(n)
	}
	if info.PrefetchSize == 0 {
		info.PrefetchSize = defaultPrefetch(info)
	}
	return info, o.err
}

// defaultPrefetch returns the prefetch that ActiveMQ's Java client uses by default
// [ActiveMQPrefetchPolicy].
func defaultPrefetch(info *wire.ConsumerInfo) int32 {
	topic := messageKinds[info.Destination.Kind].IsTopic()
	switch {
	case info.Browser:
		return 500
	case topic && info.SubscriptionName != "":
		return 100
	case topic:
		return math.MaxInt16
	}
	return 1000
}

// withStringConversion makes a selector convert strings to numbers in comparisons, because the
// properties of STOMP producers are strings.
func withStringConversion(selector string) string {
	const convert, not = "convert_string_expressions:", "no_convert_string_expressions:"
	if strings.TrimSpace(selector) == "" || strings.HasPrefix(selector, convert) || strings.HasPrefix(selector, not) {
		return selector
	}
	return convert + selector
}

// options reads the subscription options that have no field in Spec.
type options struct {
	headers []frame.Header
	query   url.Values
	err     error
}

func (o *options) text(name string) string {
	for _, h := range o.headers {
		if h.Name == "activemq."+name || h.Name == name {
			return h.Value
		}
	}
	return o.query.Get("consumer." + name)
}

func (o *options) flag(name string) bool {
	return frame.Header{Name: name, Value: o.text(name)}.Flag()
}

func (o *options) number(name string, lo, hi int64) int64 {
	v := o.text(name)
	if v == "" {
		return 0
	}
	n, err := number(frame.Header{Value: v}, lo, hi)
	if err != nil && o.err == nil {
		o.err = fmt.Errorf("option %s of a subscription: %w", name, err)
	}
	return n
}
