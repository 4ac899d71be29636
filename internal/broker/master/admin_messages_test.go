package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// bodies returns the bodies of a queue's messages that match q, in queue order.
func (r *rig) bodies(name string, q Question) []string {
	r.t.Helper()
	var all []string
	for {
		page, err := r.b.Browse(r.t.Context(), name, q)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, s := range page.Messages {
			all = append(all, string(s.Message.Body))
		}
		if q.After = page.Next; page.Next == "" {
			return all
		}
	}
}

func (r *rig) wantBodies(name string, want ...string) {
	r.t.Helper()
	if got := r.bodies(name, Question{}); !slices.Equal(got, want) {
		r.t.Errorf("%s has %q, want %q", name, got, want)
	}
}

// TestBrowseInPages browses a queue with persistent, non-persistent and delivered messages, page by
// page.
func TestBrowseInPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("")
		q := queueNamed("q")
		c.sends(q, 1, 5)
		c.send(volatileMessage(q, "6"), nil)
		c.sends(q, 7, 8)
		sub := c.subscribe(broker.Spec{Destination: q, Prefetch: 2})
		c.expect("1", "2")
		want := []string{"1", "2", "3", "4", "5", "6", "7", "8"}
		for maximum := 1; maximum <= 9; maximum++ {
			if got := r.bodies("q", Question{Most: maximum}); !slices.Equal(got, want) {
				t.Errorf("with pages of %d: got %q", maximum, got)
			}
		}
		c.sends(queueNamed("ids"), 1, 12)
		for _, id := range []string{"ID:1", "ID:12"} { // "ID:1" is also a substring of other headers
			if got := r.bodies("ids", Question{ID: id}); len(got) != 1 || "ID:"+got[0] != id {
				t.Errorf("with the id %s: %q", id, got)
			}
			if n, err := r.b.Copy(t.Context(), "ids", Selection{ID: id}, queueNamed("copies")); n != 1 || err != nil {
				t.Errorf("%d copies of %s, %v", n, id, err)
			}
		}
		r.wantBodies("copies", "1", "12")
		page, err := r.b.Browse(t.Context(), "q", Question{Most: 3})
		if err != nil || page.Messages[1].Consumer != sub || page.Messages[2].Consumer != nil {
			t.Errorf("error %v, or wrong consumers in %+v", err, page.Messages)
		}
		if page, err := r.b.Browse(t.Context(), "q", Question{Most: 1, Bare: true}); err != nil || len(page.Messages) != 1 || page.Messages[0].Message.ID != "ID:1" || page.Messages[0].Message.Body != nil {
			t.Errorf("without bodies: %+v, %v", page.Messages, err)
		}
		if got := r.bodies("q", Question{Selector: "JMSMessageID = 'ID:6' OR JMSMessageID = 'ID:7'"}); !slices.Equal(got, []string{"6", "7"}) {
			t.Errorf("with a selector: %q", got)
		}
		if got := r.bodies("q", Question{Text: "7"}); !slices.Equal(got, []string{"7"}) {
			t.Errorf("by body: %q", got)
		}
		if n, _, err := r.b.Count(t.Context(), "q", Question{Selector: "JMSDeliveryMode = 'PERSISTENT'"}); n != 7 || err != nil {
			t.Errorf("counted %d, %v", n, err)
		}
	})
}

// TestRemoveMessages removes messages by selector, place and id from a paused queue. Messages that
// a consumer holds stay.
func TestRemoveMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("")
		q := queueNamed("q")
		c.sends(q, 1, 6)
		c.send(volatileMessage(q, "7"), nil)
		c.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		c.expect("1")
		if err := r.b.Pause(t.Context(), "q"); err != nil {
			t.Fatal(err)
		}
		remove := func(s Selection, want Change) {
			t.Helper()
			if got, err := r.b.Remove(t.Context(), "q", s); got != want || err != nil {
				t.Errorf("%+v: %+v, %v, want %+v", s, got, err, want)
			}
		}
		remove(Selection{Selector: "JMSMessageID IN ('ID:1', 'ID:3', 'ID:7')"}, Change{Done: 2, Busy: 1})
		r.wantBodies("q", "1", "2", "4", "5", "6")
		page, err := r.b.Browse(t.Context(), "q", Question{})
		if err != nil {
			t.Fatal(err)
		}
		c.sends(q, 8, 8)
		remove(Selection{Places: []Place{page.Messages[3].Place, page.Messages[1].Place}}, Change{Done: 2})
		remove(Selection{ID: "ID:6", Most: 1}, Change{Done: 1})
		remove(Selection{ID: "ID:6"}, Change{})
		remove(Selection{Places: []Place{}}, Change{})
		remove(Selection{UpTo: page.UpTo}, Change{Done: 1, Busy: 1})
		r.wantBodies("q", "1", "8")
		if err := r.b.Resume(t.Context(), "q"); err != nil {
			t.Fatal(err)
		}
		r.failover()
		r.wantBodies("q", "1", "8")
	})
}

