package broker

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

// A badHeader is a Store in which the header of one message is damaged.
type badHeader struct {
	Store
	seq      atomic.Uint64 // 0 if every header is readable
	failRead bool          // the read fails, instead of returning a header that cannot be decoded
}

func (s *badHeader) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	list, err := s.Store.Load(q, after, n, maxBytes)
	i := slices.IndexFunc(list, func(st store.Stored) bool { return uint64(st.Pos.Seq) == s.seq.Load() })
	switch {
	case i < 0:
	case s.failRead:
		return nil, errors.New("input/output error")
	default:
		list[i].Header = list[i].Header[:1]
	}
	return list, err
}

// A header that cannot be read stops a consumer after the messages that precede the failed read. It
// does not delay a consumer that has passed the header. No message is skipped.
func TestUnreadableHeaderStopsOnlyConsumersBehindIt(t *testing.T) {
	for name, failRead := range map[string]bool{"damaged header": false, "failed read": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newScanRig(t, queueNamed("deep"), nil)
				bad := &badHeader{Store: r.cfg.Store, failRead: failRead}
				r.cfg.Store = bad
				r.fill(nil)
				ahead := r.consumer("n >= 1000", 1)
				bad.seq.Store(702) // the message with n = 701
				behind := r.consumer("n = 1 OR n = 701 OR n = 801", 10)
				if len(behind.got) != 1 {
					t.Errorf("%d messages before the header are delivered, want 1", len(behind.got))
				}

				began := time.Now()
				for n := 1000; n < scanDepth; n++ {
					ack(t, ahead.expect(strconv.Itoa(n))[0], false)
				}
				if delay := time.Since(began); delay > 0 {
					t.Errorf("the consumer that has passed the header is delayed by %v", delay)
				}

				bad.seq.Store(0)
				r.only(behind, 1, 701, 801)
			})
		})
	}
}
