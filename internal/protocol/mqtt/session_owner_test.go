package mqtt

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A guardedNode is a node that authenticates its clients. The group "sales" has all permissions for
// the topics below "sales", and the group "all" has every permission.
type guardedNode struct {
	*solo.Node
	t       *testing.T
	address string
	options Options
	guard   atomic.Pointer[access.Guard]
}

func serveGuarded(t *testing.T, o Options) *guardedNode {
	g := &guardedNode{t: t, options: o}
	g.guard.Store(guardWith("sales"))
	g.Node, g.address = serve(t, master.Config{Access: g.guard.Load, NoAdvisories: true}, o)
	return g
}

// guardWith returns a guard in which the user ann has the given groups. If groupsOfAnn is empty,
// the user does not exist.
func guardWith(groupsOfAnn string) *access.Guard {
	users := access.NewUsers()
	for user, groups := range map[string]string{"ann": groupsOfAnn, "bob": "sales", "eve": "none", "root": "all"} {
		if groups != "" {
			users.Add(user, "pw", groups)
		}
	}
	p := new(access.Permissions)
	for _, kind := range []access.Kind{access.Queue, access.Topic} {
		for pattern, group := range map[string]string{">": "all", "sales.>": "sales", "VirtualTopic.sales.>": "sales", "Consumer.*.VirtualTopic.sales.>": "sales"} {
			p.Entries = append(p.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: []string{group}, Write: []string{group}, Admin: []string{group}})
		}
	}
	return &access.Guard{Login: users, Permissions: p}
}

func (g *guardedNode) setGroupsOfAnn(groups string) {
	g.guard.Store(guardWith(groups))
	g.Broker.AccessChanged()
}

func asUser(user string) func(*wire.Connect) {
	return func(c *wire.Connect) { c.User, c.HasUser, c.Password, c.HasPass = user, true, []byte("pw"), true }
}

func cleanStart(c *wire.Connect) { c.Clean = true }

// visit connects with the client ID "till", subscribes, and disconnects.
func (g *guardedNode) visit(user string, expiry uint32, qos byte, filters ...string) *wire.Connack {
	g.t.Helper()
	p, ack := login(g.t, g.address, "till", mqtt5(expiry), asUser(user))
	if len(filters) > 0 && p.subscribe(qos, filters...)[0] != wire.Code(qos) {
		g.t.Fatalf("%s cannot subscribe to %v", user, filters)
	}
	p.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	p.wantEnd()
	return ack
}

// refuses checks that a user cannot connect with the client ID "till", regardless of the MQTT
// version and the session options.
func (g *guardedNode) refuses(user string) {
	g.t.Helper()
	g.refusesLogin("till", wire.RefusedAuthorized, cleanStart, asUser(user))
	g.refusesLogin("till", wire.RefusedAuthorized, keepSession, asUser(user))
	for _, ways := range [][]func(*wire.Connect){{mqtt5(0)}, {mqtt5(1)}, {mqtt5(1), cleanStart}} {
		g.refusesLogin("till", wire.NotAuthorized, append(ways, asUser(user))...)
	}
}

// failover causes a failover and waits until the new master has loaded the sessions.
func (g *guardedNode) failover() {
	g.Failover()
	login(g.t, g.address, "other", asUser("root"))
}

// stored counts the subscriptions and queues that hold messages for the client "till".
func (g *guardedNode) stored() int {
	return durables(g.Node, "till") + durables(g.Node, "$share/g") + len(slices.DeleteFunc(g.Broker.Destinations(), func(d master.DestinationStats) bool {
		return d.Destination.Kind != message.Queue
	}))
}

