package edge_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const largeBody = 64 << 10

func large(n int) *message.Message {
	m := stored(q, numbered(n))
	m.Body = make([]byte, largeBody)
	return m
}

// withFullQueue returns a client whose second send to q blocks.
func withFullQueue(t *testing.T) (*cluster, *client) {
	cfg := withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 })
	cfg.Limits.SendTimeout = 10 * patience
	k := newCluster(t, cfg)
	c := k.connect(k.a, "")
	c.send(nil, stored(q, "first"))
	return k, c
}

func TestAcknowledgementOvertakesABlockedSend(t *testing.T) {
	for name, change := range map[string]func(*cluster){"same master": func(*cluster) {}, "crash": (*cluster).Crash, "transfer": (*cluster).Transfer} {
		simulate(t, name, func(t *testing.T) {
			k, c := withFullQueue(t)
			c.consume("q")
			d := c.expect("first")
			second, third := c.post(stored(q, "second"), nil), c.post(stored(q, "third"), nil)
			c.TakenOver() // is answered when the send has blocked
			change(k)
			c.ack(nil, d...)
			check(t, await(t, second))
			c.ack(nil, c.expect("second")...)
			check(t, await(t, third))
			c.ack(nil, c.expect("third")...)
			eventually(t, func() error { return edge.CheckIdle(k.Broker, c.Conn) })
		})
	}
}

func TestLostSendWithoutAReplyIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cfg := withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 })
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		k, login := newCluster(t, cfg), broker.ConnInfo{ID: "failover", Resumes: true}
		c, err := dial(t, k.a, login)
		check(t, err)
		c.send(nil, stored(q, "first"))
		check(t, c.Send(broker.Producer{NoReply: true}, stored(q, "blocked"), nil, func(error) {}))
		synctest.Wait()
		_, err = dial(t, k.Broker, login)
		check(t, err)
		synctest.Wait()
		if n := strings.Count(log.String(), "Message refused"); n != 1 || k.a.Discarded() != 1 {
			t.Errorf("%d log lines and a count of %d report the send, want 1 each", n, k.a.Discarded())
		}
	})
}

func TestSendThatTimesOutDuringADisconnectIsCounted(t *testing.T) {
	for name, want := range map[string]int64{"connected": 0, "disconnecting": 1} {
		simulate(t, name, func(t *testing.T) {
			k, c := withFullQueue(t)
			check(t, c.Send(broker.Producer{}, stored(q, "blocked"), nil, nil))
			if want > 0 {
				c.PrepareDisconnect(t.Context())
			}
			time.Sleep(11 * patience)
			if n := k.a.Discarded(); n != want {
				t.Errorf("the edge has counted %d messages, want %d", n, want)
			}
		})
	}
}

func TestRequestWithoutAReplyWaitsAtTheNextMaster(t *testing.T) {
	for name, transacted := range map[string]bool{"send": false, "commit": true} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 }))
			c, result := k.connect(k.a, ""), make(chan error, 1)
			c.send(nil, stored(q, "first"))
			done := func(err error) { result <- err }
			if transacted {
				tx, err := c.Begin()
				check(t, err)
				c.send(tx, stored(q, "blocked"))
				tx.NoReply()
				tx.Commit(done)
			} else {
				check(t, c.Send(broker.Producer{NoReply: true}, stored(q, "blocked"), nil, done))
			}
			time.Sleep(time.Second)
			k.Transfer()
			if time.Sleep(11 * time.Minute); len(result) > 0 {
				t.Fatalf("the request has ended with %v", <-result)
			}
			check(t, k.Broker.Purge(t.Context(), q.Name))
			check(t, <-result)
		})
	}
}

