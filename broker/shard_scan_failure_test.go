package broker

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/store"
)

// A badBody is a Store that cannot read the body of one message.
type badBody struct {
	Store
	seq atomic.Uint64 // 0 if every body is readable
}

func (s *badBody) Body(q store.QueueID, st *store.Stored) ([]byte, error) {
	if uint64(st.Pos.Seq) == s.seq.Load() {
		return nil, errors.New("input/output error")
	}
	return s.Store.Body(q, st)
}

// A body that cannot be read holds up only the consumers that select its message. They continue in
// order when the body is readable again.
func TestUnreadableBodyStopsOnlyItsSelectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth = 3000
		q := &deepQueue{dest: queueNamed("deep"), depth: depth}
		bad := &badBody{}
		q.rig = newRig(t, func(c *Config) { bad.Store, c.Store = c.Store, bad })
		q.fill()
		q.failover()
		bad.seq.Store(101) // the message with n = 100
		held, free := q.connect(""), q.connect("")
		held.subscribe(Spec{Destination: q.dest, Selector: "n % 100 = 0", Prefetch: depth})
		free.subscribe(Spec{Destination: q.dest, Selector: "n % 100 = 1", Prefetch: depth})
		keep := func(*Delivery) {}
		q.receive(t, free, depth/100, keep)
		q.receive(t, held, 1, keep)
		held.nothing(q.rig)

		bad.seq.Store(0)
		q.receive(t, held, depth/100-1, keep)
		held.nothing(q.rig)
		free.nothing(q.rig)
	})
}