// TestSessionOwner checks that a user who may not read a session's topics cannot change the
// session, before or after a failover.
func TestSessionOwner(t *testing.T) {
	for name, c := range map[string]struct {
		options   Options
		qos       byte
		filter    string
		ownerless bool
	}{
		"durable":       {qos: 1, filter: "sales/#"},
		"QoS 0":         {qos: 0, filter: "sales/#"},
		"shared":        {qos: 1, filter: "$share/g/sales/#"},
		"virtual topic": {qos: 1, filter: "sales/x", options: Options{VirtualTopics: true}},
		"no owner":      {qos: 1, filter: "sales/#", ownerless: true},
	} {
		solo.Run(t, name, func(t *testing.T) {
			g := serveGuarded(t, c.options)
			g.visit("ann", 7200, c.qos, c.filter)
			if c.ownerless { // a stored session can lack an owner
				asClient(t.Context(), g.Broker, Options{}.withDefaults(), "", asBroker, func(c *connection) {
					owners := g.Broker.Noted("owner ")["till"]
					_ = c.awaitResult(func(done func(error)) { c.bc.Forget("till", owners, done) })
				})
			}
			sender, _ := login(t, g.address, "sender", asUser("root"))
			sender.publish("sales/x", "order")
			g.refuses("eve")
			g.failover()
			g.refuses("eve")
			sweepAfter(t, g.Broker, c.options, time.Hour)
			device, ack := login(t, g.address, "till", mqtt5(7200), asUser("ann"))
			if !ack.Present {
				t.Fatal("the session has ended")
			}
			if c.qos > 0 {
				device.receive("sales/x", "order")
			}
		})
	}
}

// TestSessionChangesOwner checks that a user who may read a session's topics can resume the
// session, and then owns it.
func TestSessionChangesOwner(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g := serveGuarded(t, Options{})
		g.visit("ann", 60, 1, "sales/#")
		g.setGroupsOfAnn("none")
		if !g.visit("ann", 60, 1).Present {
			t.Fatal("the owner cannot resume the session without the permission to read")
		}
		if !g.visit("bob", 60, 1).Present {
			t.Fatal("a user who may read the topics cannot resume the session")
		}
		g.failover()
		g.refuses("ann")
	})
}

// TestExpiryHasCurrentPermissions checks that the expiry of a session deletes only the
// subscriptions that the session's owner may delete at that time.
func TestExpiryHasCurrentPermissions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, o := range []Options{{}, {VirtualTopics: true}} {
			for groups, kept := range map[string]int{"sales": 0, "none": 1, "": 1} {
				g := serveGuarded(t, o)
				g.visit("ann", 60, 1, "sales/x")
				g.failover()
				g.setGroupsOfAnn(groups)
				sweepAfter(t, g.Broker, o, time.Hour)
				if got := g.stored(); got != kept {
					t.Errorf("virtual topics %t, groups %q: %d subscriptions are kept, want %d", o.VirtualTopics, groups, got, kept)
				}
				o := o
				o.Abandoned = time.Minute
				if sweepAfter(t, g.Broker, o, time.Hour); g.stored() != 0 {
					t.Errorf("virtual topics %t, groups %q: offlineDurableSubscriberTimeout does not delete the session", o.VirtualTopics, groups)
				}
			}
		}
	})
}

// TestWillHasCurrentPermissions checks that a will is published only if its user may still write to
// the topic.
func TestWillHasCurrentPermissions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for groups, published := range map[string]bool{"sales": true, "none": false, "": false} {
			g := serveGuarded(t, Options{})
			watcher, _ := login(t, g.address, "watcher", asUser("root"))
			watcher.subscribe(1, "sales/#")
			device, _ := login(t, g.address, "till", mqtt5(7200), asUser("ann"), func(c *wire.Connect) {
				c.Will = &wire.Publish{Topic: "sales/will", QoS: 1, Payload: []byte("gone"), Properties: (&wire.Properties{WillDelay: 3600}).Set(wire.WillDelay)}
			})
			device.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Code: 4}) // reason code 4 requests the will
			device.wantEnd()
			g.refuses("eve") // eve's connection would cancel the will or publish it early
			g.setGroupsOfAnn(groups)
			next, _ := login(t, g.address, "till", asUser("bob")) // a clean start publishes the will first
			next.publish("sales/x", "next")
			if published {
				watcher.receive("sales/will", "gone")
			}
			watcher.receive("sales/x", "next")
		}
	})
}

