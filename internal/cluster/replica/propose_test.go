package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// [M11] A proposal for one term is refused in a later term, even if the node is re-elected before
// the caller notices the change. Without the term check, "b" would enter the log although the
// outcome of the earlier "a" is unknown.
func TestTermsDoNotMix(t *testing.T) {
	n := &Node{}
	n.cfg.Limits = n.cfg.Limits.withDefaults()
	n.applier.init(n, 0)
	n.initStages()
	n.props.init(n)
	var got []string
	put := func(term uint64, name string) {
		n.Submit(term, []byte(name), false, waiterFunc(func(_ any, err error) { got = append(got, fmt.Sprintf("%s: %v", name, err)) }))
	}
	r := n.props.begin(1)
	put(1, "a")
	if n.props.gather(r, 0) == nil {
		t.Fatal("nothing gathered")
	}
	n.props.end(r)
	next := n.props.begin(2)
	put(1, "b")
	n.props.conclude(r)
	put(1, "c")
	put(2, "d")
	if n.props.gather(next, 0) == nil {
		t.Error("the proposal of the current term was not gathered")
	}
	n.props.finish()
	want := []string{"a: " + ErrUnknown.Error(), "b: " + ErrRefused.Error(), "c: " + ErrRefused.Error(), "d: " + ErrUnknown.Error()}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// While an entry waits for the disk, only a full entry may follow it.
func TestGatherWaitsForFullEntry(t *testing.T) {
	n := &Node{}
	n.cfg.Limits = n.cfg.Limits.withDefaults()
	n.initStages()
	n.props.init(n)
	r := n.props.begin(1)
	for i := range 3 {
		if data := n.props.gather(r, maxBatch); data != nil {
			t.Fatalf("%d proposals made an entry of %d bytes", i, len(data))
		}
		before := n.stages.loop.due.Load()
		n.Propose(make([]byte, maxBatch*2/5), func(any, error) {})
		if woken := n.stages.loop.due.Load() > before; woken != (i != 1) {
			t.Errorf("proposal %d woke the loop: %v; only the first and the one that fills the entry must", i, woken)
		}
	}
	if first, second := len(n.props.gather(r, maxBatch)), len(n.props.gather(r, maxBatch)); first < maxBatch*4/5 || second != 0 {
		t.Errorf("entries of %d and %d bytes, want two proposals and none", first, second)
	}
	if n.props.gather(r, 0) == nil || r.queued != 0 {
		t.Errorf("%d bytes are left after the flush", r.queued)
	}
}

// [M11] When leadership is lost, proposals in flight end with ErrUnknown and later ones with
// ErrRefused. Each completes exactly once, in order.
func TestOutcomes(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		for _, h := range others(c, old) {
			c.net.Cut(old.name, h.name, true)
		}
		type outcome struct {
			k   int
			err error
		}
		got := make(chan outcome, 1000)
		put := func(k int) {
			b := fmt.Sprintf("k%d", k)
			old.node.Propose([]byte(b), func(_ any, err error) { c.checker.outcome(b, err); got <- outcome{k, err} })
		}
		for k := range 40 {
			put(k)
			<-time.After(100 * time.Millisecond)
		}
		unknown, refused := 0, 0
		for k := range 40 {
			o := <-got
			if o.k != k {
				t.Fatalf("proposal %d completed at position %d", o.k, k)
			}
			switch {
			case errors.Is(o.err, ErrUnknown) && refused == 0:
				unknown++
			case errors.Is(o.err, ErrRefused):
				refused++
			default:
				t.Errorf("outcome %d: %v after %d refused", k, o.err, refused)
			}
		}
		if unknown == 0 || refused == 0 {
			t.Errorf("%d unknown, %d refused", unknown, refused)
		}
		for _, h := range others(c, old) {
			c.net.Cut(old.name, h.name, false)
		}
		c.converge()
	})
}

// [M11] A proposal that arrives after a term has ended is refused, but not before the earlier
// proposals have completed with ErrUnknown.
func TestRefusalWaitsItsTurn(t *testing.T) {
	n := &Node{}
	n.cfg.Limits = n.cfg.Limits.withDefaults()
	n.applier.init(n, 0)
	n.initStages()
	n.props.init(n)
	var got []string
	put := func(name string) {
		n.Propose([]byte(name), func(_ any, err error) { got = append(got, fmt.Sprintf("%s: %v", name, err)) })
	}
	put("before")
	r := n.props.begin(1)
	put("a")
	if n.props.gather(r, 0) == nil {
		t.Fatal("nothing gathered")
	}
	put("b")
	n.props.end(r)
	put("c")
	next := n.props.begin(2)
	put("d")
	if len(got) != 1 {
		t.Errorf("ended too early: %q", got)
	}
	n.props.conclude(r)
	n.props.gather(next, 0)
	n.props.finish()
	put("after")
	want := []string{"before: " + ErrRefused.Error(), "a: " + ErrUnknown.Error(), "b: " + ErrRefused.Error(), "c: " + ErrRefused.Error(), "d: " + ErrUnknown.Error(), "after: " + ErrRefused.Error()}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// Proposals that arrive during a flush share one entry.
func TestGroupCommit(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, h := range c.hosts {
			h.disk.slow.Store(int64(time.Millisecond))
		}
		before := l.node.Status().LastIndex
		var all []string
		for range 1000 {
			all = append(all, c.batch())
		}
		if _, err := l.put(all...); err != nil {
			t.Fatal(err)
		}
		if n := l.node.Status().LastIndex - before; n > 10 {
			t.Errorf("1000 batches took %d entries", n)
		}
		big := make([]byte, maxBatch+1)
		var got error
		l.node.Propose(big, func(_ any, err error) { got = err })
		if !errors.Is(got, ErrTooLarge) || !errors.Is(got, ErrRefused) {
			t.Errorf("a batch larger than an entry: %v", got)
		}
		if _, err := l.put(string(big[:maxBatch])); err != nil {
			t.Errorf("the largest batch: %v", err)
		}
	})
}
