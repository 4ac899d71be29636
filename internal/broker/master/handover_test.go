package master

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

var resuming = broker.ConnInfo{ID: "ID:client-1", User: "u", Resumes: true}

// export performs the old master's part of a planned transfer, without waiting for
// acknowledgements.
func (r *rig) export() HandoverReport {
	r.t.Helper()
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	r.b.BeginHandover(ended, HandoverOptions{})
	for _, c := range r.b.current().conns.list() {
		c.expectReconnect()
		c.Close()
	}
	report, err := r.b.HandOver(context.Background())
	if err != nil {
		r.t.Fatal(err)
	}
	return report
}

// transfer performs a planned transfer.
func (r *rig) transfer() HandoverReport {
	r.t.Helper()
	report := r.export()
	r.checkBalances()
	r.failover()
	return report
}

func (o *client) temp(kind message.Kind, name string) message.Destination {
	o.t.Helper()
	d, err := o.c.TempDestination(kind, name)
	if err != nil {
		o.t.Fatal(err)
	}
	return d
}

func (o *client) sendVolatile(d message.Destination, bodies ...string) {
	o.t.Helper()
	for _, body := range bodies {
		o.send(volatileMessage(d, body), nil)
	}
}

func TestHandoverKeepsOrderAndFlags(t *testing.T) {
	r := newRig(t, nil)
	q, a := queueNamed("q"), r.connect("")
	a.sendVolatile(q, "acknowledged", "failed", "held")
	a.send(persistent(q, "stored"), nil)
	a.sendVolatile(q, "waiting")
	s := a.subscribe(broker.Spec{Destination: q, Pull: true})
	if err := s.Flow(3, -1, nil); err != nil {
		t.Fatal(err)
	}
	old := a.expect("acknowledged", "failed", "held")
	ack(t, old[0], false)
	nack(old[1], false, nil, nil)
	if report := r.transfer(); report.Messages != 3 || report.Discarded != 0 {
		t.Errorf("got %+v, want 3 messages", report)
	}

	b := r.connect("")
	b.sendVolatile(q, "new")
	b.subscribe(broker.Spec{Destination: q})
	got := b.expect("failed", "held", "stored", "waiting", "new")
	if d := got[0]; !d.Redelivered || d.Count != 1 || deliveryOf(d).entry.Place != deliveryOf(old[1]).entry.Place {
		t.Errorf("the failed message is %+v at %v", d, deliveryOf(d).entry.Place)
	}
	if d := got[1]; !d.Redelivered || d.Count != 0 {
		t.Errorf("the unacknowledged message is %+v", d)
	}
	if got[3].Redelivered {
		t.Error("a message that was never delivered has the redelivered flag")
	}

	r.failover() // the record is used only once
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: q})
	c.expect("stored")
	c.nothing(r)
}

func TestHandoverOfSpilledAndOffloadedMessages(t *testing.T) {
	const n, size = 120, 8 << 10
	body := func(i int) string { return fmt.Sprint(i, strings.Repeat(".", size)) }
	for _, limit := range []int64{0, n / 2 * size} {
		spill, err := store.OpenSpill("spill", store.SpillOptions{FS: memdisk.New()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { spill.Close() })
		r := newRig(t, func(c *Config) {
			c.Spill, c.Limits.Handover = spill, limit
			p := policy.Default()
			p.PendingBytes = 4 * size
			c.Policies.Default = &policy.Entry{Policy: p}
		})
		q, small, a := queueNamed("q"), queueNamed("small"), r.connect("")
		for i := range n {
			m := volatileMessage(q, body(i))
			m.ID = fmt.Sprint("ID:", i)
			a.send(m, nil)
		}
		a.sendVolatile(small, "reply")
		a.subscribe(broker.Spec{Destination: q, Prefetch: 30})
		for i := range 30 {
			a.expect(body(i))
		}
		report := r.transfer()
		if report.Messages+report.Discarded != n+1 || (limit == 0) != (report.Discarded == 0) || limit > 0 && (report.Bytes > limit || report.Bytes < limit-2*size) {
			t.Fatalf("limit %d: got %+v", limit, report)
		}
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: small})
		b.expect("reply")
		b.subscribe(broker.Spec{Destination: q})
		for i := range int(report.Messages) - 1 {
			d := b.expect(body(i))[0]
			if d.Redelivered != (i < 30) {
				t.Errorf("message %d: redelivered is %v", i, d.Redelivered)
			}
			ack(t, d, false)
		}
		b.nothing(r)
	}
}

