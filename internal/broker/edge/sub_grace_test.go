package edge_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
)

// A grace period starts at each disconnect that the broker causes, and another consumer does not end it.
func TestGraceAfterDisconnect(t *testing.T) {
	const name = "Consumer.A.VirtualTopic.t"
	to := topic("VirtualTopic.t")
	for cause, disconnect := range map[string]func(*cluster, *client){
		"client":        func(*cluster, *client) {},
		"crash":         func(k *cluster, _ *client) { k.Crash() },
		"transfer":      func(k *cluster, _ *client) { k.Transfer() },
		"drain":         func(k *cluster, c *client) { c.PrepareDisconnect(k.t.Context()) },
		"lost node":     func(k *cluster, _ *client) { k.a.CloseClients("test") },
		"expired token": func(_ *cluster, c *client) { edge.FailOnEdge(c.Conn) },
	} {
		simulate(t, cause, func(t *testing.T) {
			var cfg master.Config
			cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
			cfg.Virtual.Topics[0].SelectorAware = true
			k := newCluster(t, cfg)
			join := func(c *client) *client {
				c.subscribe(broker.Spec{Destination: queue(name), Selector: "k IS NULL"})
				c.subscribe(broker.Spec{Destination: to, DurableName: "s", Group: broker.SharedBy("", false)})
				return c
			}
			sender := k.connect(k.b, "")
			wantAfter := func(d time.Duration, kept bool) {
				t.Helper()
				<-time.After(d)
				before := k.pending(name)
				sender.send(nil, stored(to, d.String()))
				synctest.Wait()
				if selector, shared := k.pending(name) > before, len(sender.Durables()) > 0; selector != kept || shared != kept {
					t.Fatalf("selector kept: %v, subscription kept: %v, want %v", selector, shared, kept)
				}
			}
			c := join(k.connect(k.a, "first"))
			<-time.After(90 * time.Second)
			disconnect(k, c)
			c.Conn.Close()
			synctest.Wait()
			join(k.connect(k.b, "second")).Conn.Close()
			wantAfter(time.Second, cause != "client")
			wantAfter(55*time.Second, cause != "client")
			wantAfter(70*time.Second, false)
		})
	}
}

func TestDrainKeepsTheSharedSubscriptionOfAnEndingSession(t *testing.T) {
	for name, member := range map[string]string{"transient": session.TransientMember, "stored": "c"} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "c")
			target := session.Target{From: topic("t"), Durable: "SHARED:t", Group: "$share/g", Members: "$share/g/t", Member: member}
			change := func(done func(error)) {
				c.ChangeSession(session.Change{Targets: []session.Target{target}}, func(_ []error, err error) { done(err) })
			}
			check(t, finish(t, change))
			s := c.subscribe(broker.Spec{Destination: target.From, DurableName: target.Durable, Group: target.Group})
			c.PrepareDisconnect(t.Context())
			s.Close(nil)
			target.Action = session.Delete
			check(t, finish(t, change))
			if len(c.Durables()) != 1 || len(k.Broker.Noted(session.TransientMember)) != 1 {
				t.Error("the subscription or its note for the sweeper is missing")
			}
		})
	}
}
