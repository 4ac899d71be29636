package stomp

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
)

// send passes a message to the broker. Flow control may block the call.
func (s *session) send(f *frame.Frame) error {
	t, err := s.transaction(f)
	if err != nil {
		return err
	}
	m, err := s.message(f)
	if err != nil {
		return err
	}
	p, err := parseProducer(f)
	if err != nil {
		return err
	}
	r, done := s.sendReplyFor(f)
	p.NoReply, p.DefaultMode = r == nil, !choosesMode(f)
	transformation := strings.Clone(f.Value("transformation")) // the next read may reuse f
	mustBeMap := f.Value(frame.HeaderFormat) == frame.FormatMap
	s.Turns.Blocking(&s.requests, func() {
		if m, err = s.transformSent(m, transformation); err == nil && mustBeMap {
			err = checkIsMap(m)
		}
		if err == nil {
			err = s.bc.Send(p, m, t.brokerTx(), done)
		}
	})
	if err != nil {
		if !requesterLeft(m.Destination, err) {
			t.fail(err)
		}
		s.refuse(r, err)
	}
	return nil
}

// choosesMode reports whether a SEND frame says if its message is persistent. STOMP itself has no such header, so a
// client that omits it expects its receipt to mean that the message is safe.
func choosesMode(f *frame.Frame) bool {
	return slices.ContainsFunc(f.Headers, frame.Header.IsDeliveryMode)
}

// requesterLeft reports whether a send was refused because its only destination was temporary and
// has ended. Such a message has no recipient, so it does not fail its transaction.
func requesterLeft(to message.Destination, err error) bool {
	return to.Kind.IsTemp() && !to.Composite() && broker.KindOf(err) == broker.KindInvalidDestination
}

// message converts a SEND frame to a broker message.
func (s *session) message(f *frame.Frame) (*message.Message, error) {
	m := &message.Message{Timestamp: s.opt.Now().UnixMilli(), Priority: 4, Persistent: true, Body: f.Body, Format: message.Text}
	if s.opt.UserIDs {
		m.UserID = s.bc.UserID()
	}
	name, err := requiredHeader(f, "destination")
	if err != nil {
		return nil, err
	}
	if m.Destination, _, err = s.destination(name); err != nil {
		return nil, err
	}
	s.sequence++
	var digits [20]byte
	m.ID = s.id + ":-1:1:" + string(strconv.AppendUint(digits[:0], s.sequence, 10))
	if f.Counted {
		m.Format = message.Bytes
	}
	custom := 0
	for _, h := range f.Headers {
		if isProperty(h) {
			custom++
			continue
		}
		if err := s.setHeader(m, h); err != nil {
			return nil, err
		}
	}
	if err := s.setJMSHeaders(m, f); err != nil {
		return nil, err
	}
	if custom > 0 {
		m.Properties = make([]message.Property, 0, custom)
		addProperties(m, f)
	}
	return m, nil
}

// isProperty reports whether a SEND header becomes a message property. Non-standard headers do. So
// does a reply-to that is not a destination name, which consumers then receive unchanged.
// Only bridges set the broker path.
func isProperty(h frame.Header) bool {
	return !frame.IsStandardHeader(h.Name) && h.Name != message.BrokerPath || h.Name == "reply-to" && !isDestination(h.Value)
}

func addProperties(m *message.Message, f *frame.Frame) {
	for _, h := range f.Headers {
		if !isProperty(h) {
			continue
		}
		m.Properties = append(m.Properties, message.Property{Name: h.Name, Value: h.Value})
		if h.Name == "amq-msg-type" {
			switch strings.ToLower(h.Value) {
			case "text":
				m.Format = message.Text
			case "bytes":
				m.Format = message.Bytes
			}
		}
	}
}

