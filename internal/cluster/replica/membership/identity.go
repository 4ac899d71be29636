package membership

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/disk"
)

// An Identity identifies a store directory and is created with it. A copy of the directory has the
// same ID, but its incarnation reveals it as a copy [S8].
type Identity struct {
	Cluster     [16]byte // zero if the node belongs to no cluster
	ID          uint64   // raft node ID
	MemberName  string   // the member name at the last start
	Incarnation uint64   // durably increased at each start
	Before      Starts   // the earlier incarnations
}

// Starts lists the latest incarnations of a node, oldest first, padded with leading zeros.
type Starts [32]uint64

// Begin starts a new incarnation. The increment is random, so a copy of the directory gets a
// different number even after the same number of starts.
func (i *Identity) Begin() {
	copy(i.Before[:], i.Before[1:])
	i.Before[len(i.Before)-1] = i.Incarnation
	i.Incarnation += 1 + NewID()>>32
}

// NewIdentity returns a new identity that is not saved yet.
func NewIdentity(name string) Identity { return Identity{ID: NewID(), MemberName: name} }

// NewCluster returns a random cluster ID.
func NewCluster() (c [16]byte) {
	_, _ = rand.Read(c[:]) // never fails [crypto/rand]
	return c
}

// NewSecret returns a random secret for a cluster.
func NewSecret() (s [32]byte) {
	_, _ = rand.Read(s[:]) // never fails [crypto/rand]
	return s
}

// NewID returns a random non-zero node ID.
func NewID() uint64 {
	var b [8]byte
	for {
		_, _ = rand.Read(b[:]) // never fails [crypto/rand]
		if id := binary.LittleEndian.Uint64(b[:]); id != 0 {
			return id
		}
	}
}

// The identity file contains: magic (4 bytes), version 2 (1), cluster ID (16), node ID and
// incarnation as uvarints, the member name with a uvarint length, the earlier incarnations as
// uvarints, and a little-endian CRC-32C of the preceding bytes (4). Version 1 does not list the
// earlier incarnations, which increased by one.
const (
	identityFile    = "IDENTITY"
	identityMagic   = "QIDT"
	identityVersion = 2
	maxIdentity     = 64 << 10
)

// ErrIdentity is returned for a malformed identity file. The error for an intact file of a later
// release also wraps errors.ErrUnsupported.
var ErrIdentity = errors.New("malformed identity")

// LoadIdentity reads the identity of a directory. If there is none, the error wraps fs.ErrNotExist.
func LoadIdentity(fs vfs.FS, dir string) (Identity, error) {
	path := fs.PathJoin(dir, identityFile)
	f, err := fs.Open(path)
	if err != nil {
		return Identity{}, fmt.Errorf("open %s: %w", path, err)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxIdentity))
	if err = errors.Join(err, f.Close()); err != nil {
		return Identity{}, fmt.Errorf("read %s: %w", path, err)
	}
	i, err := decodeIdentity(b)
	if err != nil {
		return Identity{}, fmt.Errorf("%s: %w", path, err)
	}
	return i, nil
}

func decodeIdentity(b []byte) (Identity, error) {
	const fixed = len(identityMagic) + 1 + 16
	if len(b) < fixed+4 || string(b[:4]) != identityMagic {
		return Identity{}, fmt.Errorf("%w: no magic number", ErrIdentity)
	}
	body := b[:len(b)-4]
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(b[len(b)-4:]) {
		return Identity{}, fmt.Errorf("%w: wrong checksum", ErrIdentity)
	}
	if body[4] == 0 || body[4] > identityVersion {
		return Identity{}, fmt.Errorf("%w: version %d, but this release supports up to version %d (%w)", ErrIdentity, body[4], identityVersion, errors.ErrUnsupported)
	}
	i := Identity{Cluster: [16]byte(body[5:21])}
	r := varint.Reader{B: body[fixed:]}
	i.ID, i.Incarnation, i.MemberName = r.Uvarint(), r.Uvarint(), r.Text()
	for n := range i.Before {
		if back := uint64(len(i.Before) - n); body[4] > 1 {
			i.Before[n] = r.Uvarint()
		} else if i.Incarnation > back {
			i.Before[n] = i.Incarnation - back
		}
	}
	if r.Bad || len(r.B) != 0 || i.ID == 0 {
		return Identity{}, fmt.Errorf("%w: truncated or too long", ErrIdentity)
	}
	return i, nil
}

func (i Identity) encode() []byte {
	b := append([]byte(identityMagic), identityVersion)
	b = append(b, i.Cluster[:]...)
	b = binary.AppendUvarint(b, i.ID)
	b = binary.AppendUvarint(b, i.Incarnation)
	b = appendText(b, i.MemberName)
	for _, start := range i.Before {
		b = binary.AppendUvarint(b, start)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// Save atomically and durably replaces the identity file in dir.
func (i Identity) Save(fs vfs.FS, dir string) error {
	if err := disk.ReplaceFile(fs, dir, identityFile, i.encode(), vfs.DiskWriteCategory("membership")); err != nil {
		return fmt.Errorf("write %s: %w", fs.PathJoin(dir, identityFile), err)
	}
	return nil
}
