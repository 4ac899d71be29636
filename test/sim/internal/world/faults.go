package world

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// injectFaults injects random faults for the given time. Each fault ends by itself.
func (w *World) injectFaults(length time.Duration) {
	w.recovering = false
	end := time.Now().Add(length)
	for time.Now().Before(end) {
		sleep(w.rng, w.faultInterval[0], w.faultInterval[1])
		if w.rng.IntN(3) == 0 {
			w.hurry()
		}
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

// injectFault injects one random fault into host h, or between h and o.
func (w *World) injectFault(h, o *host) {
	r := w.rng
	switch r.IntN(30) {
	case 0, 1:
		h.kill(r.IntN(101)) // a power cut
		w.afterFault(h.start)
	case 2:
		h.kill(100)
		w.afterFault(h.start)
	case 3, 4:
		w.story.logf("world", "%s and %s are partitioned", h.name, o.name)
		w.net.Cut(h.name, o.name, true)
		w.afterFault(func() { w.net.Cut(h.name, o.name, false) })
	case 5, 6:
		w.hold(h, o)
		w.afterFault(func() { w.net.Hold(h.name, o.name, false) })
	case 7:
		w.story.logf("world", "%s is isolated", h.name)
		w.isolate(h, true)
		w.afterFault(func() { w.isolate(h, false) })
	case 8:
		w.resetConnections(h, o)
	case 9:
		most := time.Duration(r.Int64N(int64(time.Second)))
		w.story.logf("world", "latency of up to %v between %s and %s", most, h.name, o.name)
		w.net.Delay(h.name, o.name, most/4, most)
		w.afterFault(func() { w.net.Delay(h.name, o.name, w.latency[0], w.latency[1]) })
	case 10, 11, 12, 13:
		w.injectDiskFault(h)
	case 14, 15:
		h.stop()
		w.afterFault(h.resume)
	case 16:
		w.story.logf("world", "all hosts are paused")
		for _, h := range w.hosts {
			h.stop()
		}
		d := time.Duration(r.Int64N(int64(20 * time.Second)))
		for _, h := range w.hosts {
			time.AfterFunc(d+time.Duration(r.Int64N(int64(50*ms))), h.resume)
		}
	case 17, 18:
		if h.serves() {
			go h.transfer()
		}
	case 19:
		w.wipe(h)
	case 20:
		w.story.logf("world", "all hosts lose power")
		for _, h := range w.hosts {
			h.kill(r.IntN(101))
			w.afterFault(h.start)
		}
	case 21:
		w.provokeDoubleVote()
	case 22:
		w.interruptPromotion()
	case 23:
		go h.restart()
	case 24:
		w.breakBridge(h)
	case 25, 26:
		w.advanceClock(h)
	case 27:
		h.stallClients()
		w.afterFault(h.releaseClients)
	default:
		w.damageHost(h)
		w.afterFault(h.start)
	}
}

func (w *World) hold(h, o *host) {
	w.story.logf("world", "traffic from %s to %s is blocked", h.name, o.name)
	w.net.Hold(h.name, o.name, true)
}

func (w *World) resetConnections(h, o *host) {
	w.story.logf("world", "the connections between %s and %s are reset", h.name, o.name)
	w.net.Reset(h.name, o.name)
}

// breakBridge resets the connections between h and the remote broker, or cuts that broker's power.
func (w *World) breakBridge(h *host) {
	switch {
	case w.remote == nil:
	case w.rng.IntN(2) == 0:
		w.resetConnections(h, w.remote)
	default:
		w.remote.kill(w.rng.IntN(101))
		w.afterFault(w.remote.start)
	}
}

// provokeDoubleVote lets two candidates request votes in one term. The master is isolated until the
// other nodes elect a new one. At that moment the voters lose power, restart immediately and can
// reach only the old master.
func (w *World) provokeDoubleVote() {
	old := w.master()
	if old == nil || w.onElected != nil {
		return
	}
	w.story.logf("world", "%s is isolated until another master is elected", old.h.name)
	w.isolate(old.h, true)
	w.onElected = func(l *process) {
		if l.h == old.h {
			return
		}
		w.onElected = nil
		w.story.logf("world", "%s is elected; its voters lose power and can then reach only %s", l.h.name, old.h.name)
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

// afterFault calls f after a random fault duration, unless the next round has begun.
func (w *World) afterFault(f func()) {
	load := w.load
	time.AfterFunc(w.faultDuration[0]+time.Duration(w.rng.Int64N(int64(w.faultDuration[1]-w.faultDuration[0]))), func() {
		if w.load == load {
			f()
		}
	})
}

func (w *World) isolate(h *host, on bool) {
	for _, o := range w.hosts {
		if o != h {
			w.net.Cut(h.name, o.name, on)
		}
	}
}

// injectDiskFault injects a random fault into a host's disk.
func (w *World) injectDiskFault(h *host) {
	l := h.process
	if l == nil {
		return
	}
	d := l.disk
	switch w.rng.IntN(5) {
	case 4:
		d.busy = 1 + w.rng.IntN(3)
		w.story.logf(h.name, "%d log segments cannot be removed", d.busy)
		return
	case 0:
		w.story.logf(h.name, "the disk returns I/O errors")
		d.failing = true
	case 1:
		w.story.logf(h.name, "the disk is full")
		d.full = true
	case 2:
		h.hangDisk()
	case 3:
		d.slow, w.slowed = time.Duration(w.rng.Int64N(int64(time.Second))), true
		w.story.logf(h.name, "each flush takes %v longer", d.slow)
	}
	w.afterFault(func() {
		if !l.killed {
			h.healDisk()
		}
	})
}

// wipe deletes all data of a host, or only its log. Only one host at a time may lose data, so wipe
// does nothing until the previous host has recovered.
func (w *World) wipe(h *host) {
	if !w.mayLoseData() {
		return
	}
	w.wiped = h
	h.kill(w.rng.IntN(101))
	if w.rng.IntN(2) == 0 {
		w.story.logf(h.name, "loses its disk")
		h.mem, h.durableIndex = memdisk.New(), 0
	} else {
		w.story.logf(h.name, "loses its log")
		for _, name := range oneOf(w.rng, []string{"log"}, []string{"log", "WATERMARK"}) {
			_ = h.mem.Damage(storeDir+"/"+name, memdisk.Unlink, 0) // the node may not have created it yet
		}
	}
	w.afterFault(h.start)
}

// isVoter reports whether a host is a voter under its current identity.
func (w *World) isVoter(h *host) bool {
	m := w.master()
	if m == nil || !h.up() {
		return false
	}
	id := uint64(h.process.node.Status().ID)
	st := m.node.Status()
	s := st.Table.Member(id)
	return s != nil && s.ID == id && st.Joining == 0 && !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Outdated })
}

// resetNetwork removes all partitions and restores the normal latency.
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
