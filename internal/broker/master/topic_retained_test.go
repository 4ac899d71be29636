package master

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// sendRetained sends a retained message to a list of topics. An empty body clears their retained
// messages.
func (o *client) sendRetained(topics, body string, expires int64) {
	o.t.Helper()
	m := persistent(topicNamed(topics), body)
	m.Properties = append(m.Properties, message.Property{Name: broker.PropRetain, Value: true})
	m.Expiration = expires
	o.send(m, nil)
}

// retained returns the bodies of the retained messages, by topic.
func (r *rig) retained() map[string]string {
	r.t.Helper()
	all := map[string]string{}
	found := r.connect("").c.Retained(topicNamed(">"))
	if found == nil {
		return all
	}
	for m, err := range found {
		if err != nil {
			r.t.Fatal(err)
		}
		all[m.Destination.Name] = string(m.Body)
	}
	return all
}

func (r *rig) wantRetained(want map[string]string) {
	r.t.Helper()
	r.quiet()
	if got := r.retained(); !maps.Equal(got, want) {
		r.t.Fatalf("%v is retained, want %v", got, want)
	}
}

// Recent marks the retained messages that arrived after Retained was called. An existing
// subscription also receives these messages as ordinary deliveries.
func TestRecentlyRetained(t *testing.T) {
	r := newRig(t, nil)
	o := r.connect("")
	if o.c.Retained(topicNamed("B")) != nil {
		t.Error("a topic without messages has a retained message")
	}
	o.sendRetained("A", "1", 0)
	o.sendRetained("B", "1", 0)
	r.quiet()
	all := o.c.Retained(topicNamed(">"))
	o.sendRetained("B", "2", 0)
	r.quiet()
	recent := map[string]bool{}
	for m, err := range all {
		if err != nil {
			t.Fatal(err)
		}
		recent[m.Destination.Name+string(m.Body)] = m.Recent
	}
	if want := map[string]bool{"A1": false, "B2": true}; !maps.Equal(recent, want) {
		t.Errorf("%v, want %v", recent, want)
	}
}

// A message that is retained for several topics can be cleared for one of them. The result survives
// a failover.
func TestClearOneOfSeveral(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	c.sendRetained("A,B", "1", 0)
	c.sendRetained("A", "", 0)
	for range 2 {
		r.wantRetained(map[string]string{"B": "1"})
		r.failover()
	}
}

// When the latest retained message of a topic expires, an earlier one does not reappear.
func TestExpireOneOfSeveral(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	c.sendRetained("A,B", "1", 0)
	c.sendRetained("A", "2", 1)
	for range 2 {
		r.wantRetained(map[string]string{"B": "1"})
		r.failover()
	}
}

// TestRetainAndClear compares the retained messages with a map across failovers. The store must be
// empty after all topics are cleared.
func TestRetainAndClear(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	r := newRig(t, nil)
	c := r.connect("")
	topics, want := []string{"A", "B", "C", "D"}, map[string]string{}
	for i := range 150 {
		random.Shuffle(len(topics), func(i, j int) { topics[i], topics[j] = topics[j], topics[i] })
		some, body := topics[:1+random.IntN(3)], ""
		if random.IntN(3) > 0 {
			body = fmt.Sprint(i)
		}
		c.sendRetained(strings.Join(some, ","), body, 0)
		for _, name := range some {
			if want[name] = body; body == "" {
				delete(want, name)
			}
		}
		if random.IntN(10) == 0 {
			r.failover()
			c = r.connect("")
		}
		r.wantRetained(want)
	}
	slices.Sort(topics)
	for _, name := range topics {
		c.sendRetained(name, "", 0)
	}
	r.wantRetained(nil)
	if info, _ := r.st.Queue(r.b.current().retained.box.id); info.Depth != 0 {
		t.Errorf("%d messages are left in the store", info.Depth)
	}
}

// An interruptedStore calls a function once, before it reads the next body.
type interruptedStore struct {
	*store.Store
	beforeBody atomic.Pointer[func()]
}

