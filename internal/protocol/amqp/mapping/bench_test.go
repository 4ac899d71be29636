package mapping

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// BenchmarkText measures the conversion of a text message between two AMQP clients, without the
// store.
func BenchmarkText(b *testing.B) {
	payload := wire.AppendMessage(nil, &wire.Message{
		Header:             &wire.Header{Durable: wire.Some(true)},
		MessageAnnotations: wire.Map{{Key: annotationType, Value: int8(5)}, {Key: annotationDestination, Value: int8(0)}},
		Properties:         &wire.Properties{MessageID: "ID:6ba7b810:1:1:1-1", To: wire.Some("queue://q"), CreationTime: wire.Some(wire.Timestamp(now.UnixMilli()))},
		Body:               wire.Value{Value: string(bytes.Repeat([]byte("x"), 1000))},
	})
	b.ReportAllocs()
	b.SetBytes(int64(len(payload)))
	var out []byte
	for b.Loop() {
		m := JMS.Message(bytes.Clone(payload), 0, now)
		m.Destination = message.Destination{Kind: message.Queue, Name: "q"}
		out, _ = Append(out[:0], &broker.Delivery{Message: m, Destination: m.Destination}, now)
	}
}