// setHeader applies a standard header to m.
func (s *session) setHeader(m *message.Message, h frame.Header) (err error) {
	switch h.Name {
	case "persistent":
		m.Persistent, err = parseBool(h)
	case "priority":
		n, err := parseInt(h)
		m.Priority = uint8(max(0, min(n, 9)))
		return err
	case "expires":
		n, err := parseInt(h)
		m.Expiration = max(0, min(n, 1<<62))
		return err
	case "timestamp":
		n, err := parseInt(h)
		m.Timestamp = max(0, min(n, 1<<62))
		return err
	case "correlation-id":
		m.CorrelationID = h.Value
	case "reply-to":
		m.ReplyTo, _, err = s.destination(h.Value)
	case "type":
		m.Type = h.Value
	case "JMSXGroupID":
		m.GroupID = h.Value
	case "JMSXGroupSeq":
		n, err := parseInt(h)
		m.GroupSeq = int32(max(-1<<31, min(n, 1<<31-1)))
		return err
	}
	return err
}

// setJMSHeaders applies the headers that use JMS names. They override the equivalent STOMP headers,
// as in ActiveMQ.
func (s *session) setJMSHeaders(m *message.Message, f *frame.Frame) (err error) {
	for _, h := range f.Headers {
		if !strings.HasPrefix(h.Name, "JMS") {
			continue
		}
		as := func(name string) error { return s.setHeader(m, frame.Header{Name: name, Value: h.Value}) }
		switch h.Name {
		case "JMSType":
			err = as("type")
		case "JMSPriority":
			err = as("priority")
		case "JMSExpiration":
			err = as("expires")
		case "JMSTimestamp":
			err = as("timestamp")
		case "JMSCorrelationID":
			err = as("correlation-id")
		case "JMSDeliveryMode":
			m.Persistent, err = parseDeliveryMode(h)
		case "JMSReplyTo":
			if isDestination(h.Value) {
				err = as("reply-to")
			} else if m.ReplyTo, err = message.ParseDestination(strings.TrimSpace(h.Value)); err != nil {
				err = protocolErrorf(badHeader, "The header JMSReplyTo is invalid: %v.", err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// parseDeliveryMode parses JMSDeliveryMode, given as a name or a number [JMS 1.1 §3.4.2].
func parseDeliveryMode(h frame.Header) (persistent bool, err error) {
	if value, valid := h.Bool(); valid {
		return value, nil
	}
	return false, protocolErrorf(badHeader, "The header JMSDeliveryMode must be PERSISTENT (2) or NON_PERSISTENT (1), but was %.40q.", h.Value)
}

// parseProducer parses the optional headers for duplicate detection: a producer name with a
// sequence number, and a duplicate ID [M16].
func parseProducer(f *frame.Frame) (broker.Producer, error) {
	p := broker.Producer{ID: f.Value(frame.HeaderDuplicate)}
	if len(p.ID) > broker.MaxDuplicateID {
		return p, protocolErrorf(badHeader, "The header %s has %d bytes, at most %d are allowed.", frame.HeaderDuplicate, len(p.ID), broker.MaxDuplicateID)
	}
	name, named := f.Get(frame.HeaderProducer)
	v, numbered := f.Get(frame.HeaderSequence)
	if !named && !numbered {
		return p, nil
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n == 0 || name == "" || len(name) > 256 {
		return broker.Producer{}, protocolErrorf(badHeader, "The headers %s (a name of at most 256 bytes) and %s (a positive number) must be set together, but were %.40q and %.40q.",
			frame.HeaderProducer, frame.HeaderSequence, name, v)
	}
	p.Name, p.Sequence = name, n
	return p, nil
}

func parseBool(h frame.Header) (bool, error) {
	if value, valid := h.Bool(); valid {
		return value, nil
	}
	return false, protocolErrorf(badHeader, "The header %q must be true or false, but was %.40q.", h.Name, h.Value)
}

// parseInt parses an integer header. The caller clamps the result to its range.
func parseInt(h frame.Header) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(h.Value), 10, 64)
	if err != nil {
		return 0, protocolErrorf(badHeader, "The header %q must be an integer, but was %.40q.", h.Name, h.Value)
	}
	return n, nil
}

// transaction returns the transaction that a frame belongs to, or nil if it has none.
func (s *session) transaction(f *frame.Frame) (*transaction, error) {
	name, ok := f.Get("transaction")
	if !ok {
		return nil, nil
	}
	t := s.txs[strings.TrimSpace(name)]
	if t == nil {
		return nil, protocolErrorf(unknownTransaction, "Invalid transaction id: %.100s", name)
	}
	return t, nil
}
