package world

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/wal"
)

// A judge knows what all nodes have to agree on.
type checker struct {
	w         *World
	chain     []uint64 // sum of all that was applied up to each entry, 1 first, as the first node had it
	digests   map[uint64]string
	confirmed uint64 // operations of clients
}

// wrong tells of a violation, which ends the run.
func (j *checker) violation(format string, args ...any) {
	for _, h := range j.w.hosts {
		if h.up() {
			st := h.process.node.Status()
			j.w.story.logf(h.name, "%v in term %d, entries to %d, committed %d, applied %d, leader %x, peers %+v",
				st.Role, st.Term, st.LastIndex, st.Commit, st.Applied, st.Leader, st.Peers)
		}
	}
	j.w.story.logf("judge", "VIOLATION: "+format, args...)
	j.w.story.set(WordViolations, 1)
	j.w.story.Close()
	os.Exit(0)
}

func (j *checker) confirm(operations int) {
	j.confirmed += uint64(operations)
	j.w.story.set(WordConfirmed, j.confirmed)
}

func (j *checker) sumAt(i wal.Index) uint64 {
	if i == 0 || int(i) > len(j.chain) {
		return 0
	}
	return j.chain[i-1]
}

// settled compares what a node has applied with what others have.
func (j *checker) checkApplied(h *host, i wal.Index, sum uint64) {
	j.w.story.event('a', uint64(h.n), uint64(i), sum)
	switch {
	case int(i) == len(j.chain)+1:
		j.chain = append(j.chain, sum)
	case int(i) > len(j.chain):
		for int(i) > len(j.chain)+1 { // a log begins behind its founding
			j.chain = append(j.chain, 0)
		}
		j.chain = append(j.chain, sum)
	case j.chain[i-1] != sum:
		j.violation("%s has applied something else than others up to entry %d", h.name, i)
	}
	j.checkLeases()
}

// leases looks for two masters.
func (j *checker) checkLeases() {
	first := ""
	for _, h := range j.w.hosts {
		if h.process == nil || h.process.node == nil || !h.process.node.Leased() {
			continue
		}
		if first != "" {
			j.violation("two masters: %s and %s", first, h.name)
		}
		first = h.name
	}
}

// promoted looks at a new master: its reign record stands behind everything that was
// applied anywhere before it was proposed.
func (j *checker) checkNewMaster(l *process, before int) {
	at, _, _ := l.store.Applied()
	j.w.story.logf(l.h.name, "serves in term %d, at entry %d", l.tenure.term, at)
	if int(at) <= before {
		j.violation("%s serves at entry %d, entry %d was applied before its reign", l.h.name, at, before)
	}
}

// digest compares the whole state of a store with that of others at the same entry.
func (j *checker) checkDigest(l *process) {
	at, sum, err := l.store.Digest()
	if err != nil {
		if !l.killed && !l.disk.faulted && l.broken == nil {
			j.violation("%s has no digest: %v", l.h.name, err)
		}
		return
	}
	text := fmt.Sprintf("%x", sum[:8])
	if old, ok := j.digests[uint64(at)]; ok && old != text {
		j.violation("%s has the state %s at entry %d, another node had %s", l.h.name, text, at, old)
	}
	j.digests[uint64(at)] = text
	j.w.story.event('d', uint64(l.h.n), uint64(at), checksum(sum[:]))
}
