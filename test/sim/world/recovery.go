package world

import (
	"cmp"
	"time"
)

// patience is how long a healthy cluster may take to have a master and to bring
// everybody up to date.
const recoveryTimeout = 2 * time.Minute

// leaderless is how long it may be without one, whatever its nodes are busy with.
const maxLeaderless = 30 * time.Second

// calm ends all trouble and waits until a master serves and every node is well.
// Processes whose disk has failed are started again, as an operator would.
func (w *World) recoverCluster(label string) {
	w.story.logf("world", "calm")
	w.resetNetwork()
	for _, h := range w.hosts {
		h.resume()
		if l := h.process; l != nil {
			l.disk.heal()
		}
	}
	began, served := time.Now(), time.Now()
	if w.master() == nil { // a majority may have to take in the founder's snapshot first
		served = served.Add(2*w.installTime + 20*w.fileReadTime)
	}
	for !w.healthy() {
		// A node that loses its disk once more while it is caught up begins again.
		if limit := recoveryTimeout + 2*w.installTime + 20*w.fileReadTime; time.Since(began) > limit {
			w.checker.violation("%s: not well after %v", label, limit)
		}
		if w.master() != nil {
			served = time.Now()
		} else if time.Since(served) > maxLeaderless {
			w.checker.violation("%s: no master for %v", label, maxLeaderless)
		}
		time.Sleep(100 * ms)
		for _, h := range w.hosts {
			h.restartIfFailed()
		}
	}
	w.story.logf("world", "all is well after %v", time.Since(began))
}

// tend does what an operator does: it starts what does not run, and starts again
// what has failed.
func (h *host) restartIfFailed() {
	h.resume()
	l := h.process
	if l != nil && l.node != nil {
		if err := cmp.Or(l.node.Status().Failed, l.broken); err != nil {
			if !l.disk.faulted {
				h.w.checker.violation("%s has failed, and nothing was wrong with its disk: %v", h.name, err)
			}
			h.kill(100)
		}
	}
	if h.process == nil {
		h.start()
	}
}

// well reports whether a master serves, and every seat is held by a node that runs,
// follows it and has caught up.
func (w *World) healthy() bool {
	m := w.master()
	if m == nil {
		return false
	}
	for _, h := range w.hosts {
		if !h.up() || !w.isVoter(h) {
			return false
		}
		if st := h.process.node.Status(); st.Leader != m.node.Status().ID || st.Failed != nil || st.Behind != "" {
			return false
		}
	}
	return true
}

// even lets the clients rest and compares all nodes at the same entry.
func (w *World) compareNodes() {
	for _, c := range w.clients {
		c.pauseRequested = true
	}
	defer func() {
		for _, c := range w.clients {
			c.pauseRequested = false
		}
	}()
	began := time.Now()
	for !w.converged() {
		if time.Since(began) > recoveryTimeout {
			w.checker.violation("the nodes do not get to the same entry in %v", recoveryTimeout)
		}
		time.Sleep(50 * ms)
	}
	for _, h := range w.hosts {
		l := h.process
		if !l.do(recoveryTimeout, func() { w.checker.checkDigest(l) }) {
			w.checker.violation("%s gives no digest in %v of calm", h.name, recoveryTimeout)
		}
		w.checker.checkDiskUsage(h)
	}
}

// level reports whether the clients rest and all nodes have applied the same.
func (w *World) converged() bool {
	for _, c := range w.clients {
		if !c.paused {
			return false
		}
	}
	m := w.master()
	if m == nil {
		return false
	}
	at, _, _ := m.store.Applied()
	for _, h := range w.hosts {
		if !h.up() || h.process.node.Status().LastIndex != at {
			return false
		}
		if i, _, _ := h.process.store.Applied(); i != at {
			return false
		}
	}
	return true
}

// bounded looks at what a node takes.
func (j *checker) checkDiskUsage(h *host) {
	u := h.process.store.Usage()
	log, all := sizeOf(h.mem, "/data/log"), sizeOf(h.mem, "/data")
	j.w.story.logf(h.name, "log %d KB, disk %d KB, overlay %d KB, %d messages of %d KB, %d generations, %d stalls",
		log>>10, all>>10, u.Overlay>>10, u.Messages, u.Bytes>>10, u.Generations, u.Stalls)
	if most := j.w.limits.LogBytes + j.w.limits.CatchUpBytes + 8<<20; log > most {
		j.violation("the log of %s has %d bytes, at most %d are expected", h.name, log, most)
	}
	if most := 64<<20 + 10*int64(u.Bytes); all-log > most {
		j.violation("the disk of %s has %d bytes beside the log, at most %d are expected", h.name, all-log, most)
	}
}
