package permissions

import (
	"context"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A device is an MQTT 5 client.
type device struct {
	net.Conn
	r *wire.Reader
}

// connectMQTT logs a user in over MQTT 5. It returns nil if the login is refused.
func (f *fixture) connectMQTT(user string, c wire.Connect, expiry uint32) *device {
	f.t.Helper()
	conn, err := net.Dial("tcp", f.listen("mqtt"))
	f.must(err)
	f.t.Cleanup(func() { conn.Close() })
	f.must(conn.SetDeadline(time.Now().Add(patience)))
	d := &device{conn, wire.NewReader(conn, 1<<20)}
	d.r.SetVersion(wire.V5)
	c.Version, c.User, c.HasUser, c.Password, c.HasPass = wire.V5, user, true, []byte(password), true
	c.Properties = (&wire.Properties{SessionExpiry: expiry}).Set(wire.SessionExpiry)
	if ack, ok := d.ask(&c).(*wire.Connack); !ok || ack.Code != wire.Accepted {
		return nil
	}
	return d
}

// ask sends p and returns the next packet, or nil if the connection has ended.
func (d *device) ask(p wire.Packet) wire.Packet {
	if _, err := d.Write(p.Append(nil, wire.V5)); err != nil {
		return nil
	}
	answer, _ := d.r.Read()
	return answer
}

// settle returns when the broker has handled all earlier packets.
func (d *device) settle() { d.ask(&wire.Ack{Kind: wire.TypePubrel, ID: 9}) }

func publishOf(o operation) *wire.Publish {
	p := new(wire.Properties).Set(wire.User)
	for pair := range slices.Chunk(o.properties(), 2) {
		p.User = append(p.User, wire.UserProperty{Name: pair[0], Value: pair[1]})
	}
	if o.replyTo != "" {
		p.ResponseTopic = strings.ReplaceAll(o.replyTo, ".", "/")
		p.Set(wire.ResponseTopic)
	}
	return &wire.Publish{Topic: strings.ReplaceAll(o.to, ".", "/"), QoS: 1, ID: 1, Properties: p}
}

func mqttDirect(f *fixture, o operation) func() {
	if o.name == "unsubscribe" { // ann owns the session if she may resume it, and then asks for a clean start
		if d := f.connectMQTT("ann", wire.Connect{ClientID: clientID}, 60); d != nil {
			d.settle()
		}
		return func() {
			if d := f.connectMQTT("ann", wire.Connect{ClientID: clientID, Clean: true}, 0); d != nil {
				d.settle()
			}
		}
	}
	d := f.connectMQTT("ann", wire.Connect{ClientID: clientID}, 60)
	return func() {
		if o.name != "receive" {
			d.ask(publishOf(o))
			return
		}
		ack, ok := d.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "shop/news", QoS: 1}}}).(*wire.Suback)
		if offer(f); ok && ack.Codes[0] == 1 {
			f.awaitDispatch()
		}
	}
}

// byWill requests the operation through a delayed will. A clean start with the same client id makes
// the broker publish the will before it sends the CONNACK.
func byWill(f *fixture, o operation) func() {
	will := publishOf(o)
	will.Properties.WillDelay = 3600
	will.Properties.Set(wire.WillDelay)
	f.connectMQTT("ann", wire.Connect{ClientID: clientID, Will: will}, 7200).Close()
	f.await("the end of the connection", func() bool { return !f.Broker.HasClient(clientID) })
	return func() {
		if f.connectMQTT("root", wire.Connect{ClientID: clientID, Clean: true}, 0) == nil {
			f.t.Fatal("root cannot connect")
		}
	}
}

// byExpiry has ann shorten the expiry interval of the session, which then expires on the next
// master.
func byExpiry(f *fixture, _ operation) func() {
	d := f.connectMQTT("ann", wire.Connect{ClientID: clientID}, 60)
	if d != nil {
		d.ask(&wire.Disconnect{Kind: wire.TypeDisconnect})
	}
	return func() {
		f.Failover()
		f.connectMQTT("root", wire.Connect{ClientID: "other"}, 0) // the login waits until the stored sessions are loaded
		f.sweepUntil("the end of the session", func() bool { return len(f.Broker.Noted("for ")[clientID]) == 0 })
	}
}

// sweepUntil expires sessions, with a clock that is one hour ahead, until a condition holds.
func (f *fixture) sweepUntil(label string, holds func() bool) {
	ctx, stop := context.WithCancel(f.context())
	var sweeper sync.WaitGroup
	defer sweeper.Wait()
	defer stop()
	sweeper.Go(func() {
		mqtt.ExpireSessions(ctx, f.Broker, mqtt.Options{SweepPeriod: time.Millisecond, Now: func() time.Time { return time.Now().Add(time.Hour) }})
	})
	f.await(label, holds)
}

