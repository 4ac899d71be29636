package mqtt

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestSharedSubscriptionKeepsItsBacklogAcrossStrategies(t *testing.T) {
	const filter = "$share/g/t"
	for _, virtual := range []bool{false, true} {
		inCluster(t, fmt.Sprint("virtual ", virtual), master.Config{}, func(c *cluster) {
			login := func(virtual bool, client string) *peer {
				c.virtual = virtual
				p := c.login(c.a, client, keepSession)
				synctest.Wait()
				return p
			}
			leave := func(p *peer) {
				p.Close()
				synctest.Wait()
			}
			member := login(!virtual, "member")
			member.subscribe(1, filter)
			leave(member)
			leave(login(virtual, "member")) // without a backlog, the subscription follows its member
			if codes := login(!virtual, "other").subscribe(1, filter); codes[0] != wire.SubscribeFailed {
				c.t.Fatalf("a member with another strategy got %v", codes)
			}
			login(virtual, "publisher").publish("t", "backlog")
			refuse := func(change ...func(*wire.Connect)) {
				c.t.Helper()
				c.virtual = !virtual
				p := c.begin(c.a, "member", append(change, keepSession)...)
				if ack := want[*wire.Connack](p); ack.Code == wire.Accepted {
					c.t.Error("the session was resumed with another strategy")
				}
				leave(p)
			}
			refuse()
			refuse(mqtt5(0)) // the end of a refused connection must not end the session
			sweepAfter(c.t, c.Broker, Options{}, time.Hour)
			member = login(virtual, "member")
			member.receive("t", "backlog")
			leave(member)

			other := login(virtual, "other")
			other.subscribe(1, filter)
			leave(other)
			refuse() // the subscription is empty, but collects for the other member
			login(virtual, "publisher").publish("t", "later")
			login(virtual, "other").receive("t", "later")
		})
	}
}

func TestSessionFollowsItsConnectorToVirtualTopics(t *testing.T) {
	for _, filter := range []string{"t", "+", "#"} {
		inCluster(t, filter, master.Config{NoAdvisories: true}, func(c *cluster) {
			device := c.login(c.a, "device", keepSession)
			device.subscribe(1, filter)
			for range 2 {
				device.Close()
				synctest.Wait()
				c.login(c.a, "publisher").publish("t", "backlog")
				c.virtual = true
				device = c.login(c.a, "device", keepSession)
				device.receive("t", "backlog")
				device.subscribe(1, filter)
				c.login(c.a, "publisher").publish("t", "later")
				device.receive("t", "later")
				synctest.Wait()
				device.sync() // a second copy would come first
			}
			device.send(&wire.Unsubscribe{ID: 1, Filters: []string{filter}})
			want[*wire.Suback](device)
			device.Close()
			synctest.Wait()
			device = c.login(c.a, "device", keepSession)
			c.login(c.a, "publisher").publish("t", "unwanted")
			synctest.Wait()
			device.sync()
		})
	}
}

// The durable subscription is created with No Local, which the client then turns off.
func TestBacklogKeepsItsOptionsAcrossStrategies(t *testing.T) {
	inCluster(t, "", master.Config{}, func(c *cluster) {
		device := c.login(c.a, "device", mqtt5(60))
		for _, noLocal := range []bool{true, false} {
			device.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "t", QoS: 1, NoLocal: noLocal}},
				Properties: (&wire.Properties{SubscriptionIDs: []uint32{7}}).Set(wire.SubscriptionID)})
			want[*wire.Suback](device)
		}
		device.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Payload: []byte("own")})
		synctest.Wait()
		device.Close()
		synctest.Wait()
		c.virtual = true
		if p := c.login(c.a, "device", mqtt5(60)).receive("t", "own"); !p.Properties.Has(wire.SubscriptionID) {
			c.t.Error("the message has no subscription identifier")
		}
	})
}

