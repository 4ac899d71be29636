package replica

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A history states which leaders wrote which entries. It is sorted by term. It may have gaps, and it
// outlasts the entries themselves, so that two nodes can be compared after any absence.
type history []span

// A span states that the entries from first to last are of one term. The term may have more entries.
type span struct {
	term        uint64
	nonce       uint64 // of the leader, because nodes that have lost their votes can repeat a term; 0 if unknown
	first, last wal.Index
}

const maxSpans = 1024

func spanAt(p Position) span { return span{term: p.Term, first: p.Index, last: p.Index} }

// add merges s into h. It reports whether more than the end of a span has changed.
func (h *history) add(s span) bool {
	if s.term == 0 || s.first > s.last {
		return false
	}
	i, found := slices.BinarySearchFunc(*h, s.term, func(s span, term uint64) int { return cmp.Compare(s.term, term) })
	if !found {
		*h = slices.Insert(*h, i, s)
		*h = (*h)[max(len(*h)-maxSpans, 0):]
		return true
	}
	old := (*h)[i]
	(*h)[i] = span{s.term, cmp.Or(old.nonce, s.nonce), min(old.first, s.first), max(old.last, s.last)}
	return old.nonce == 0 && s.nonce != 0 || s.first < old.first
}

// historyOf returns the history of the entries of a log up to the index last.
func historyOf(log *wal.Log, last wal.Index) (h history) {
	for i := log.FirstIndex() - 1; i <= last; {
		term, _ := log.Term(i) // 0 for a dropped entry, which add ignores
		more := sort.Search(int(last-i), func(k int) bool {
			t, _ := log.Term(i + 1 + wal.Index(k))
			return t != term
		})
		h.add(span{term: term, first: i, last: i + wal.Index(more)})
		i += wal.Index(more) + 1
	}
	return h
}

// compare reports whether no log can have both histories. common is the last entry that they are known
// to share.
func (h history) compare(other history) (common wal.Index, conflict bool) {
	limit := noIndex // the histories differ at this entry or before
	for _, a := range h {
		for _, b := range other {
			switch {
			case a.term < b.term && a.last >= b.first:
				limit = min(limit, b.first)
			case a.term > b.term && b.last >= a.first:
				limit = min(limit, a.first)
			case a.term != b.term:
			case a.nonce != b.nonce && a.nonce != 0 && b.nonce != 0:
				limit = min(limit, a.first, b.first)
			default:
				common = max(common, min(a.last, b.last))
			}
		}
	}
	return min(common, max(limit, 1)-1), limit != noIndex
}

// append encodes the number of spans and their fields as uvarints.
func (h history) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(h)))
	for _, s := range h {
		for _, v := range [...]uint64{s.term, s.nonce, uint64(s.first), uint64(s.last)} {
			b = binary.AppendUvarint(b, v)
		}
	}
	return b
}

func readHistory(d *varint.Reader) (h history) {
	count := d.Uvarint()
	for d.Bad = d.Bad || count > maxSpans; count > 0 && !d.Bad; count-- {
		h.add(span{d.Uvarint(), d.Uvarint(), wal.Index(d.Uvarint()), wal.Index(d.Uvarint())})
	}
	return h
}

// committedHistory is the history of the entries that this node knows to be committed. The file TERMS
// holds the node's ID and the history. An outdated file is incomplete but never wrong.
type committedHistory struct {
	mu      sync.Mutex
	spans   history
	unsaved atomic.Bool
}

func (c *committedHistory) add(spans ...span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range spans {
		if c.spans.add(s) {
			c.unsaved.Store(true)
		}
	}
}

func (c *committedHistory) get() history {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.spans)
}

func (c *committedHistory) last() Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spans) == 0 {
		return Position{}
	}
	s := c.spans[len(c.spans)-1]
	return Position{s.term, s.last}
}

// History returns an encoded record of the leaders that wrote the committed entries, for Conflicts.
func (n *Node) History() []byte { return n.history.get().append(nil) }

// StoredHistory is Node.History for the stopped store in dir. log is its log, or a copy of it.
func StoredHistory(fs vfs.FS, dir string, log *wal.Log) []byte {
	n := &Node{cfg: Config{Dir: dir}, fs: fs}
	m, _ := n.readWatermark() // without it, only the log counts
	h := n.readHistory(log, m)
	for _, s := range leadersOf(log) {
		s.last = min(s.last, max(log.State().Commit, m.Applied.Index))
		h.add(s)
	}
	return h.append(nil)
}

// Conflicts reports whether a log of committed entries contradicts the result of Node.History. common is
// the last entry that both are known to share. An empty history contradicts nothing. earlier is a
// result of Node.History that describes the entries before the log, or is empty. If log is nil, all
// of earlier is compared.
func Conflicts(log *wal.Log, earlier, encoded []byte) (common wal.Index, conflict bool) {
	return joined(log, earlier).compare(readHistory(&varint.Reader{B: encoded}))
}

// HasGap reports whether encoded lacks the leader of the last entry, so that Conflicts proves nothing. The
// arguments are those of Conflicts. An empty history has no gap.
func HasGap(log *wal.Log, earlier, encoded []byte) bool {
	h := joined(log, earlier)
	if len(h) == 0 || len(encoded) == 0 {
		return false
	}
	last := h[len(h)-1]
	return !slices.ContainsFunc(readHistory(&varint.Reader{B: encoded}), func(s span) bool {
		return s.term == last.term && (last.nonce != 0 && s.nonce == last.nonce || last.nonce == 0 && s.first <= last.last)
	})
}

// JoinHistory is Node.History for a log of committed entries. earlier is as for Conflicts.
func JoinHistory(log *wal.Log, earlier []byte) []byte { return joined(log, earlier).append(nil) }

// joined returns the history of a log, which may be nil, and of the entries before it.
func joined(log *wal.Log, earlier []byte) history {
	h, end := history(nil), noIndex
	if log != nil {
		h, end = leadersOf(log), log.FirstIndex()-1
	}
	for _, s := range readHistory(&varint.Reader{B: earlier}) {
		s.last = min(s.last, end)
		h.add(s)
	}
	return h
}

// leadersOf returns the history of a whole log, with the nonces that its entries contain.
func leadersOf(log *wal.Log) history {
	h := historyOf(log, log.LastIndex())
	for k, s := range h {
		for i := s.last; i >= s.first && h[k].nonce == 0; i-- {
			es, err := log.Entries(i, i+1, 0)
			if err != nil {
				break // the entry is dropped or damaged, so only the terms are compared
			}
			if es[0].Kind == byte(pb.EntryNormal) {
				h[k].nonce, _, _ = eachBatch(es[0].Data, func(int, []byte) {}) // 0 for an empty entry
			}
		}
	}
	return h
}

// readHistory returns the committed history of a store from its files.
func (n *Node) readHistory(log *wal.Log, m watermark) history {
	h := historyOf(log, log.State().Commit)
	h.add(spanAt(m.Applied))
	b, _ := n.readMeta(fileTerms) // a damaged file is replaced at the next save
	if d := (varint.Reader{B: b}); d.Uvarint() == m.ID {
		for _, s := range readHistory(&d) {
			h.add(s)
		}
	}
	return h
}

// saveHistory writes the file if the history has a new term. A failed write is retried at the next call.
func (n *Node) saveHistory() {
	if !n.history.unsaved.Swap(false) {
		return
	}
	if err := n.writeMeta(fileTerms, n.history.get().append(binary.AppendUvarint(nil, uint64(n.self.id())))); err != nil {
		n.history.unsaved.Store(true)
		n.log.Debug("Cannot save the history of the terms", "error", err)
	}
}