// TestSessionOwnerOnOtherProtocols checks that a user cannot bypass the ownership of an MQTT
// session by connecting with another protocol.
func TestSessionOwnerOnOtherProtocols(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g := serveGuarded(t, Options{})
		connect := func(user string) (broker.FullConn, error) {
			return g.Broker.Connect(broker.ConnInfo{Protocol: "stomp", ClientID: "till", User: user, Password: "pw"}, solo.Idle{})
		}
		g.visit("ann", 60, 1, "sales/#")
		if _, err := connect("eve"); broker.KindOf(err) != broker.KindSecurity {
			t.Errorf("a user without permissions uses the client id: %v", err)
		}
		c, err := connect("bob")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Topic, Name: "sales.x"}, DurableName: "AT_LEAST_ONCE:sales/x"})
		if broker.KindOf(err) != broker.KindSecurity {
			t.Errorf("another user adds a subscription to the session: %v", err)
		}
	})
}

// TestSharedSubscriptionNotes checks that the stored state (broker notes) of a shared subscription
// cannot be changed by a refused SUBSCRIBE, or by a client whose ID equals the subscription's
// filter.
func TestSharedSubscriptionNotes(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g := serveGuarded(t, Options{})
		eve, _ := login(t, g.address, "eve", mqtt5(0), asUser("eve"))
		if code := eve.subscribe(1, "$share/g/sales/#")[0]; code != wire.NotAuthorized {
			t.Fatalf("SUBACK %s", code)
		}
		eve.sync()
		if notes := g.Broker.Noted(""); len(notes) > 0 {
			t.Errorf("a refused subscription left notes: %q", notes)
		}
		c := &wire.Connect{Version: wire.V311, ClientID: "$share/g/sales/#", Clean: true}
		asUser("eve")(c)
		p := dial(t, g.address, c.Version)
		p.send(c)
		if code := want[*wire.Connack](p).Code; code != wire.RefusedIdentifier {
			t.Errorf("a client id that names a shared subscription: code %s", code)
		}
	})
}

// Publishers and subscribers without the admin permission keep their topic after a failover.
func TestUsersWithoutAdminAcrossFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		users := access.NewUsers()
		users.Add("root", "pw", "admins,devices")
		users.Add("door", "pw", "devices")
		users.Add("panel", "pw", "viewers")
		guard := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
			{Kind: access.Topic, Pattern: ">", Read: []string{"admins", "viewers"}, Write: []string{"devices"}, Admin: []string{"admins"}}}}}
		n, address := serve(t, master.Config{Access: func() *access.Guard { return guard }}, Options{})
		if err := n.Broker.Create(t.Context(), topicNamed("home.door")); err != nil {
			t.Fatal(err)
		}
		sub, _ := login(t, address, "sub", keepSession, asUser("root"))
		sub.subscribe(1, "home/#")
		panel, _ := login(t, address, "panel", keepSession, asUser("panel"))
		panel.subscribe(0, "home/door")
		for _, text := range []string{"before", "after"} {
			door, _ := login(t, address, "door", asUser("door"))
			door.publish("home/door", text)
			n.Failover()
		}
		root, _ := login(t, address, "root", asUser("root"))
		panel, _ = login(t, address, "panel", keepSession, asUser("panel"))
		panel.sync()
		root.publish("home/door", "end")
		panel.receive("home/door", "end")
		sub, _ = login(t, address, "sub", keepSession, asUser("root"))
		for _, text := range []string{"before", "after", "end"} {
			sub.receive("home/door", text)
		}
	})
}

