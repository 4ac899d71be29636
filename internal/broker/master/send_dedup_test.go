package master

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

var duplicateKeys = map[string]broker.Producer{"sequence": {Name: "p", Sequence: 1}, "id": {ID: "order-1"}}

func sendFrom(t *testing.T, o *client, p broker.Producer, tx broker.Tx) {
	t.Helper()
	err := wait(t, func(done func(error)) {
		if err := o.c.Send(p, persistent(queueNamed("t.q"), "x"), tx, done); err != nil {
			done(err)
		}
	})
	if err == nil && tx != nil {
		err = wait(t, tx.Commit)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Duplicate detection compares a message only with earlier messages of the same user. This also
// holds in a transaction and after a failover.
func TestDuplicatesOfEachUser(t *testing.T) {
	for name, p := range duplicateKeys {
		r := newRig(t, withPermissions)
		sendFrom(t, r.loginAgain("wa"), p, nil)
		sendFrom(t, r.loginAgain("w"), p, nil)
		root := r.loginAgain("root")
		tx, err := root.c.Begin()
		r.must(err)
		sendFrom(t, root, p, tx)
		r.failover()
		for _, user := range []string{"wa", "w", "root"} {
			sendFrom(t, r.loginAgain(user), p, nil)
		}
		r.quiet()
		if n := r.depth(queueNamed("t.q")); n != 3 {
			t.Errorf("%s: the queue has %d messages of 3 users", name, n)
		}
	}
}

// The store can have messages without their user. A resend of such a message is still
// detected as a duplicate.
func TestDuplicateOfMessageWithoutUser(t *testing.T) {
	for name, p := range duplicateKeys {
		r := newRig(t, withPermissions)
		earlier := &client{t: t, c: r.b.current().internalConn("")}
		sendFrom(t, earlier, p, nil)
		earlier.c.Close()
		r.failover()
		o := r.loginAgain("w")
		sendFrom(t, o, p, nil)
		sendFrom(t, o, broker.Producer{Name: "p", Sequence: store.ProducerWindow}, nil)
		r.quiet()
		if n := r.depth(queueNamed("t.q")); n != 2 {
			t.Errorf("%s: the queue has %d messages, want 2", name, n)
		}
	}
}

// A user with only the write permission cannot pose as a bridge and thereby cause a real bridge's
// message to be dropped as a duplicate.
func TestForwardedKeysAreSharedByPrivilegedUsersOnly(t *testing.T) {
	for name, p := range duplicateKeys {
		p.Forwarded = true
		r := newRig(t, withPermissions)
		sendFrom(t, r.loginAgain("root"), broker.Producer{}, nil) // creates the queue
		for _, user := range []string{"w", "w", "wa", "rw", "root"} {
			sendFrom(t, r.loginAgain(user), p, nil)
		}
		r.quiet()
		if n := r.depth(queueNamed("t.q")); n != 3 {
			t.Errorf("%s: the queue has %d messages, want the first, one of the writer and one of the bridges", name, n)
		}
	}
}

func TestForwardedNonPersistentMessageArrivesOnce(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	forward := func(bodies ...string) {
		o := r.connect("")
		for i, body := range bodies {
			done := make(chan error, 1)
			err := o.c.Send(broker.Producer{Name: "p", Sequence: uint64(i + 1), Forwarded: true}, volatileMessage(q, body), nil, func(err error) { done <- err })
			if err == nil {
				err = <-done
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	forward("1")
	forward("1", "2")
	r.transfer()
	forward("1", "2", "3")
	o := r.connect("")
	o.subscribe(broker.Spec{Destination: q})
	o.expect("1", "2", "3")
	o.nothing(r)
}

// ActiveMQ forwards a copy for each overlapping subscription, and another for a later retroactive one.
func TestForwardedTopicMessageReachesEachSubscriberOnce(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Audit = true })}
	})
	topic := topicNamed("a.x")
	bridge, exact, wide, late := r.connect(""), r.connect(""), r.connect(""), r.connect("")
	copies, selecting := int32(0), r.connect("")
	forward := func(sequence uint64, body string) {
		copies++
		r.must(wait(t, func(done func(error)) {
			r.must(bridge.c.Send(broker.Producer{Name: "p", Sequence: sequence, Forwarded: true}, persistent(topic, body).With("copy", copies), nil, done))
		}))
	}
	exact.subscribe(broker.Spec{Destination: topic})
	wide.subscribe(broker.Spec{Destination: topicNamed("a.>")})
	selecting.subscribe(broker.Spec{Destination: topic, Selector: "copy = 2"})
	forward(1, "1")
	forward(1, "1")
	selecting.expect("1")
	late.subscribe(broker.Spec{Destination: topic})
	forward(1, "1")
	forward(2, "2")
	for _, o := range []*client{exact, wide, late} {
		o.expect("1", "2")
		o.nothing(r)
	}
}