// TestMoveMessages moves messages to a queue and to a topic. Messages stay if the topic has no
// subscription to store them.
func TestMoveMessages(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("client")
	c.sends(queueNamed("a"), 1, 4)
	if got, err := r.b.Move(t.Context(), "a", Selection{Most: 2}, queueNamed("b")); got.Done != 2 || err != nil {
		t.Fatalf("%+v, %v", got, err)
	}
	r.wantBodies("a", "3", "4")
	r.wantBodies("b", "1", "2")
	if got, err := r.b.Move(t.Context(), "a", Selection{}, topicNamed("t")); got != (Change{Left: 2}) || err != nil {
		t.Errorf("to a topic without subscribers: %+v, %v", got, err)
	}
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	if got, err := r.b.Move(t.Context(), "a", Selection{}, topicNamed("t")); got != (Change{Done: 2}) || err != nil {
		t.Errorf("to a topic: %+v, %v", got, err)
	}
	c.expect("3", "4")
	r.wantBodies("a")
	d := r.connect("")
	d.subscribe(broker.Spec{Destination: queueNamed("b"), Prefetch: 10})
	for _, m := range d.expect("1", "2") {
		if m.Original() != queueNamed("a") {
			t.Errorf("%s has the original destination %v, want queue a", bodyOf(m), m.Original())
		}
	}
	if _, err := r.b.Move(t.Context(), "b", Selection{}, queueNamed("b")); broker.KindOf(err) != broker.KindInvalidArgument {
		t.Errorf("to itself: %v", err)
	}
	if n, err := r.b.Copy(t.Context(), "b", Selection{Selector: "JMSMessageID = 'ID:2'"}, queueNamed("c")); n != 1 || err != nil {
		t.Errorf("copied %d, %v", n, err)
	}
	r.wantBodies("c", "2")
}

// An operation with UpTo ignores the messages that arrived after that position, whether or not they
// are persistent. Copy does not copy its own copies.
func TestOperationsLeaveLaterMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("")
		q := queueNamed("q")
		c.send(volatileMessage(q, "1"), nil)
		_, page, err := r.b.Count(t.Context(), "q", Question{})
		if err != nil {
			t.Fatal(err)
		}
		c.send(volatileMessage(q, "2"), nil)
		c.sends(q, 3, 3)
		r.wantBodies("q", "1", "2", "3")
		if got, err := r.b.Remove(t.Context(), "q", Selection{UpTo: page.UpTo}); got != (Change{Done: 1}) || err != nil {
			t.Errorf("%+v, %v", got, err)
		}
		r.wantBodies("q", "2", "3")
		for range 2 * browsePage {
			c.send(volatileMessage(q, "more"), nil)
		}
		if n, err := r.b.Copy(t.Context(), "q", Selection{Most: 5 * browsePage}, q); n != 2*browsePage+2 || err != nil {
			t.Errorf("copied %d, %v", n, err)
		}
	})
}

