package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// The META file identifies the state in a checkpoint, so that a receiver does not have to open the
// index:
//
//	byte[4] "QCKP", uint32 version (2), uint64 index, uint64 term,
//	uint32 length of the membership, membership, uint32 CRC-32C of the preceding bytes
//
// All numbers are little-endian.
const (
	metaFile       = "META"
	checkpointTag  = "QCKP"
	checkpointV    = 2 // version 1 used different keys for entries and bodies
	checkpointHead = 4 + 4 + 8 + 8 + 4
)

// Checkpoint writes the state at the last applied log entry into dir, which must not exist. It
// closes the active generation, waits until the index is durable, and hard-links the index files.
// Apply is blocked only until the generation has been passed to the writer. dir has no
// subdirectories, and its files never change.
func (s *Store) Checkpoint(dir string) (applied wal.Index, term uint64, membership []byte, err error) {
	meta, err := s.atState(s.checkpointTo(dir))
	if err != nil {
		return 0, 0, nil, fmt.Errorf("checkpoint: %w", err)
	}
	return meta.applied, meta.term, meta.membership, nil
}

// checkpointTo returns the function for atState that writes a checkpoint.
func (s *Store) checkpointTo(dir string) func(*index, metaRecord) error {
	return func(ix *index, m metaRecord) error {
		if err := ix.db.Checkpoint(dir); err != nil {
			return err
		}
		if err := ix.retained.linkFiles(dir); err != nil {
			return err
		}
		return writeCheckpointMeta(s.fs, dir, &m)
	}
}

// errReplaced indicates that a snapshot replaced the state before the state was written to the
// index.
var errReplaced = errors.New("the state was replaced by a snapshot from the master")

// atState closes the active generation. It then calls f on the writer goroutine, at the point when
// the index durably holds exactly the state that Apply had reached at the time of the call.
func (s *Store) atState(f func(*index, metaRecord) error) (metaRecord, error) {
	s.applying.Lock()
	return s.atStateAndUnlock(f)
}

// atStateAndUnlock is atState for a caller that holds Store.applying.
func (s *Store) atStateAndUnlock(f func(*index, metaRecord) error) (metaRecord, error) {
	type result struct {
		meta metaRecord
		err  error
	}
	done := make(chan result, 1)
	for s.inEntry && s.failed.Load() == nil {
		s.settled.Wait()
	}
	ok := s.closeGeneration(func(ix *index, m metaRecord) { done <- result{m, f(ix, m)} })
	s.mu.RLock()
	replaced := s.replaced
	s.mu.RUnlock()
	s.applying.Unlock()
	if !ok {
		return metaRecord{}, s.stopReason()
	}
	select {
	case r := <-done:
		return r.meta, r.err
	case <-replaced: // the writer has stopped, possibly before it called f
		select {
		case r := <-done:
			return r.meta, r.err
		default:
			return metaRecord{}, errReplaced
		}
	case <-s.failing:
		return metaRecord{}, s.stopReason()
	case <-s.closing:
		return metaRecord{}, ErrClosed
	}
}

func writeCheckpointMeta(fs vfs.FS, dir string, m *metaRecord) error {
	b := append([]byte(checkpointTag), 0, 0, 0, 0)
	binary.LittleEndian.PutUint32(b[4:], checkpointV)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.applied))
	b = binary.LittleEndian.AppendUint64(b, m.term)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(m.membership)))
	b = append(b, m.membership...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return disk.ReplaceFile(fs, dir, metaFile, b, vfs.WriteCategoryUnspecified)
}

func readCheckpointMeta(fs vfs.FS, dir string) (metaRecord, error) {
	b, err := readFile(fs, fs.PathJoin(dir, metaFile))
	if err != nil {
		return metaRecord{}, err
	}
	return decodeCheckpointMeta(b)
}

func decodeCheckpointMeta(b []byte) (metaRecord, error) {
	bad := func(label string) (metaRecord, error) {
		return metaRecord{}, fmt.Errorf("%w: %s: %s", ErrCorrupt, metaFile, label)
	}
	if len(b) < checkpointHead+4 || string(b[:4]) != checkpointTag {
		return bad("not a checkpoint")
	}
	body := b[:len(b)-4]
	if binary.LittleEndian.Uint32(b[len(body):]) != crc32.Checksum(body, castagnoli) {
		return bad("checksum")
	}
	if v := binary.LittleEndian.Uint32(b[4:]); v != checkpointV {
		return metaRecord{}, fmt.Errorf("%w: checkpoint has version %d, this release supports %d", otherVersion(uint64(v), checkpointV), v, checkpointV)
	}
	m := metaRecord{applied: wal.Index(binary.LittleEndian.Uint64(b[8:])), term: binary.LittleEndian.Uint64(b[16:])}
	if n := binary.LittleEndian.Uint32(b[24:]); int(n) != len(body)-checkpointHead {
		return bad("wrong membership length")
	} else if n > 0 {
		m.membership = append([]byte(nil), body[checkpointHead:]...)
	}
	return m, nil
}

var errStateDiffers = errors.New("the index does not match the checkpoint metadata")