// The route decides the delivery mode of a message whose sender has chosen none.
func TestDefaultModeFollowsTheRoute(t *testing.T) {
	for name, tt := range map[string]struct {
		to   message.Destination
		spec broker.Spec
		want bool
	}{
		"queue":                {q, broker.Spec{Destination: q}, true},
		"topic":                {topic("t"), broker.Spec{Destination: topic("t")}, false},
		"durable subscription": {topic("t"), broker.Spec{Destination: topic("t"), DurableName: "d"}, true},
		"list":                 {topic("t,queue://" + q.Name), broker.Spec{Destination: q}, true},
		"virtual topic":        {topic("VirtualTopic.t"), broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: "Consumer.a.VirtualTopic.t"}}, true},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "client")
			c.subscribe(tt.spec)
			check(t, c.Send(broker.Producer{DefaultMode: true}, stored(tt.to, "m"), nil, nil))
			if got := c.expect("m")[0].Message.Persistent; got != tt.want {
				t.Errorf("the message is persistent: %t", got)
			}
		})
	}
}

// An edge repeats its sends at the next master, so they need not enlarge a handover.
func TestHandoverHoldsRelayedSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Limits: master.Limits{Handover: 4 * largeBody}})
		c, m := k.connect(k.a, ""), large(0)
		m.Destination, m.Persistent = topic("t"), false
		for range 3 {
			c.subscribe(broker.Spec{Destination: m.Destination, Pull: true})
		}
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		c.send(nil, volatile(m.Destination, "fits"))
		sent := c.post(m, nil)
		if synctest.Wait(); k.Broker.VolatileMessages() != 3 {
			t.Errorf("the old master has %d messages, want 3", k.Broker.VolatileMessages())
		}
		k.Transfer()
		check(t, await(t, sent))
		if synctest.Wait(); k.Broker.VolatileMessages() != 6 {
			t.Errorf("the next master has %d messages, want 6", k.Broker.VolatileMessages())
		}
	})
}

// A prepare waits on the connection that began its branch. The handover must end that wait too.
func TestBlockedPrepareOfAnotherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, c := withFullQueue(t)
		c.send(nil, volatile(queue("other"), "confirmed"))
		tx, err := c.Branch(branchID, false)
		check(t, err)
		c.send(tx, stored(q, "blocked"))
		k.connect(k.b, "").Prepare(branchID, func(bool, error) {})
		synctest.Wait()
		began := time.Now()
		if k.Transfer(); k.pending("other") != 1 || time.Since(began) > time.Second {
			t.Errorf("%d messages are left after %v", k.pending("other"), time.Since(began))
		}
	})
}

// The transfer ends a blocked prepare, and with it the connection. The client returns to its temporary queue.
func TestBlockedPrepareKeepsTemporaryQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, other := withFullQueue(t)
		c, err := dial(t, k.a, broker.ConnInfo{ID: "ID:c", Resumes: true})
		check(t, err)
		temp, err := c.TempDestination(message.TempQueue, "ID:c:1")
		check(t, err)
		other.send(nil, stored(temp, "reply"))
		c.send(c.branch(), stored(q, "blocked"))
		c.prepare(func(error) {})
		synctest.Wait()
		k.Transfer()
		await(t, c.closed)
		c.Conn.Close()
		if time.Sleep(time.Second); k.Broker.VolatileMessages() != 1 {
			t.Error("the reply is lost")
		}
	})
}

func TestWillBehindABlockedSendSurvivesATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, watcher := withFullQueue(t)
		c := k.connect(k.a, "device")
		check(t, c.SetWill(&broker.Will{Message: stored(queue("status"), "offline")}, false))
		go c.post(stored(q, "blocked"), nil)
		synctest.Wait()
		c.Conn.Close()
		time.Sleep(time.Second)
		k.Transfer()
		time.Sleep(10 * time.Second)
		watcher.consume("status")
		watcher.expect("offline")
	})
}

