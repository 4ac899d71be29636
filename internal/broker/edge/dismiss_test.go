package edge_test

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestHeldRequestsPrecedeADismissal(t *testing.T) {
	for reason, prepare := range map[string]func(*cluster, *client){
		"a network bridge":  func(*cluster, *client) {},
		"a queue browser":   func(_ *cluster, c *client) { c.subscribe(broker.Spec{Destination: queue("other"), Browser: true}) },
		"an XA transaction": func(_ *cluster, c *client) { c.send(c.branch(), stored(q, "rolled back")) },
		"the outcome of a request is unknown": func(k *cluster, c *client) {
			k.a.LoseRequests()
			c.RollbackBranch(branchID, func(error) {})
		},
	} {
		simulate(t, reason, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			var info broker.ConnInfo
			if reason == "a network bridge" {
				info.Via = "[east]"
			}
			c, err := dial(t, k.a, info)
			check(t, err)
			c.send(nil, stored(q, "acknowledged"))
			c.consume("q")
			d := c.expect("acknowledged")[0]
			prepare(k, c)
			k.EndTerm()
			startAck(d, nil)
			c.post(volatile(q, "1"), nil)
			c.post(stored(q, "2"), nil)
			k.BeginTerm()
			k.OpenGate()
			c.closedBecause(reason)
			synctest.Wait()
			next := k.connect(k.b, "")
			next.consume("q")
			next.expectOnly(q, "1", "2")
		})
	}
}

func TestOpenBranchIsRollbackOnlyAtTheNextMaster(t *testing.T) {
	for name, reused := range map[string]bool{"new id": false, "id of a committed branch": true} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, manager := k.connect(k.a, ""), k.connect(k.b, "")
			if reused {
				c.send(c.branch(), stored(q, "committed"))
				check(t, finish(t, c.prepare))
				check(t, finish(t, func(done func(error)) { c.CommitBranch(branchID, false, done) }))
			}
			c.send(c.branch(), stored(q, "lost"))
			k.Transfer()
			synctest.Wait()
			if _, err := manager.Branch(branchID, false); !errors.Is(err, broker.ErrTorn) {
				t.Errorf("joining the branch returned %v", err)
			}
		})
	}
}

func TestLostBacklogDisconnectsItsOwner(t *testing.T) {
	for name, lose := range map[string]func(*cluster){"crash": (*cluster).Crash, "handover limit": (*cluster).Transfer} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{Limits: master.Limits{Handover: 10_000}})
			owner, subscriber, other := k.connect(k.a, ""), k.connect(k.a, ""), k.connect(k.a, "")
			temp, err := owner.TempDestination(message.TempQueue, "")
			check(t, err)
			subscriber.subscribe(broker.Spec{Destination: topic("t"), Prefetch: 1})
			other.subscribe(broker.Spec{Destination: topic("ActiveMQ.Advisory.TempQueue")})
			other.send(nil, stored(temp, "small"), stored(topic("t"), "small"))
			k.Transfer()
			synctest.Wait()
			owner.alive()
			subscriber.alive()
			other.send(nil, padded(stored(temp, "large")), padded(stored(topic("t"), "large")))
			lose(k)
			owner.closedBecause("of a temporary queue were lost")
			subscriber.closedBecause("of a subscription were lost")
			other.alive()
		})
	}
}

func TestCrashDisconnectsOnlyTheRecipientsOfPersistentMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		sender, err := dial(t, k.Broker, broker.ConnInfo{})
		check(t, err)
		subscriber := func(name string) *client {
			c := k.connect(k.a, "")
			c.subscribe(broker.Spec{Destination: topic(name), Pull: true})
			return c
		}
		first, spared, owner := subscriber("t.a"), subscriber("other"), k.connect(k.a, "")
		sender.send(nil, stored(topic("t.a"), "1"))
		second := subscriber("t.>")
		temp, err := owner.TempDestination(message.TempQueue, "")
		check(t, err)
		sparedTemp, err := spared.TempDestination(message.TempQueue, "")
		check(t, err)
		k.a.LoseAnswers() // only the log informs the edge
		tx := sender.begin()
		sender.send(tx, stored(topic("t.a"), "2"), stored(temp, "3"), volatile(sparedTemp, "4"), volatile(topic("other"), "5"))
		check(t, finish(t, tx.Commit))
		k.Crash()
		for _, c := range []*client{first, second, owner} {
			c.closedBecause("were lost")
		}
		synctest.Wait()
		spared.alive()
	})
}