// The client id of a new session may already have a subscription of another protocol and another user.
func TestSessionLocksNobodyOut(t *testing.T) {
	for _, group := range []string{"", broker.SharedBy("till", true)} {
		solo.Run(t, "group "+group, func(t *testing.T) {
			g := serveGuarded(t, Options{})
			subscribe := func(user, name, topic string) error {
				c, err := g.Broker.Connect(broker.ConnInfo{ClientID: "till", User: user, Password: "pw"}, solo.Idle{})
				if err != nil {
					return err
				}
				defer synctest.Wait()
				defer c.Close()
				_, err = c.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Topic, Name: topic}, DurableName: name, Group: group})
				return err
			}
			first := subscribe("ann", "orders", "sales.x")
			g.visit("root", 7200, 1, "secret")
			if err := errors.Join(first, subscribe("ann", "orders", "sales.x"), subscribe("ann", "orders", "sales.y")); err != nil {
				t.Error(err)
			}
			if subscribe("eve", "orders", "sales.y") == nil || group == "" && subscribe("ann", "AT_LEAST_ONCE:secret", "sales.x") == nil {
				t.Error("a user has got the subscription of another")
			}
			g.refuses("ann")
		})
	}
	solo.Run(t, "reserved", func(t *testing.T) {
		g := serveGuarded(t, Options{})
		for _, lasts := range []bool{false, true} {
			g.refusesLogin(broker.SharedBy("", lasts), wire.InvalidClientID, mqtt5(7200), asUser("eve"))
		}
	})
}

func (g *guardedNode) refusesLogin(client string, code wire.Code, changes ...func(*wire.Connect)) {
	g.t.Helper()
	c := &wire.Connect{Version: wire.V311, ClientID: client}
	for _, change := range changes {
		change(c)
	}
	p := dial(g.t, g.address, c.Version)
	defer p.Close()
	p.send(c)
	if got := want[*wire.Connack](p).Code; got != code {
		g.t.Fatalf("CONNECT of %s: code %s, want %s", client, got, code)
	}
}

func TestSubscriptionResumesWhenItsPermissionReturns(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g := serveGuarded(t, Options{})
		g.visit("ann", 3600, 1, "sales/a")
		g.setGroupsOfAnn("none")
		device, _ := login(t, g.address, "till", mqtt5(3600), asUser("ann"))
		sender, _ := login(t, g.address, "sender", asUser("bob"))
		sender.publish("sales/a", "1")
		time.Sleep(2 * permissionCheck)
		device.sync()
		g.setGroupsOfAnn("sales")
		want[*wire.Disconnect](device)
		device, _ = login(t, g.address, "till", mqtt5(3600), asUser("ann"))
		device.receive("sales/a", "1")
	})
}

func TestRefusedDeletionKeepsTheMemberOfASharedSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g := serveGuarded(t, Options{})
		g.visit("ann", 3600, 1, "$share/g/sales/a")
		g.setGroupsOfAnn("none")
		device, _ := login(t, g.address, "till", mqtt5(3600), asUser("ann"), func(c *wire.Connect) { c.Clean = true })
		device.disconnect()
		g.setGroupsOfAnn("sales")
		sender, _ := login(t, g.address, "sender", asUser("bob"))
		sender.publish("sales/a", "1")
		device, _ = login(t, g.address, "till", mqtt5(3600), asUser("ann"))
		device.receive("sales/a", "1")
	})
}

// Without a matching virtual topic, the broker takes the name of the session's queue for a pattern.
func TestSessionCreatesNoQueueWithoutAdmin(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		users := access.NewUsers()
		users.Add("door", "pw", "devices")
		guard := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{{Kind: access.Queue, Pattern: "Consumer.>", Read: []string{"devices"}}}}}
		cfg := master.Config{Access: func() *access.Guard { return guard }, NoAdvisories: true}
		cfg.Virtual.Topics = []policy.VirtualTopic{{Name: "Orders.>", Prefix: "Consumer.*.*."}}
		n, address := serve(t, cfg, Options{VirtualTopics: true})
		p, _ := login(t, address, "till", keepSession, asUser("door"))
		p.subscribe(1, "#")
		for _, d := range n.Broker.Destinations() {
			if d.Destination.Kind == message.Queue {
				t.Errorf("the user has created %s", d.Destination)
			}
		}
	})
}