// Move examines each message once and then returns, even if the queue holds many non-persistent
// messages and the target topic has no subscription for any of them.
func TestMoveEndsIfNothingCanMove(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	const messages = 2*bulkStepSize + 1
	for range messages {
		c.send(volatileMessage(queueNamed("q"), "x"), nil)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if got, err := r.b.Move(ctx, "q", Selection{}, topicNamed("t")); got != (Change{Left: messages}) || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestRetrySomeMessages retries one of several dead letters.
func TestRetrySomeMessages(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	q := queueNamed("q")
	c.sends(q, 1, 3)
	c.subscribe(broker.Spec{Destination: q, Prefetch: 3})
	for _, d := range c.expect("1", "2", "3") {
		if err := wait(t, func(done func(error)) { reject(d, done) }); err != nil {
			t.Fatal(err)
		}
	}
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 3 })
	if got, err := r.b.SendBack(t.Context(), "ActiveMQ.DLQ", Selection{ID: "ID:2"}); got != (Change{Done: 1}) || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
	c.expect("2")
	r.wantBodies("ActiveMQ.DLQ", "1", "3")
	if got, err := r.b.Move(t.Context(), "ActiveMQ.DLQ", Selection{ID: "ID:1"}, queueNamed("by hand")); got != (Change{Done: 1}) || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := r.b.SendBack(t.Context(), "by hand", Selection{}); got != (Change{Left: 1}) || err != nil {
		t.Errorf("retry of a dead letter that an operator moved: %+v, %v", got, err)
	}
	r.wantBodies("ActiveMQ.DLQ", "3")
}

// TestOperationsOnALongQueue removes and moves messages beyond the window, while a consumer drains
// the queue.
func TestOperationsOnALongQueue(t *testing.T) {
	const messages = 5000
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.WindowMessages = 100 })}
	})
	c := r.connect("")
	q := queueNamed("q")
	c.sends(q, 1, messages)
	page, err := r.b.Browse(t.Context(), "q", Question{Most: 1, Selector: fmt.Sprintf("JMSMessageID = 'ID:%d'", messages-7), Patient: true})
	if err != nil || len(page.Messages) != 1 {
		t.Fatalf("%d messages, %v", len(page.Messages), err)
	}
	if got, err := r.b.Remove(t.Context(), "q", Selection{Places: []Place{page.Messages[0].Place}}); got.Done != 1 || err != nil {
		t.Errorf("one at the end: %+v, %v", got, err)
	}
	d := r.connect("")
	moved := make(chan Change, 1)
	go func() {
		got, err := r.b.Move(t.Context(), "q", Selection{Selector: "JMSMessageID LIKE '%3'"}, queueNamed("threes"))
		if err != nil {
			t.Error(err)
		}
		moved <- got
	}()
	sub := d.subscribe(broker.Spec{Destination: q, Prefetch: 50})
	seen := map[string]bool{}
	got := await(t, moved)
	for len(seen)+got.Done < messages-1 {
		select {
		case m := <-d.got:
			if seen[bodyOf(m)] {
				t.Fatalf("%s was delivered twice", bodyOf(m))
			}
			seen[bodyOf(m)] = true
			sub.Ack(m, false, nil, nil)
		case <-time.After(testTimeout):
			t.Fatalf("%d moved and %d consumed of %d", got.Done, len(seen), messages-1)
		}
	}
	for _, b := range r.bodies("threes", Question{Most: 1000}) {
		if seen[b] {
			t.Errorf("%s was consumed and moved", b)
		}
	}
	r.untilDepth("q", func(n uint64) bool { return n == 0 })
}

// A lateStore delays the result of a proposal after the store has applied it.
type lateStore struct {
	Store
	delay atomic.Pointer[func()]
}

func (s *lateStore) Propose(b *store.Batch, done func(store.Result, error)) {
	delay := s.delay.Swap(nil)
	s.Store.Propose(b, func(r store.Result, err error) {
		if delay != nil {
			(*delay)()
		}
		done(r, err)
	})
}

// The store applies a send before the shard gets the arrival event. A removal that starts in
// between includes the message, because the queue's depth already does.
func TestRemovalIncludesAppliedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late *lateStore
		r := newRig(t, func(c *Config) {
			late = &lateStore{Store: c.Store}
			c.Store = late
		})
		a := r.connect("")
		a.sends(queueNamed("q"), 1, 1)
		a.subscribe(broker.Spec{Destination: queueNamed("q"), Selector: "false"}) // keeps the queue's machine open
		synctest.Wait()
		resume := make(chan struct{})
		late.delay.Store(new(func() { <-resume }))
		if err := a.c.Send(broker.Producer{}, persistent(queueNamed("q"), "2"), nil, nil); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		removed := make(chan int, 1)
		go func() {
			c, err := r.b.Remove(t.Context(), "q", Selection{})
			if err != nil {
				t.Error(err)
			}
			removed <- c.Done
		}()
		synctest.Wait()
		close(resume)
		if n := await(t, removed); n != 2 || r.depth(queueNamed("q")) != 0 {
			t.Errorf("removed %d messages and left %d, want 2 and 0", n, r.depth(queueNamed("q")))
		}
		r.quiet()
		a.subscribe(broker.Spec{Destination: queueNamed("q")})
		a.sends(queueNamed("q"), 3, 3)
		a.expect("3")
	})
}

func TestQueueIsDeletedWhileARequestReadsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		r.connect("").sends(queueNamed("q"), 1, 1)
		box, slow, ended := r.queueBox("q"), make(chan struct{}), make(chan error, 1)
		box.shard.loader.inbox.post(request{box: box, then: func(*page) {},
			query: &queue.Query{N: 1, Bytes: 1 << 20, Look: 10, Match: func(*queue.Entry) bool { <-slow; return false }}})
		go func() { ended <- errorOf(r.b.Remove(t.Context(), "q", Selection{})) }()
		synctest.Wait()
		r.must(r.b.Delete(t.Context(), "q"))
		synctest.Wait()
		close(slow)
		wantKind(t, await(t, ended), broker.KindInvalidDestination)
	})
}

func TestRefusedMoveStopsReadingTheSpill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4096, nil)
		o, q := r.connect(""), queueNamed("q")
		for range maxUnspilled + 2*bulkStepSize {
			o.send(volatileMessage(q, "x"), nil)
		}
		if c, err := r.b.Move(t.Context(), "q", Selection{}, topicNamed("nobody")); err != nil || c.Done != 0 || c.Left < maxUnspilled || c.Left >= maxUnspilled+bulkStepSize {
			t.Errorf("got %+v and %v", c, err)
		}
	})
}

func TestMoveToAListWithATemporaryQueue(t *testing.T) {
	r := newRig(t, nil)
	o := r.connect("")
	o.sends(queueNamed("q"), 1, 1)
	_, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("a,"+o.temp(message.TempQueue, "").String()))
	wantKind(t, err, broker.KindInvalidArgument)
}

func TestDryRunFindsTheIDThatAnAMQPSenderChose(t *testing.T) {
	r := newRig(t, nil)
	m := persistent(queueNamed("q"), "m")
	m.Native = &message.Native{ID: "ID:chosen", Form: message.Lost}
	r.connect("").send(m, nil)
	review, s := &Review{DryRun: true}, Selection{ID: "ID:chosen"}
	_, _ = r.b.Remove(WithReview(t.Context(), review), "q", s)
	if c, err := r.b.Remove(t.Context(), "q", s); err != nil || c.Done != 1 || review.Expected != c {
		t.Errorf("the dry run expected %+v, and the removal returned %+v, %v", review.Expected, c, err)
	}
}

func TestMessageThatABridgeMaySkipStays(t *testing.T) {
	to := topicNamed("t")
	for name, request := range map[string]func(*testing.T, *Broker) (Change, error){
		"move":  func(t *testing.T, b *Broker) (Change, error) { return b.Move(t.Context(), "q", Selection{}, to) },
		"retry": func(t *testing.T, b *Broker) (Change, error) { return b.SendBack(t.Context(), "q", Selection{}) },
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			c, m := r.connect(""), persistent(queueNamed("q"), "1").With(propCause, "failed")
			m.Original = to
			c.send(m, nil)
			c.send(m.With(message.BrokerPath, "east"), nil)
			for i, sub := range []string{bridgePrefix + "east_@h1xab2b6d54_t", bridgePrefix + "t", "application"} {
				r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: sub, Topic: "t"}))
				if got, err := request(t, r.b); err != nil || got != (Change{Done: i / 2 * 2, Left: 2 - i/2*2}) {
					t.Fatal(sub, got, err)
				}
			}
		})
	}
}