// The next master dismisses these connections, which ends their subscriptions.
func TestBacklogOfADismissedConnectionPreventsATransfer(t *testing.T) {
	for name, prepare := range map[string]func(*client){
		"browser": func(c *client) { c.subscribe(broker.Spec{Destination: q, Browser: true, Pull: true}) },
		"branch":  func(c *client) { c.branch() },
		"closed consumer of a transaction": func(c *client) {
			c.send(nil, stored(q, "work"))
			sub := c.consume("q")
			c.ack(c.begin(), c.expect("work")...)
			check(c.t, finish(c.t, sub.Close))
		},
		"prepared acknowledgement": func(c *client) {
			c.send(nil, stored(q, "work"))
			c.consume("q")
			c.ack(c.branch(), c.expect("work")...)
			check(c.t, finish(c.t, c.prepare))
		},
	} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "")
			c.subscribe(broker.Spec{Destination: topic("t"), Pull: true})
			c.send(nil, stored(topic("t"), "m"))
			_, before := k.Broker.HandoverSize()
			prepare(c)
			if _, after := k.Broker.HandoverSize(); !before || after {
				t.Errorf("the handover is complete: %v before, %v afterwards", before, after)
			}
			k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
			report, err := k.Broker.HandOver(t.Context())
			if certain := name != "prepared acknowledgement"; err != nil || certain && report.Discarded != 1 {
				t.Errorf("a forced transfer reports %+v, %v", report, err)
			}
		})
	}
}

// A client that resends the refused message on its next connection must not find later messages
// ahead of it.
func TestNoSendOvertakesOneThatALimitRefused(t *testing.T) {
	for name, stops := range map[string]bool{"the protocol closes": true, "the protocol continues": false} {
		simulate(t, name, func(t *testing.T) {
			cfg := withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 })
			cfg.Limits.SendTimeout = time.Second
			k, other := newCluster(t, cfg), queue("other")
			c, err := dial(t, k.a, broker.ConnInfo{StopsAtLimit: stops})
			check(t, err)
			c.send(nil, stored(q, "first"), stored(other, "first"))
			consumer := k.connect(k.b, "")
			consumer.consume("other")
			consumer.ack(nil, consumer.expect("first")...)
			refused, later := c.post(stored(q, "refused"), nil), c.post(stored(other, "later"), nil)
			wantKind(t, await(t, refused), broker.KindResourceLimit)
			if err := await(t, later); (err != nil) != stops || (k.pending("other") == 0) != stops {
				t.Errorf("the later send has the outcome %v, and its queue has %d messages", err, k.pending("other"))
			}
		})
	}
}

// A bridge resends a refused message. The next master must not accept the one that the edge holds behind it.
func TestNoForwardedMessageOvertakesARefusedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 })
		cfg.Limits.SendTimeout = 100 * time.Millisecond
		k := newCluster(t, cfg)
		c, err := dial(t, k.a, broker.ConnInfo{Via: "other"})
		check(t, err)
		forward := func(text string) <-chan error {
			done := make(chan error, 1)
			check(t, c.Send(broker.Producer{Forwarded: true, Follows: true}, stored(q, text), nil, func(err error) { done <- err }))
			return done
		}
		check(t, await(t, forward("first")))
		refused := forward("refused")
		synctest.Wait()
		k.a.LoseRequests()
		later := forward("later")
		wantKind(t, await(t, refused), broker.KindResourceLimit)
		check(t, k.Broker.Purge(t.Context(), "q"))
		k.Crash()
		if err := await(t, later); err == nil || k.pending("q") != 0 {
			t.Errorf("the later send has the outcome %v, and the queue has %d messages", err, k.pending("q"))
		}
	})
}

func TestBlockedProducerHasAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, c := withFullQueue(t)
		n := 0
		for ; edge.FitsWindow(c.Conn, largeBody+1000) && n < 100; n++ {
			c.post(large(n), nil)
		}
		if _, bytes := k.a.Unanswered(); bytes > edge.LineWindow || n < 2 {
			t.Fatalf("the edge holds %d sends with %d bytes", n, bytes)
		}
		other := &client{Conn: c.Session(), t: t}
		other.send(nil, stored(queue("other"), "is not blocked"))
		consumer := k.connect(k.b, "")
		consumer.consume("q")
		consumer.ack(nil, consumer.expect("first")...)
		for i := range n {
			consumer.ack(nil, consumer.expect(numbered(i))...)
		}
		until(t, "the window is open", func() bool { return edge.FitsWindow(c.Conn, largeBody) })
	})
}

func TestConsumerThatDoesNotReadHasABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, fits = 60, broker.MaxUnwritten / largeBody
		k := newCluster(t, master.Config{})
		slow, fast := k.connect(k.a, ""), k.connect(k.a, "")
		for i := range count {
			fast.send(nil, large(i))
		}
		slow.consume("q")
		until(t, "the budget is full", func() bool { return len(slow.got) >= fits })
		k.Crash()
		k.Transfer()
		fast.consume("q")
		for received := 0; received+len(slow.got) < count; received++ {
			await(t, fast.got).Written()
		}
		if n := len(slow.got); n > fits+1 {
			t.Fatalf("the edge holds %d unwritten deliveries, want at most %d", n, fits+1)
		}
	})
}

func TestBranchThroughEdges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, commit := range []bool{true, false} {
			k := newCluster(t, master.Config{})
			c, manager, x := k.connect(k.a, ""), k.connect(k.b, ""), store.Xid{Format: 1, Global: "g"}
			c.send(nil, stored(q, "in"))
			c.consume("q")
			work := func(in, out string) {
				tx, err := c.Branch(x, false)
				check(t, err)
				c.ack(tx, c.expect(in)...)
				c.send(tx, stored(q, out))
				check(t, finish(t, func(done func(error)) { manager.Prepare(x, func(_ bool, err error) { done(err) }) }))
			}
			work("in", "out")
			check(t, finish(t, func(done func(error)) { manager.CommitBranch(x, false, done) }))
			x.Global = "h"
			if err := finish(t, func(done func(error)) { manager.CommitBranch(x, false, done) }); !errors.Is(err, broker.ErrNoBranch) {
				t.Fatalf("the commit of an unknown branch returned %v", err)
			}
			x.Global = "i"
			work("out", "last")
			k.Crash()
			c.closedBecause("an XA transaction")
			if all := manager.Branches(); len(all) != 1 || all[0].Xid != x {
				t.Fatalf("the prepared branches are %v", all)
			}
			manager.consume("q")
			if commit {
				check(t, finish(t, func(done func(error)) { manager.CommitBranch(x, false, done) }))
				manager.expectOnly(q, "last")
			} else {
				check(t, finish(t, func(done func(error)) { manager.RollbackBranch(x, done) }))
				manager.expectOnly(q, "out")
			}
		}
	})
}

// A pull that has timed out on an edge leaves no credit, not even at the next master.
func TestEmptyPullOnAnEdge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, empty := k.connect(k.a, ""), make(chan struct{})
		s := c.subscribe(broker.Spec{Destination: queue("q"), Pull: true})
		check(t, s.Flow(1, time.Second, func() { close(empty) }))
		await(t, empty)
		c.send(nil, stored(queue("q"), "m"))
		k.Crash()
		if synctest.Wait(); len(c.got) > 0 {
			t.Fatal("a message was delivered without credit")
		}
		check(t, s.Flow(1, -1, nil))
		c.expect("m")
	})
}

// The prepare first waits for the log to create a queue again. It blocks on the full queue only during the handover.
func TestPrepareBlocksDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stall = 1500 * time.Millisecond
		k, c := withFullQueue(t)
		c.send(nil, volatile(queue("other"), "confirmed"))
		first := k.connect(k.b, "")
		first.send(first.branch(), stored(q, "blocked"), stored(queue("deleted"), "work"))
		check(t, finish(t, func(done func(error)) { c.Delete(queue("deleted"), done) }))
		k.Hold(true, false)
		time.AfterFunc(stall, func() { k.Hold(false, false) })
		c.prepare(func(error) {})
		synctest.Wait()
		began := time.Now()
		if k.Transfer(); k.pending("other") != 1 || time.Since(began) > stall+time.Second {
			t.Errorf("%d messages are left after %v", k.pending("other"), time.Since(began))
		}
	})
}