// A user cannot suppress the messages of a forbidden queue by naming it as an origin.
func TestOriginNeedsPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	for first, shared := range map[string]bool{"t.other": true, "forbidden": false} {
		p := broker.Producer{Name: "p", Sequence: 1, Forwarded: true}.MovedFrom(queueNamed(first))
		if r.loginAgain("rw").local().separate(&p, volatileMessage(queueNamed("t.q"), "")); p.Name == "p" != shared {
			t.Errorf("a message from %s has the key %q", first, p.Name)
		}
	}
}

// A bridge's resend is dropped, but another sender's message is not.
func TestForwardedDuplicateIsPerSender(t *testing.T) {
	type send struct {
		sender string
		resent bool
	}
	for name, c := range map[string]struct {
		sends []send
		want  int
	}{
		"one sender":     {[]send{{"ann", false}, {"ann", true}}, 1},
		"no sender":      {[]send{{"", false}, {"", true}}, 1},
		"two senders":    {[]send{{"ann", false}, {"bob", true}}, 2},
		"unknown sender": {[]send{{"", false}, {"ann", true}}, 2},
	} {
		for key, p := range duplicateKeys {
			for _, user := range []string{"root", "w"} {
				r, q := newRig(t, withPermissions), queueNamed("t.q")
				sendFrom(t, r.loginAgain("root"), broker.Producer{}, nil) // creates the queue
				for _, s := range c.sends {
					m := persistent(q, "x")
					m.Wire, p.Forwarded = &message.Wire{Sender: s.sender, Resent: s.resent}, true
					r.must(wait(t, func(done func(error)) { r.must(r.loginAgain(user).c.Send(p, m, nil, done)) }))
				}
				r.quiet()
				if n := int(r.depth(q)) - 1; n != c.want {
					t.Errorf("%s, by %s, as %s: %d messages arrived, want %d", name, key, user, n, c.want)
				}
			}
		}
	}
}

// Two routes can report different senders for one topic message. Neither copy may suppress the other,
// so the second one is flagged, even by another master.
func TestRedundantRoutesFlagTheSecondCopy(t *testing.T) {
	type route struct{ user, sender string }
	routes := []route{{"root", "ann"}, {"root", "bob"}, {"root", ""}, {"w", "ann"}, {"w", ""}}
	for _, failover := range []bool{false, true} {
		r, topic := newRig(t, withPermissions), message.Destination{Kind: message.Topic, Name: "t.news"}
		for round := range 2 {
			if failover && round == 1 {
				r.failover()
			}
			o := r.loginAgain("root")
			o.subscribe(broker.Spec{Destination: topic})
			if failover && round == 0 { // makes the messages logged
				d := &client{t: t, got: make(chan *broker.Delivery, 100), closed: make(chan error, 1)}
				var err error
				d.c, err = r.b.Connect(broker.ConnInfo{User: "root", Password: "pw", ClientID: "c"}, d)
				r.must(err)
				d.subscribe(broker.Spec{Destination: topic, DurableName: "d"})
			}
			for i := range routes {
				via := routes[(i+round)%len(routes)]
				for _, p := range []broker.Producer{{Name: "p", Sequence: uint64(i + 1)}, {ID: strconv.Itoa(i)}} {
					m := persistent(topic, "x")
					m.Wire, p.Forwarded = &message.Wire{Sender: via.sender}, true
					r.must(wait(t, func(done func(error)) { r.must(r.loginAgain(via.user).c.Send(p, m, nil, done)) }))
					if got := o.expect("x")[0].Redelivered; got != (round == 1) {
						t.Errorf("failover %v, copy %d of %+v by %v: redelivered is %v", failover, round+1, p, via, got)
					}
				}
			}
		}
	}
}

