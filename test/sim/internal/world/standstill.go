package world

import "time"

// The shortest and the longest standstill. Clients may return for 30 seconds.
const minStandstill, maxStandstill = 3 * time.Second, 25 * time.Second

// standStill stops all processes, all disks or the clients' network for a while. No node can do better than
// the master, so the master must keep its term.
func (w *World) standStill(master *host) {
	l := master.process
	term := l.node.Status().Term
	fault := oneOf(w.rng, [2]func(*host){(*host).stop, (*host).resume},
		[2]func(*host){(*host).hangDisk, (*host).healDisk}, [2]func(*host){(*host).stallClients, (*host).releaseClients})
	all := w.allHosts()
	for _, h := range all {
		fault[0](h)
	}
	sleep(w.rng, oneOf(w.rng, 500*ms, minStandstill), oneOf(w.rng, minStandstill, maxStandstill))
	for _, i := range w.rng.Perm(len(all)) {
		fault[1](all[i])
		sleep(w.rng, 1, 50*ms)
	}
	if time.Sleep(4 * time.Second); w.master() != l || l.node.Status().Term != term {
		w.checker.violation("%s has lost term %d, although no other node could do better", master.name, term)
	}
}

func (h *host) hangDisk() {
	h.w.story.logf(h.name, "the disk hangs")
	h.w.slowed = true
	h.process.disk.hang()
}

func (h *host) healDisk() {
	h.w.story.logf(h.name, "the disk fault ends")
	h.process.disk.heal()
}

// stallClients holds the traffic between the host and the clients. No byte is lost.
func (h *host) stallClients() {
	h.w.story.logf(h.name, "the clients' network stalls")
	h.w.net.Cut(clientHost, h.name, true)
}

func (h *host) releaseClients() {
	h.w.story.logf(h.name, "the stall of the clients' network ends")
	h.w.net.Cut(clientHost, h.name, false)
}