// The sends exceed what a handover can pass on, so the edge must repeat most of them at the next master.
func TestHandoverHoldsSendsToAnUnreadTemporaryQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 80
		k := newCluster(t, master.Config{Limits: master.Limits{Handover: 1 << 20, InFlight: 1 << 20, Transaction: 1 << 20}})
		c, sent := k.connect(k.a, ""), make(chan error, 1)
		temp, err := k.connect(k.b, "").TempDestination(message.TempQueue, "")
		check(t, err)
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		go func() {
			var err error
			for i := range n {
				m := large(i)
				m.Destination, m.Persistent = temp, false
				err = errors.Join(err, <-c.post(m, nil))
			}
			sent <- err
		}()
		synctest.Wait()
		k.Transfer()
		check(t, await(t, sent))
		if synctest.Wait(); k.Broker.VolatileMessages() != n {
			t.Errorf("the next master has %d messages, want %d", k.Broker.VolatileMessages(), n)
		}
	})
}

// The log applies an entry every 200 ms, so the handover waits for seconds. A send arrives meanwhile.
func TestSendDuringASlowHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const inFlight = 15
		k, posted := newCluster(t, master.Config{}), make(chan outcome, 1)
		busy, c := k.connect(k.a, ""), k.connect(k.a, "")
		busy.send(nil, stored(queue("busy"), "first"))
		c.send(nil, volatile(q, "before"))
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{Lossless: true})
		k.Hold(true, false)
		for i := range inFlight {
			busy.post(stored(queue("busy"), numbered(i)), nil)
		}
		synctest.Wait()
		go func() {
			for range inFlight {
				time.Sleep(200 * time.Millisecond)
				k.CommitHeld(1)
			}
			k.Hold(false, false)
		}()
		time.AfterFunc(100*time.Millisecond, func() { posted <- c.post(volatile(q, "during"), nil) })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // as in package node
		defer cancel()
		_, err := k.Broker.HandOver(ctx)
		check(t, err)
		k.Crash()
		check(t, await(t, await(t, posted)))
		c.alive()
		if synctest.Wait(); k.pending("q") != 2 {
			t.Errorf("the queue has %d of 2 confirmed messages", k.pending("q"))
		}
	})
}

func TestReloadThatForcesPersistenceReachesTheEdges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "first"))
		forcing := &policy.Entry{Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}
		check(t, k.Broker.Reload(master.Rules{Policies: policy.Set{Default: forcing}}))
		k.Hold(true, false)
		sent := c.post(volatile(q, "forced"), nil)
		synctest.Wait()
		k.Crash()
		check(t, await(t, sent))
		if synctest.Wait(); k.pending("q") != 2 {
			t.Errorf("%d messages, want 2", k.pending("q"))
		}
	})
}

func TestNextMasterMayForcePersistence(t *testing.T) {
	for _, when := range []string{"in a transaction", "during the transfer", "without a master"} {
		simulate(t, when, func(t *testing.T) {
			entry := &policy.Entry{Policy: policy.Default()}
			k := newCluster(t, master.Config{Policies: policy.Set{Default: entry}})
			c := k.connect(k.a, "")
			c.send(nil, stored(q, "first"))
			var sent outcome
			tx := c.begin()
			c.send(tx, volatile(q, "forced"))
			k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
			_, err := k.Broker.HandOver(t.Context())
			if check(t, err); when == "during the transfer" {
				sent = c.post(volatile(q, "forced"), nil)
			}
			k.EndTerm()
			if entry.Interceptor.ForcePersistent = true; when == "without a master" {
				sent = c.post(volatile(q, "forced"), nil)
			}
			k.BeginTerm()
			if synctest.Wait(); sent == nil {
				k.OpenGate()
				k.Hold(true, false)
				sent = start(tx.Commit)
				synctest.Wait()
			}
			k.Crash()
			check(t, await(t, sent))
			if synctest.Wait(); k.pending("q") != 2 {
				t.Errorf("%d messages, want 2", k.pending("q"))
			}
		})
	}
}

