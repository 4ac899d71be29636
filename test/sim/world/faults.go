package world

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// storm makes trouble for a time. Each fault ends by itself.
func (w *World) injectFaults(length time.Duration) {
	w.story.logf("world", "a storm of %v begins", length)
	end := time.Now().Add(length)
	for time.Now().Before(end) {
		sleep(w.rng, w.faultInterval[0], w.faultInterval[1])
		h := w.hosts[w.rng.IntN(w.nodes)]
		if m := w.master(); m != nil && w.rng.IntN(3) == 0 {
			h = m.h
		}
		w.injectFault(h, w.other(h))
		w.checker.checkLeases()
	}
}

func (w *World) other(h *host) *host {
	return w.hosts[(h.n+1+w.rng.IntN(w.nodes-1))%w.nodes]
}

// trouble does one thing to a host, or between two.
func (w *World) injectFault(h, o *host) {
	r := w.rng
	switch r.IntN(22) {
	case 0, 1:
		h.kill(r.IntN(101)) // a power cut
		w.afterFault(h.start)
	case 2:
		h.kill(100)
		w.afterFault(h.start)
	case 3, 4:
		w.story.logf("world", "%s and %s are cut from each other", h.name, o.name)
		w.net.Cut(h.name, o.name, true)
		w.afterFault(func() { w.net.Cut(h.name, o.name, false) })
	case 5, 6:
		w.story.logf("world", "nothing gets from %s to %s", h.name, o.name)
		w.net.Hold(h.name, o.name, true)
		w.afterFault(func() { w.net.Hold(h.name, o.name, false) })
	case 7:
		w.story.logf("world", "%s is alone", h.name)
		w.isolate(h, true)
		w.afterFault(func() { w.isolate(h, false) })
	case 8:
		w.story.logf("world", "the links between %s and %s break", h.name, o.name)
		w.net.Reset(h.name, o.name)
	case 9:
		most := time.Duration(r.Int64N(int64(time.Second)))
		w.story.logf("world", "up to %v from %s to %s and back", most, h.name, o.name)
		w.net.Delay(h.name, o.name, most/4, most)
		w.afterFault(func() { w.net.Delay(h.name, o.name, w.latency[0], w.latency[1]) })
	case 10, 11, 12, 13:
		w.injectDiskFault(h)
	case 14, 15:
		h.stop()
		w.afterFault(h.resume)
	case 16:
		w.story.logf("world", "all machines stand still")
		for _, h := range w.hosts {
			h.stop()
		}
		d := time.Duration(r.Int64N(int64(20 * time.Second)))
		for _, h := range w.hosts {
			time.AfterFunc(d+time.Duration(r.Int64N(int64(50*ms))), h.resume)
		}
	case 17, 18:
		w.transferLeadership(h)
	case 19:
		w.wipe(h)
	case 20:
		w.story.logf("world", "the power fails everywhere")
		for _, h := range w.hosts {
			h.kill(r.IntN(101))
			w.afterFault(h.start)
		}
	case 21:
		w.provokeDoubleVote()
	}
}

// askTwice has a term's votes asked for by two candidates. The master is alone until
// the others have elected a new one. In that moment those who voted lose power,
// come back at once, and now see only the old master.
func (w *World) provokeDoubleVote() {
	old := w.master()
	if old == nil || w.onElected != nil {
		return
	}
	w.story.logf("world", "%s is alone until there is another", old.h.name)
	w.isolate(old.h, true)
	w.onElected = func(l *process) {
		if l.h == old.h {
			return
		}
		w.onElected = nil
		w.story.logf("world", "%s is elected, and its voters lose power and see %s", l.h.name, old.h.name)
		w.isolate(old.h, false)
		w.isolate(l.h, true)
		for _, h := range w.hosts {
			if h != l.h && h != old.h {
				h.kill(0)
				h.start()
			}
		}
	}
	w.afterFault(func() {
		w.onElected = nil
		w.resetNetwork()
	})
}

// later does something when a fault is over.
func (w *World) afterFault(f func()) {
	time.AfterFunc(w.faultDuration[0]+time.Duration(w.rng.Int64N(int64(w.faultDuration[1]-w.faultDuration[0]))), f)
}

func (w *World) isolate(h *host, on bool) {
	for _, o := range w.hosts {
		if o != h {
			w.net.Cut(h.name, o.name, on)
		}
	}
}

// sicken gives a host's disk a fault.
func (w *World) injectDiskFault(h *host) {
	l := h.process
	if l == nil {
		return
	}
	d := l.disk
	switch w.rng.IntN(5) {
	case 4:
		d.busy = 1 + w.rng.IntN(3)
		w.story.logf(h.name, "%d parts of the log cannot be removed", d.busy)
		return
	case 0:
		w.story.logf(h.name, "the disk gives errors")
		d.failing = true
	case 1:
		w.story.logf(h.name, "the disk is full")
		d.full = true
	case 2:
		w.story.logf(h.name, "the disk hangs")
		d.hang()
	case 3:
		d.slow = time.Duration(w.rng.Int64N(int64(time.Second)))
		w.story.logf(h.name, "each flush takes %v more", d.slow)
	}
	w.afterFault(func() {
		if !l.killed {
			w.story.logf(h.name, "the disk is well again")
			d.heal()
		}
	})
}

// handOver asks a master to resign.
func (w *World) transferLeadership(h *host) {
	l := h.process
	if l == nil || l.node == nil || l.tenure == nil {
		return
	}
	w.story.logf(h.name, "is asked to hand the mastership over")
	go l.do(20*time.Second, func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		err := l.node.Resign(ctx)
		w.story.logf(h.name, "handed over: %v", err)
	})
}

// wipe takes everything from a host, or its log. Only one at a time may lose its
// disk: the next one when the last is a member again.
func (w *World) wipe(h *host) {
	if w.wiped != nil && !w.isVoter(w.wiped) {
		return
	}
	w.wiped = h
	h.kill(w.rng.IntN(101))
	if w.rng.IntN(2) == 0 {
		w.story.logf(h.name, "loses its disk")
		h.mem, h.durableIndex = vfs.NewCrashableMem(), 0
	} else {
		w.story.logf(h.name, "loses its log")
		_ = h.mem.RemoveAll("/data/log")
	}
	w.afterFault(h.start)
}

// seated reports whether a host is a voter under its present identity.
func (w *World) isVoter(h *host) bool {
	m := w.master()
	if m == nil || !h.up() {
		return false
	}
	id := uint64(h.process.node.Status().ID)
	s := m.node.Table().Seat(id)
	return s != nil && s.ID == id
}

// weather sets what the network is like without faults.
func (w *World) resetNetwork() {
	for _, a := range w.hosts {
		for _, b := range w.hosts {
			if a != b {
				w.net.Cut(a.name, b.name, false)
				w.net.Delay(a.name, b.name, w.latency[0], w.latency[1])
			}
		}
	}
}
