// Package membership decides cluster membership. Bootstrap, replacement and resizing are pure functions
// of a node's view [M6]. The package also stores the identity of a node's directory [S8].
//
// A cluster always has exactly one voter per member. The member name comes from the node's
// configuration: an entry in the list of peers, or a host and port. The node that votes under that
// name is identified by an ID that is created with its store directory. A node that returns under
// the same name with an empty directory therefore has a new ID. It catches up as a learner, and only
// then replaces the old voter in one joint change.
package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/quorate/quorate/internal/base/varint"
)

// A Table lists the members of a cluster. It is the application's view of raft's configuration and
// changes only together with it.
type Table struct {
	Cluster  [16]byte
	Replicas int
	Members  []Member // exactly Replicas elements
	Version  uint64   // increases with each change
	Trust    *Trust   // nil if the cluster admits every node; see firstPins
}

// A Member is a member name and the node that votes under it.
type Member struct {
	Name        string
	ID          uint64 // the member's node ID
	Vacant      bool   // no node has joined as this member yet; ID is a placeholder that never responds
	Address     string // the member's replication address when it joined or was last renamed
	Incarnation uint64 // the member's incarnation when it joined
	Learner     uint64 // ID of the learner that is catching up to replace this member; 0 if none
}

// Member returns the member whose voter or learner has the given ID, or nil.
func (t *Table) Member(id uint64) *Member {
	for i := range t.Members {
		if s := &t.Members[i]; s.ID == id || s.Learner == id {
			return s
		}
	}
	return nil
}

// Named returns the member with the given name, or nil. It prefers an exact match and otherwise
// ignores case, as host names do.
func (t *Table) Named(name string) *Member {
	for _, same := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		for i := range t.Members {
			if same(t.Members[i].Name, name) {
				return &t.Members[i]
			}
		}
	}
	return nil
}

func (t *Table) names() []string {
	names := make([]string, 0, len(t.Members))
	for _, s := range t.Members {
		names = append(names, s.Name)
	}
	return names
}

// An encoded table contains: magic (4 bytes), format version (1), cluster ID (16), table version,
// replicas and number of members. For each member follow name, ID, flags (bit 0: vacant), address,
// incarnation and learner. Version 2 continues with the Trust. The table ends with a little-endian
// CRC-32C of the preceding bytes (4). Numbers are uvarints, and strings have a uvarint length.
const (
	tableMagic   = "QTBL"
	tableVersion = 1
	trustVersion = 2
	maxReplicas  = 99
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrTable is returned for a malformed or invalid table.
var ErrTable = errors.New("malformed member table")

// Append appends the table's encoding.
func (t *Table) Append(b []byte) []byte {
	at := len(b)
	version := byte(tableVersion)
	if t.Trust != nil {
		version = trustVersion
	}
	b = append(append(b, tableMagic...), version)
	b = append(b, t.Cluster[:]...)
	b = binary.AppendUvarint(b, t.Version)
	b = binary.AppendUvarint(b, uint64(t.Replicas))
	b = binary.AppendUvarint(b, uint64(len(t.Members)))
	for _, s := range t.Members {
		b = appendText(b, s.Name)
		b = binary.AppendUvarint(b, s.ID)
		flags := byte(0)
		if s.Vacant {
			flags = 1
		}
		b = appendText(append(b, flags), s.Address)
		b = binary.AppendUvarint(b, s.Incarnation)
		b = binary.AppendUvarint(b, s.Learner)
	}
	if t.Trust != nil {
		b = t.Trust.append(b)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[at:], castagnoli))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Check returns an error unless the table is valid. A valid table has a cluster ID, one member per
// replica, and unique IDs and names.
func (t *Table) Check() error {
	switch {
	case t.Cluster == [16]byte{}:
		return fmt.Errorf("%w: no cluster", ErrTable)
	case t.Replicas < 1 || t.Replicas > maxReplicas || len(t.Members) != t.Replicas:
		return fmt.Errorf("%w: %d members for %d replicas", ErrTable, len(t.Members), t.Replicas)
	}
	ids, names := map[uint64]bool{0: true}, map[string]bool{"": true}
	for _, s := range t.Members {
		if ids[s.ID] || names[s.Name] {
			return fmt.Errorf("%w: member %q has a missing or duplicate ID or name", ErrTable, s.Name)
		}
		ids[s.ID], names[s.Name] = true, true
	}
	for _, s := range t.Members {
		if s.Learner != 0 && ids[s.Learner] {
			return fmt.Errorf("%w: the learner for member %q has a duplicate ID", ErrTable, s.Name)
		}
		ids[s.Learner] = true
	}
	return nil
}

// Decode decodes the output of Append and validates it with Check. The table shares no memory with
// b.
func Decode(b []byte) (*Table, error) {
	const fixed = len(tableMagic) + 1 + 16
	if len(b) < fixed+4 || string(b[:4]) != tableMagic {
		return nil, fmt.Errorf("%w: no magic number", ErrTable)
	}
	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, fmt.Errorf("%w: wrong checksum", ErrTable)
	}
	if body[4] != tableVersion && body[4] != trustVersion {
		return nil, fmt.Errorf("%w: version %d, but this release supports up to version %d", ErrTable, body[4], trustVersion)
	}
	t := &Table{Cluster: [16]byte(body[5:21])}
	r := varint.Reader{B: body[fixed:]}
	t.Version = r.Uvarint()
	replicas, members := r.Uvarint(), r.Uvarint()
	if replicas == 0 || replicas > maxReplicas || members > maxReplicas {
		return nil, fmt.Errorf("%w: %d replicas, %d members", ErrTable, replicas, members)
	}
	t.Replicas = int(replicas)
	for range members {
		s := Member{Name: r.Text(), ID: r.Uvarint(), Vacant: readFlag(&r), Address: r.Text(), Incarnation: r.Uvarint(), Learner: r.Uvarint()}
		t.Members = append(t.Members, s)
	}
	if body[4] == trustVersion {
		t.Trust = readTrust(&r)
	}
	if r.Bad || len(r.B) != 0 {
		return nil, fmt.Errorf("%w: truncated or too long", ErrTable)
	}
	if err := t.Check(); err != nil {
		return nil, err
	}
	return t, nil
}

// readFlag reads a byte that must be 0 or 1.
func readFlag(r *varint.Reader) bool {
	v := r.Byte()
	r.Bad = r.Bad || v > 1
	return v == 1
}
