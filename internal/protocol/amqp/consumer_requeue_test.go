package amqp

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestPresettledMessageThatWasNotSentWhole(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		body := strings.Repeat("x", 2000)
		p.produce(0, "q")
		p.send(0, text(body), 512, nil)
		want[*wire.Disposition](p)

		narrow := dial(t, address) // its session window allows one frame of 512 bytes
		narrow.raw([]byte(wire.ProtocolAMQP))
		narrow.write(&wire.Open{ContainerID: "b", MaxFrameSize: wire.Some[uint32](512)})
		narrow.write(&wire.Begin{IncomingWindow: 1, OutgoingWindow: 1})
		if _, err := narrow.r.Protocol(); err != nil {
			t.Fatal(err)
		}
		narrow.write(&wire.Attach{Name: "q", Role: wire.RoleReceiver, SndSettleMode: wire.Some(wire.SendSettled), Source: &wire.Source{Address: wire.Some("q")}, Target: &wire.Target{}})
		narrow.write(&wire.Flow{IncomingWindow: 1, OutgoingWindow: 1, Handle: wire.Some[uint32](0), DeliveryCount: wire.Some[uint32](0), LinkCredit: wire.Some[uint32](1)})
		for narrow.next().Body.Type() != wire.TypeTransfer {
		}
		narrow.write(&wire.Detach{Closed: true})

		p.consume(1, "q", 1)
		if _, got := p.transfer(); got != body {
			t.Errorf("the next consumer gets %.20q", got)
		}
	})
}

func TestTransactionalStateWithoutOutcome(t *testing.T) {
	for name, settled := range map[string]bool{"settled": true, "not settled": false} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			p := open(t, address, "a")
			tx := p.declare(9)
			p.produce(0, "q")
			p.consume(1, "q", 1)
			p.send(0, text("x"), 512, nil)
			id, _ := p.transfer()
			p.write(&wire.Disposition{Role: wire.RoleReceiver, First: id, Settled: settled, State: &wire.TransactionalState{TxnID: tx}})
			p.send(9, wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: &wire.Discharge{TxnID: tx}}}), 512, nil)
			p.write(&wire.Detach{Handle: 1, Closed: true})
			other := open(t, address, "b")
			other.consume(0, "q", 1)
			if _, got := other.transfer(); got != "x" {
				t.Errorf("the next consumer gets %q", got)
			}
		})
	}
}
