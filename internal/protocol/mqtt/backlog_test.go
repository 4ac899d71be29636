package mqtt

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// deadLetters is an Outlet that sends the body of each delivered message to the channel.
type deadLetters chan string

func (c deadLetters) Deliver(d *broker.Delivery) { c <- string(d.Message.Body) }
func (deadLetters) Close(error)                  {}

func watchDeadLetters(t *testing.T, n *solo.Node) deadLetters {
	t.Helper()
	dead := make(deadLetters, 10)
	c, err := n.Broker.Connect(broker.ConnInfo{}, dead)
	if err == nil {
		_, err = c.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: "ActiveMQ.DLQ"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return dead
}

func TestUndeliverableMessagesAreDeadLetters(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		dead := watchDeadLetters(t, n)
		sub, _ := login(t, address, "sub", mqtt5(60), func(c *wire.Connect) {
			c.Properties.MaximumPacketSize = 200
			c.Properties.Set(wire.MaximumPacketSize)
		})
		sub.subscribe(1, "t")
		pub, _ := login(t, address, "pub")
		large := strings.Repeat("x", 300)
		pub.publish("t", large)
		pub.publish("t", "refused")
		sub.send(&wire.Ack{Kind: wire.TypePuback, ID: want[*wire.Publish](sub).ID, Code: wire.InvalidPayload})
		for _, body := range []string{large, "refused"} {
			if got := <-dead; got != body {
				t.Errorf("dead-lettered message = %.20q, want %.20q", got, body)
			}
		}
	})
}

func TestSubscribeAgainKeepsTheBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		options       Options
		before, after wire.Filter
	}{
		"QoS 0":                       {Options{}, wire.Filter{QoS: 1}, wire.Filter{QoS: 0}},
		"No Local":                    {Options{}, wire.Filter{QoS: 1}, wire.Filter{QoS: 1, NoLocal: true}},
		"No Local on a virtual topic": {Options{VirtualTopics: true}, wire.Filter{QoS: 1, NoLocal: true}, wire.Filter{QoS: 1, NoLocal: true}},
	} {
		solo.Run(t, name, func(t *testing.T) {
			c.options.Prefetch, c.before.Topic, c.after.Topic = 1, "t", "t"
			n, address := serve(t, master.Config{}, c.options)
			sub, _ := login(t, address, "sub", mqtt5(3600))
			sub.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{c.before}})
			want[*wire.Suback](sub)
			pub, _ := login(t, address, "pub")
			pub.publish("t", "1")
			pub.publish("t", "2")
			n.Failover()
			sub, _ = login(t, address, "sub", mqtt5(3600))
			first := want[*wire.Publish](sub)
			sub.send(&wire.Subscribe{ID: 2, Filters: []wire.Filter{c.after}})
			want[*wire.Suback](sub)
			sub.send(&wire.Ack{Kind: wire.TypePuback, ID: first.ID})
			if m := sub.receive("t", "2"); m.QoS != c.after.QoS {
				t.Errorf("the message has QoS %d, want %d", m.QoS, c.after.QoS)
			}
		})
	}
}

func TestChangedNoLocalSurvivesAFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, noLocal := range []bool{true, false} {
			n, address := serve(t, master.Config{}, Options{})
			sub, _ := login(t, address, "sub", mqtt5(3600))
			for _, on := range []bool{!noLocal, noLocal} {
				sub.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "t", QoS: 1, NoLocal: on}}})
				want[*wire.Suback](sub)
			}
			for range 2 {
				sub.send(&wire.Publish{Topic: "t", Payload: []byte("own")})
				if !noLocal {
					sub.receive("t", "own")
				}
				sub.sync()
				pub, _ := login(t, address, "pub")
				pub.publish("t", "other")
				sub.receive("t", "other")
				sub.sync()
				n.Failover()
				sub, _ = login(t, address, "sub", mqtt5(3600))
			}
		}
	})
}

func TestRefusedPublishMayBeSentAgain(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession) // so that the message is stored
		sub.subscribe(1, "t")
		pub, _ := login(t, address, "pub", mqtt5(0))
		tooLarge := (&wire.Properties{}).Set(wire.User)
		for i := range 20 {
			tooLarge.User = append(tooLarge.User, wire.UserProperty{Name: strings.Repeat("k", i+1), Value: strings.Repeat("v", 60_000)})
		}
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x"), Properties: tooLarge})
		if a := want[*wire.Ack](pub); !a.Code.Failed() {
			t.Fatalf("the answer is %+v, want an error", a)
		}
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		sub.receive("t", "x")
	})
}