func TestCrashReportsTheLossOfAnIndirectMessage(t *testing.T) {
	to := topic("ActiveMQ.DLQ.Queue.q")
	for name, run := range map[string]func(c *client, subscribe func()){
		"dead letter": func(c *client, subscribe func()) {
			subscribe()
			c.send(nil, stored(q, "1"))
			sub := c.consume("q")
			d := c.expect("1")[0]
			check(c.t, finish(c.t, func(done func(error)) { sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Rejected}, nil, done) }))
		},
		"retroactive": func(c *client, subscribe func()) {
			c.send(nil, stored(to, "1"))
			subscribe()
		},
		"retained": func(c *client, subscribe func()) {
			c.send(nil, stored(to, "1").With("ActiveMQ.Retain", true))
			c.send(nil, volatile(to, "2")) // displaces it from the buffer
			subscribe()
		},
		"XA commit": func(c *client, subscribe func()) {
			c.send(c.branch(), stored(to, "1"))
			check(c.t, finish(c.t, c.prepare))
			subscribe()
			check(c.t, finish(c.t, func(done func(error)) { c.CommitBranch(branchID, false, done) }))
		},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.Recovery = policy.DeadLetterIndividual, true, policy.RecoverLast
			}))
			sender, subscriber, spared := k.connect(k.b, ""), k.connect(k.a, ""), k.connect(k.a, "")
			sender.send(nil, volatile(topic("other"), "0"))
			spared.subscribe(broker.Spec{Destination: topic("other"), Pull: true, Retroactive: true})
			run(sender, func() {
				subscriber.subscribe(broker.Spec{Destination: to, Pull: true, Retroactive: true})
				k.a.LoseAnswers()
			})
			k.Crash()
			subscriber.closedBecause("were lost")
			synctest.Wait()
			spared.alive()
		})
	}
}

func TestPreparedSendsReachVolatileTargetsAtALaterMaster(t *testing.T) {
	for _, crash := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			sender, err := dial(t, k.b, broker.ConnInfo{ID: "own", ClientID: "sender"})
			check(t, err)
			owner, late := k.connect(k.a, ""), k.connect(k.a, "")
			temp, err := owner.TempDestination(message.TempQueue, "")
			check(t, err)
			owner.subscribe(broker.Spec{Destination: temp})
			durable := k.connect(k.b, "durable")
			only := durable.subscribe(broker.Spec{Destination: topic("t.stored"), DurableName: "s"})
			sent := []*message.Message{padded(stored(topic("t.a"), "own:1")), stored(topic("t.stored"), "own:2"), volatile(topic("t.a"), "own:3")}
			sender.send(sender.branch(), append(sent, volatile(temp, "reply"))...)
			check(t, finish(t, func(done func(error)) {
				check(t, durable.SendTo(only, stored(topic("t.stored"), "imported"), 0, durable.branch(), done))
			}))
			check(t, finish(t, sender.prepare))
			late.subscribe(broker.Spec{Destination: topic("t.>")})
			sender.subscribe(broker.Spec{Destination: topic("t.>"), NoLocal: true})
			if k.Transfer(); crash {
				k.Crash()
			}
			check(t, finish(t, func(done func(error)) { owner.CommitBranch(branchID, false, done) }))
			owner.expectOnly(temp, "reply")
			durable.expect("own:2", "imported")
			for _, m := range sent {
				d := await(t, late.got)
				if d.Message.ID != m.ID || string(d.Message.Body) != string(m.Body) {
					t.Errorf("received %s with %d bytes, want %s", d.Message.ID, len(d.Message.Body), m.ID)
				}
				d.Written()
			}
			if synctest.Wait(); len(sender.got)+len(late.got)+len(durable.got) > 0 {
				t.Errorf("further deliveries: %d with noLocal, %d non-durable, %d durable", len(sender.got), len(late.got), len(durable.got))
			}
			k.Crash()
			late.closedBecause("were lost")
		})
	}
}