// A queue can assign a position again. An operator's earlier list must not select the new message.
func TestStalePositionsSelectNoNewerMessage(t *testing.T) {
	for name, renumber := range map[string]func(*rig){
		"failover": (*rig).failover,
		"deleted":  func(r *rig) { r.must(r.b.Delete(context.Background(), "q")) },
		"restored": func(r *rig) {
			r.must(r.b.Purge(context.Background(), "q"))
			r.cfg.RecoveryID = "a1"
			r.failover()
		},
		"idle": func(r *rig) {
			r.must(r.b.Purge(context.Background(), "q"))
			synctest.Wait()
			s := r.queueBox("q").shard
			r.must(s.runAndWait(context.Background(), s.releaseIdle))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, nil)
				send := func(body string) {
					m := volatileMessage(queueNamed("q"), body)
					m.Persistent = name == "deleted" || name == "restored"
					r.connect("").send(m, nil)
				}
				send("old")
				page, err := r.b.Browse(t.Context(), "q", Question{})
				r.must(err)
				renumber(r)
				send("new")
				for _, s := range []Selection{{Places: []Place{page.Messages[0].Place}}, {UpTo: page.UpTo}} {
					_, errCopy := r.b.Copy(t.Context(), "q", s, queueNamed("other"))
					_, errRemove := r.b.Remove(t.Context(), "q", s)
					if broker.KindOf(errCopy) != broker.KindInvalidArgument || broker.KindOf(errRemove) != broker.KindInvalidArgument {
						t.Errorf("%+v: got %v and %v, want refusals", s, errCopy, errRemove)
					}
				}
				r.wantBodies("q", "new")
			})
		})
	}
}

func TestStoredPositionsSurviveAFailover(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sends(queueNamed("q"), 1, 3)
	page, err := r.b.Browse(t.Context(), "q", Question{})
	r.must(err)
	r.failover()
	_, err = r.b.Remove(t.Context(), "q", Selection{Places: []Place{page.Messages[0].Place, "0-2-0"}, UpTo: page.UpTo})
	r.must(err)
	r.wantBodies("q", "3")
}

// A client or another operator can create the subscription after the request has found none.
func TestOperatorDoesNotReplaceANewSubscription(t *testing.T) {
	simulate(t, "another topic", func(t *testing.T) {
		r := newRig(t, withBin)
		first := store.Subscription{Client: "c", Name: "s", Topic: "a"}
		r.must(r.b.CreateDurable(t.Context(), first))
		wantKind(t, r.b.current().admin.openDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "b"}), broker.KindInUse)
		if all := r.connect("").c.Durables(); !slices.Equal(all, []store.Subscription{first}) {
			t.Errorf("the subscriptions are %v", all)
		}
	})
}

// A session would get no messages from another topic, and each message twice from a second subscription.
func TestOthersCreateOnlyTheSubscriptionThatMQTTWould(t *testing.T) {
	r := newRig(t, nil)
	operator := func(client, name, topic, selector string) error {
		return r.b.CreateDurable(t.Context(), store.Subscription{Client: client, Name: name, Topic: topic, Selector: selector})
	}
	jms := func(client, name, topic, selector string) error {
		c := r.connect(client).c
		defer c.Close()
		_, err := c.Subscribe(broker.Spec{Destination: topicNamed(topic), DurableName: name, Selector: selector})
		return err
	}
	for id, create := range map[string]func(client, name, topic, selector string) error{"operator": operator, "jms": jms} {
		wantKind(t, create(id, "AT_LEAST_ONCE:home/#", "home/#", ""), broker.KindInvalidArgument)
		wantKind(t, create(id, "AT_LEAST_ONCE:home/#", "home.>", "a = 1"), broker.KindInvalidArgument)
		wantKind(t, create(id, "AT_LEAST_ONCE:a,b", "a,b", ""), broker.KindInvalidArgument)
		r.must(create(id, "AT_LEAST_ONCE:home/#", "home.>", ""))
		r.must(create(id, "AT_LEAST_ONCE:t/a ", "t.a", "")) // a migration advises this
		wantKind(t, create(id, "EXACTLY_ONCE:home/#", "home.>", ""), broker.KindInUse)
	}
	wantKind(t, jms("jms", "AT_LEAST_ONCE:home/#", "other", ""), broker.KindInvalidArgument) // a replacement
	r.connectAs(broker.ConnInfo{ClientID: "online", Protocol: "mqtt"})
	wantKind(t, operator("online", "AT_LEAST_ONCE:a", "a", ""), broker.KindInUse)
	wantKind(t, r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "AT_LEAST_ONCE:a", Topic: "a", NoLocal: true}), broker.KindInvalidArgument)

	results := make(chan error)
	for _, name := range []string{"AT_LEAST_ONCE:a", "EXACTLY_ONCE:a"} {
		go func() { results <- operator("racing", name, "a", "") }()
	}
	wantKind(t, cmp.Or(<-results, <-results), broker.KindInUse)
}

