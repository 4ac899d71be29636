package messagejson

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
)

// A NewMessage is a message to send: a Message in which every field is optional. Decode ignores the fields that the
// broker assigns, which are the destination, the user and the state of delivery.
//
// The short form has Text or Base64 instead of Body. Its properties may also set header fields, such as JMSType.
type NewMessage struct {
	Message
	Priority   *int   `json:"priority,omitzero"`   // the default is 4
	Persistent *bool  `json:"persistent,omitzero"` // the default is true
	Body       *Body  `json:"body,omitzero"`
	Text       string `json:"text,omitzero"`
	Base64     []byte `json:"base64,omitempty"`
	TimeToLive *int64 `json:"timeToLiveMillis,omitzero"` // replaces Expires; 0 means that the message never expires
}

// Decode returns the message without a destination. user is the sender that AMQP consumers see, or "".
// A message that has expired is an error, because the broker would confirm it and never deliver it.
func (n *NewMessage) Decode(now time.Time, user string) (*message.Message, error) {
	m := &message.Message{Timestamp: now.UnixMilli(), InTime: now.UnixMilli(), GroupSeq: n.GroupSequence, Priority: 4, Persistent: n.Persistent == nil || *n.Persistent}
	w := message.Wire{Verbatim: string(n.Exact.Properties)}
	if _, err := wire.AppendProperties(nil, nil, w.Verbatim); err != nil {
		return nil, fmt.Errorf(`"exact" has invalid properties: %w`, err)
	}
	if err := cmp.Or(n.setTexts(m), n.setDelivery(m), model.InField("properties", n.setProperties(m)), n.setBody(m, &w)); err != nil {
		return nil, err
	}
	if sent, given := millis(n.Sent, n.Exact.Sent); given {
		m.Timestamp = sent
	}
	if w != (message.Wire{}) {
		m.Wire = &w
	} else if n.Exact.AMQP != nil {
		return mapping.Original(*n.Exact.AMQP).Restore(m, user)
	}
	return m, nil
}

func (n *NewMessage) setTexts(m *message.Message) (err error) {
	o := n.Message
	for _, f := range o.texts() {
		if raw, has := o.Exact.Texts[f.name]; has && validText(raw) == *f.text {
			if *f.text = string(raw); len(raw) == 0 {
				m.Blank |= f.blank
			}
		}
	}
	m.ID, m.CorrelationID, m.Type, m.GroupID = o.ID, o.CorrelationID, o.Type, o.Group
	if o.ReplyTo != "" {
		m.ReplyTo, err = message.ParseDestination(o.ReplyTo)
	}
	if o.Original != "" && err == nil {
		m.Original, err = message.ParseDestination(o.Original)
	}
	return err
}

// setDelivery sets the priority and the expiration. The timestamp of m is the current time.
func (n *NewMessage) setDelivery(m *message.Message) error {
	if n.Priority != nil {
		if err := model.SetHeader(m, "JMSPriority", *n.Priority); err != nil {
			return model.InField("priority", err)
		}
	}
	if n.TimeToLive != nil {
		return model.SetHeader(m, "JMSTimeToLive", *n.TimeToLive)
	}
	expires, given := millis(n.Expires, n.Exact.Expires)
	if given && expires <= m.Timestamp {
		return fmt.Errorf("%w at %s: remove \"expires\", or give a new time to live", ErrExpired, time.UnixMilli(expires).Format(time.RFC3339))
	}
	m.Expiration = expires
	return nil
}

// ErrExpired is returned for a message whose expiration time has passed.
var ErrExpired = errors.New("the message has expired")

// millis returns a time in milliseconds since 1970. It prefers the exact value while that agrees with the readable one.
func millis(readable *time.Time, exact *int64) (_ int64, given bool) {
	switch {
	case exact != nil && readable == nil && Time(*exact) == nil:
		return *exact, true
	case readable == nil:
		return 0, false
	case exact != nil && *exact > lastTime && readable.UnixMilli() == lastTime:
		return *exact, true
	}
	return readable.UnixMilli(), true
}

func (n *NewMessage) setProperties(m *message.Message) error {
	m.Properties = slices.Grow(m.Properties, len(n.Properties))
	for _, p := range n.Properties {
		if n.Body == nil || p.Name == message.BrokerPath { // SetField drops the path
			if isField, err := model.SetField(m, p.Name, p.Value); err != nil {
				return err
			} else if isField {
				continue
			}
		}
		m.Properties = append(m.Properties, p)
	}
	return nil
}

func (n *NewMessage) setBody(m *message.Message, w *message.Wire) error {
	b := n.Body
	switch hasText, hasBytes := n.Text != "", len(n.Base64) > 0; {
	case hasText && hasBytes, b != nil && (hasText || hasBytes):
		return errors.New(`a message can have only one of the fields "body", "text" and "base64"`)
	case hasBytes:
		b = &Body{Kind: "bytes", Base64: n.Base64}
	case b == nil:
		b = &Body{Kind: "text", Text: n.Text}
	}
	return b.decode(m, w, n.Exact.Content)
}