func (s *interruptedStore) Body(q store.QueueID, st *store.Stored) ([]byte, error) {
	if f := s.beforeBody.Swap(nil); f != nil {
		(*f)()
	}
	return s.Store.Body(q, &store.Stored{Pos: st.Pos}) // as on a node, Load has not returned the body
}

// A subscriber gets the newer retained message if it arrives while the older one is being read.
func TestRetainedIsReplacedDuringRead(t *testing.T) {
	var st interruptedStore
	r := newRig(t, func(c *Config) { st.Store, c.Store = c.Store.(*store.Store), &st })
	c := r.connect("")
	c.sendRetained("A", "1", 0)
	r.quiet()
	st.beforeBody.Store(new(func() {
		c.sendRetained("A", "2", 0)
		r.quiet()
	}))
	r.wantRetained(map[string]string{"A": "2"})
}

// A stopping master cancels the contexts of its connections before it closes them. A read in
// between returns the stored state or an error, never an empty result.
func TestSessionStateWhileTheMasterStops(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("device")
	if err := wait(t, func(done func(error)) {
		if err := a.c.Note("device", "note", done); err != nil {
			t.Fatal(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	a.local().Cancel()
	for range 100 { // select chooses at random
		if notes, err := a.c.Notes("device"); err == nil && len(notes) != 1 {
			t.Fatalf("got the notes %q and no error", notes)
		}
		all := a.c.Retained(topicNamed("t"))
		if all == nil {
			continue
		}
		for m, err := range all {
			if err == nil && m.Message == nil {
				t.Fatal("got neither a retained message nor an error")
			}
		}
	}
}

// The permission for a queue must not change the retained message of a topic with the same name.
func TestQueueInListRetainsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("")
		a.sendRetained("prices", "real", 0)
		a.sendRetained("own,queue://prices,queue://private", "other", 0)
		r.wantRetained(map[string]string{"prices": "real", "own": "other"})
		r.failover()
		r.wantRetained(map[string]string{"prices": "real", "own": "other"})
	})
}

func TestForwardedMessageIsNotRetainedByItsCompositeTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("in"), Unmatched: true, Forward: []policy.Forward{{Destination: topicNamed("vault"), Selector: "secret"}}}}
		})
		a := r.connect("")
		a.sendRetained("in", "public", 0)
		a.send(persistent(topicNamed("in"), "secret").With(broker.PropRetain, true).With("secret", true), nil)
		a.subscribe(broker.Spec{Destination: topicNamed("in"), Retroactive: true})
		a.wantSettled("public!")
	})
}

func TestScheduledMessageIsRetainedWhenDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("").send(persistent(topicNamed("t"), "1").With(broker.PropRetain, true).With(propDelay, int64(1000)), nil)
		r.failover()
		r.wantRetained(nil)
		live := r.connect("")
		live.subscribe(broker.Spec{Destination: topicNamed("t")})
		advance(time.Minute)
		if _, ok := live.expect("1")[0].Message.Property(broker.PropRetain); ok {
			t.Errorf("the delivery has the property %s", broker.PropRetain)
		}
		r.wantRetained(map[string]string{"t": "1"})
	})
}

func withRetainingComposite(c *Config) {
	c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("in"), ForwardOnly: true,
		Forward: []policy.Forward{{Destination: topicNamed("out")}, {Destination: topicNamed("vault"), Selector: "secret"}, {Destination: queueNamed("q")}}}}
}

// As in ActiveMQ, a message is retained by the topics that it reaches. Later rules do not change that.
func TestRetainedByTheTopicsReached(t *testing.T) {
	m := persistent(topicNamed("in,other"), "1").With(broker.PropRetain, true)
	for name, send := range map[string]func(*rig){
		"direct":    func(r *rig) { r.connect("").send(m, nil) },
		"scheduled": func(r *rig) { r.connect("").send(m.With(propDelay, int64(1000)), nil); advance(time.Minute) },
		"recovered": func(r *rig) { r.recoverBranch(func(a *client, tx broker.Tx) { a.send(m, tx) }).mustCommit() },
		"committed": func(r *rig) {
			a := r.connect("")
			a.send(m, a.begin(branchName))
			if err := a.commit(branchName, true); err != nil {
				r.t.Fatal(err)
			}
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withRetainingComposite)
			send(r)
			want := map[string]string{"out": "1", "other": "1"}
			r.wantRetained(want)
			r.cfg.Virtual.Composites = nil
			r.failover()
			r.wantRetained(want)
		})
	}
}

func TestCompositeTopicClearsItsTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withRetainingComposite)
		a := r.connect("")
		a.send(persistent(topicNamed("in"), "1").With(broker.PropRetain, true).With("secret", true), nil)
		a.sendRetained("in", "", 0)
		r.wantRetained(map[string]string{"vault": "1"})
		r.failover()
		r.wantRetained(map[string]string{"vault": "1"})
	})
}

// Clients neither see nor choose the topics that are recorded with a retained message.
func TestRecordedTopicsAreInternal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withRetainingComposite)
		a := r.connect("a")
		durable := broker.Spec{Destination: topicNamed("other"), DurableName: "d"}
		a.subscribe(durable).Close(nil)
		check := func(specs ...broker.Spec) {
			for _, spec := range specs {
				s := a.subscribe(spec)
				if v, ok := a.expect("1")[0].Message.Property(broker.PropRetain); ok {
					t.Errorf("%+v: the delivery has the property %s=%v", spec, broker.PropRetain, v)
				}
				s.Close(nil)
			}
		}
		for _, to := range []string{"in,other", "forged"} {
			m := persistent(topicNamed(to), "1").With(broker.PropRetain, true)
			m.Properties = append(m.Properties, message.Property{Name: broker.PropRetain, Value: recordedPrefix + "vault"})
			a.send(m, nil)
		}
		for range 2 {
			check(durable, broker.Spec{Destination: queueNamed("q")}, broker.Spec{Destination: topicNamed("out"), Retroactive: true})
			r.wantRetained(map[string]string{"out": "1", "other": "1", "forged": "1"})
			r.failover()
			a = r.connect("a")
		}
	})
}

func withRetainingQueue(c *Config) {
	c.Virtual.Composites = append(c.Virtual.Composites, policy.Composite{Destination: queueNamed("in.topic"), ForwardOnly: true,
		Forward: []policy.Forward{{Destination: topicNamed("out"), Selector: "private IS NULL"}, {Destination: queueNamed("q")}}})
}

// As in ActiveMQ, the topics that a queue forwards to retain the message.
func TestRetainedThroughAQueue(t *testing.T) {
	m := persistent(queueNamed("in.topic"), "1").With(broker.PropRetain, true)
	for name, send := range map[string]func(*rig){
		"direct": func(r *rig) { r.connect("").send(m, nil) },
		"volatile": func(r *rig) {
			r.connect("").send(volatileMessage(m.Destination, "1").With(broker.PropRetain, "true"), nil)
		},
		"list": func(r *rig) {
			r.connect("").send(persistent(queueNamed("q,topic://out"), "1").With(broker.PropRetain, true), nil)
		},
		"scheduled": func(r *rig) { r.connect("").send(m.With(propDelay, int64(1000)), nil); advance(time.Minute) },
		"recovered": func(r *rig) { r.recoverBranch(func(a *client, tx broker.Tx) { a.send(m, tx) }).mustCommit() },
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withRetainingQueue)
			send(r)
			r.wantRetained(map[string]string{"out": "1"})
			r.wantBodies("q", "1")
			r.failover()
			r.wantRetained(map[string]string{"out": "1"})
		})
	}
}