func TestOthersCreateNoSecondQueueForAnMQTTFilter(t *testing.T) {
	r := newRig(t, nil)
	o, second := r.connect(""), queueNamed("Consumer.k:AT_LEAST_ONCE.VirtualTopic.k")
	r.must(r.b.Create(t.Context(), queueNamed("Consumer.k:EXACTLY_ONCE.VirtualTopic.k")))
	r.connectAs(broker.ConnInfo{ClientID: "online", Protocol: "mqtt"})
	o.sends(queueNamed("q"), 1, 1)
	for _, d := range []message.Destination{second, queueNamed("Consumer.online:AT_LEAST_ONCE.VirtualTopic.k")} {
		wantKind(t, r.b.Create(t.Context(), d), broker.KindInUse)
		wantKind(t, o.trySubscribe(broker.Spec{Destination: d}), broker.KindInUse)
		wantKind(t, o.trySend(persistent(d, "x"), nil), broker.KindInUse)
		wantKind(t, o.trySend(persistent(d, "x").With("AMQ_SCHEDULED_DELAY", int64(1)), nil), broker.KindInUse)
		for _, to := range []message.Destination{d, queueNamed("other," + d.Name)} {
			_, err := r.b.Post(t.Context(), persistent(to, "x"))
			wantKind(t, err, broker.KindInUse)
			_, err = r.b.Copy(t.Context(), "q", Selection{}, to)
			wantKind(t, err, broker.KindInUse)
			if change, _ := r.b.Move(t.Context(), "q", Selection{}, to); r.b.current().registry.has(d) {
				t.Errorf("a move has created %s: %+v", d, change)
			}
		}
	}
	r.wantBodies("q", "1")

	results := make(chan error)
	for _, qos := range []string{"AT_LEAST_ONCE", "EXACTLY_ONCE"} {
		go func() { results <- r.b.Create(t.Context(), queueNamed("Consumer.racing:"+qos+".VirtualTopic.k")) }()
	}
	wantKind(t, cmp.Or(<-results, <-results), broker.KindInUse)
}

func TestDueJobCreatesNoSecondQueueForAnMQTTFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		former := queueNamed("Consumer.k:AT_LEAST_ONCE.VirtualTopic.k")
		r.connect("").send(delayed(former, "job", 1000), nil)
		r.must(r.b.Delete(t.Context(), former.Name))
		r.must(r.b.Create(t.Context(), queueNamed("Consumer.k:EXACTLY_ONCE.VirtualTopic.k")))
		r.connectAs(broker.ConnInfo{ID: broker.MigrationConnPrefix + "1"}).send(delayed(former, "imported", 2000), nil)
		advance(time.Minute)
		r.wantBodies("ActiveMQ.DLQ", "job", "imported")
		if r.b.current().registry.has(former) {
			t.Errorf("the job has created %s", former)
		}
	})
}

func TestMessageMovedToTheDeadLetterQueueDoesNotExpire(t *testing.T) {
	for _, to := range []string{"ActiveMQ.DLQ", "parking"} {
		simulate(t, to, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("parking"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("ActiveMQ.DLQ")}}}}
			})
			for _, m := range []*message.Message{persistent(queueNamed("q"), "new"), persistent(queueNamed("q"), "failed").With(propCause, "x")} {
				m.Expiration = time.Now().Add(time.Second).UnixMilli()
				r.connect("").send(m, nil)
			}
			_, err := r.b.Copy(t.Context(), "q", Selection{Most: 1}, queueNamed(to))
			r.must(err)
			if got, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed(to)); got.Done != 2 || err != nil {
				t.Fatalf("%+v, %v", got, err)
			}
			advance(time.Minute)
			r.wantBodies("ActiveMQ.DLQ", "new", "new", "failed")
		})
	}
}