// The consumer makes progress, but a message is waiting for it at every check.
func TestMessagesInFlightAreNoBacklog(t *testing.T) {
	for _, kind := range []string{"topic", "temporary queue"} {
		simulate(t, kind, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, err := dial(t, k.Broker, broker.ConnInfo{})
			check(t, err)
			to := topic("t")
			if kind != "topic" {
				to, err = c.TempDestination(message.TempQueue, "")
				check(t, err)
			}
			c.subscribe(broker.Spec{Destination: to, Prefetch: 1})
			c.send(nil, volatile(to, "1"), volatile(to, "2"))
			watch := k.Broker.WatchHandover()
			for _, id := range []string{"1", "2"} {
				synctest.Wait()
				if _, complete := watch(); complete {
					t.Fatalf("message %s is not counted as a backlog", id)
				}
				c.send(nil, volatile(to, "after "+id))
				check(t, await(t, startAck(c.expect(id)[0], nil)))
			}
			synctest.Wait()
			_, idle := k.Broker.HandoverSize()
			if _, complete := watch(); idle || !complete {
				t.Errorf("a single check gives %v, and the watch %v", idle, complete)
			}
		})
	}
}

func TestNothingHidesABacklog(t *testing.T) {
	for _, by := range []string{"later messages", "another queue", "a waiting delivery"} {
		simulate(t, by, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c, err := dial(t, k.Broker, broker.ConnInfo{Polls: by == "a waiting delivery"})
			check(t, err)
			to, err := c.TempDestination(message.TempQueue, "")
			check(t, err)
			spec := broker.Spec{Destination: to, Prefetch: 1}
			switch by {
			case "later messages":
				spec.Selector = "later"
			case "another queue":
				spec.Destination, to = queue("q,topic://t"), topic("t")
				c.send(nil, stored(queue("q"), "held"))
			}
			c.subscribe(spec)
			synctest.Wait()
			c.send(nil, volatile(to, "backlog"))
			synctest.Wait()
			watch := k.Broker.WatchHandover()
			if watch(); spec.Selector != "" {
				c.send(nil, volatile(to, "later").With("later", true))
				check(t, await(t, startAck(c.expect("later")[0], nil)))
			}
			synctest.Wait()
			if _, complete := watch(); complete {
				t.Error("a transfer would discard the backlog")
			}
		})
	}
}

func TestReplayedTransactionDoesNotRepeatARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		tx := c.begin()
		c.send(tx, removeAllJobs())
		c.send(nil, delayed("later", time.Hour))
		k.Crash()
		check(t, finish(t, tx.Commit))
		if n := k.Broker.Usage().Jobs; n != 1 {
			t.Errorf("%d messages are scheduled, want 1", n)
		}
	})
}

func TestTransferReportsWhatItCannotPassOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.subscribe(broker.Spec{Destination: topic("t")})
		c.consume("q")
		c.send(nil, volatile(q, "acknowledged"), stored(inQueue, "held"))
		tx := c.branch()
		c.ack(tx, c.expect("acknowledged")...)
		c.send(tx, stored(topic("t"), "published"), stored(topic("unused"), "no recipient"), stored(outQueue, "stored"))
		check(t, finish(t, c.prepare))
		if _, complete := k.Broker.HandoverSize(); complete {
			t.Error("the broker does not predict the loss of the acknowledged message")
		}
		slow, err := dial(t, k.Broker, broker.ConnInfo{ClientID: "slow", Resumes: true})
		check(t, err)
		slow.consume("in")
		slow.expect("held")
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		slow.PrepareDisconnect(t.Context())
		slow.Conn.Close()
		report, err := k.Broker.HandOver(t.Context())
		check(t, err)
		if report.Discarded != 1 || !strings.HasSuffix(report.Unacknowledged, "of client slow on queue://in (1)") {
			t.Errorf("the report is %+v", report)
		}
	})
}

var departingQueue = message.Destination{Kind: message.Queue, Name: "orders"}

// A departingClient is a client of an edge.
type departingClient struct {
	Conn
	t          *testing.T
	deliveries chan *broker.Delivery
}

func (c *departingClient) Deliver(d *broker.Delivery) { c.deliveries <- d }
func (c *departingClient) Close(error)                {}
func (c *departingClient) Depart(error)               {}

func connectDeparting(t *testing.T, e *solo.Edge, info broker.ConnInfo) *departingClient {
	c := &departingClient{t: t, deliveries: make(chan *broker.Delivery, 10)}
	var err error
	if c.Conn, err = e.Connect(info, c); err != nil {
		t.Errorf("connect: %v", err)
	}
	return c
}

