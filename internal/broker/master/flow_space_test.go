package master

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/store"
)

// awaitMeasurement advances virtual time until the master has measured the usage.
func awaitMeasurement() {
	time.Sleep(usagePeriod)
	synctest.Wait()
}

// The error for a full store names the largest destinations, and the warning is logged once.
func TestAFullDiskNamesItsHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		var used atomic.Int64
		r := newRig(t, func(c *Config) {
			c.Logger = log.logger()
			c.Limits = Limits{Store: 100_000, SendTimeout: time.Nanosecond}
			c.Store = usedStore{c.Store, &used}
		})
		a := r.connect("a")
		a.sends(queueNamed("little"), 1, 1)
		a.sends(queueNamed("much"), 1, 30)
		a.sends(queueNamed("more"), 1, 20)
		b := r.connect("b")
		b.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
		a.sends(topicNamed("t"), 1, 10)
		used.Store(120_000)
		awaitMeasurement()
		for range 3 {
			err := a.trySend(persistent(queueNamed("little"), "2"), nil)
			wantKind(t, err, broker.KindResourceLimit)
			text := err.Error()
			if !strings.Contains(text, "Persistent store is Full, 120% of 100000.") || !strings.Contains(text, "120000 bytes are used, most by queue://much (") ||
				!strings.Contains(text, `queue://more (`) || !strings.Contains(text, `the durable subscription "s" of client "b" (`) ||
				strings.Contains(text, "little (") || !strings.HasSuffix(text, "; timed out after 1ns") {
				t.Fatal(err)
			}
		}
		if n := log.count("Persistent store is Full"); n != 1 {
			t.Fatalf("%d warnings, want 1", n)
		}
	})
}

// The broker detects freed store space even if senders retry continuously.
func TestRetryingSendersSeeFreedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		r := newRig(t, func(c *Config) {
			c.Limits = Limits{Store: 100, SendTimeout: -1}
			c.Store = usedStore{c.Store, &used}
		})
		a := r.connect("a")
		used.Store(120)
		awaitMeasurement()
		wantKind(t, a.trySend(persistent(queueNamed("q"), "1"), nil), broker.KindResourceLimit)
		used.Store(0)
		r.until("a send succeeds", func() bool { return a.trySend(persistent(queueNamed("q"), "1"), nil) == nil })
	})
}

// As the store fills up, a warning is logged once at each usage threshold, before the limit blocks
// senders.
func TestDisksThatFillUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		var used atomic.Int64
		r := newRig(t, func(c *Config) {
			c.Logger = log.logger()
			c.Limits.Store = 100
			c.Store = usedStore{c.Store, &used}
		})
		a := r.connect("a")
		a.sends(queueNamed("q"), 1, 1)
		for _, n := range []int64{50, 70, 75, 69, 71, 86, 99, 80, 86, 50, 70} {
			used.Store(n)
			awaitMeasurement()
		}
		for text, want := range map[string]int{"is at 70%": 2, "is at 71%": 0, "is at 86%": 2, "is at 99%": 1, "level=WARN": 5} {
			if n := log.count(text); n != want {
				t.Errorf("%d lines with %q, want %d", n, text, want)
			}
		}
		if log.count("Persistent store is at 70% of 100: 70 bytes are used, most by queue://q (") != 2 {
			t.Error("the warning does not name the largest queue")
		}
	})
}

func TestAFullSpillNamesItsHolders(t *testing.T) {
	spill, err := store.OpenSpill("spill", store.SpillOptions{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *Config) {
		c.Spill, c.Limits = spill, Limits{Temp: 1 << 40, SendTimeout: -1}
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.PendingBytes = 600 })}
	})
	t.Cleanup(func() { spill.Close() })
	a := r.connect("a")
	for i := range 10 {
		a.send(volatileMessage(queueNamed(fmt.Sprint("q", i%2)), "x"), nil)
		a.send(volatileMessage(queueNamed("q1"), "x"), nil)
	}
	r.quiet()
	text := (&limit{name: "temp", holders: spillHolders}).describeUsage(r.b.current())
	if !strings.Contains(text, "most by queue://q1 (") || !strings.Contains(text, ", queue://q0 (") {
		t.Fatal(text)
	}
	for _, q := range []string{"q0", "q1"} {
		for n := r.depth(queueNamed(q)); n > 0; n-- {
			r.take(queueNamed(q))
		}
		for _, d := range r.b.Destinations() {
			if d.Destination == queueNamed(q) && d.Spilled != 0 {
				t.Fatalf("%d bytes are left in the spill", d.Spilled)
			}
		}
	}
}

