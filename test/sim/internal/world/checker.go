package world

import (
	"fmt"
	"os"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A checker verifies the invariants that span all nodes.
type checker struct {
	w         *World
	chain     []uint64 // running checksum up to each entry, from entry 1, as first applied by any node
	digests   map[uint64]string
	digestAt  uint64    // an additional entry at which the stores are compared
	changedAt wal.Index // the last applied change of the membership
	confirmed uint64    // number of confirmed client operations
}

// violation logs a violated invariant and ends the run.
func (j *checker) violation(format string, args ...any) {
	j.w.Enter(0)
	for _, h := range j.w.hosts {
		if h.up() {
			st := h.process.node.Status()
			j.w.story.logf(h.name, "%v in term %d, entries to %d, committed %d, applied %d, leader %x, peers %+v",
				st.Role, st.Term, st.LastIndex, st.Commit, st.Applied, st.Leader, st.Peers)
		}
	}
	j.w.story.logf("check", "VIOLATION: "+format, args...)
	j.w.story.set(WordViolations, 1)
	j.w.story.Close()
	os.Exit(0)
}

func (j *checker) confirm() {
	j.confirmed++
	j.w.story.set(WordConfirmed, j.confirmed)
}

func (j *checker) sumAt(i wal.Index) uint64 {
	if i == 0 || int(i) > len(j.chain) {
		return 0
	}
	return j.chain[i-1]
}

// checkApplied compares the checksum of a node's applied entries with that of the other nodes.
func (j *checker) checkApplied(h *host, i wal.Index, sum uint64) {
	j.w.story.event('a', uint64(h.n), uint64(i), sum)
	switch {
	case int(i) == len(j.chain)+1:
		j.chain = append(j.chain, sum)
	case int(i) > len(j.chain):
		for int(i) > len(j.chain)+1 { // a log begins after the bootstrap entries
			j.chain = append(j.chain, 0)
		}
		j.chain = append(j.chain, sum)
	case j.chain[i-1] != sum:
		j.violation("%s has applied different entries than other nodes up to entry %d", h.name, i)
	}
	j.checkLeases()
}

// checkLeases checks that at most one node holds the lease.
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

// checkNewMaster checks that a new master's term record follows every entry that any node had
// applied before the record was proposed.
func (j *checker) checkNewMaster(l *process) {
	at, _, _ := l.store.Applied()
	if int(at) <= l.electedAt {
		j.violation("%s serves at entry %d, but entry %d was applied before its term", l.h.name, at, l.electedAt)
	}
}

// checkDigest compares the whole state of a store with that of other nodes at the same entry.
func (j *checker) checkDigest(l *process) {
	at, sum, err := l.store.Digest()
	if l.h.damaged {
		return
	}
	if err != nil {
		if !l.killed && !l.disk.faulted && l.storeErr == nil {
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

// checkDamageReport checks that a fault has caused the damage that a node reports. The repair would
// otherwise hide a node that damages its own files.
func (j *checker) checkDamageReport(h *host) {
	if j.w.wiped == nil && !slices.ContainsFunc(j.w.hosts, func(h *host) bool { return h.damaged || !h.verifiedAt.IsZero() }) {
		j.violation("%s reports damage that no fault has caused", h.name)
	}
}
