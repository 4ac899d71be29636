package permissions

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// withReaders returns a fixture in which ann, bob and anonymous clients may read the topic prices. root has all permissions.
func withReaders(t *testing.T) *fixture {
	f, g := newFixture(t, ""), guardWith("readers")
	users := g.Login.(*access.Users)
	users.Add("bob", password, "readers")
	users.AllowAnonymous("anonymous", "readers")
	g.Permissions.Entries = append(g.Permissions.Entries, access.Entry{Kind: access.Topic, Pattern: "prices", Read: []string{"readers"}})
	f.guard.Store(g)
	f.must(f.Broker.Create(f.context(), topic("prices")))
	return f
}

// login connects a user. The empty name is anonymous.
func (f *fixture) login(user string, info broker.ConnInfo) (broker.FullConn, error) {
	if user != "" {
		info.User, info.Password = user, password
	}
	c, err := f.Broker.Connect(info, solo.Idle{})
	if err == nil {
		f.t.Cleanup(c.Close)
	}
	return c, err
}

func (f *fixture) connect(user string, info broker.ConnInfo) broker.FullConn {
	f.t.Helper()
	c, err := f.login(user, info)
	f.must(err)
	return c
}

// open opens and closes a durable subscription to prices.
func (f *fixture) open(user string, spec broker.Spec) error {
	c := f.connect(user, broker.ConnInfo{ClientID: clientID})
	defer c.Close()
	spec.Destination, spec.Pull = topic("prices"), true
	s, err := c.Subscribe(spec)
	if err != nil {
		return err
	}
	closed := make(chan error, 1)
	s.Close(func(err error) { closed <- err })
	return <-closed
}

func (f *fixture) unsubscribe(user, client, name string) error {
	c, done := f.connect(user, broker.ConnInfo{}), make(chan error, 1)
	defer c.Close()
	c.RemoveDurable(client, name, func(err error) { done <- err })
	return <-done
}

func (f *fixture) wantOwner(want string) {
	f.t.Helper()
	for _, d := range f.Broker.Destinations() {
		if d.Durable != nil && d.User == want {
			return
		}
	}
	f.t.Errorf("no subscription belongs to %q", want)
}

func (f *fixture) wantRefusal(action string, err error) {
	f.t.Helper()
	if broker.KindOf(err) != broker.KindSecurity {
		f.t.Errorf("%s: got %v, want a refusal", action, err)
	}
}

func TestSubscriptionBelongsToItsUser(t *testing.T) {
	for client, group := range map[string]string{clientID: "", broker.SharedPrefix: broker.SharedPrefix} {
		f, spec := withReaders(t), broker.Spec{DurableName: "all", Group: group}
		f.must(f.open("", spec))
		f.wantOwner("")
		f.must(f.open("ann", spec))
		f.Failover()
		for _, other := range []string{"bob", ""} {
			f.wantRefusal("consume", f.open(other, spec))
			f.wantRefusal("replace", f.open(other, broker.Spec{DurableName: "all", Group: group, Selector: "a = 1"}))
			f.wantRefusal("delete", f.unsubscribe(other, client, "all"))
		}
		f.must(f.open("ann", spec))
		if f.console()("root", "GET", "/api/v1/subscriptions", ""); !strings.Contains(f.answer, `"owner":"ann"`) {
			t.Errorf("the list names no owner: %s", f.answer)
		}
		f.must(f.open("root", spec))
		f.wantOwner("root")
		f.wantRefusal("the previous owner", f.open("ann", spec))
		f.must(f.unsubscribe("root", client, "all"))
		f.must(f.open("bob", spec))
		f.wantOwner("bob")
	}
}

func TestSessionBelongsToItsUser(t *testing.T) {
	for _, qos := range []byte{0, 1} {
		f := withReaders(t)
		leave := func(d *device) {
			d.ask(&wire.Disconnect{Kind: wire.TypeDisconnect})
			f.await("the end of the connection", func() bool { return !f.Broker.HasClient(clientID) })
		}
		refused := func(user string) bool {
			return f.connectMQTT(user, wire.Connect{ClientID: clientID}, 60) == nil && f.connectMQTT(user, wire.Connect{ClientID: clientID, Clean: true}, 0) == nil
		}
		ann := f.connectMQTT("ann", wire.Connect{ClientID: clientID}, 3600)
		ann.ask(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "prices", QoS: qos}}})
		if !refused("bob") {
			t.Fatal("bob has displaced ann")
		}
		if leave(ann); !refused("bob") {
			t.Fatal("bob has taken ann's session")
		}
		if qos == 1 {
			f.wantOwner("ann")
			f.wantRefusal("consume with another protocol", f.open("bob", broker.Spec{DurableName: "AT_LEAST_ONCE:prices"}))
			f.wantRefusal("delete with another protocol", f.unsubscribe("bob", clientID, "AT_LEAST_ONCE:prices"))
		}
		if leave(f.connectMQTT("root", wire.Connect{ClientID: clientID}, 3600)); !refused("ann") {
			t.Error("root has not taken the session over")
		}
	}
}

func TestBridgeNeedsItsGrant(t *testing.T) {
	const name = "ID:far-1:1"
	f := withReaders(t)
	asBridge := broker.ConnInfo{Protocol: "openwire+12", Via: "[far]"}
	_, err := f.login("ann", asBridge)
	f.wantRefusal("a bridge", err)
	_, err = f.connect("ann", broker.ConnInfo{Protocol: "openwire+12"}).TempDestination(message.TempQueue, name)
	f.wantRefusal("a name of another connection", err)

	bridge := f.connect("root", asBridge)
	f.must(bridge.MirrorTemp(message.Destination{Kind: message.TempQueue, Name: name}, "[far]", 0))
	bridge.Close()
	impostor := f.connect("ann", broker.ConnInfo{Protocol: "openwire+12", ID: "ID:far-1"})
	if _, err := impostor.TempDestination(message.TempQueue, name); broker.KindOf(err) != broker.KindInUse {
		t.Errorf("the name of a mirror during an outage: got %v", err)
	}
	_, err = impostor.TempDestination(message.TempQueue, "ID:far-1:2")
	f.must(err)

	// The bridge has named no owner. A failover client would ignore a refusal, so it must reconnect until the mirror ends.
	impostor.Close()
	returning := f.connect("ann", broker.ConnInfo{Protocol: "openwire+12", ID: "ID:far-1", Resumes: true})
	if _, err := returning.TempDestination(message.TempQueue, name); broker.KindOf(err) != broker.KindUnknown {
		t.Errorf("a failover client: got %v, want a reconnect", err)
	}
}

func TestBridgeEndsWithItsGrant(t *testing.T) {
	f := newFixture(t, "public")
	c := f.connect("ann", broker.ConnInfo{Via: "[far]"})
	f.setGroupsOfAnn("shop")
	if _, err := c.Subscribe(broker.Spec{Destination: queue("shop.stock")}); !broker.EndsConnection(err) {
		t.Errorf("the connection is still open: got %v", err)
	}
}
