package leveldb

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// An audit finds out whether a snapshot lacks log records that precede its position. A slave names
// the master's snapshot after the end of the log, and its replay can skip the records after a removal.
type audit struct {
	from    int64                     // the log is complete from this position on
	differs map[int64]map[string]bool // the keys of the entries that contradict the log, by collection key; "" is the collection itself
	passed  map[int64]int64           // for a topic, the last sequence number that the snapshot lacks; for a subscription, its highest position
}

func newAudit(from int64) audit {
	return audit{from, map[int64]map[string]bool{}, map[int64]int64{}}
}

// compare compares the snapshot with a log record that precedes it.
func (s *state) compare(kind byte, f *content.Fields) {
	key, entry, same := f[1].Int, string(f[2].Bytes), true
	switch c := cmp.Or(s.collections[key], &collection{}); {
	case kind == kindAddCollection:
		delete(s.differs, key)
		entry, same, s.passed[key] = "", !c.removed && bytes.Equal(c.meta, f[3].Bytes), s.passed[c.topic]
	case entry == "p":
		same, s.passed[key] = c.acked == f[3].Int, max(s.passed[key], f[3].Int)
	case len(entry) == 8 && kind != kindUpdateEntry:
		seq := int64(binary.BigEndian.Uint64(f[2].Bytes))
		ref, sent := c.entries[seq]
		if c.kind == typeQueue { // see collection.displaced
			entry, sent = string(binary.AppendVarint([]byte(entry), f[3].Int)), sent && ref.Position == f[3].Int
		}
		_, acked := c.acks[seq]
		if same = (sent || acked) == (kind == kindAddEntry); !same && c.kind == typeTopic {
			same, s.passed[key] = true, seq // no record shows the deletion of a consumed topic message
		}
	default:
		return
	}
	if s.differs[key] == nil {
		s.differs[key] = map[string]bool{}
	}
	if s.differs[key][entry] = true; same {
		delete(s.differs[key], entry)
	}
}

// staleLogs counts the log files that the snapshot tracks and that are not in logs. Java writes the size of the map at
// offset 6 and its first key after that. Each other key is a block of its own.
func (s *state) staleLogs(logs []int64) int {
	if len(s.logRefs) < 18 {
		return 0
	}
	n := int(binary.BigEndian.Uint32(s.logRefs[6:]))
	for _, start := range logs {
		if block := binary.BigEndian.AppendUint64([]byte{0x77, 8}, uint64(start)); bytes.HasPrefix(s.logRefs[10:], block[2:]) || bytes.Contains(s.logRefs, block) {
			n--
		}
	}
	return n
}

// incomplete reports whether the snapshot lacks a record. The log after the snapshot must not be applied yet.
func (s *state) incomplete() bool {
	for _, entries := range s.differs {
		if len(entries) > 0 {
			return true
		}
	}
	for key, c := range s.collections {
		if c.topic != 0 && !c.removed && !s.staleRemovals[key] && max(c.acked, s.passed[key]) < s.passed[c.topic] {
			return true
		}
	}
	return false
}
