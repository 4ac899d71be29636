package openwire

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// incoming converts an OpenWire message to a broker message.
func (c *connection) incoming(w *wire.Message) (*message.Message, error) {
	format := slices.Index(messageTypes[:], w.Kind)
	if w.Kind == wire.TypeBlobMessage {
		format = int(message.Plain)
	}
	switch {
	case format < 0:
		return nil, invalid("message type %v is not supported", w.Kind)
	case w.Destination == nil || w.MessageID == nil || w.MessageID.ProducerID == nil:
		return nil, invalid("the message has no destination, message id or producer id")
	case w.Excess > 0:
		return nil, &exception{class: exceptionClasses[broker.KindResourceLimit],
			text: fmt.Sprintf("message %s has %d bytes, this connector takes %d at most (wireFormat.maxFrameSize)", w.MessageID, w.Excess, c.opt.MaxFrame)}
	case len(w.Properties) > store.MaxHeader:
		// The broker would refuse them too, but only after decoding has multiplied their size. Bridges recognize the wording.
		if share := c.bc.Budget().Of(limits.HeaderMemory); int64(len(w.Properties)) > share {
			return nil, &exception{class: exceptionClasses[broker.KindResourceLimit], text: fmt.Sprintf(
				wording.HeaderTooLarge+"%d bytes, the limit is %d: move properties into the body, or raise broker.memory", len(w.Properties), share/limits.HeaderGrowth)}
		}
	}
	m := &message.Message{
		ID: w.MessageID.String(), Identity: c.identityOf(w), Destination: fromDestination(w.Destination), Original: fromDestination(w.OriginalDestination), ReplyTo: fromDestination(w.ReplyTo),
		CorrelationID: w.CorrelationID, Type: w.JMSType, GroupID: w.GroupID, GroupSeq: w.GroupSequence, UserID: c.user, Blank: fromBlank(w.Blank),
		Timestamp: w.Timestamp, Priority: min(w.Priority, 9), Persistent: w.Persistent, Format: message.Format(format),
	}
	m.Expiration = max(w.Expiration, 0) // a huge time to live overflows in the client, and ActiveMQ never expires such a message
	m.InTime = c.opt.Now().UnixMilli()
	if err := c.wireCache.setPayload(m, w, c.provenanceOf(w)); err != nil {
		return nil, err
	}
	if w.BrokerPath != nil {
		m = m.With(message.BrokerPath, formatPath(w.BrokerPath))
	} else if _, forged := m.Property(message.BrokerPath); forged {
		m = m.Without(message.BrokerPath)
	}
	if fed := w.FedQueues(); len(fed) > 0 {
		m = m.With(broker.FedQueues, strings.Join(fed, ","))
	}
	return m, nil
}

// blanks lists the headers for which the empty string differs from null.
var blanks = [...]struct {
	wire wire.Blank
	own  message.Blank
}{{wire.BlankCorrelationID, message.BlankCorrelationID}, {wire.BlankJMSType, message.BlankType}, {wire.BlankGroupID, message.BlankGroupID}}

func fromBlank(b wire.Blank) (own message.Blank) {
	for i := 0; b != 0 && i < len(blanks); i++ {
		if b&blanks[i].wire != 0 {
			own |= blanks[i].own
		}
	}
	return own
}

func fromProperties(all []wire.Property) []message.Property {
	if len(all) == 0 {
		return nil
	}
	out := make([]message.Property, len(all))
	for i, p := range all {
		out[i] = message.Property{Name: p.Name, Value: fromValue(p.Value)}
	}
	return out
}

// fromValue converts a property value to its representation in package message. Only chars, maps
// and lists differ.
func fromValue(v any) any {
	switch v := v.(type) {
	case wire.Char:
		return message.Char(v)
	case []wire.Property:
		return fromProperties(v)
	case []any:
		for i := range v {
			v[i] = fromValue(v[i])
		}
	}
	return v
}
