package broker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A stallingStore can delay one proposal while the others continue.
type stallingStore struct {
	Store
	next atomic.Pointer[chan struct{}]
}

func (s *stallingStore) wrap(c *Config) { s.Store, c.Store = c.Store, s }

func (s *stallingStore) Propose(b *store.Batch, done func(store.Result, error)) {
	if resumed := s.next.Swap(nil); resumed != nil {
		<-*resumed
	}
	s.Store.Propose(b, done)
}

// stall delays the next proposal until resume is called. It needs synctest.
func (s *stallingStore) stall() (resume func()) {
	synctest.Wait()
	resumed := make(chan struct{})
	s.next.Store(&resumed)
	return func() {
		synctest.Wait()
		close(resumed)
		synctest.Wait()
	}
}

// startReload returns when the reload has finished or is blocked. It needs synctest.
func (r *rig) startReload(rules Rules) {
	go func() {
		if err := r.b.Reload(rules); err != nil {
			r.t.Error(err)
		}
	}()
	synctest.Wait()
}

func forwardOnly(from, to message.Destination) Virtual {
	return Virtual{Composites: []Composite{{Destination: from, ForwardOnly: true, Forward: []Forward{{Destination: to}}}}}
}

func TestReloadCreatesConsumerQueuesBeforeDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, q, consumer := newRig(t, st.wrap), queueNamed("q"), queueNamed("Consumer.a.VirtualTopic.q")
		a := r.connect("")
		a.sends(q, 1, 1)
		s := a.subscribe(Spec{Destination: q})
		d := a.expect("1")[0]
		rules := defaultEntry(func(p *Policy) {
			p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.DeadLetter.QueuePrefix = DeadLetterIndividual, true, "VirtualTopic."
		})
		rules.Destinations = []message.Destination{consumer}
		resume := st.stall()
		r.startReload(rules)
		s.Reject(d, func(error) {})
		resume()
		r.wantBodies(consumer.Name, "1")
	})
}

// An expiry scan reads no bodies, because a move to a queue needs none.
func TestReloadForwardsAPendingDeadLetterWithItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, alerts := newRig(t, st.wrap), topicNamed("alerts")
		m := persistent(queueNamed("q"), "1")
		m.Expiration = time.Now().Add(time.Minute).UnixMilli()
		r.connect("").send(m, nil)
		r.failover()
		watcher := r.connect("")
		watcher.subscribe(Spec{Destination: alerts})
		advance(50 * time.Second)
		resume := st.stall() // the creation of the dead letter queue
		advance(2 * time.Minute)
		if n := r.pendingMoves("q"); n != 1 {
			t.Errorf("%d moves are pending, want 1", n)
		}
		r.reload(Rules{Virtual: forwardOnly(sharedDLQ, alerts)})
		resume()
		watcher.expect("1")
	})
}

// The sender may not create the target of the composite queue.
func TestReloadCreatesForwardTargetsBeforeItRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r := newRig(t, func(c *Config) { withPermissions(c); st.wrap(c) })
		in, target := queueNamed("in.there"), queueNamed("hidden.other")
		r.login("root").sends(in, 1, 1)
		a, sent := r.login("w"), make(chan error, 1)
		resume := st.stall()
		r.startReload(Rules{Virtual: forwardOnly(in, target), Destinations: []message.Destination{target}})
		go func() { sent <- a.trySend(persistent(in, "2"), nil) }()
		resume()
		r.must(await(t, sent))
		r.wantBodies(target.Name, "2")
	})
}

// A name with wildcards is a queue or a pattern, depending on the virtual topics. A later check of
// the permissions must treat it as the subscription did.
func TestReloadKeepsTheKindOfAWildcardConsumer(t *testing.T) {
	var guard atomic.Pointer[access.Guard]
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		guard.Store(c.Access())
		c.Access = guard.Load
		c.Virtual.Topics = []VirtualTopic{{Name: "V.>", Prefix: "t.*."}}
	})
	a := r.login("ra")
	a.subscribe(Spec{Destination: queueNamed("t.a.V.>")})
	r.reload(Rules{})
	r.login("root").sends(queueNamed("t.a.V.other"), 1, 1)
	guard.Store(&access.Guard{Login: guard.Load().Login, Permissions: guard.Load().Permissions})
	r.b.AccessChanged()
	a.nothing(r)
}

func TestReloadKeepsTheBacklogOfAWildcardQueue(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("C.a.V.>")
	r.reload(Rules{Virtual: Virtual{Topics: []VirtualTopic{{Name: "V.>", Prefix: "C.*."}}}})
	a := r.connect("")
	r.must(wait(t, a.subscribe(Spec{Destination: q}).Close))
	a.sends(topicNamed("V.t"), 1, 1)
	r.reload(Rules{})
	a.subscribe(Spec{Destination: q})
	a.expect("1")
}

// An open transaction and a scheduled message take the new route. A prepared branch keeps its targets.
func TestReloadWithUncommittedAndScheduledMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := queueNamed("in"), queueNamed("out")
		r := newRig(t, func(c *Config) { c.Virtual = forwardOnly(in, out) })
		a, b, openName := r.connect(""), r.connect(""), branchName
		openName.Format++
		a.send(persistent(in, "prepared"), a.begin(branchName))
		_, err := a.prepare(branchName)
		r.must(err)
		b.send(persistent(in, "open"), b.begin(openName))
		a.send(delayed(in, "scheduled", 1000), nil)
		r.reload(Rules{})
		r.must(b.commit(openName, true))
		advance(2 * time.Second)
		r.failover() // the next master has the old rules
		r.must(r.connect("").commit(branchName, false))
		r.wantBodies("out", "prepared")
		r.wantBodies("in", "open", "scheduled")
	})
}