// The property stays a plain property if no topic gets the message.
func TestQueueKeepsTheRetainProperty(t *testing.T) {
	for name, m := range map[string]*message.Message{
		"plain":    persistent(queueNamed("q"), "1"),
		"filtered": persistent(queueNamed("in.topic"), "1").With("private", true),
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withRetainingQueue)
			a := r.connect("")
			a.subscribe(broker.Spec{Destination: queueNamed("q")})
			a.send(m.With(broker.PropRetain, true), nil)
			if v, _ := a.expect("1")[0].Message.Property(broker.PropRetain); v != true {
				t.Errorf("%s is %v, want true", broker.PropRetain, v)
			}
			r.wantRetained(nil)
		})
	}
}

// As in ActiveMQ, the sender needs no write permission for a forward, but must be allowed to create it.
func TestPermissionToRetainThroughAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withRetainingQueue(c)
			c.Destinations = []message.Destination{queueNamed("q")}
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "out", Read: []string{"root"}, Admin: []string{"root"}})
		})
		w, root := r.login("w"), r.login("root")
		m := persistent(queueNamed("in.topic"), "1").With(broker.PropRetain, true)
		if w.trySend(m, nil) == nil {
			t.Error("a user without the admin permission has created the topic")
		}
		root.subscribe(broker.Spec{Destination: topicNamed("out")})
		if w.trySend(persistent(queueNamed("in.topic,topic://out"), "2").With(broker.PropRetain, true), nil) == nil {
			t.Error("a user without the write permission has named the topic")
		}
		w.send(m, nil)
		root.wantSettled("1")
		root.subscribe(broker.Spec{Destination: topicNamed("out"), Retroactive: true})
		root.wantSettled("1!")
	})
}

// The master that has created the retained message store also forgets a cleared topic.
func TestFirstMasterForgetsClearedTopics(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	c.sendRetained("A", "1", 0)
	c.sendRetained("A", "", 0)
	r.wantRetained(nil)
	if info, _ := r.st.Queue(r.b.current().retained.box.id); info.Depth != 0 {
		t.Errorf("%d messages are left in the store", info.Depth)
	}
}

// A new master repeats a failed read of the retained messages and notes.
func TestRetainedStoreOutlastsAFailedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := cacheRig(t, SelectorCache{Enabled: true})
		r.visit(cachedQueue, "region = 'eu'")
		r.connect("").sendRetained("A", "1", 0)
		bad := &badHeader{Store: r.cfg.Store, failRead: true}
		bad.seq.Store(1)
		r.cfg.Store = bad
		r.failover()
		c := r.connect("")
		r.b.PrepareStop() // the node waits for its clients' requests before it calls Stop
		if c.trySend(persistent(topicNamed("VirtualTopic.orders"), "x"), nil) == nil {
			t.Error("a send is confirmed without the cached selectors")
		}
		r.failover()
		synctest.Wait()
		bad.seq.Store(0)
		r.wantRegions(cachedQueue, "eu")
		r.wantRetained(map[string]string{"A": "1"})
	})
}

// A promotion that needs unreadable notes fails instead of blocking the node.
func TestUnreadableNotesEndAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := limitedRig(t, limits.Quotas{UserDestinations: limits.PerUser{Default: 9}})
		c := r.connectAs(resuming)
		for i := range 5 {
			c.sendRetained(fmt.Sprint("A", i), "1", 0)
		}
		c.subscribe(broker.Spec{ID: "s", Destination: topicNamed("t")})
		r.export()
		r.b.Stop(broker.ErrUnknown)
		bad := &badHeader{Store: r.cfg.Store, failRead: true}
		bad.seq.Store(5)
		cfg := r.cfg
		cfg.Store = bad
		var b store.Batch
		b.BeginTerm(r.log.term+1, 1, 1000)
		r.st.Propose(&b, func(store.Result, error) {})
		synctest.Wait()
		wantKind(t, New(cfg).Start(t.Context()), broker.KindInternal)
		r.startMaster()
	})
}

// badNotes fails a number of reads of the retained messages and notes.
type badNotes struct {
	Store
	id       store.QueueID
	failures atomic.Int64
}

func (s *badNotes) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	if q == s.id && s.failures.Add(-1) >= 0 {
		return nil, store.ErrCorrupt
	}
	return s.Store.Load(q, after, n, maxBytes)
}

