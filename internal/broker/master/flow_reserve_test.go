package master

import (
	"crypto/rand"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const smallStore = 1 << 20

// sized returns a persistent message whose body cannot be compressed.
func sized(d message.Destination, size int) *message.Message {
	m := persistent(d, "")
	m.Body = make([]byte, size)
	rand.Read(m.Body)
	return m
}

// untilRefused repeats a send until flow control refuses it before and after a measurement.
func untilRefused(t *testing.T, send func() error) {
	t.Helper()
	for range 2 {
		var err error
		for n := 0; err == nil; n++ {
			if err = send(); n > 10_000 {
				t.Fatal("flow control refuses nothing")
			}
		}
		wantKind(t, err, broker.KindResourceLimit)
		awaitMeasurement()
	}
}

// churn passes twice the size of the store through a queue with a consumer. No time passes, so no refresh helps.
func (r *rig) churn(persistent bool) {
	r.t.Helper()
	shop, q := r.connect("shop"), queueNamed("shop")
	shop.subscribe(broker.Spec{Destination: q})
	for range 2 * smallStore / 4096 {
		m := sized(q, 4096)
		m.Persistent = persistent
		shop.send(m, nil)
		ack(r.t, await(r.t, shop.got), false)
		synctest.Wait()
	}
}

func TestAFullStoreStopsOnlyItsFillers(t *testing.T) {
	hog := queueNamed("hog")
	sendsOf := func(d message.Destination, size int) func(*rig, *client) func() error {
		return func(_ *rig, a *client) func() error { return func() error { return a.trySend(sized(d, size), nil) } }
	}
	for name, test := range map[string]struct {
		flood func(*rig, *client) func() error
		least int64 // percent of the store
	}{
		"small messages": {sendsOf(hog, 2000), 92},
		"large messages": {sendsOf(hog, 340<<10), 60},
		"transactions": {func(r *rig, a *client) func() error {
			return func() error {
				tx, err := a.c.Begin()
				r.must(err)
				for range 34 {
					a.send(sized(hog, 10<<10), tx)
				}
				return wait(r.t, tx.Commit)
			}
		}, 60},
		"sends in flight": {func(_ *rig, a *client) func() error {
			return func() error { return a.c.Send(broker.Producer{}, sized(hog, 2000), nil, nil) }
		}, 92},
		"one queue after another": {func(_ *rig, a *client) func() error {
			return func() (err error) {
				for i := range 100 {
					for err = nil; err == nil; {
						err = a.c.Send(broker.Producer{}, sized(queueNamed(fmt.Sprint("hog", i)), 1000), nil, nil)
					}
				}
				return err
			}
		}, 92},
		"fan-out": {func(r *rig, a *client) func() error {
			for i := range 20 {
				a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: fmt.Sprint(i)}).Close(nil)
			}
			return sendsOf(topicNamed("t"), 500)(r, a)
		}, 90},
		"scheduled messages": {func(_ *rig, a *client) func() error {
			return func() error { return a.trySend(sized(hog, 2000).With(propDelay, int64(3_600_000)), nil) }
		}, 90},
		"dead letters": {func(r *rig, a *client) func() error {
			a.subscribe(broker.Spec{Destination: hog})
			return func() error {
				err := a.trySend(sized(hog, 2000), nil)
				if err == nil {
					r.settleAs(await(r.t, a.got), broker.Outcome{Result: broker.Poisoned})
					synctest.Wait()
				}
				return err
			}
		}, 90},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = smallStore, -1 })
			untilRefused(t, test.flood(r, r.connect("a")))
			if used := percent(r.st.Usage().Used, smallStore); used < test.least || used > 98 {
				t.Errorf("the flood has filled %d%% of the store", used)
			}
			r.churn(true)
		})
	}
}

func TestConcurrentSendersLeaveTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = smallStore, time.Second })
		var senders sync.WaitGroup
		for i := range 50 {
			a, q := r.connect(""), queueNamed(fmt.Sprint("hog", i%10))
			senders.Go(func() {
				for a.c.Send(broker.Producer{}, sized(q, 5000), nil, nil) == nil {
				}
			})
		}
		senders.Wait()
		r.churn(true)
	})
}