// ann may take over root's session and read its queue, but not delete it. A queue with a consumer makes the sweeper repeat her clean start.
func TestCleanStartIsRetriedAsItsOwnUser(t *testing.T) {
	const prefix = "Consumer.till:AT_LEAST_ONCE.VirtualTopic."
	f, public := newFixture(t, "public"), []string{"public"}
	f.virtualTopics = true
	g := guardWith("public")
	g.Permissions.Entries = append(g.Permissions.Entries,
		access.Entry{Kind: access.Topic, Pattern: "VirtualTopic.>", Admin: public},
		access.Entry{Kind: access.Queue, Pattern: prefix + "public.>", Read: public, Admin: public},
		access.Entry{Kind: access.Queue, Pattern: prefix + "shop.>", Read: public, Admin: []string{"shop"}})
	f.guard.Store(g)
	leave := func(d *device) {
		d.ask(&wire.Disconnect{Kind: wire.TypeDisconnect})
		f.await("the end of the connection", func() bool { return !f.Broker.HasClient("till") })
	}
	d := f.connectMQTT("root", wire.Connect{ClientID: "till"}, math.MaxUint32)
	d.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "shop/news", QoS: 1}}})
	leave(d)
	f.must(f.Broker.Create(f.context(), queue(prefix+"public.busy"))) // ann may not add a queue to root's session
	c, err := f.Broker.Connect(broker.ConnInfo{User: "ann", Password: password}, solo.Idle{})
	f.must(err)
	_, err = c.Subscribe(broker.Spec{Destination: queue(prefix + "public.busy")})
	f.must(err)
	leave(f.connectMQTT("ann", wire.Connect{ClientID: "till", Clean: true}, 0))
	c.Close()
	f.sweepUntil("the deletion of ann's queue", func() bool { _, exists := f.Broker.Destination(queue(prefix + "public.busy")); return !exists })
	f.post(message.Message{Destination: topic("VirtualTopic.shop.news")})
	if len(f.messages(prefix+"shop.news")) != 1 {
		t.Error("the sweeper has deleted root's queue")
	}
}

// An unfinished QoS 2 exchange of the session's previous user is not the exchange of the next user.
func TestExchangeOfAnotherUser(t *testing.T) {
	f := newFixture(t, allGroups)
	for _, user := range []string{"ann", "root"} {
		d := f.connectMQTT(user, wire.Connect{ClientID: "till"}, 3600)
		d.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "public/news", QoS: 1}}})
		d.ask(&wire.Publish{Topic: "shop/orders", QoS: 2, ID: 2, Payload: []byte("order")})
		d.ask(&wire.Disconnect{Kind: wire.TypeDisconnect})
		f.await("the end of the connection", func() bool { return !f.Broker.HasClient("till") })
	}
	if n := len(f.messages("shop.received")); n != 2 {
		t.Errorf("the broker has stored %d of 2 messages", n)
	}
}

// Any user can claim to be a bridge, and store a subscription under the client id of a session. ann may use only "public".
func TestBridgeLeavesASessionAlone(t *testing.T) {
	begin := func(t *testing.T, filter, bridgeUser string, spec broker.Spec) *fixture {
		f := newFixture(t, "public")
		d := f.connectMQTT("root", wire.Connect{ClientID: "till"}, 3600)
		d.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: filter, QoS: 1}}})
		d.ask(&wire.Disconnect{Kind: wire.TypeDisconnect})
		f.await("the end of the connection", func() bool { return !f.Broker.HasClient("till") })
		c, err := f.Broker.Connect(broker.ConnInfo{ClientID: "till", User: bridgeUser, Password: password, Via: "[x]"}, solo.Idle{})
		f.must(err)
		defer c.Close()
		_, err = c.Subscribe(spec)
		f.must(err)
		return f
	}
	t.Run("the client id stays protected", func(t *testing.T) {
		f := begin(t, "shop/news", "ann", broker.Spec{Destination: topic("public.news"), DurableName: "NC-DS_x"})
		if c, err := f.Broker.Connect(broker.ConnInfo{ClientID: "till", User: "ann", Password: password}, solo.Idle{}); err == nil {
			c.Close()
			t.Error("ann can use the client id of a session that she may not read")
		}
	})
	t.Run("a reader can take the session over", func(t *testing.T) {
		f := begin(t, "public/news", "root", broker.Spec{Destination: topic("shop.news"), DurableName: "NC-DS_x"})
		if f.connectMQTT("ann", wire.Connect{ClientID: "till"}, 3600) == nil {
			t.Error("ann may read all topics of the session, but is refused")
		}
	})
}