func TestExpiringMessageIsNotSplitBetweenLiveAndDeadLetterQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Stamp = policy.Stamp{On: true, ZeroTTL: time.Second}
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, "DLQ."
			})}
		})
		m, both := persistent(queueNamed("q"), "m"), queueNamed("DLQ.q,audit")
		m.Timestamp = time.Now().UnixMilli()
		m.Expiration = m.Timestamp + time.Hour.Milliseconds()
		r.connect("").send(m, nil)
		if n, err := r.b.Copy(t.Context(), "q", Selection{}, both); n != 0 || err == nil {
			t.Errorf("copied %d: %v", n, err)
		}
		if got, err := r.b.Move(t.Context(), "q", Selection{}, both); got.Done != 0 || got.Left == 0 && err == nil {
			t.Errorf("moved %+v: %v", got, err)
		}
		_, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("DLQ.q"))
		r.must(err)
		advance(time.Minute)
		r.wantBodies("q", "m")
		r.wantBodies("DLQ.q", "m")
	})
}

func TestCopyReportsUnroutedMessages(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("b"), Selector: "JMSMessageID = 'ID:2'"}}}}
	})
	r.connect("").sends(queueNamed("a"), 1, 3)
	for to, left := range map[message.Destination]int{queueNamed("in"): 2, topicNamed("t"): 0} {
		preview := &Review{DryRun: true}
		if _, err := r.b.Copy(WithReview(t.Context(), preview), "a", Selection{}, to); preview.Expected.Left != left {
			t.Errorf("the dry run for %s expects %+v, %v", to, preview.Expected, err)
		}
	}
	if n, err := r.b.Copy(t.Context(), "a", Selection{}, queueNamed("in")); n != 1 || broker.KindOf(err) != broker.KindInvalidArgument {
		t.Errorf("to a filter: copied %d, %v", n, err)
	}
	r.wantBodies("b", "2")
	if n, err := r.b.Copy(t.Context(), "a", Selection{}, topicNamed("t")); n != 3 || err != nil {
		t.Errorf("to a topic without subscribers: copied %d, %v", n, err)
	}
}

func TestRetryOfAForwardedDeadLetter(t *testing.T) {
	r := newRig(t, nil)
	c, dlq := r.connect("client"), queueNamed("ActiveMQ.DLQ")
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	for _, original := range []message.Destination{queueNamed("q"), topicNamed("t")} {
		m := persistent(dlq, original.Name).With(propCause, "failed").With(message.BrokerPath, "[east]")
		m.Original = original
		done := make(chan error, 1)
		r.must(c.c.Send(broker.Producer{Forwarded: true}, m, nil, func(err error) { done <- err }))
		r.must(await(t, done))
	}
	_, err := r.b.SendBack(t.Context(), dlq.Name, Selection{Most: 1})
	if r.must(err); local(c.expect("q")[0].Message, nil) {
		t.Error("a static bridge could return the retried message to its first broker")
	}
	if got, err := r.b.SendBack(t.Context(), dlq.Name, Selection{}); got != (Change{Left: 1}) || err != nil {
		t.Errorf("the dead letter of the topic: %+v, %v", got, err)
	}
	_, err = r.b.SendBack(WithReview(t.Context(), &Review{Force: true}), dlq.Name, Selection{})
	r.must(err)
	c.expect("t")
}

func TestBrokerPathOfAMessageThatHasFailedHere(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("client")
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	r.must(c.c.Send(broker.Producer{Forwarded: true}, persistent(queueNamed("q"), "1").With(message.BrokerPath, "[east]"), nil, nil))
	r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	_, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{})
	r.must(err)
	retried := c.expect("1")[0]
	if local(retried.Message, nil) {
		t.Error("a static bridge could return the retried message to its first broker")
	}
	r.settleAs(retried, broker.Outcome{Result: broker.Poisoned})
	_, err = r.b.Move(t.Context(), sharedDLQ.Name, Selection{}, topicNamed("t"))
	if r.must(err); !local(c.expect("1")[0].Message, nil) {
		t.Error("the subscribers at the first broker would miss the moved message")
	}
}

