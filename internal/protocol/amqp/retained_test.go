package amqp

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestReplayedMessageIsMarkedAsRetained(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "c")
		p.produce(0, "topic://t")
		p.send(0, wire.AppendMessage(nil, &wire.Message{
			Header: &wire.Header{Durable: wire.Some(true)}, ApplicationProperties: wire.Map{{Key: "ActiveMQ.Retain", Value: true}}, Body: wire.Value{Value: "1"},
		}), 512, nil)
		want[*wire.Disposition](p)
		p.consume(1, "topic://t?consumer.retroactive=true", 1)
		f := p.next()
		for f.Body.Type() != wire.TypeTransfer {
			f = p.next()
		}
		m, err := wire.DecodeMessage(f.Payload)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range m.ApplicationProperties {
			if jms.Text(p.Key) == "ActiveMQ.Retained" && p.Value == true {
				return
			}
		}
		t.Errorf("got the properties %v, want ActiveMQ.Retained", m.ApplicationProperties)
	})
}
