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
