package world

import (
	"cmp"
	"time"
)

// recoveryTimeout is how long a cluster without faults may take to elect a master and bring all
// nodes up to date.
const recoveryTimeout = 2 * time.Minute

// maxLeaderless is how long a cluster without faults may have no master, however busy its nodes
// are.
const maxLeaderless = 30 * time.Second

// operatorDelay is the time that a failed node has to recover by itself.
const operatorDelay = 5 * time.Second

// recoverCluster ends all faults and waits until a master serves and every node is healthy. It
// restarts processes whose disk has failed, as an operator would.
func (w *World) recoverCluster(label string) {
	w.story.logf("world", "all faults end")
	w.recovering, w.onElected = true, nil
	w.resetNetwork()
	for _, h := range w.allHosts() {
		h.resume()
		h.setSkew(0)
		w.net.Cut(clientHost, h.name, false)
		if l := h.process; l != nil {
			l.disk.heal()
		}
	}
	began, served := time.Now(), time.Now()
	if w.master() == nil { // a majority may first have to install the snapshot of the bootstrapping node
		served = served.Add(w.snapshotTime())
	}
	for !w.healthy() {
		// A node that loses its disk again while it is catching up has to start over.
		if limit := recoveryTimeout + w.snapshotTime(); time.Since(began) > limit {
			w.checker.violation("%s: the cluster is not healthy after %v", label, limit)
		}
		if w.master() != nil {
			served = time.Now()
		} else if time.Since(served) > maxLeaderless {
			w.checker.violation("%s: no master for %v", label, maxLeaderless)
		}
		time.Sleep(100 * ms)
		for _, h := range w.allHosts() {
			if h.start(); time.Since(began) > operatorDelay {
				h.restartIfFailed()
			}
		}
	}
	w.story.logf("world", "the cluster is healthy after %v", time.Since(began))
}

// restartIfFailed acts as an operator: it restarts a process that has failed. Damage needs no operator.
func (h *host) restartIfFailed() {
	h.resume()
	l := h.process
	if l != nil && l.node != nil {
		if err := cmp.Or(l.node.Status().Failed, l.storeErr); err != nil && (l.disk.faulted || !h.damaged) {
			if !l.disk.faulted {
				h.w.checker.violation("%s has failed without a disk fault: %v", h.name, err)
			}
			h.kill(100)
		}
	}
	if h.process == nil {
		h.start()
	}
}

// healthy reports whether a master serves and every host runs a voter that follows this master and
// has caught up.
func (w *World) healthy() bool {
	m := w.master()
	if m == nil || w.remote != nil && !w.remote.serves() {
		return false
	}
	for _, h := range w.hosts {
		if !h.up() || !w.isVoter(h) || !h.repaired() || !h.up() { // repaired can wait, and the process can end meanwhile
			return false
		}
		if st := h.process.node.Status(); st.Leader != m.node.Status().ID || st.Failed != nil || st.Behind != "" || h.process.storeErr != nil || h.process.stopping {
			return false
		}
	}
	return true
}

// compareNodes compares the state of all nodes at the same log entry.
func (w *World) compareNodes() {
	began := time.Now()
	for !w.converged() {
		// A node that was paused looks healthy until it learns that it needs a snapshot.
		if limit := recoveryTimeout + w.snapshotTime(); time.Since(began) > limit {
			w.checker.violation("the nodes did not reach the same entry within %v", limit)
		}
		time.Sleep(50 * ms)
	}
	for _, h := range w.hosts {
		l := h.process
		if !l.do(recoveryTimeout, func() { w.checker.checkDigest(l) }) {
			w.checker.violation("%s returned no digest within %v without faults", h.name, recoveryTimeout)
		}
		w.checker.checkDiskUsage(h)
	}
}

// converged reports whether all nodes have applied the same entries.
func (w *World) converged() bool {
	m := w.master()
	if m == nil {
		return false
	}
	at, _, _ := m.store.Applied()
	for _, h := range w.hosts {
		if !h.up() || h.process.stopping || h.process.node.Status().LastIndex != at {
			return false
		}
		if i, _, _ := h.process.store.Applied(); i != at {
			return false
		}
	}
	return true
}

// checkDiskUsage checks that a node's log and store are within their size limits.
func (j *checker) checkDiskUsage(h *host) {
	u := h.process.store.Usage()
	log, all := sizeOf(h.mem, "/data/log"), sizeOf(h.mem, "/data")
	j.w.story.logf(h.name, "log %d KB, disk %d KB, retained %d KB, overlay %d KB, %d messages of %d KB, %d generations, %d stalls",
		log>>10, all>>10, u.Retained>>10, u.Overlay>>10, u.Messages, u.Bytes>>10, u.Generations, u.Stalls)
	if most := j.w.limits.LogBytes + j.w.limits.CatchUpBytes + 8<<20; log > most {
		j.violation("the log of %s has %d bytes, want at most %d", h.name, log, most)
	}
	if most := 64<<20 + 10*int64(u.Bytes); all-log > most {
		j.violation("the disk of %s has %d bytes besides the log, want at most %d", h.name, all-log, most)
	}
}