func TestAdoptedMessagesCountWithTheirBodiesInATrim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, fitting = 10_000, 9
		k := newCluster(t, withPolicy(func(p *policy.Policy) {
			p.QueueBytes, p.Overflow, p.DeadLetter.Kind = (fitting+1)*size, policy.OverflowDropOldest, policy.DeadLetterDiscard
		}))
		producer, consumer := k.connect(k.a, ""), k.connect(k.a, "")
		send := func(id string) {
			m := stored(q, id)
			m.Body = make([]byte, size)
			producer.send(nil, m)
		}
		consumer.consume("q")
		for i := range fitting {
			send(numbered(i))
			consumer.expect(numbered(i))
		}
		k.Crash()
		consumer.alive()
		consumer.Conn.Close()
		time.Sleep(time.Second)
		send("last")
		if time.Sleep(time.Second); k.pending("q") != fitting {
			t.Errorf("%d messages remain, want %d", k.pending("q"), fitting)
		}
	})
}

// The master removes a forged user id before it counts the message, but the edge keeps the original.
func TestTransactionLimitCountsWhatTheEdgeKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Limits: master.Limits{Transaction: 64 << 10}})
		c := k.connect(k.a, "")
		tx := c.begin()
		for range 10 {
			m := stored(q, "1")
			m.UserID = strings.Repeat("x", 10<<10)
			c.post(m, tx)
		}
		wantKind(t, await(t, start(tx.Commit)), broker.KindTxRolledBack)
	})
}

func TestRefusedMessagesCountTowardTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, m := k.connect(k.a, ""), volatile(q, "1")
		m.Body = make([]byte, 1<<20)
		k.EndTerm()
		for range 200 {
			c.CountRefused(m)
		}
		k.BeginTerm()
		k.OpenGate()
		synctest.Wait()
		if n := k.Broker.Totals().Count(ledger.Refused); n == 0 || n == 200 {
			t.Errorf("the edge has kept %d of 200 messages", n)
		}
	})
}

// Blocked sends outlive Close. The next master resumes their connection without its client id.
func TestBlockedSendRespectsNoLocalAtTheNextMaster(t *testing.T) {
	for name, change := range map[string]func(*cluster){"no change": func(*cluster) {}, "transfer": (*cluster).Transfer, "failover": (*cluster).Crash} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 }))
			c, spec := k.connect(k.a, "app"), broker.Spec{Destination: topic("t"), DurableName: "s", NoLocal: true}
			c.subscribe(spec)
			c.send(nil, stored(topic("t"), "early"), stored(q, "1"))
			c.post(stored(q, "blocked"), nil)
			last := c.post(stored(topic("t"), "own"), nil)
			c.Conn.Close()
			synctest.Wait()
			change(k)
			other := k.connect(k.b, "")
			other.consume("q")
			other.ack(nil, other.expect("1")...)
			other.ack(nil, other.expect("blocked")...)
			check(t, await(t, last))
			synctest.Wait()
			c = k.connect(k.b, "app")
			c.subscribe(spec)
			if synctest.Wait(); len(c.got) > 0 {
				t.Errorf("the No Local subscription has received %q", (<-c.got).Message.ID)
			}
		})
	}
}

