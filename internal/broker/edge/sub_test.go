package edge_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// The tests of this file check how a new master restores the subscriptions of an edge.

func TestExclusiveConsumerKeepsItsRank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		standby, owner := k.connect(k.a, ""), k.connect(k.b, "")
		owner.subscribe(broker.Spec{Destination: q, Exclusive: true})
		k.Crash()
		standby.subscribe(broker.Spec{Destination: q, Exclusive: true})
		for range 3 {
			k.Crash()
			owner.expectOnly(q)
		}
	})
}

func TestDurableSubscriptionIsReopenedBeforeACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, spec := k.connect(k.a, "id"), broker.Spec{Destination: topic("t"), DurableName: "d"}
		s := c.subscribe(spec)
		c.send(nil, stored(q, "first"))
		k.Hold(true, false)
		c.post(stored(q, "delays the answer"), nil)
		closed := start(s.Close)
		c.subscribe(spec)
		k.Crash()
		check(t, await(t, closed))
		c.expectOnly(topic("t"))
	})
}

// The edge has missed the end of a consumer. Its resume must not undo what happened to the subscription since.
func TestResumeKeepsAReplacedSubscription(t *testing.T) {
	for name, end := range map[string]func(*client, *broker.Delivery){
		"closed consumer":   func(_ *client, d *broker.Delivery) { startAck(d, nil); d.Sub.Close(nil) },
		"closed connection": func(c *client, _ *broker.Delivery) { c.Conn.Close() },
		"taken over":        func(*client, *broker.Delivery) {},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
			old, spec := k.connect(k.a, "id"), broker.Spec{Destination: topic("old"), DurableName: "d"}
			old.subscribe(spec)
			old.send(nil, stored(topic("old"), "first"))
			d := old.expect("first")[0]
			k.a.LoseAnswers()
			end(old, d)
			synctest.Wait()
			c, err := dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
			check(t, err)
			spec.Destination = topic("new")
			c.subscribe(spec)
			c.send(nil, stored(topic("new"), "confirmed"))
			k.Crash()

			c, err = dial(t, k.Broker, broker.ConnInfo{ClientID: "id", Steal: true})
			check(t, err)
			c.subscribe(spec)
			c.expectOnly(topic("new"), "confirmed")
		})
	}
}

// A queue or subscription that a resume created again would collect the topic's messages without a consumer.
func TestResumeKeepsADeletion(t *testing.T) {
	to, group := topic("VirtualTopic.t"), broker.SharedBy("", true)
	for name, spec := range map[string]broker.Spec{
		"queue":        {Destination: queue("Consumer.a.VirtualTopic.t")},
		"subscription": {Destination: to, DurableName: "d", Group: group},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, other := k.connect(k.a, "c"), k.connect(k.b, "other")
			s := c.subscribe(spec)
			c.send(nil, stored(to, "m"))
			d := c.expect("m")[0]
			k.a.LoseAnswers()
			acked := startAck(d, nil)
			s.Close(nil)
			synctest.Wait()
			if spec.Group == "" {
				check(t, finish(t, func(done func(error)) { other.Delete(spec.Destination, done) }))
			} else {
				check(t, finish(t, func(done func(error)) { other.RemoveDurable(group, "d", done) }))
			}
			k.Crash()
			check(t, await(t, acked))
			c.send(nil, stored(to, "unwanted"))
			c.subscribe(spec)
			c.expectOnly(to)
		})
	}
}

func TestGeneratedSubscriptionIDsStayUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, ids := k.connect(k.a, ""), map[string]bool{}
		open := func() broker.Subscription {
			s := c.consume("q")
			if ids[s.ID()] {
				t.Fatalf("two subscriptions have the ID %s", s.ID())
			}
			ids[s.ID()] = true
			return s
		}
		first, second := open(), open()
		k.Crash()
		check(t, errors.Join(finish(t, first.Close), finish(t, second.Close)))
		open()
		k.Crash()
		open()
	})
}

func TestEarlyDeliveriesAreDroppedInAResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "m"))
		k.a.LoseRequests()
		subscribed := newOutcome()
		go func() {
			_, err := c.Subscribe(broker.Spec{Destination: q})
			subscribed <- err
		}()
		until(t, "the subscription is requested", func() bool { n, _ := k.a.Unanswered(); return n == 1 })
		edge.DeliverEarly(c.Conn, 1, broker.MaxUnwritten/2)
		k.Crash()
		check(t, await(t, subscribed))
		c.expectOnly(q, "m")
	})
}

func TestClosedConsumerTakesNothingInAResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "acknowledged"), stored(q, "returned"), stored(q, "next"), stored(q, "last"))
		s := c.subscribe(broker.Spec{Destination: q, Prefetch: 2})
		got := c.expect("acknowledged", "returned")
		s.SetPrefetch(1)
		k.Hold(true, false)
		acked := startAck(got[0], nil)
		s.Close(nil)
		next := c.subscribe(broker.Spec{Destination: q, Pull: true})
		k.EndTerm()
		next.SetPrefetch(10)
		k.BeginTerm()
		k.OpenGate()
		check(t, await(t, acked))
		c.expectOnly(q, "returned", "next", "last")
	})
}

