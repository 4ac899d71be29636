package openwire

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// BenchmarkMessage converts a text message of 1 kB to a broker message and back, without network
// I/O.
func BenchmarkMessage(b *testing.B) {
	c := &connection{opt: Options{}.withDefaults()}
	producer := &wire.ProducerID{ConnectionID: "ID:host.example.org-45121-1795438151494-1:1", SessionID: 1, Value: 1}
	w := &wire.Message{Kind: wire.TypeTextMessage, ProducerID: producer, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "orders"},
		MessageID: &wire.MessageID{ProducerID: producer, ProducerSequenceID: 12345}, Persistent: true, Priority: 4, Timestamp: 1795438151494,
		Content: wire.AppendText(nil, bytes.Repeat([]byte("x"), 1024))}
	w.Properties, _ = wire.AppendMap(nil, []wire.Property{{Name: "region", Value: "north"}, {Name: "count", Value: int32(7)}})
	m, err := c.incoming(w)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("in", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := c.incoming(w); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("out", func(b *testing.B) {
		e := wire.NewEncoder()
		e.Use(wire.Options{Version: wire.Newest, Tight: true, Cache: true, CacheSize: 1024})
		k := &consumer{id: wire.ConsumerID{ConnectionID: "ID:host.example.org-45121-1795438151494-1:2", SessionID: 1, Value: 1}}
		d := &broker.Delivery{ID: 7, Message: m, Destination: m.Destination}
		var o outgoing
		var buf []byte
		b.ReportAllocs()
		for b.Loop() {
			if buf, err = e.Append(buf[:0], o.dispatch(k, d, 1795438151494000)); err != nil {
				b.Fatal(err)
			}
		}
	})
}