func TestAFullDiskStopsOnlyItsFillers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			st := c.Store
			c.Limits.SendTimeout = 2 * time.Second
			c.Room = func() FreeSpace { return FreeSpace{Store: smallStore - st.Usage().Used, Temp: math.MaxInt64} }
		})
		a := r.connect("a")
		untilRefused(t, func() error { return a.trySend(sized(queueNamed("hog"), 10_000), nil) })
		free := smallStore - r.st.Usage().Used
		if free < smallStore/20 || free > smallStore/10 {
			t.Errorf("%d bytes are free", free)
		}
		if r.b.RefusedSize() <= free {
			t.Error("the node does not learn that its disk blocks a sender")
		}
		r.churn(true)
	})
}

func TestAFullSpillStopsOnlyItsFillers(t *testing.T) {
	for name, flood := range map[string]struct {
		to         message.Destination
		persistent bool
	}{"queue": {queueNamed("hog"), false}, "topic": {topicNamed("t"), false}, "stored too": {queueNamed("q,topic://t"), true}} {
		simulate(t, name, func(t *testing.T) {
			r, spill := spillRig(t, 4000, func(c *Config) {
				c.Limits.Temp, c.Limits.SendTimeout, c.Policies.Default.Policy.PendingLimit = smallStore, -1, -1
			})
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: 1})
			untilRefused(t, func() error {
				defer synctest.Wait()
				m := sized(flood.to, 10_000)
				m.Persistent = flood.persistent
				return a.trySend(m, nil)
			})
			if used := percent(spill.Usage(), smallStore); used < 90 || used > 95 {
				t.Errorf("the flood has filled %d%% of the spill", used)
			}
			r.churn(false)
			a.send(persistent(topicNamed("other"), "fits"), nil)
		})
	}
}

// The messages that a backlog has in memory can spill at any time, and take the reserve with them.
func TestAnOverfullSpillStopsOnlyItsFillers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, spill := spillRig(t, 4000, func(c *Config) { c.Limits.Temp, c.Limits.SendTimeout = smallStore, -1 })
		a := r.connect("a")
		send := func(queue string) error {
			defer synctest.Wait()
			m := sized(queueNamed(queue), 10_000)
			m.Persistent = false
			return a.trySend(m, nil)
		}
		a.subscribe(broker.Spec{Destination: queueNamed("hog"), Prefetch: 1})
		untilRefused(t, func() error { return send("hog") })
		r.must(spill.Append(math.MaxUint32, store.SpillPlace{Seq: 1}, nil, make([]byte, smallStore+1000-spill.Usage())))
		awaitMeasurement()
		r.churn(false)
		wantKind(t, send("hog"), broker.KindResourceLimit)
		wantKind(t, send("unattended"), broker.KindResourceLimit)
	})
}

// A sender that outruns its consumer waits for that consumer, and not for a measurement. It does so even with sendFailIfNoSpace.
func TestASmallBacklogFollowsItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = smallStore, -1 })
		a, b, q := r.connect("a"), r.connect("b"), queueNamed("shop")
		untilRefused(t, func() error { return a.trySend(sized(queueNamed("hog"), 10_000), nil) })
		b.subscribe(broker.Spec{Destination: q})
		start := time.Now()
		var sender sync.WaitGroup
		sender.Go(func() {
			for range 200 {
				if err := a.c.Send(broker.Producer{}, sized(q, 2000), nil, nil); err != nil {
					t.Error(err)
				}
			}
		})
		for range 200 {
			synctest.Wait()
			ack(t, await(t, b.got), false)
		}
		if sender.Wait(); time.Since(start) >= scarcePeriod {
			t.Errorf("the sender took %v", time.Since(start))
		}
	})
}

func TestAnEmptyStoreTakesAMessageAboveItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = smallStore, -1 })
		a, m := r.connect("a"), sized(queueNamed("q"), 2*smallStore)
		a.send(m, nil)
		wantKind(t, a.trySend(m, nil), broker.KindResourceLimit)
	})
}

func TestSendLimitNamesTheLimitAndItsHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Limits.Store, c.Limits.SendTimeout = smallStore, -1
			c.Policies.Entries = []policy.Entry{{Pattern: "bounded", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}}
		})
		a := r.connect("a")
		a.sends(queueNamed("bounded,small"), 1, 1)
		untilRefused(t, func() error { return a.trySend(sized(queueNamed("hog"), 10_000), nil) })
		for name, want := range map[string]string{"hog": "(storeUsage): ", "bounded": "queue://bounded is Full", "small": ""} {
			got := r.operator().SendLimit(queueNamed(name))
			if !strings.Contains(got, want) || (got == "") != (want == "") || name == "hog" && !strings.Contains(got, "most by queue://hog") {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	})
}
