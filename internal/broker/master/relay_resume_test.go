package master

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/edge"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// An edgeRig is a rig with one edge. Unlike package solo, it lets a test replace the master's store.
type edgeRig struct {
	*rig
	edge *edge.Edge
}

func newEdgeRig(t *testing.T, virtual policy.Virtual) edgeRig {
	r := edgeRig{newRig(t, func(c *Config) { c.MasterID, c.Virtual = 1, virtual }), edge.New(Config{}.Host(), "a")}
	r.st.SetObserver(func(o store.Observation) {
		if o.TermRecord {
			o.Tags = []store.Tag{{Owner: relaywire.TagGated, Number: 2}}
		}
		r.edge.Observe(o)
	})
	t.Cleanup(func() { r.edge.CloseClients("the test has ended") })
	r.attach()
	return r
}

func (r edgeRig) attach() {
	near, far := net.Pipe()
	b := r.b
	go func() { _ = b.ServeEdge(far, "a") }() // the tests observe the end of the stream through the clients
	go func() { _ = r.edge.Attach(r.t.Context(), near, func() {}) }()
	synctest.Wait()
}

func (r edgeRig) connectToEdge() *client { return connectTo(r.t, r.edge, "") }

// resume starts the second master, and returns the result of AwaitEdges.
func (r edgeRig) resume() error {
	r.cfg.MasterID, r.cfg.Gated = 2, true
	r.failover()
	synctest.Wait()
	r.attach()
	result := make(chan error, 1)
	go func() { result <- r.b.AwaitEdges(r.t.Context(), func() []string { return []string{"a"} }) }()
	select {
	case err := <-result:
		synctest.Wait()
		return err
	case <-time.After(time.Minute):
		return errors.New("the gate is still closed")
	}
}

func TestUnreadableClaimClosesOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newEdgeRig(t, policy.Virtual{})
		holder, other := r.connectToEdge(), r.connectToEdge()
		for name, c := range map[string]*client{"damaged": holder, "intact": other} {
			c.send(persistent(queueNamed(name), name), nil)
			c.subscribe(broker.Spec{Destination: queueNamed(name)})
			c.expect(name)
		}
		other.sendVolatile(queueNamed("q"), "handed over")
		bad := &badNotes{Store: r.cfg.Store, id: r.queueBox("damaged").id}
		bad.failures.Store(1000)
		r.cfg.Store = bad
		if _, err := r.b.HandOver(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := r.resume(); err != nil {
			t.Fatal(err)
		}
		if len(holder.closed) != 1 || len(other.closed) != 0 {
			t.Errorf("the holder was closed %d times, and the other client %d times", len(holder.closed), len(other.closed))
		}
		bad.failures.Store(0)
		other.subscribe(broker.Spec{Destination: queueNamed("q")})
		other.expect("handed over")
		other.subscribe(broker.Spec{Destination: queueNamed("damaged")})
		other.expect("damaged")
	})
}

func TestResumeWaitsBrieflyForUnreadableNotes(t *testing.T) {
	for failures, want := range map[int64]error{1: nil, 1000: errNotesUnreadable} {
		synctest.Test(t, func(t *testing.T) {
			aware := policy.DefaultVirtualTopic()
			aware.SelectorAware = true // each consumer then needs the notes
			r := newEdgeRig(t, policy.Virtual{Topics: []policy.VirtualTopic{aware}})
			r.connectToEdge().subscribe(broker.Spec{Destination: queueNamed("q")})
			r.failNotes(failures)
			if err := r.resume(); !errors.Is(err, want) || broker.EndsConnection(err) {
				t.Errorf("with %d failed reads: got %v, want %v", failures, err, want)
			}
		})
	}
}

func TestClaimOnAQueueThatIsNoLongerReadClosesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newEdgeRig(t, policy.Virtual{})
		holder := r.connectToEdge()
		holder.send(persistent(queueNamed("Consumer.A.O.z"), "held"), nil)
		holder.subscribe(broker.Spec{Destination: queueNamed("Consumer.A.O.>")})
		holder.expect("held")
		r.cfg.Virtual.Topics = []policy.VirtualTopic{{Name: "O.>", Prefix: "Consumer.*."}}
		if err := r.resume(); err != nil {
			t.Fatal(err)
		}
		if len(holder.closed) != 1 {
			t.Error("the connection is open, but its acknowledgement would remove nothing")
		}
	})
}