func TestHandoverOfTemporaryQueuesAndSubscriptions(t *testing.T) {
	r := newRig(t, nil)
	a, other := r.connectAs(resuming), r.connect("")
	replies, events := a.temp(message.TempQueue, "ID:client-1:1"), a.temp(message.TempTopic, "ID:client-1:2")
	specs := []broker.Spec{{ID: "plain", Destination: topicNamed("t"), Prefetch: 1}, {ID: "pattern", Destination: topicNamed("w.>")}, {ID: "temporary", Destination: events}}
	for _, spec := range specs {
		a.subscribe(spec)
	}
	other.subscribe(broker.Spec{Destination: topicNamed("t")}) // this client cannot resume its objects
	other.sendVolatile(other.temp(message.TempQueue, ""), "lost")
	other.send(persistent(replies, "before"), nil)
	other.sendVolatile(topicNamed("t"), "t1", "t2")
	other.sendVolatile(topicNamed("w.old"), "w1")
	r.quiet()
	if report := r.transfer(); report.Messages != 4 || report.Temporary != 2 || report.Subscriptions != 3 || report.Discarded != 3 {
		t.Errorf("got %+v", report)
	}
	r.transfer() // the client has not returned yet

	service := r.connect("")
	service.sendVolatile(replies, "after")
	service.sendVolatile(topicNamed("t"), "t3")
	service.sendVolatile(topicNamed("w.new"), "w2")
	service.sendVolatile(events, "e1")
	stranger := r.connectAs(broker.ConnInfo{ID: resuming.ID, User: "another"})
	_, err := stranger.c.TempDestination(replies.Kind, replies.Name)
	wantKind(t, err, broker.KindInUse)
	stranger.subscribe(specs[0])
	stranger.nothing(r)
	stranger.c.Close()

	b := r.connectAs(resuming)
	b.subscribe(broker.Spec{Destination: b.temp(replies.Kind, replies.Name)})
	b.expect("before", "after")
	b.temp(events.Kind, events.Name)
	specs[0].Prefetch = 10
	for i, want := range [][]string{{"t1", "t2", "t3"}, {"w1", "w2"}, {"e1"}} {
		if !b.subscribe(specs[i]).carriedOver {
			t.Errorf("%s was not carried over", specs[i].ID)
		}
		b.expect(want...)
	}
	service.sendVolatile(topicNamed("w.newer"), "w3")
	b.expect("w3")
	b.nothing(r)
	b.c.SignOff()
	b.c.Close()
	if r.b.current().detached.expire(time.Now()) || len(r.b.current().registry.allTemps()) > 0 {
		t.Error("detached objects remain")
	}
}

// A subscriber that reconnects while messages are published gets each of them once.
func TestDetachedSubscriptionMissesNothing(t *testing.T) {
	r := newRig(t, nil)
	const n = 900
	spec := broker.Spec{ID: "s", Destination: topicNamed("t"), Prefetch: 5}
	a, publisher := r.connectAs(resuming), r.connect("")
	a.subscribe(spec)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for i := range n {
			if err := publisher.trySend(volatileMessage(spec.Destination, fmt.Sprint(i)), nil); err != nil {
				t.Error(err)
			}
		}
	})
	for i := range n {
		ack(t, a.expect(fmt.Sprint(i))[0], false)
		if i%10 == 0 {
			a.local().expectReconnect()
			a.c.Close()
			a = r.connectAs(resuming)
			a.subscribe(spec)
		}
	}
	a.nothing(r)
}