// A user who may write only to queues must not reach the subscriber of a topic.
func TestDefaultStrategyIgnoresQueues(t *testing.T) {
	guard, both := guardWith("sales"), []string{"sales", "none"}
	guard.Permissions.Entries = append(guard.Permissions.Entries, access.Entry{Kind: access.Queue, Pattern: ">", Read: both, Write: both, Admin: both})
	inCluster(t, "", master.Config{Access: func() *access.Guard { return guard }}, func(c *cluster) {
		ann := c.login(c.a, "till", keepSession, asUser("ann"))
		ann.subscribe(1, "sales/x")
		ann.Close()
		synctest.Wait()
		eve, err := c.Broker.Connect(broker.ConnInfo{User: "eve", Password: "pw"}, solo.Idle{})
		if err != nil {
			c.t.Fatal(err)
		}
		defer eve.Close()
		queue := strategy{virtual: true}.target("till", "sales/x", 1, true).from
		if _, err := c.Broker.Post(c.t.Context(), &message.Message{Destination: queue, Persistent: true}); err != nil {
			c.t.Fatal(err)
		}
		synctest.Wait()
		c.login(c.a, "till", keepSession, asUser("ann")).quietFor(time.Second)
		c.login(c.a, "till", asUser("ann"))
		if len(eve.QueuesWith(queue.Name)) == 0 {
			c.t.Error("a clean session has deleted the queue")
		}
	})
}

// An imported session can have several durable subscriptions for one filter.
func TestUnsubscribeCoversAllSubscriptionsOfAFilter(t *testing.T) {
	for name, code := range map[string]wire.Code{"allowed": wire.Success, "refused": wire.NotAuthorized} {
		var guard atomic.Pointer[access.Guard]
		guard.Store(guardWith("sales"))
		inCluster(t, name, master.Config{Access: guard.Load}, func(c *cluster) {
			ann, err := c.Broker.Connect(broker.ConnInfo{ClientID: "till", User: "ann", Password: "pw", Protocol: "mqtt"}, solo.Idle{})
			for qos := 1; qos <= 2 && err == nil; qos++ {
				_, err = ann.Subscribe(broker.Spec{Destination: topicNamed("sales.x"), DurableName: qosNames[qos] + ":sales/x"})
			}
			if err != nil {
				c.t.Fatal(err)
			}
			ann.Close()
			c.login(c.a, "till", mqtt5(60), asUser("ann")).Close()
			if synctest.Wait(); code.Failed() {
				guard.Store(guardWith("none"))
				c.Broker.AccessChanged()
			}
			c.virtual = true
			device := c.login(c.a, "till", mqtt5(60), asUser("ann"))
			device.send(&wire.Unsubscribe{ID: 1, Filters: []string{"sales/x"}})
			if got, left := want[*wire.Suback](device).Codes[0], durables(c.Node, "till"); got != code || code.Failed() != (left > 0) {
				c.t.Errorf("UNSUBACK has code %s, and %d subscriptions are left", got, left)
			}
		})
	}
}

