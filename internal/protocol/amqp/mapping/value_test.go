package mapping

import (
	"bytes"
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	portable "github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// foreign lists AMQP values without a JMS type, and the property value that each maps to. nil means
// that the property is omitted.
var foreign = map[string]struct{ sent, mapped any }{
	"timestamp":       {wire.Timestamp(5), int64(5)},
	"UUID":            {wire.UUID{0xab, 15: 1}, "ab000000-0000-0000-0000-000000000001"},
	"array":           {wire.Array{int32(1), int32(2)}, nil},
	"described":       {wire.Described{Descriptor: wire.Symbol("d"), Value: "v"}, nil},
	"list of symbols": {[]any{wire.Symbol("s")}, nil},
	"map of symbols":  {wire.Map{{Key: wire.Symbol("k"), Value: "v"}}, nil},
}

// routed returns a message that sets every field that affects how the broker handles a message.
func routed() *wire.Message {
	return &wire.Message{
		Header:                &wire.Header{TTL: wire.Some[uint32](1000)},
		MessageAnnotations:    wire.Map{{Key: wire.Symbol("x-opt-delivery-delay"), Value: int64(500)}},
		Properties:            &wire.Properties{To: wire.Some("orders"), GroupID: wire.Some("g")},
		ApplicationProperties: wire.Map{{Key: "color", Value: "red"}},
		Body:                  wire.Value{Value: "x"},
	}
}

// transformRouted converts w, a variant of the message from routed. It checks that the fields still
// take effect, and that AMQP consumers receive the original bytes.
func transformRouted(t *testing.T, tr Transformer, w *wire.Message, format message.Format) *message.Message {
	t.Helper()
	payload := wire.AppendMessage(nil, w)
	m := tr.Message(bytes.Clone(payload), 0, now)
	color, _ := m.Property("color")
	delay, _ := m.Property(prefixScheduled + "DELAY")
	if m.Destination.Name != "orders" || m.GroupID != "g" || m.Expiration != now.UnixMilli()+1000 || color != "red" || delay != int64(500) {
		t.Errorf("to %q, group %q, expiration %d, color %v, delay %v", m.Destination.Name, m.GroupID, m.Expiration, color, delay)
	}
	if got := portable.Portable(m).Format; got != format {
		t.Errorf("the format is %v, want %v", got, format)
	}
	if got := deliver(stored(t, m), 0); !bytes.Equal(got, payload) {
		t.Errorf("an AMQP consumer gets %.200q, want %.200q", got, payload)
	}
	return m
}

func TestValueWithoutJMSTypeAffectsNoOtherValue(t *testing.T) {
	places := map[string]func(*wire.Message, any){
		"p": func(w *wire.Message, v any) {
			w.ApplicationProperties = append(wire.Map{{Key: "p", Value: v}}, w.ApplicationProperties...)
		},
		prefixAnnotation + "p": func(w *wire.Message, v any) {
			w.MessageAnnotations = append(wire.Map{{Key: wire.Symbol("p"), Value: v}}, w.MessageAnnotations...)
		},
		prefixFooter + "p": func(w *wire.Message, v any) { w.Footer = wire.Map{{Key: wire.Symbol("p"), Value: v}} },
	}
	for kind, value := range foreign {
		for name, put := range places {
			t.Run(kind+" in "+name, func(t *testing.T) {
				w := routed()
				put(w, value.sent)
				for tr, format := range map[Transformer]message.Format{JMS: message.Text, Native: message.Bytes} {
					if got, _ := transformRouted(t, tr, w, format).Property(name); got != value.mapped {
						t.Errorf("transformer %d: the property is %#v, want %#v", tr, got, value.mapped)
					}
				}
			})
		}
	}
}

func TestInvalidFieldAffectsNoOtherValue(t *testing.T) {
	property := func(key, v any) func(*wire.Message) {
		return func(w *wire.Message) {
			w.ApplicationProperties = append(wire.Map{{Key: key, Value: v}}, w.ApplicationProperties...)
		}
	}
	annotation := func(key wire.Symbol, v any) func(*wire.Message) {
		return func(w *wire.Message) {
			w.MessageAnnotations = append(wire.Map{{Key: key, Value: v}}, w.MessageAnnotations...)
		}
	}
	for name, change := range map[string]func(*wire.Message){
		"empty name":     property("", "v"),
		"number as name": property(int32(1), "v"),
		"priority":       property("JMSPriority", "high"),
		"period":         annotation("x-opt-delivery-period", "often"),
		"cron":           annotation("x-opt-delivery-cron", int32(1)),
		"message id":     func(w *wire.Message) { w.Properties.MessageID = int32(1) },
		"correlation id": func(w *wire.Message) { w.Properties.CorrelationID = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := routed()
			change(w)
			transformRouted(t, JMS, w, message.Text)
		})
	}
}

func TestDeliveryTimeAsTimestamp(t *testing.T) {
	w := routed()
	w.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-delivery-time"), Value: wire.Timestamp(now.UnixMilli() + 500)}}
	transformRouted(t, JMS, w, message.Text)
}

// If a message has large properties, its original AMQP encoding does not fit in the stored header
// and is stored as the body instead.
func TestValueWithoutJMSTypeBesideLargeProperties(t *testing.T) {
	for kind, value := range foreign {
		t.Run(kind, func(t *testing.T) {
			w := routed()
			w.ApplicationProperties = append(w.ApplicationProperties, wire.Pair{Key: "p", Value: value.sent}, wire.Pair{Key: "trace", Value: strings.Repeat("x", maxSurrounding)})
			transformRouted(t, JMS, w, message.Text)

			w.ApplicationProperties[2].Value = strings.Repeat("x", store.MaxHeader)
			payload := wire.AppendMessage(nil, w)
			m := JMS.Message(bytes.Clone(payload), 0, now)
			if size := len(m.AppendHeader(nil)); size > store.MaxHeader || !bytes.Equal(deliver(stored(t, m), 0), payload) {
				t.Errorf("the message has changed, or its header of %d bytes is too large", size)
			}
		})
	}
}