func TestDetachedObjectsExpire(t *testing.T) {
	r := newRig(t, func(c *Config) { c.TempGrace, c.Limits.Reconnect = time.Hour, time.Hour })
	r.failover()
	a, service := r.connectAs(resuming), r.connect("")
	replies := a.temp(message.TempQueue, "ID:client-1:1")
	spec := broker.Spec{ID: "s", Destination: topicNamed("t")}
	a.subscribe(spec)
	a.local().expectReconnect()
	a.c.Close()
	for _, to := range []message.Destination{replies, spec.Destination, {Kind: message.TempQueue, Name: "unknown"}} {
		service.sendVolatile(to, "x")
	}
	r.quiet()
	r.b.current().detached.expire(time.Now().Add(2 * time.Hour))
	r.until("the messages have left", func() bool { return r.b.Totals().Count(ledger.NotResumed) >= 3 }) // see endUnclaimed
	r.quiet()
	if n := r.b.Totals().Count(ledger.NotResumed); n != 3 {
		t.Errorf("%d messages left as not_resumed, want 3", n)
	}
	b := r.connectAs(resuming)
	b.subscribe(broker.Spec{Destination: b.temp(replies.Kind, replies.Name)})
	if b.subscribe(spec).carriedOver {
		t.Error("an expired subscription was carried over")
	}
	b.nothing(r)
}

// Detached objects belong to their user, and follow that user's current permissions.
func TestHandoverWithPermissions(t *testing.T) {
	r := newRig(t, withPermissions)
	info := broker.ConnInfo{ID: resuming.ID, User: "rwa", Password: "pw", Resumes: true}
	spec := broker.Spec{ID: "s", Destination: topicNamed("t.events")}
	a := r.connectAs(info)
	replies := a.temp(message.TempQueue, "ID:client-1:1")
	a.subscribe(spec)
	a.sendVolatile(replies, "reply")
	a.sendVolatile(spec.Destination, "event")
	r.transfer()

	root := r.connectAs(broker.ConnInfo{ID: info.ID, User: "root", Password: "pw"})
	_, err := root.c.TempDestination(replies.Kind, replies.Name)
	wantKind(t, err, broker.KindInUse)
	root.subscribe(spec)
	root.nothing(r)
	root.c.Close()
	b := r.connectAs(info)
	b.subscribe(broker.Spec{Destination: b.temp(replies.Kind, replies.Name)})
	b.expect("reply")
	b.subscribe(spec)
	b.expect("event")

	r.export()
	revoked := r.cfg.Access().WithoutPermissions()
	r.cfg.Access = func() *access.Guard { return revoked }
	r.failover()
	if n := r.b.Totals().Count(ledger.DestinationDeleted); n != 2 || r.b.VolatileMessages() != 0 {
		t.Errorf("%d messages of a user without permissions were dropped, want 2", n)
	}
}

func TestHandoverOutlastsATermWithoutService(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sendVolatile(queueNamed("q"), "kept")
	r.export()
	var term store.Batch
	term.BeginTerm(1, 2, 1000)
	if err := r.b.current().proposeBatch(&term).wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.failover()
	if n := r.b.VolatileMessages(); n != 1 {
		t.Errorf("the next serving master has %d messages, want 1", n)
	}
}

func TestBeginHandoverStopsDeliveriesAndLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		q, a := queueNamed("q"), r.connect("")
		a.sends(q, 1, 2)
		a.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		d := a.expect("1")[0]
		r.b.BeginHandover(context.Background(), HandoverOptions{}) // returns although the delivery is outstanding
		ack(t, d, false)
		a.sendVolatile(q, "reply")
		a.nothing(r)
		_, err := r.b.Connect(broker.ConnInfo{}, a)
		wantKind(t, err, broker.KindNotMaster)

		r.log.failWith(store.ErrUnknown)
		if report, err := r.b.HandOver(context.Background()); err == nil || report.Messages != 0 || report.Discarded != 1 {
			t.Errorf("without a log: got %+v, %v", report, err)
		}
		wantKind(t, a.trySend(volatileMessage(q, "late"), nil), broker.KindNotMaster)
	})
}