// An imported session has no owner. A user without permissions must not end it, not even by setting an
// expiry that the next login applies.
func TestImportedBacklogSurvivesAnotherUser(t *testing.T) {
	guard := guardWith("sales")
	for name, virtual := range map[string]bool{"durable": false, "queue": true} {
		for when, early := range map[string]bool{" before the import": true, " after the import": false} {
			inCluster(t, name+when, master.Config{Access: func() *access.Guard { return guard }}, func(c *cluster) {
				visit := func(changes ...func(*wire.Connect)) bool {
					p := c.begin(c.a, "till", append(changes, asUser("eve"))...)
					defer synctest.Wait()
					defer p.Close()
					accepted := want[*wire.Connack](p).Code == wire.Accepted
					if accepted {
						p.quietFor(time.Second)
					}
					return accepted
				}
				if early {
					visit(mqtt5(60))
				}
				root, err := c.Broker.Connect(broker.ConnInfo{ClientID: "till", User: "root", Password: "pw"}, solo.Idle{})
				if to := (strategy{virtual}).target("till", "sales/x", 1, true); err == nil {
					_, err = root.Subscribe(broker.Spec{Destination: to.from, DurableName: to.durable})
				}
				if err != nil {
					c.t.Fatal(err)
				}
				root.Close()
				c.virtual = virtual
				c.login(c.a, "sender", asUser("root")).publish("sales/x", "order")
				for _, c.virtual = range []bool{false, true} {
					if visit(mqtt5(0), cleanStart); visit(mqtt5(1)) && !early {
						c.t.Error("the user has taken the session")
					}
				}
				time.Sleep(2 * time.Second)
				c.virtual = virtual
				c.login(c.a, "till", keepSession, asUser("ann")).receive("sales/x", "order")
			})
		}
	}
}

// A migration omits the subscriptions with QoS 0, so the client must not take its session for complete.
func TestImportedSessionIsNotReportedAsPresent(t *testing.T) {
	inCluster(t, "durable", master.Config{}, func(c *cluster) {
		mover, err := c.Broker.Connect(broker.ConnInfo{ClientID: "till"}, solo.Idle{})
		if to := (strategy{}).target("till", "sales/x", 1, true); err == nil {
			_, err = mover.Subscribe(broker.Spec{Destination: to.from, DurableName: to.durable})
		}
		if err != nil {
			c.t.Fatal(err)
		}
		mover.Close()
		for _, present := range []bool{false, true} {
			c.login(c.a, "sender").publish("sales/x", "order")
			p := c.begin(c.a, "till", keepSession)
			if got := want[*wire.Connack](p).Present; got != present {
				c.t.Errorf("Session Present is %v, want %v", got, present)
			}
			p.receive("sales/x", "order")
			p.Close()
			synctest.Wait()
		}
	})
}

// A subscription to a topic that the session's user may not read would lock that user out.
func TestImportedSessionGainsNoSubscriptionOfAnotherUser(t *testing.T) {
	for name, virtual := range map[string]bool{"subscriptions": false, "queues": true} {
		t.Run(name, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				g, guard, none := serveGuarded(t, Options{VirtualTopics: virtual}), guardWith("sales"), []string{"none"}
				guard.Permissions.Entries = append(guard.Permissions.Entries, access.Entry{Kind: access.Topic, Pattern: "eve", Read: none, Admin: none})
				g.guard.Store(guard)
				guard.Permissions.Entries = append(guard.Permissions.Entries, access.Entry{Kind: access.Queue, Pattern: "Consumer.*.VirtualTopic.eve.>", Read: none, Admin: none},
					access.Entry{Kind: access.Topic, Pattern: "VirtualTopic.eve.>", Read: none})
				for i, s := range [][2]string{{"root", "sales/x"}, {"bob", "sales/y"}, {"eve", "eve"}, {"eve", "eve"}, {"eve", "eve/#"}} {
					c, err := g.Broker.Connect(broker.ConnInfo{ClientID: "till", User: s[0], Password: "pw"}, solo.Idle{})
					if err != nil {
						t.Fatal(err)
					}
					to := strategy{virtual: virtual != (i == 3)}.target("till", s[1], 1, true)
					if _, err := c.Subscribe(broker.Spec{Destination: to.from, DurableName: to.durable}); (err != nil) != (s[0] == "eve") {
						t.Errorf("the subscription of %s has the error %v", s[0], err)
					}
					c.Close()
					synctest.Wait()
				}
				g.visit("ann", 60, 1)
			})
		})
	}
}

