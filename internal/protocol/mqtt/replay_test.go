package mqtt

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// serveBuffered starts a broker whose topics keep their messages for new subscribers.
func serveBuffered(t *testing.T) (n *solo.Node, address string, post func(topics, body string)) {
	p := policy.Default()
	p.Recovery, p.Audit = policy.RecoverCount, true
	n, address = serve(t, master.Config{Policies: policy.Set{Entries: []policy.Entry{{Pattern: ">", Policy: p}}}}, Options{})
	return n, address, func(topics, body string) {
		if _, err := n.Broker.Post(t.Context(), &message.Message{Destination: message.Topics(topics), Persistent: true, Body: []byte(body)}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReplayOfASessionSurvivesAFailover(t *testing.T) {
	for _, filter := range []string{"t/#", "$share/g/t/#"} {
		solo.Test(t, func(t *testing.T) {
			n, address, post := serveBuffered(t)
			post("t.a,t.b", "old")
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(2, filter)
			first := want[*wire.Publish](sub)
			sub.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			sub.wantEnd()
			n.Crash()
			post("t.a", "new")
			sub, _ = login(t, address, "sub", keepSession)
			if again := sub.receive(first.Topic, "old"); first.QoS == 2 && again.ID != first.ID {
				t.Errorf("the identifier has changed from %d to %d", first.ID, again.ID)
			}
			sub.receive("t/a", "new")
		})
	}
}

// The copy that a wildcard hides must not count as the subscriber's one copy [MQTT-4.7.2-1].
func TestHiddenCopyReplacesNoVisibleOne(t *testing.T) {
	for _, clean := range []bool{true, false} {
		solo.Test(t, func(t *testing.T) {
			_, address, post := serveBuffered(t)
			send := func() {
				post("a.x,$app.x", "1")
				post("$app.x,a.x", "2")
			}
			send()
			sub, _ := login(t, address, "sub", func(c *wire.Connect) { c.Clean = clean })
			sub.subscribe(1, "+/x")
			send()
			for _, body := range []string{"1", "2", "1", "2"} {
				sub.receive("a/x", body)
			}
			sub.sync()
		})
	}
}

func TestSessionQueueOutlivesItsRoutingRule(t *testing.T) {
	for filter, topic := range map[string]string{"out": "out", "#": "$in"} {
		solo.Test(t, func(t *testing.T) {
			plain := policy.Virtual{Topics: []policy.VirtualTopic{policy.DefaultVirtualTopic()}}
			cfg, in := master.Config{Virtual: plain}, message.Topics("$in")
			cfg.Virtual.Composites = []policy.Composite{{Destination: in, Forward: []policy.Forward{{Destination: message.Topics("VirtualTopic.out")}}}}
			n, address := serve(t, cfg, Options{VirtualTopics: true})
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(1, filter)
			sub.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			sub.wantEnd()
			_, err := n.Broker.Post(t.Context(), &message.Message{Destination: in, Persistent: true, Body: []byte("1")})
			if err := errors.Join(err, n.Broker.Reload(master.Rules{Virtual: plain})); err != nil {
				t.Fatal(err)
			}
			sub, _ = login(t, address, "sub", keepSession)
			sub.receive(topic, "1")
		})
	}
}

func TestSessionQueueGetsTheTopicOfThePublisher(t *testing.T) {
	for _, copied := range []string{"VirtualTopic.$audit", "VirtualTopic.audit"} {
		solo.Test(t, func(t *testing.T) {
			v := policy.Virtual{Topics: []policy.VirtualTopic{policy.DefaultVirtualTopic()}}
			v.Composites = []policy.Composite{{Destination: message.Topics("VirtualTopic.a"), Forward: []policy.Forward{{Destination: message.Topics(copied)}}}}
			_, address := serve(t, master.Config{Virtual: v}, Options{VirtualTopics: true, DollarTopics: true})
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(1, "#")
			pub, _ := login(t, address, "pub")
			pub.publish("$audit", "hidden")
			pub.publish("a", "1")
			sub.receive("a", "1")
		})
	}
}
