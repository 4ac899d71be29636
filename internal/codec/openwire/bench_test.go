package openwire

import (
	"bytes"
	"io"
	"testing"
)

// traffic returns a text message of 1 kB as a client sends it, and as it is
// delivered.
func traffic() (sent *Message, delivered *MessageDispatch) {
	const connection = "ID:host.example.org-45121-1795438151494-1:1"
	producer := &ProducerID{ConnectionID: connection, SessionID: 1, Value: 1}
	queue := &Destination{TypeQueue, "orders"}
	sent = &Message{Kind: TypeTextMessage, Head: Head{12345, true}, ProducerID: producer, Destination: queue,
		MessageID: &MessageID{ProducerID: producer, ProducerSequenceID: 12345}, Persistent: true, Priority: 4, Timestamp: 1795438151494,
		Content: AppendText(nil, bytes.Repeat([]byte("x"), 1024))}
	sent.Properties, _ = AppendMap(nil, []Property{{"region", "north"}, {"count", int32(7)}})
	copied := *sent
	copied.BrokerInTime, copied.BrokerOutTime = 1795438151495, 1795438151496
	return sent, &MessageDispatch{ConsumerID: &ConsumerID{connection, 1, 1}, Destination: queue, Message: &copied}
}

func formats() map[string]Options {
	return map[string]Options{
		"tight+cache": {Version: Newest, Tight: true, Cache: true, CacheSize: 1024},
		"tight":       {Version: Newest, Tight: true},
		"loose+cache": {Version: Newest, Cache: true, CacheSize: 1024},
		"loose":       {Version: Newest},
	}
}

func BenchmarkRead(b *testing.B) {
	sent, delivered := traffic()
	id := *sent.MessageID
	ack := &MessageAck{ConsumerID: delivered.ConsumerID, Destination: sent.Destination, AckType: AckStandard, FirstMessageID: &id, LastMessageID: &id, MessageCount: 1}
	for name, o := range formats() {
		b.Run("message/"+name, func(b *testing.B) { benchmarkRead(b, sent, o) })
		b.Run("ack/"+name, func(b *testing.B) { benchmarkRead(b, ack, o) })
	}
}

// benchmarkRead reads the same command repeatedly and reuses its memory, as the server does.
func benchmarkRead(b *testing.B, d Data, o Options) {
	e := NewEncoder()
	e.Use(o)
	first, _ := e.Append(nil, d)
	var wire []byte
	for range 1000 {
		wire, _ = e.Append(wire, d)
	}
	src := bytes.NewReader(first)
	r := NewReader(src)
	r.Use(o)
	if _, err := r.Read(); err != nil {
		b.Fatal(err)
	}
	src.Reset(wire)
	b.SetBytes(int64(len(wire) / 1000))
	b.ReportAllocs()
	for b.Loop() {
		d, err := r.Read()
		if err == io.EOF {
			src.Reset(wire)
		} else if err != nil {
			b.Fatal(err)
		}
		r.Reuse(d)
	}
}

func BenchmarkAppend(b *testing.B) {
	_, delivered := traffic()
	for name, o := range formats() {
		b.Run(name, func(b *testing.B) {
			e := NewEncoder()
			e.Use(o)
			var buf []byte
			b.SetBytes(1024)
			b.ReportAllocs()
			for b.Loop() {
				var err error
				if buf, err = e.Append(buf[:0], delivered); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