// The name of a durable subscription has the first QoS, which the client has changed since.
func TestBacklogKeepsItsQoSAcrossStrategies(t *testing.T) {
	inCluster(t, "", master.Config{}, func(c *cluster) {
		device, sender := c.login(c.a, "device", keepSession), c.login(c.a, "sender")
		device.subscribe(2, "t")
		device.subscribe(1, "t")
		device.Close()
		synctest.Wait()
		sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("backlog")})
		sender.wantAck(wire.TypePubrec)
		c.virtual = true
		if p := c.login(c.a, "device", keepSession).receive("t", "backlog"); p.QoS != 1 {
			c.t.Errorf("the message has QoS %d", p.QoS)
		}
	})
}

// The client recognizes a resent QoS 2 message only by its packet identifier.
func TestBacklogKeepsItsPacketIDsAcrossStrategies(t *testing.T) {
	inCluster(t, "", master.Config{}, func(c *cluster) {
		device := c.login(c.a, "device", keepSession)
		device.subscribe(2, "t")
		publish := func(payload string) {
			sender := c.login(c.a, payload)
			sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte(payload)})
			sender.wantAck(wire.TypePubrec)
		}
		publish("backlog")
		id := want[*wire.Publish](device).ID
		for _, virtual := range []bool{true, false, true} {
			device.Close()
			synctest.Wait()
			c.virtual = virtual
			device = c.login(c.a, "device", keepSession)
			if p := want[*wire.Publish](device); p.ID != id {
				c.t.Fatalf("the identifier has changed from %d to %d", id, p.ID)
			}
		}
		publish("later") // its queue uses the same range
		if p := want[*wire.Publish](device); p.ID == id || string(p.Payload) != "later" {
			c.t.Errorf("got %q with the identifier %d", p.Payload, p.ID)
		}
	})
}

// An imported session has no notes, so its first login chooses the range of packet identifiers.
func TestImportedBacklogKeepsItsPacketIDsWithVirtualTopics(t *testing.T) {
	inCluster(t, "", master.Config{}, func(c *cluster) {
		importer, err := c.Broker.Connect(broker.ConnInfo{ClientID: "device"}, solo.Idle{})
		if to := (strategy{}).target("device", "t", 2, true); err == nil {
			_, err = importer.Subscribe(broker.Spec{Destination: to.from, DurableName: to.durable})
		}
		if err != nil {
			c.t.Fatal(err)
		}
		importer.Close()
		sender := c.login(c.a, "sender")
		sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("backlog")})
		sender.wantAck(wire.TypePubrec)
		c.virtual = true
		device := c.login(c.a, "device", keepSession)
		id := want[*wire.Publish](device).ID
		device.Close()
		synctest.Wait()
		if p := want[*wire.Publish](c.login(c.a, "device", keepSession)); p.ID != id {
			c.t.Errorf("the identifier has changed from %d to %d", id, p.ID)
		}
	})
}

// Neither the end of a session, nor another member, nor the sweeper shortens the grace period.
func TestSharedSubscriptionAwaitsDisconnectedMembers(t *testing.T) {
	for name, disconnect := range map[string]func(*cluster){
		"dismissal": (*cluster).Crash,
		"lost node": func(c *cluster) { c.a.CloseClients("test") },
	} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			leave := func(p *peer) {
				p.Close()
				synctest.Wait()
			}
			member := c.login(c.a, "member")
			member.subscribe(1, "$share/g/t", "unshared")
			pass(2 * session.SharedGrace)
			disconnect(c)
			pass(time.Second)
			leave(member)
			other := c.login(c.b, "other")
			other.subscribe(1, "$share/g/t", "$share/new/t")
			if leave(other); durables(c.Node, "$share/new") != 0 {
				c.t.Error("a new subscription has outlived its last member")
			}
			for _, want := range []int{1, 0} {
				pass(session.SharedGrace - time.Minute)
				sweepAfter(c.t, c.Broker, Options{}, time.Hour)
				if got := durables(c.Node, "$share/g"); got != want {
					c.t.Fatalf("got %d subscriptions, want %d", got, want)
				}
			}
		})
	}
}