// failNotes gives the next masters a badNotes.
func (r *rig) failNotes(failures int64) *badNotes {
	r.connect("").sendRetained("A", "1", 0)
	bad := &badNotes{Store: r.cfg.Store, id: r.b.current().retained.box.id}
	bad.failures.Store(failures)
	r.cfg.Store = bad
	return bad
}

func TestMasterWithUnreadableNotesHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		bad := r.failNotes(1000)
		r.failover()
		r.connect("").sendVolatile(queueNamed("q"), "1")
		r.b.BeginHandover(t.Context(), HandoverOptions{})
		time.Sleep(2 * time.Second) // the node disconnects its clients
		r.export()
		bad.failures.Store(0)
		r.failover()
		r.wantBodies("q", "1")
	})
}

func TestImportOutlastsAFailedReadOfNotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := limitedRig(t, limits.Quotas{UserDestinations: limits.PerUser{Default: 9}})
		r.failNotes(1)
		c := r.connectAs(resuming)
		c.subscribe(broker.Spec{ID: "s", Destination: topicNamed("t")})
		c.sendVolatile(queueNamed("q"), "1")
		r.transfer()
		r.wantBodies("q", "1")
	})
}

func TestUnreadableNotesStopOnlyTheQueuesThatNeedThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Shards = 1 })
		c, m := r.connect(""), persistent(queueNamed("expiring"), "1")
		m.Expiration = r.b.current().now() + time.Hour.Milliseconds()
		c.send(m, nil)
		c.send(persistent(queueNamed("q"), "2"), nil)
		r.deliverOnce("expiring", "1") // only a delivered message can have a pin
		bad := r.failNotes(1000)
		r.failover()
		c = r.connect("")
		c.subscribe(broker.Spec{Destination: m.Destination})
		synctest.Wait()
		c.subscribe(broker.Spec{Destination: queueNamed("q")})
		c.expect("2")
		bad.failures.Store(0)
		c.expect("1")
	})
}

// A master can fail before it has removed the empty messages of several large transactions.
func TestMoreClearedTopicsThanABatchHolds(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		box, err := r.b.current().retained.mailbox(t.Context(), "test")
		for i := 0; i < 101 && err == nil; i++ {
			var b store.Batch
			for j := range 1000 {
				b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: persistent(topicNamed(fmt.Sprint(i, ".", j)), "").AppendHeader(nil)})
			}
			err = r.b.current().proposeBatch(&b).wait(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		r.failover()
		synctest.Wait()
		if q, _ := r.st.Queue(box.id); q.Depth > 0 {
			t.Errorf("%d empty messages stay stored", q.Depth)
		}
	})
}

// Expired messages must not fill the limits, even if no client subscribes to their topics.
func TestUnreadRetainedMessagesExpire(t *testing.T) {
	simulate(t, "at the limit", func(t *testing.T) {
		r := newRig(t, nil)
		c, now := r.connect(""), r.b.current().now()
		expiring, next := strings.Repeat("a", 1000), strings.Repeat("b", 1000)
		c.sendRetained(expiring, "1", now-1)
		c.sendRetained("later", "2", now+time.Hour.Milliseconds())
		c.subscribe(broker.Spec{Destination: topicNamed(next)})
		r.resources().objects.leave(500)
		<-time.After(retainedExpiryPeriod + time.Second)
		c.sendRetained(next, "3", 0)
		r.wantRetained(map[string]string{"later": "2", next: "3"})
	})
}

func TestExpiryRestoresNoOlderSpelling(t *testing.T) {
	r := newRig(t, nil)
	r.connect("").sendRetained("a/b", "before the separator", 0)
	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	r.connect("").sendRetained("a/b", "expired", 1)
	for range 2 {
		for m := range r.connect("").c.Retained(topicNamed("a/b")) {
			t.Errorf("%q is retained", m.Body)
		}
		r.quiet()
		r.failover()
	}
}