// A failover client returns with its connection id and client id, while its previous connection still has a blocked send.
func TestClientReturnsToItsReleasedConnectionAtTheNextMaster(t *testing.T) {
	for name, change := range map[string]func(*cluster){"no change": func(*cluster) {}, "transfer": (*cluster).Transfer, "failover": (*cluster).Crash} {
		simulate(t, name, func(t *testing.T) {
			k, _ := withFullQueue(t)
			info := broker.ConnInfo{ID: "ID:c", ClientID: "app", Resumes: true}
			c, err := dial(t, k.a, info)
			check(t, err)
			c.send(nil, stored(queue("other"), "1"))
			go c.post(stored(q, "blocked"), nil)
			synctest.Wait()
			c.Leave()
			c.Conn.Close()
			synctest.Wait()
			change(k)
			_, err = dial(t, k.b, info)
			check(t, err)
		})
	}
}

// The next connection of a migration would not find the record of a blocked send, and would repeat it.
func TestMigrationLeavesNoBlockedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := withFullQueue(t)
		c, err := dial(t, k.a, broker.ConnInfo{ID: "ID:quorate-migrate-", ClientID: "tool"})
		check(t, err)
		go func() { _ = c.Send(broker.Producer{}, stored(q, "blocked"), nil, nil) }() // the send is cancelled
		synctest.Wait()
		c.Leave()
		c.Conn.Close()
		synctest.Wait()
		reader := k.connect(k.b, "")
		reader.consume("q")
		reader.ack(nil, await(t, reader.got))
		if synctest.Wait(); len(reader.got) > 0 {
			t.Errorf("%s has arrived after its connection has ended", (<-reader.got).Message.ID)
		}
	})
}

func TestTransferWaitsForAConnectionWithABacklog(t *testing.T) {
	withBacklog := func(t *testing.T) (*cluster, *client) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.subscribe(broker.Spec{Destination: topic("t"), Pull: true})
		c.send(nil, stored(topic("t"), "m"))
		return k, c
	}
	simulate(t, "silent edge", func(t *testing.T) {
		k, c := withBacklog(t)
		c.subscribe(broker.Spec{Destination: topic("in.flight")})
		k.a.LoseAnswers()
		k.connect(k.b, "").send(nil, stored(topic("in.flight"), "n"))
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		began := time.Now()
		if report, err := k.Broker.HandOver(t.Context()); err != nil || report.Discarded != 2 || time.Since(began) < 2*time.Second {
			t.Errorf("after %v: %+v, %v", time.Since(began), report, err)
		}
	})
	simulate(t, "closing browser", func(t *testing.T) {
		k, c := withBacklog(t)
		browser := c.subscribe(broker.Spec{Destination: queue("q"), Browser: true, Pull: true})
		defer time.AfterFunc(100*time.Millisecond, func() { browser.Close(nil) }).Stop()
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		if report, err := k.Broker.HandOver(t.Context()); err != nil || report.Messages != 1 || report.Discarded != 0 {
			t.Errorf("%+v, %v", report, err)
		}
		if got := k.Broker.EdgeBacklogs(); !maps.Equal(got, map[string]int64{"a": 1}) {
			t.Errorf("the backlogs are %v", got)
		}
	})
}

// The caller fails the transaction of a refused request, so Send must return the refusal even after an accepted request.
func TestRefusedRequestInATransactionIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		request := stored(message.Topics("ActiveMQ.Scheduler.Management"), "").With("AMQ_SCHEDULER_ACTION", "REMOVEALL")
		c.send(nil, request)
		tx, err := c.Begin()
		check(t, err)
		wantKind(t, c.Send(broker.Producer{}, request.With("ACTION_START_TIME", "1"), tx, func(error) {}), broker.KindInvalidArgument)
	})
}

// The relay's encoding must not turn a client's property into AMQP sections, which can contain a user-id.
func TestRelayedSectionsAreNotForged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.send(nil, stored(q, "1").With("", []any{"", int8(message.Whole), []byte("sections with a user-id"), []byte{}, int64(0), int32(0)}))
		c.consume("q")
		if n := c.expect("1")[0].Message.Native; n != nil {
			t.Errorf("the message has the sections %q", n.Before)
		}
	})
}