// The copy that a subscriber receives second has the flag, whichever copy the broker has accepted first.
func TestOvertakenCopyIsFlagged(t *testing.T) {
	topic := topicNamed("news")
	forward := func(r *rig, via *client, sender string) {
		m := persistent(topic, "x")
		m.Wire = &message.Wire{Sender: sender}
		if err := via.c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, m, nil, nil); err != nil {
			r.t.Error(err)
		}
	}
	check := func(t *testing.T, o *client) {
		if got := o.expect("x", "x"); !got[1].Redelivered {
			t.Errorf("the copies have the flags %v and %v", got[0].Redelivered, got[1].Redelivered)
		}
	}
	for name, closed := range map[string]bool{"behind an earlier request": false, "on a connection that closes": true} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			o, slow, fast := r.connect(""), r.connect(""), r.connect("")
			o.subscribe(broker.Spec{Destination: topic})
			slow.sends(queueNamed("q"), 1, 1)
			resume := r.log.pause()
			r.must(slow.c.Send(broker.Producer{}, persistent(queueNamed("q"), "earlier"), nil, nil))
			forward(r, slow, "ann")
			go forward(r, fast, "ann")
			if synctest.Wait(); closed {
				go fast.c.Close()
				synctest.Wait()
			}
			resume()
			check(t, o)
		})
	}
	simulate(t, "blocked by flow control", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
			c.Virtual.Composites = []policy.Composite{{Destination: topic, Forward: []policy.Forward{{Destination: queueNamed("full")}}}}
		})
		o, slow, fast := r.connect(""), r.connect(""), r.connect("")
		o.subscribe(broker.Spec{Destination: topic})
		slow.sends(queueNamed("full"), 1, 1)
		go forward(r, slow, "ann")
		synctest.Wait()
		other := persistent(topicNamed("other"), "x") // another route, which avoids the full queue
		other.Wire = &message.Wire{Sender: "bob"}
		o.subscribe(broker.Spec{Destination: other.Destination})
		r.must(fast.c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, other, nil, nil))
		synctest.Wait()
		fast.subscribe(broker.Spec{Destination: queueNamed("full")})
		ack(t, fast.expect("1")[0], false)
		check(t, o)
	})
}

