package budget

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
)

const basePool = limits.BaseMemory / 5

func take(t *testing.T, b *Budget, s Stage, n int) *Hold {
	h := b.Hold(s, nil)
	if err := h.Resize(n); err != nil {
		t.Error(err)
	}
	return h
}

func withBudget(t *testing.T, test func(*testing.T, *Budget)) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limits.BaseMemory)
		if test(t, b); b.free.Load() != b.size || b.overdraft != [Load + 1]*claim{} || len(b.waiting)+len(b.shared) > 0 {
			t.Errorf("%d bytes, the overdrafts %v and the shared claims %v are still in use", b.size-b.free.Load(), b.overdraft, b.shared)
		}
	})
}

func TestGrowingWorkIsBoundedAndFinishes(t *testing.T) {
	withBudget(t, func(t *testing.T, b *Budget) {
		const step, steps = 10 << 20, 10
		var used atomic.Int64
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				h := b.Hold(Receive, nil)
				defer h.Release()
				for i := range steps {
					if err := h.Resize((i + 1) * step); err != nil || used.Add(step) > basePool+step*steps {
						t.Errorf("%d bytes are in use: %v", used.Load(), err)
					}
					<-time.After(time.Second)
				}
				used.Add(-step * steps)
			})
		}
		all.Wait()
	})
}

func TestOnlyAStalledClientThatBlocksOthersIsEvicted(t *testing.T) {
	withBudget(t, func(t *testing.T, b *Budget) {
		h := take(t, b, Convert, 2*basePool)
		h.Watch(h.Release)
		take(t, b, Convert, basePool).Release()
		take(t, b, Receive, 2*basePool).Release()
		<-time.After(time.Hour)
		var next sync.WaitGroup
		next.Go(func() { take(t, b, Convert, 2*basePool).Release() })
		for range 10 {
			h.Moved(minProgress)
			<-time.After(StallTime / 2)
		}
		if h.Released() {
			t.Error("a client was evicted although it blocked nobody or made progress")
		}
		next.Wait()
	})
}

func TestBusyConsumerIsEvictedOnlyWithoutRoomForItsDelivery(t *testing.T) {
	withBudget(t, func(t *testing.T, b *Budget) {
		const size = 80 << 20
		defer take(t, b, Receive, basePool).Release()
		var busy []*Hold
		for range 3 {
			h := take(t, b, Deliver, size)
			defer h.Release()
			h.Watch(h.Release)
			busy = append(busy, h)
		}
		take(t, b, Deliver, size).Release()
		for i, h := range busy {
			if h.Released() != (i == 2) {
				t.Errorf("consumer %d was evicted: %v", i, h.Released())
			}
		}
	})
}

// An owner on a slow link yields to a fast client. It keeps its turn against a client that is slow too, and
// against other bridges, because they could otherwise evict each other for ever.
func TestSlowLinks(t *testing.T) {
	for _, c := range []struct {
		stage         Stage
		owner, waiter int // bytes per second
		evicted       bool
	}{
		{Receive, 20 << 10, 20 << 10, false},
		{Receive, 20 << 10, 1 << 20, true},
		{Receive, 1 << 10, 20 << 10, true},
		{Fetch, 20 << 10, 1 << 20, false},
		{Forward, 20 << 10, 1 << 20, false},
		{Forward, 1 << 10, 1 << 20, true},
	} {
		withBudget(t, func(t *testing.T, b *Budget) {
			transfer := func(h *Hold, rate int) {
				h.Watch(h.Release)
				for range 100 {
					<-time.After(time.Second)
					h.Moved(rate)
				}
			}
			waiter := take(t, b, c.stage, basePool)
			transfer(waiter, c.waiter)
			owner := take(t, b, c.stage, 2*basePool)
			var next sync.WaitGroup
			next.Go(func() {
				defer waiter.Release()
				if err := waiter.Resize(2 * basePool); err != nil {
					t.Error(err)
				}
			})
			if transfer(owner, c.owner); owner.Released() != c.evicted {
				t.Errorf("%+v: evicted is %v", c, !c.evicted)
			}
			owner.Release()
			next.Wait()
		})
	}
}

func TestSharedWorkOutlivesItsFirstClient(t *testing.T) {
	withBudget(t, func(t *testing.T, b *Budget) {
		blocker, gone, builds := take(t, b, Convert, 2*basePool), make(chan struct{}), 0
		holds := []*Hold{b.Hold(Convert, gone), b.Hold(Convert, nil), b.Hold(Convert, nil)}
		for i, h := range holds {
			defer h.Release()
			go func() {
				got, err := h.Share("form", []byte("body"), func() (any, error) {
					builds++
					return "result", h.Resize(2 * basePool)
				})
				if i == 0 && !errors.Is(err, ErrCanceled) || i > 0 && got != "result" {
					t.Errorf("client %d got %v, %v", i, got, err)
				}
			}()
			synctest.Wait()
		}
		close(gone)
		synctest.Wait()
		blocker.Release()
		if synctest.Wait(); builds != 2 {
			t.Errorf("the work was started %d times, want 2", builds)
		}
	})
}

func TestIntern(t *testing.T) {
	b, body := New(limits.BaseMemory), make([]byte, 2*FreeInput)
	other := append(bytes.Clone(body[1:]), 1)
	if b.Intern(body); &b.Intern(bytes.Clone(body))[0] != &body[0] || &b.Intern(other)[0] != &other[0] {
		t.Error("exactly the equal bodies must share memory")
	}
}