func TestHandoverSizePredictsALoss(t *testing.T) {
	for _, info := range []broker.ConnInfo{{}, resuming} {
		for _, temp := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, nil)
				c, d := r.connectAs(info), topicNamed("t")
				if temp {
					d = c.temp(message.TempQueue, "replies")
				}
				c.subscribe(broker.Spec{ID: "s", Destination: d, Prefetch: 1})
				for i, want := range []bool{true, info.Resumes} {
					c.send(persistent(d, fmt.Sprint(i)), nil)
					synctest.Wait()
					if _, complete := r.b.HandoverSize(); complete != want {
						t.Errorf("%v with %d waiting messages: complete is %v", d, i, complete)
					}
				}
				if report := r.transfer(); (report.Messages == 2) != info.Resumes {
					t.Errorf("%v: got %+v", d, report)
				}
			})
		}
	}
}

// A purge, removal or move after the export would report success, although the next master imports
// the messages.
func TestHandoverRefusesLateOperations(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	r.connect("").sendVolatile(q, "kept")
	r.export()
	if _, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("target")); err == nil {
		t.Error("a move has succeeded after the export")
	}
	if _, err := r.b.Remove(t.Context(), "q", Selection{}); err == nil {
		t.Error("a removal has succeeded after the export")
	}
	if err := r.b.Purge(t.Context(), "q"); err == nil {
		t.Error("a purge has succeeded after the export")
	}
	r.failover()
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("target")})
	b.subscribe(broker.Spec{Destination: q})
	b.expect("kept")
	b.nothing(r)
}

// A move that is running at the export leaves each message in exactly one queue.
func TestHandoverDuringMove(t *testing.T) {
	const n = 2*bulkStepSize + 1
	r := newRig(t, nil)
	q, target, a := queueNamed("q"), queueNamed("target"), r.connect("")
	for i := range n {
		a.sendVolatile(q, fmt.Sprint(i))
	}
	running, sealed := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(running)
		<-sealed
	})
	var tasks sync.WaitGroup
	var change Change
	var moveErr error
	tasks.Go(func() {
		master := r.b.current()
		z := &bulkOp{box: r.queueBox("q"), reason: ledger.Moved, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
			pause()
			return forwardTo(master, "move", message.Destination{}, target)(ctx, m)
		}}
		change, moveErr = z.checkAndRun(context.Background(), "move", Selection{})
	})
	await(t, running)
	old := r.b.current()
	tasks.Go(func() {
		defer close(sealed)
		for !old.handover.sealed.Load() && t.Context().Err() == nil {
			_ = old.syncShards(t.Context()) // only paces the loop
		}
	})
	report := r.export()
	tasks.Wait()
	if moveErr == nil || change.Done == 0 || report.Discarded != 0 {
		t.Errorf("the move returned %+v, %v, and the report is %+v", change, moveErr, report)
	}
	r.failover()
	for d, bodies := range map[message.Destination][2]int{target: {0, change.Done}, q: {change.Done, n}} {
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: d, Prefetch: 10})
		for i := bodies[0]; i < bodies[1]; i++ {
			ack(t, b.expect(fmt.Sprint(i))[0], false)
		}
		b.nothing(r)
	}
}

// A message that is held back for a full dead letter queue is still pending.
func TestHandoverKeepsHeldDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies = defaultEntry(func(p *policy.Policy) { p.QueueMessages, p.DeadLetter.ProcessNonPersistent = 1, policy.KeepAll }).Policies
		})
		c, m := r.connect(""), volatileMessage(queueNamed("q"), "expired")
		c.sends(queueNamed("ActiveMQ.DLQ"), 1, 1)
		m.Expiration = time.Now().Add(time.Second).UnixMilli()
		c.send(m, nil)
		time.Sleep(policy.Default().ExpirePeriod + 2*time.Second)
		if _, complete := r.b.HandoverSize(); !complete {
			t.Fatal("the transfer is predicted to discard messages")
		}
		r.cfg.Policies = defaultEntry(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll }).Policies
		if report := r.transfer(); report.Messages != 1 || report.Discarded != 0 {
			t.Fatalf("got %+v, want 1 message", report)
		}
		time.Sleep(policy.Default().ExpirePeriod + 2*time.Second)
		r.wantBodies("ActiveMQ.DLQ", "1", "expired")
	})
}