// A message without a log entry is remembered, also across a planned transfer.
func TestResendOfUnloggedMessage(t *testing.T) {
	for name, p := range duplicateKeys {
		simulate(t, name, func(t *testing.T) {
			r, q := newRig(t, nil), queueNamed("q")
			send := func(p broker.Producer, body string, inTx bool) {
				o := r.connect("")
				var tx broker.Tx
				if inTx {
					tx, _ = o.c.Begin()
				}
				err := wait(t, func(done func(error)) {
					if err := o.c.Send(p, volatileMessage(q, body), tx, done); err != nil {
						done(err)
					}
				})
				if err == nil && inTx {
					err = wait(t, tx.Commit)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			send(p, "first", false)
			send(p, "resent", false)
			r.transfer()
			send(p, "resent in a transaction", true)
			if n := len(r.b.current().duplicates.forwarded.order); n != 0 {
				t.Errorf("the clients have taken %d keys of the bridges", n)
			}
			p.New = true
			send(p, "new", false)
			o := r.connect("")
			o.subscribe(broker.Spec{Destination: q})
			o.expect("first", "new")
			o.nothing(r)
		})
	}
}

// A queue message is dropped only if it has arrived before with the same number of hops. Another copy is flagged.
func TestQueueMessageWithMoreHopsIsFlagged(t *testing.T) {
	for name, p := range duplicateKeys {
		simulate(t, name, func(t *testing.T) {
			r, q := newRig(t, nil), queueNamed("q")
			o := r.connect("")
			o.subscribe(broker.Spec{Destination: q})
			p.Forwarded = true
			for _, path := range []string{"[a]", "[a, b]", "[a, b]", "[a, c]", "[a, b, c]"} {
				m := persistent(q, path).With(message.BrokerPath, path)
				r.must(wait(t, func(done func(error)) { r.must(o.c.Send(p, m, nil, done)) }))
			}
			for i, d := range o.expect("[a]", "[a, b]", "[a, b, c]") {
				if d.Redelivered != (i > 0) {
					t.Errorf("copy %d: redelivered is %v", i+1, d.Redelivered)
				}
			}
			o.nothing(r)
		})
	}
}

// forwardOver sends a copy of one message that has passed the brokers in path.
func forwardOver(o *client, path string, m *message.Message, done func(error)) {
	if err := o.c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, m.With(message.BrokerPath, path), nil, done); err != nil {
		o.t.Error(err)
	}
}

// The first copy of a queue message has no flag at its source, and its resend can overtake it by another route.
func TestOvertakenQueueMessageIsFlagged(t *testing.T) {
	q := queueNamed("q")
	for _, paths := range [][2]string{{"[a, b]", "[a]"}, {"[a]", "[a, b]"}} {
		for _, resend := range []string{"stored", "in the log", "stored by another master"} {
			simulate(t, paths[0]+" "+resend, func(t *testing.T) {
				r, resume := newRig(t, nil), func() {}
				r.connect("").sends(q, 1, 1)
				if resend == "in the log" {
					resume = r.log.pause()
				}
				forwardOver(r.connect(""), paths[0], withWire(persistent(q, "resend"), message.Wire{Resent: true}), nil)
				if synctest.Wait(); resend == "stored by another master" {
					r.failover()
				}
				go forwardOver(r.connect(""), paths[1], persistent(q, "first"), nil)
				synctest.Wait()
				resume()
				synctest.Wait()
				o := r.connect("")
				o.subscribe(broker.Spec{Destination: q})
				if !o.expect("1", "resend", "first")[2].Redelivered {
					t.Error("the second copy has no flag")
				}
			})
		}
	}
}

// A subscriber receives one copy of a topic message. A bridge also receives each copy with fewer hops than all before.
func TestBridgeReceivesTopicMessageWithFewerHops(t *testing.T) {
	paths := []string{"[a, b, c]", "[a, b, c, d]", "[a, b]", "[a, c]", "[a, b, c]", "[a]", "[a]", "[a, b]"}
	for _, between := range []string{"nothing", "failover", "in the log"} {
		simulate(t, between, func(t *testing.T) {
			r, topic, resume := newRig(t, nil), topicNamed("t"), func() {}
			subscribe := func(name string) *client {
				o := r.connect(name)
				o.subscribe(broker.Spec{Destination: topic, DurableName: name})
				return o
			}
			subscribe("ann").c.Close()
			subscribe(bridgePrefix).c.Close()
			if between == "in the log" {
				resume = r.log.pause()
			}
			for _, path := range paths {
				go forwardOver(r.connect(""), path, withWire(persistent(topic, path), message.Wire{Resent: true}), nil)
				if synctest.Wait(); between == "failover" {
					r.failover()
				}
			}
			resume()
			synctest.Wait()
			ann, bridge := subscribe("ann"), subscribe(bridgePrefix)
			ann.expect("[a, b, c]")
			ann.nothing(r)
			bridge.expect("[a, b, c]", "[a, b]", "[a]")
			bridge.nothing(r)
		})
	}
}

// A copy without a subscriber suppresses no resend for one, and each queue and subscriber still gets a single copy.
func TestResendReachesReturnedSubscribers(t *testing.T) {
	for name, failover := range map[string]bool{"one master": false, "failover": true} {
		simulate(t, name, func(t *testing.T) {
			topic, other, q := topicNamed("t"), topicNamed("other"), queueNamed("q")
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []policy.Composite{{Destination: topic, Forward: []policy.Forward{{Destination: q}, {Destination: other}}}}
			})
			subscribe := func(name string, d message.Destination) *client {
				o := r.connect(name)
				o.subscribe(broker.Spec{Destination: d, DurableName: name})
				return o
			}
			forward := func(path, text string, resent bool) {
				forwardOver(r.connect(""), path, withWire(persistent(topic, text), message.Wire{Resent: resent}), nil)
				synctest.Wait()
			}
			expect := func(o *client, texts ...string) {
				t.Helper()
				o.expect(texts...)
				o.nothing(r)
			}
			subscribe(bridgePrefix, topic).c.Close()
			subscribe("bob", other).c.Close()
			forward("[a, b]", "first", false)
			forward("[a, c]", "equal route", false)
			if forward("[a, c, d]", "longer route", true); failover {
				r.failover()
			}
			live := subscribe("", topic)
			forward("[a, b]", "2", true)
			forward("[a, b]", "3", true)
			if expect(live, "2"); failover {
				r.failover()
			}
			ann := subscribe("ann", topic)
			forward("[a, b]", "4", true)
			forward("[a, b]", "5", true)
			expect(ann, "4")
			expect(subscribe(bridgePrefix, topic), "first", "2", "3", "4")
			expect(subscribe("bob", other), "first")
			expect(subscribe("", q), "first")
		})
	}
}

