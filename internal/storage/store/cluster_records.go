package store

import (
	"encoding/binary"
	"maps"
	"slices"
)

// clusterRecords holds small named values that concern the whole cluster. A map is never modified, so a
// closing generation can share it with the current state.
type clusterRecords map[string]string

// The limits of a cluster record, in bytes. Each generation writes all records, so they must stay few and small.
const (
	MaxRecordName = 256
	MaxRecord     = 64 << 10
)

// SetRecord sets the cluster record with the given name. An empty value deletes the record. The
// operation needs format level 8, and a batch with it cannot be staged.
func (b *Batch) SetRecord(name, value string) {
	if len(name) > MaxRecordName || len(value) > MaxRecord {
		b.tooLarge("cluster record has a name of %d and a value of %d bytes, the limits are %d and %d", len(name), len(value), MaxRecordName, MaxRecord)
		return
	}
	b.begin(opSetRecord, stringLen(len(name))+stringLen(len(value)))
	b.string(name)
	b.string(value)
	b.end()
}

// Record returns the value of a cluster record as of the last applied entry, or "" if there is no
// such record. It does not read the disk.
func (s *Store) Record(name string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.records[name]
}

// with returns a copy of c in which name has the given value.
func (c clusterRecords) with(name, value string) clusterRecords {
	next := make(clusterRecords, len(c)+1)
	maps.Copy(next, c)
	if value == "" {
		delete(next, name)
	} else {
		next[name] = value
	}
	return next
}

func (c clusterRecords) names() []string { return slices.Sorted(maps.Keys(c)) }

// append encodes the number of records, and then each name and value, in the order of the names.
func (c clusterRecords) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c)))
	for _, name := range c.names() {
		for _, text := range []string{name, c[name]} {
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		}
	}
	return b
}

func (r *reader) clusterRecords() clusterRecords {
	c := clusterRecords{}
	for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
		name := r.string(MaxRecordName)
		c[name] = r.string(MaxRecord)
	}
	return c
}