// The export waits for the non-persistent messages that are on their way to a dead letter queue.
func TestHandoverWaitsForDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies = defaultEntry(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll }).Policies
		})
		c, m := r.connect(""), volatileMessage(queueNamed("q"), "expired")
		m.Expiration = time.Now().Add(time.Second).UnixMilli()
		const n = 3 * maxMoveBatches * moveBatchMessages / 2
		for range n {
			c.send(m, nil)
		}
		resume, ended := r.log.pause(), make(chan HandoverReport, 1)
		time.Sleep(2 * time.Second)
		c.subscribe(broker.Spec{Destination: m.Destination})
		synctest.Wait()
		go func() { ended <- r.export() }()
		r.log.slowly(resume)
		report := <-ended
		r.failover()
		if got := r.depth(m.Destination) + r.depth(queueNamed("ActiveMQ.DLQ")); got != n || report.Discarded != 0 {
			t.Errorf("%d of %d messages are left, and the report is %+v", got, n, report)
		}
	})
}

// An operator's send that is still blocked at the export must not be confirmed afterwards.
func TestSendIsAdmittedAfterTheExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Limits.SendTimeout, c.Policies = time.Hour, defaultEntry(func(p *policy.Policy) { p.QueueMessages = 1 }).Policies
		})
		q, posted := queueNamed("q"), make(chan error, 1)
		r.connect("").sends(q, 1, 1)
		go func() { posted <- errorOf(r.b.Post(t.Context(), volatileMessage(q, "2"))) }()
		synctest.Wait()
		r.export()
		r.reload(defaultEntry(func(*policy.Policy) {}))
		wantKind(t, await(t, posted), broker.KindNotMaster)
	})
}

// Dead letters that wait for the log at the export stay in their queue for the next master.
func TestDeadLettersToATopicDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies = defaultEntry(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, true, "DLQ."
				p.ExpirePeriod = time.Second
			}).Policies
		})
		const n = 20 // each is a batch
		spec := broker.Spec{Destination: topicNamed("DLQ.q"), ID: "s"}
		for _, name := range []string{"a", "b"} {
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "d", Name: name, Topic: "DLQ.q"}))
		}
		a := r.connectAs(resuming)
		a.subscribe(spec)
		for range n {
			m := persistent(queueNamed("q"), strings.Repeat("x", moveBatchBytes))
			m.Expiration = time.Now().UnixMilli() + 500
			a.send(m, nil)
		}
		resume, exported := r.log.pause(), make(chan HandoverReport, 1)
		time.Sleep(time.Minute)
		go func() { exported <- r.export() }()
		r.log.slowly(resume)
		await(t, exported)
		synctest.Wait()
		r.failover()
		b := r.connectAs(resuming)
		b.subscribe(spec)
		time.Sleep(time.Minute)
		if len(b.got) != n {
			t.Errorf("the subscriber has received %d of %d dead letters", len(b.got), n)
		}
	})
}

// The routing of a will can wait for the log. The will is not sent by then, so it is handed over.
func TestWillIsRoutedDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "d", Name: "d", Topic: "t"}))
		c := r.connect("c")
		r.must(c.c.SetWill(&broker.Will{Message: persistent(topicNamed("t"), "will").With(broker.PropRetain, true)}, false))
		resume, exported := r.log.pause(), make(chan error, 1)
		c.c.Close()
		go func() { exported <- errorOf(r.b.HandOver(t.Context())) }()
		time.Sleep(time.Second)
		resume()
		r.must(await(t, exported))
		r.failover()
		time.Sleep(time.Minute)
		d := r.connect("d")
		d.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
		d.expect("will")
	})
}

// A move that the fence has refused leaves its non-persistent message in the source queue.
func TestMoveIsPendingAtTheExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("").sendVolatile(queueNamed("q"), "1")
		routed := r.blockedMove("q", queueNamed("to"))
		r.must(errorOf(r.b.HandOver(t.Context())))
		routed()
		synctest.Wait()
		r.failover()
		r.wantBodies("q", "1")
	})
}

func TestShardOfAnEndedTermRunsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		s := r.b.current().shards[0]
		r.failover()
		wantKind(t, s.runAndWait(t.Context(), func() {}), broker.KindNotMaster)
	})
}