// Consumers on two edges share the scans of a deep queue. Each receives its messages once and in
// order, although the master changes while they are in the middle of the queue.
func TestSelectorsOnEdgesAcrossMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth, step = 1200, 20
		k := newCluster(t, withPolicy(func(p *policy.Policy) { p.WindowMessages = 20 }))
		sender, sent := k.connect(k.a, ""), newOutcome()
		for n := range depth {
			check(t, sender.Send(broker.Producer{}, stored(q, numbered(n)).With("n", int32(n)), nil, sent.done))
			if n%100 == 99 {
				for range 100 {
					check(t, await(t, sent))
				}
			}
		}
		consumers := []*client{k.connect(k.a, ""), k.connect(k.b, ""), k.connect(k.b, "")}
		for i, c := range consumers {
			c.subscribe(broker.Spec{Destination: q, Selector: fmt.Sprintf("n %% %d = %d", step, i), Prefetch: 1 + 2*i})
		}
		changes := map[int]func(){depth / 3: k.Crash, 2 * depth / 3: k.Transfer}
		for n := 0; n < depth; n += step {
			if change := changes[n]; change != nil {
				synctest.Wait()
				change()
			}
			for i, c := range consumers {
				c.ack(nil, c.expect(numbered(n+i))...)
			}
		}
		synctest.Wait()
		for _, c := range consumers {
			if c.alive(); len(c.got) > 0 {
				t.Errorf("%s is delivered again", (<-c.got).Message.ID)
			}
		}
		until(t, "only unselected messages are pending", k.has("q", depth-3*depth/step))
	})
}

// The detached subscription fills the limit, and the user may no longer create temporary destinations.
func TestReturningClientNeedsNoNewAllowance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		users, all := access.NewUsers(), []string{"all"}
		users.Add("ann", "pw", "all")
		permit := func(admin []string) {
			guard.Store(&access.Guard{Login: users, Permissions: &access.Permissions{
				Default: &access.Entry{Read: all, Write: all, Admin: all}, Temp: &access.Entry{Read: all, Write: all, Admin: admin}}})
		}
		permit(all)
		k := newCluster(t, master.Config{Access: guard.Load, Limits: master.Limits{Quotas: &limits.Quotas{WildcardMatches: 1}}})
		connect := func() *client {
			c, err := dial(t, k.Broker, broker.ConnInfo{ID: "ID:c", Resumes: true, User: "ann", Password: "pw"})
			check(t, err)
			c.subscribe(broker.Spec{ID: "s", Destination: topic("t.>")})
			_, err = c.TempDestination(message.TempQueue, "ID:c:1")
			check(t, err)
			return c
		}
		c := connect()
		for i := range limits.TopicsPerMatch {
			c.send(nil, stored(topic(fmt.Sprint("t.", i)), fmt.Sprint(i)))
		}
		c.PrepareDisconnect(t.Context())
		c.Conn.Close()
		synctest.Wait()
		permit(nil)
		k.Transfer()
		c = connect()
		c.expect("0")
		if _, err := c.TempDestination(message.TempQueue, "ID:c:2"); broker.KindOf(err) != broker.KindSecurity {
			t.Errorf("a new temporary queue gets %v", err)
		}
	})
}

// A client that returns after a planned disconnect uses the id of its detached subscription for another topic.
func TestTwoSubscriptionsWithOneID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, info := newCluster(t, master.Config{}), broker.ConnInfo{ID: "ID:c", Resumes: true}
		c, err := dial(t, k.a, info)
		check(t, err)
		c.subscribe(broker.Spec{ID: "s", Destination: topic("old")})
		edge.ExpectReconnect(c.Conn)
		c.Conn.Close()
		c, err = dial(t, k.a, info)
		check(t, err)
		s := c.subscribe(broker.Spec{ID: "s", Destination: topic("t"), Pull: true})
		c.send(nil, stored(topic("t"), "confirmed"))
		k.Transfer()
		check(t, s.Flow(1, -1, nil))
		c.expect("confirmed")
	})
}

// The master fails before it has logged the last acknowledgement of a closed consumer. The next consumer is already open.
func TestClosingDurableConsumerBesideItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, spec := newCluster(t, master.Config{}), broker.Spec{Destination: topic("t"), DurableName: "d"}
		c := k.connect(k.a, "c")
		old := c.subscribe(spec)
		c.send(nil, stored(topic("t"), "acknowledged"))
		d := c.expect("acknowledged")[0]
		k.Hold(true, false)
		acknowledged := start(func(done func(error)) { old.Ack(d, false, nil, done) })
		old.Close(nil)
		c.subscribe(spec)
		k.Crash()
		check(t, await(t, acknowledged))
		c.send(nil, stored(topic("t"), "next"))
		c.expect("next")
	})
}

// The acknowledgement and the close of a consumer wait behind a send, and its temporary queue is already deleted.
func TestClosingConsumerOfADeletedTemporaryQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		s := c.subscribe(broker.Spec{Destination: temp})
		c.send(nil, stored(q, "first"), volatile(temp, "reply"))
		d := c.expect("reply")[0]
		k.Hold(true, false)
		sent := c.post(stored(q, "second"), nil)
		s.Ack(d, false, nil, nil)
		s.Close(nil)
		check(t, c.DeleteTemp(temp))
		k.Crash()
		check(t, await(t, sent))
		c.alive()
	})
}

func TestReloadNamesTheWildcardConsumerOfAnEdge(t *testing.T) {
	k := newCluster(t, master.Config{})
	rules := master.Rules{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{{Name: "O.>", Prefix: "C.*."}}}}
	c := k.connect(k.a, "billing")
	s := c.consume("C.a.O.>")
	if err := k.Broker.Reload(rules); err == nil || !strings.Contains(err.Error(), `client "billing" on queue "C.a.O.>"`) {
		t.Fatalf("the reload returned %v", err)
	}
	check(t, finish(t, s.Close))
	check(t, k.Broker.Reload(rules))
	c.consume("C.a.O.>")
	c.send(nil, stored(topic("O.x"), "m"))
	c.expect("m")
}