// A mirror's subscriber must not hide that no filter selects a message.
func TestMirrorIsNoRecipient(t *testing.T) {
	for _, watched := range []string{"mirror.>", ">"} { // the second also covers the filter's topic
		t.Run(watched, func(t *testing.T) { testMirrorIsNoRecipient(t, topicNamed(watched)) })
	}
}

func testMirrorIsNoRecipient(t *testing.T, watched message.Destination) {
	r := newRig(t, func(c *Config) {
		c.Virtual.Mirror = &policy.Mirror{Prefix: "mirror.", Stage: 1}
		for _, d := range []message.Destination{sharedDLQ, queueNamed("in")} {
			c.Virtual.Composites = append(c.Virtual.Composites, policy.Composite{
				Destination: d, ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("red"), Selector: "color = 'red'"}},
			})
		}
	})
	c, audit := r.connect(""), r.connect("audit")
	c.sends(queueNamed("q"), 1, 1)
	c.sends(topicNamed("red"), 1, 1)
	audit.subscribe(broker.Spec{Destination: watched, DurableName: "s"})
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	audit.expect("1")
	if got, err := r.b.Move(t.Context(), sharedDLQ.Name, Selection{}, queueNamed("in")); got.Done != 0 {
		t.Errorf("move: %+v, %v", got, err)
	}
	if n, err := r.b.Copy(t.Context(), sharedDLQ.Name, Selection{}, queueNamed("in")); n != 0 || err == nil {
		t.Errorf("copied %d, %v", n, err)
	}
	r.wantBodies(sharedDLQ.Name, "1")
}

func TestRetryThroughAQueueThatNowOnlyForwards(t *testing.T) {
	rules := func(only bool) policy.Virtual {
		return policy.Virtual{Composites: []policy.Composite{{Destination: queueNamed("q"), ForwardOnly: only, Forward: []policy.Forward{{Destination: queueNamed("billing")}}}}}
	}
	r := newRig(t, func(c *Config) { c.Virtual = rules(false) })
	c, billing := r.connect(""), r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	billing.subscribe(broker.Spec{Destination: queueNamed("billing")})
	c.sends(queueNamed("q"), 1, 1)
	r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	r.reload(Rules{Virtual: rules(true)})
	_, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{})
	if r.must(err); !billing.expect("1", "1")[1].Redelivered {
		t.Error("the second copy lacks the redelivered flag")
	}
}

func TestRetryReturnsOnlyToABrokerWithAConsumer(t *testing.T) {
	for _, replay := range []string{"", "TRUE"} { // a static inclusion, and a remote consumer
		r := newRig(t, nil)
		c, receiver := r.connect(""), r.connect("")
		m := persistent(sharedDLQ, "1").With(propCause, "failed").With(message.BrokerPath, "[east]")
		m.Original = queueNamed("q")
		receiver.subscribe(broker.Spec{Destination: m.Original, Via: "[east]", Selector: message.BrokerPath + " IS NULL", Replay: replay})
		r.must(wait(t, func(done func(error)) { r.must(c.c.Send(broker.Producer{Forwarded: true}, m, nil, done)) }))
		_, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{})
		if r.must(err); replay == "" {
			receiver = c
			c.subscribe(broker.Spec{Destination: m.Original})
		}
		receiver.expect("1")
	}
}

func TestMovedDeadLetterOutlivesBothTimeouts(t *testing.T) {
	var now clock
	r := newRig(t, func(c *Config) {
		c.Now, c.IdleDurables, c.Virtual.Mirror = now.now, time.Hour, &policy.Mirror{Prefix: "mirror."}
		c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("errors")}}}}
		withPolicy(func(p *policy.Policy) { p.DeadLetter.Expiration = time.Hour })(c)
	})
	c := r.connect("c")
	r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t"}))
	r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "abandoned", Topic: "mirror.other"}))
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	c.sends(queueNamed("q"), 1, 1)
	r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	now.advance(59 * time.Minute)
	_, err := r.b.Move(t.Context(), "errors", Selection{}, topicNamed("t,queue://other"))
	r.must(err)
	now.advance(2 * time.Minute)
	if r.sweep(); len(c.c.Durables()) != 1 {
		t.Errorf("the subscriptions are %v", c.c.Durables())
	}
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	c.expect("1")
}