// A bridge takes a message to a wildcard for an orphan unless one subscriber covers the whole wildcard.
func TestResendToAWildcardPassesAPartialSubscriber(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		for _, name := range []string{"t.a", "t.>"} {
			o := r.connect(name)
			o.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: name})
			forwardOver(r.connect(""), "[a]", persistent(topicNamed("t.*"), name), nil)
			o.expect(name)
		}
	})
}

// A new master finds the stored copy of a queue message, whichever user has forwarded that copy.
func TestOvertakenQueueMessageOfAnotherLoginIsFlagged(t *testing.T) {
	for name, p := range duplicateKeys {
		simulate(t, name, func(t *testing.T) {
			r, q := newRig(t, withPermissions), queueNamed("t.q")
			forward := func(user string, m *message.Message) {
				p.Forwarded = true
				r.must(wait(t, func(done func(error)) { r.must(r.loginAgain(user).c.Send(p, m, nil, done)) }))
			}
			sendFrom(t, r.loginAgain("root"), broker.Producer{}, nil) // creates the queue
			forward("w", withWire(persistent(q, "resend"), message.Wire{Resent: true}))
			r.failover()
			forward("wa", persistent(q, "first").With(message.BrokerPath, "[a, b]"))
			o := r.loginAgain("root")
			o.subscribe(broker.Spec{Destination: q})
			if !o.expect("x", "resend", "first")[2].Redelivered {
				t.Error("the second copy has no flag")
			}
		})
	}
}

// A copy from another route needs no space if it is dropped. A transaction does not drop it.
func TestDroppedCopyPassesFullQueue(t *testing.T) {
	simulate(t, "composite topic", func(t *testing.T) {
		topic, full := topicNamed("t"), queueNamed("full")
		r := newRig(t, func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
			c.Virtual.Composites = []policy.Composite{{Destination: topic, Forward: []policy.Forward{{Destination: full}}}}
		})
		for _, path := range []string{"[a, b]", "[a, b, c]", "[a]"} {
			confirmed := make(chan error, 1)
			go forwardOver(r.connect(""), path, persistent(topic, path), func(err error) { confirmed <- err })
			if synctest.Wait(); len(confirmed) == 0 || <-confirmed != nil {
				t.Fatalf("the copy from %s is not confirmed", path)
			}
		}
		o := r.connect("")
		tx, err := o.c.Begin()
		r.must(err)
		r.must(o.c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, persistent(topic, "x"), tx, nil))
		go tx.Commit(func(error) {})
		if synctest.Wait(); r.depth(full) != 1 {
			t.Errorf("the queue has %d messages", r.depth(full))
		}
	})
}

// Each spelling of a list is another destination whose refusal the connection remembers.
func TestRefusalsOfABridgeAreBounded(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Limits.SendTimeout = -1
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
	})
	o := r.connect("")
	o.send(persistent(queueNamed("full"), "1"), nil)
	for i := 0; len(o.closed) == 0; i++ {
		if i > maxRefusedBytes/refusalOverhead {
			t.Fatal("the connection is still open")
		}
		wantKind(t, o.c.Send(broker.Producer{Forwarded: true}, persistent(queueNamed("full,"+strings.Repeat(" ", i)+"full"), "2"), nil, nil), broker.KindResourceLimit)
	}
}