// Holding the client id would lock the owner out, whatever stores the session's messages.
func TestClientIDOfEveryKindOfSessionIsProtected(t *testing.T) {
	for filter, o := range map[string]Options{"sales/x": {}, "sales/y": {VirtualTopics: true}, "$share/g/sales/x": {}} {
		t.Run(filter, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				g := serveGuarded(t, o)
				g.visit("ann", 60, 1, filter)
				for _, user := range []string{"eve", "bob"} {
					synctest.Wait()
					c, err := g.Broker.Connect(broker.ConnInfo{ClientID: "till", User: user, Password: "pw"}, solo.Idle{})
					if (err != nil) != (user == "eve") {
						t.Errorf("the login of %s has the error %v", user, err)
					}
					if err == nil {
						c.Close()
					}
				}
			})
		})
	}
}

// An eviction must not turn a permitted message into one that MQTT 3 confirms and drops.
func TestMessageToAnEvictedTopicIsNotConfirmed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		g, guard := &guardedNode{t: t}, guardWith("sales")
		guard.Permissions.Entries = append(guard.Permissions.Entries, access.Entry{Kind: access.Topic, Pattern: "in.>", Write: []string{"none"}})
		g.guard.Store(guard)
		g.Node, g.address = serve(t, master.Config{Access: g.guard.Load, NoAdvisories: true, Limits: master.Limits{Quotas: &limits.Quotas{UnusedTopics: 8}}}, Options{})
		root, _ := login(t, g.address, "root", asUser("root"))
		root.publish("in/t", "creates the topic")
		root.publish("in/will", "creates the topic")
		device, _ := login(t, g.address, "device", asUser("eve"), withWill(wire.Publish{Topic: "in/will", QoS: 1, Payload: []byte("gone")}))
		for i := range 32 {
			root.publish(fmt.Sprint("sales/", i), "displaces the topic")
		}
		device.send(&wire.Publish{Topic: "in/t"})
		device.ping() // QoS 0 has not ended the connection
		for qos := byte(1); qos <= 2; qos++ {
			p, _ := login(t, g.address, fmt.Sprint("device", qos), asUser("eve"))
			root.publish("in/used", "creates the topic")
			p.send(&wire.Publish{Topic: "in/used", QoS: 1, ID: 1, Retain: true, Payload: []byte("waits for the log")}, &wire.Publish{Topic: "in/t", QoS: qos, ID: 2})
			if id := p.wantAck(wire.TypePuback); id != 1 {
				t.Errorf("message %d is confirmed", id)
			}
			p.wantEnd()
		}
		root.subscribe(0, "+/will")
		device.Close()
		root.receive("in/will", "gone")
		synctest.Wait()
		for i := range 32 {
			root.publish(fmt.Sprint("sales/", i), "displaces the topic of the published will")
		}
		late, _ := login(t, g.address, "device", asUser("eve"))
		late.send(&wire.Publish{Topic: "in/will", QoS: 1, ID: 1})
		late.wantEnd()
	})
}

// A login is replaced after it has set its delayed will, and before the log has the owner of its session.
func TestOwnWillDoesNotLockItsUserOut(t *testing.T) {
	g := guardWith("sales")
	g.Permissions.Entries = append(g.Permissions.Entries, access.Entry{Kind: access.Topic, Pattern: "status", Write: []string{"sales"}, Admin: []string{"sales"}})
	inCluster(t, "master", master.Config{Access: func() *access.Guard { return g }}, func(c *cluster) {
		c.login(nil, "loader", asUser("ann")).disconnect()
		bc, err := c.Broker.Connect(broker.ConnInfo{ID: "first", ClientID: "till", User: "ann", Password: "pw"}, new(connection))
		if err != nil {
			c.t.Fatal(err)
		}
		if err := bc.SetWill(&broker.Will{Message: &message.Message{ID: "will", Destination: topicNamed("status")}, Delay: time.Minute}, false); err != nil {
			c.t.Fatal(err)
		}
		bc.Close()
		if ack := want[*wire.Connack](c.begin(nil, "till", mqtt5(60), asUser("bob"))); ack.Code != wire.NotAuthorized {
			c.t.Errorf("another user gets the code %s", ack.Code)
		}
		c.login(nil, "till", mqtt5(60), asUser("ann"))
	})
}