func TestFullMemoryNamesItsHolders(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits = Limits{Memory: 2000, SendTimeout: -1} })
	a, b := r.connect("a"), r.connect("b")
	b.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: 1})
	r.quiet()
	for range 9 {
		a.send(volatileMessage(topicNamed("t"), "x"), nil)
		r.quiet()
		if r.b.Usage().Memory >= 2000 {
			break
		}
	}
	err := a.trySend(volatileMessage(queueNamed("q"), "y"), nil)
	wantKind(t, err, broker.KindResourceLimit)
	if !strings.Contains(err.Error(), "Usage Manager Memory Limit reached, ") || !strings.Contains(err.Error(), "most by a subscription of b to topic://t (") {
		t.Fatal(err)
	}
}

func TestJobsThatHaveFilledTheDiskFire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			st := c.Store
			c.Limits.SendTimeout = time.Second
			c.Room = func() FreeSpace { return FreeSpace{Store: 100_000 - st.Usage().Used, Temp: math.MaxInt64} }
		})
		a, d := r.connect("a"), topicNamed("t")
		for i := range 8 {
			a.subscribe(broker.Spec{Destination: d, DurableName: fmt.Sprint(i)}).Close(nil)
		}
		for n := 0; a.trySend(persistent(d, fmt.Sprintf("%-500d", n)).With(propDelay, int64(60_000)), nil) == nil; n++ {
			time.Sleep(100 * time.Millisecond)
		}
		if time.Sleep(2 * time.Minute); r.b.Usage().Jobs != 0 {
			t.Errorf("%d jobs are left", r.b.Usage().Jobs)
		}
	})
}

func TestDeferredCopiesCountTowardTheStore(t *testing.T) {
	const limit = 1 << 20
	for _, how := range []string{"scheduled", "prepared"} {
		simulate(t, how, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = limit, time.Second })
			d, a := topicNamed("t"), r.connect("a")
			for i := range 50 {
				a.subscribe(broker.Spec{Destination: d, DurableName: fmt.Sprint(i)}).Close(nil)
			}
			var prepared []store.Xid
			for i := range 100 {
				m, x := persistent(d, fmt.Sprint(i)).With("p", fmt.Sprintf("%-1000d", i)), store.Xid{Format: 1, Global: fmt.Sprint(i)}
				if time.Sleep(time.Second); how == "scheduled" {
					a.send(m.With(propDelay, int64(200_000)), nil)
					continue
				}
				a.send(m, a.begin(x))
				if _, err := a.prepare(x); err == nil {
					prepared = append(prepared, x)
				}
			}
			for _, x := range prepared {
				r.must(a.commit(x, false))
			}
			if time.Sleep(5 * time.Minute); r.st.Usage().Used < limit/2 || r.st.Usage().Used > 2*limit {
				t.Errorf("the store has %d bytes, and its limit is %d", r.st.Usage().Used, limit)
			}
		})
	}
}

func TestAFullStoreHidesItsHoldersFromRestrictedUsers(t *testing.T) {
	for _, bytes := range []int64{99_000, 120_000} {
		simulate(t, fmt.Sprint(bytes), func(t *testing.T) {
			var used atomic.Int64
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				c.Limits, c.Store = Limits{Store: 100_000, SendTimeout: -1}, usedStore{c.Store, &used}
			})
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "hidden", Name: "s", Topic: "t.t"}))
			r.login("root").sends(queueNamed("hidden.q,topic://t.t"), 1, 1)
			used.Store(bytes)
			awaitMeasurement()
			err := r.login("w").trySend(persistent(topicNamed("t.t"), "2"), nil)
			if wantKind(t, err, broker.KindResourceLimit); strings.Contains(err.Error(), "hidden") {
				t.Fatal(err)
			}
		})
	}
}

func TestScarceStoreIsMeasuredDuringTheFirstSecond(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Store, c.Limits.SendTimeout = 1<<20, -1 })
		a, m := r.connect(""), persistent(queueNamed("q"), "")
		m.Body = make([]byte, 600<<10)
		a.send(m, nil)
		wantKind(t, a.trySend(m, nil), broker.KindResourceLimit)
		r.take(m.Destination)
		advance(2 * scarcePeriod)
		a.send(m, nil)
	})
}