func (c *departingClient) subscribe(to message.Destination, priority int) {
	c.t.Helper()
	if _, err := c.Subscribe(broker.Spec{Destination: to, Priority: priority}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *departingClient) do(request func(done func(error))) {
	c.t.Helper()
	outcome := make(chan error, 1)
	request(func(err error) { outcome <- err })
	if err := <-outcome; err != nil {
		c.t.Fatal(err)
	}
}

func (c *departingClient) send(to message.Destination, id string) {
	c.t.Helper()
	c.do(func(done func(error)) {
		if err := c.Send(broker.Producer{}, &message.Message{ID: id, Destination: to, Persistent: true}, nil, done); err != nil {
			done(err)
		}
	})
}

func (c *departingClient) expect(id string) *broker.Delivery {
	c.t.Helper()
	select {
	case d := <-c.deliveries:
		if d.Message.ID != id {
			c.t.Fatalf("received %s, want %s", d.Message.ID, id)
		}
		return d
	case <-time.After(time.Minute):
		c.t.Fatalf("%s was not delivered", id)
		return nil
	}
}

// A departing client gets time to acknowledge, and receives no further queue message, also from a new
// master and on a new subscription. A subscription that ends with the connection still delivers.
func TestPrepareDisconnectStopsDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		departing, staying := connectDeparting(t, n.AddEdge("a"), broker.ConnInfo{}), connectDeparting(t, n.AddEdge("b"), broker.ConnInfo{})
		news := message.Destination{Kind: message.Topic, Name: "news"}
		departing.subscribe(departingQueue, 1)
		departing.subscribe(news, 0)
		staying.subscribe(departingQueue, 0)
		staying.send(departingQueue, "held")
		held := departing.expect("held")

		began := time.Now()
		departing.PrepareDisconnect(t.Context())
		if waited := time.Since(began); waited < 500*time.Millisecond {
			t.Errorf("waited only %v for the acknowledgement", waited)
		}
		departing.subscribe(departingQueue, 1)
		for _, id := range []string{"before the crash", "after the crash"} {
			staying.send(departingQueue, id)
			staying.expect(id)
			staying.send(news, "news "+id)
			departing.expect("news " + id)
			n.Crash()
		}
		departing.do(func(done func(error)) { held.Sub.Ack(held, false, nil, done) })
	})
}

// The next connection of a departing client waits at the master, so that the last requests of the
// previous connection take effect first.
func TestLoginWaitsForDepartingConnection(t *testing.T) {
	for name, info := range map[string]broker.ConnInfo{"connection id": {ID: "c1", Resumes: true}, "client id": {ClientID: "app"}} {
		simulate(t, name, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			a, b := n.AddEdge("a"), n.AddEdge("b")
			old, consumer := connectDeparting(t, a, info), connectDeparting(t, b, broker.ConnInfo{})
			consumer.subscribe(departingQueue, 0)
			old.PrepareDisconnect(t.Context())
			next := make(chan *departingClient, 1)
			go func() { next <- connectDeparting(t, b, info) }()
			if synctest.Wait(); len(next) > 0 {
				t.Error("the login has ended before the previous connection")
			}
			old.send(departingQueue, "last")
			old.Conn.Close()
			if c := <-next; c.Conn != nil {
				c.send(departingQueue, "first")
				consumer.expect("last")
				consumer.expect("first")
			}
		})
	}
}

// A non-persistent message of the next connection does not overtake a send that is not yet committed.
func TestLoginWaitsForLastSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		a, b, info := n.AddEdge("a"), n.AddEdge("b"), broker.ConnInfo{ClientID: "app"}
		old, consumer := connectDeparting(t, a, info), connectDeparting(t, b, broker.ConnInfo{})
		consumer.subscribe(departingQueue, 0)
		old.PrepareDisconnect(t.Context())
		n.Hold(true, false)
		check(t, old.Send(broker.Producer{}, &message.Message{ID: "last", Destination: departingQueue, Persistent: true}, nil, nil))
		go old.Conn.Close()
		go func() {
			if err := connectDeparting(t, b, info).Send(broker.Producer{}, &message.Message{ID: "first", Destination: departingQueue}, nil, nil); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		n.CommitHeld(n.Held())
		n.Hold(false, false)
		consumer.expect("last")
		consumer.expect("first")
	})
}

func TestUnreadableHandoverCountsAsAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, subscriber := k.connect(k.a, ""), k.connect(k.a, "")
		subscriber.subscribe(broker.Spec{Destination: topic("t"), Pull: true})
		c.send(nil, stored(topic("t"), "reported"), volatile(q, "lost"), stored(q, "kept"))
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		check(t, errorOf(k.Broker.HandOver(t.Context())))
		var damage store.Batch
		for _, q := range k.Store.Queues() {
			if q.Subscription != nil {
				damage.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte{0xff}})
			}
		}
		k.Store.Propose(&damage, func(store.Result, error) {})
		synctest.Wait()
		k.Crash()
		subscriber.closedBecause("were lost")
		c.consume("q")
		c.expectOnly(q, "kept")
	})
}

func TestEndedTermCannotChangeTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, err := dial(t, k.Broker, broker.ConnInfo{})
		check(t, err)
		c.send(nil, stored(q, "1"))
		c.consume("q")
		d := c.expect("1")[0]
		k.Crash()
		wantKind(t, await(t, startAck(d, nil)), broker.KindNotMaster)
		if n := k.pending("q"); n != 1 {
			t.Errorf("%d messages are pending, want 1", n)
		}
	})
}

// The handover discards one message of a subscription and passes on a persistent one, which the crash then loses.
func TestCrashReportsTheLossOfAPartialBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Limits: master.Limits{Handover: 4096}})
		info, spec := broker.ConnInfo{ID: "ID:c", Resumes: true}, broker.Spec{ID: "s", Destination: topic("t"), Pull: true}
		c, err := dial(t, k.a, info)
		check(t, err)
		c.subscribe(spec)
		tooLarge := volatile(topic("t"), "too large")
		tooLarge.Body = make([]byte, 8192)
		c.send(nil, stored(topic("t"), "confirmed"), tooLarge)
		edge.ExpectReconnect(c.Conn)
		c.Conn.Close()
		synctest.Wait() // a message that the shard counts later is passed on as growth
		k.Transfer()
		c, err = dial(t, k.b, info)
		check(t, err)
		if c.subscribe(spec); k.Broker.VolatileMessages() != 1 {
			t.Fatalf("the subscription has %d messages, want 1", k.Broker.VolatileMessages())
		}
		k.Crash()
		await(t, c.closed)
	})
}

// A client keeps its backlog if a transfer overlaps its return, or if its connection cannot be resumed.
func TestReturningClientKeepsItsBacklog(t *testing.T) {
	for _, name := range []string{"transfer during the return", "failed resume"} {
		simulate(t, name, func(t *testing.T) {
			k, info := newCluster(t, master.Config{}), broker.ConnInfo{ID: "ID:c", Resumes: true}
			open := func(kind message.Kind, c *client, name string) message.Destination {
				d, err := c.TempDestination(kind, name)
				check(t, err)
				return d
			}
			c, err := dial(t, k.a, info)
			check(t, err)
			spec := broker.Spec{ID: "s", Destination: open(message.TempTopic, c, "ID:c:1"), Pull: true}
			c.subscribe(spec)
			k.connect(k.b, "").send(nil, stored(spec.Destination, "reply"))
			if name == "failed resume" {
				deleted := open(message.TempQueue, c, "ID:c:2")
				c.subscribe(broker.Spec{Destination: deleted})
				check(t, c.ForceDeleteTemp(deleted))
				k.Transfer()
				await(t, c.closed)
			} else {
				c.PrepareDisconnect(t.Context())
			}
			c.Conn.Close()
			c, err = dial(t, k.b, info)
			check(t, err)
			open(message.TempTopic, c, "ID:c:1")
			k.Transfer()
			spec.Pull = false
			c.subscribe(spec)
			c.expect("reply")
		})
	}
}

func TestDrainedConsumerKeepsItsSelectorAfterAChangeOfMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "Consumer.A.VirtualTopic.T"
		v := policy.DefaultVirtualTopic()
		v.SelectorAware = true
		k := newCluster(t, master.Config{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{v}}})
		c := k.connect(k.a, "")
		c.subscribe(broker.Spec{Destination: queue(name), Selector: "JMSPriority = 0"})
		k.Transfer()
		c.PrepareDisconnect(t.Context())
		c.Conn.Close()
		synctest.Wait()
		k.connect(k.b, "").send(nil, stored(topic("VirtualTopic.T"), "m"))
		if synctest.Wait(); k.pending(name) != 1 {
			t.Error("the queue misses a message while its consumer reconnects")
		}
	})
}

func TestDrainedConsumerKeepsItsSharedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, spec := newCluster(t, master.Config{}), broker.Spec{Destination: topic("t"), DurableName: "s", Durable: true, Group: broker.SharedBy("", false), Pull: true}
		c := k.connect(k.a, "a")
		c.subscribe(spec)
		c.send(nil, stored(spec.Destination, "m"))
		c.PrepareDisconnect(t.Context())
		c.Conn.Close()
		time.Sleep(time.Minute)
		c, spec.Pull = k.connect(k.b, "b"), false
		c.subscribe(spec)
		c.expect("m")
	})
}

func TestAdoptedMessageKeepsItsBodyWithConsumedAdvisories(t *testing.T) {
	for _, next := range []string{"q", "ActiveMQ.DLQ"} {
		simulate(t, next, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.Advise.Consumed = true }))
			c, other, m := k.connect(k.a, ""), k.connect(k.b, ""), stored(q, "m")
			m.Body = []byte("body")
			c.consume("q")
			c.send(nil, m)
			d := c.expect("m")[0]
			k.Crash()
			if c.alive(); next != "q" {
				check(t, finish(t, func(done func(error)) { d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Rejected}, nil, done) }))
			}
			c.Conn.Close()
			other.consume(next)
			if got := await(t, other.got).Message.Body; string(got) != "body" {
				t.Errorf("the body is %q", got)
			}
		})
	}
}

func TestDrainSuspendsThePendingLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, withPolicy(func(p *policy.Policy) { p.PendingLimit = 1 }))
		info, spec := broker.ConnInfo{ID: "ID:c", Resumes: true}, broker.Spec{ID: "s", Destination: topic("t"), Prefetch: 10}
		c, err := dial(t, k.a, info)
		check(t, err)
		c.subscribe(spec)
		c.PrepareDisconnect(t.Context())
		k.connect(k.b, "").send(nil, stored(topic("t"), "1"), stored(topic("t"), "2"), stored(topic("t"), "3"))
		c.Conn.Close()
		synctest.Wait()
		c, err = dial(t, k.b, info)
		check(t, err)
		c.subscribe(spec)
		c.expect("1", "2", "3")
	})
}

// The master after a crash reports the lost backlogs, but passes on its own state before the edge has read that report.
func TestTransferDoesNotHideAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		requester, subscriber, unexposed := k.connect(k.a, ""), k.connect(k.a, ""), k.connect(k.a, "")
		replies, err := requester.TempDestination(message.TempQueue, "")
		check(t, err)
		subscriber.subscribe(broker.Spec{Destination: topic("t"), Pull: true})
		later := unexposed.subscribe(broker.Spec{Destination: topic("later"), Pull: true})
		k.connect(k.b, "").send(nil, stored(replies, "lost"), stored(topic("t"), "lost"))
		k.EndTerm()
		k.BeginTerm()
		synctest.Wait()
		k.a.LoseAnswers()
		k.OpenGate()
		k.Transfer()
		requester.closedBecause("were lost")
		subscriber.closedBecause("were lost")

		synctest.Wait()
		unexposed.send(nil, stored(topic("later"), "kept"))
		k.Transfer()
		later.SetPrefetch(1)
		unexposed.expect("kept")
		unexposed.alive()
	})
}

// The wait for a request writes to the log, so the node would take it for progress of the export.
func TestStuckRequestDoesNotPreventATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		release := make(chan struct{})
		k := newCluster(t, master.Config{Now: func() time.Time {
			if hangs.Load() && strings.Contains(string(debug.Stack()), "(*relayRequest).execute") {
				<-release // like a disk read that does not return
			}
			return time.Now()
		}})
		defer close(release)
		k.connect(k.a, "").send(nil, volatile(q, "kept"))
		hangs.Store(true)
		go func() { _, _ = dial(t, k.b, broker.ConnInfo{}) }() // the login fails at the end of the test
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer time.AfterFunc(timing.Timeout(time.Minute), cancel).Stop()
		if report, err := k.Broker.HandOver(ctx); err != nil || report.Messages != 1 {
			t.Errorf("the handover returned %+v, %v", report, err)
		}
	})
}
