package broker

import (
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/store"
)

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
	a.c.cancel()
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
