package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"

	"github.com/cockroachdb/pebble/v2"
)

// tombstoneStep is the number of entries that one cleanup step deletes.
const tombstoneStep = 2000

var errStopScan = errors.New("enough")

// cleanTombstone performs one cleanup step. A tombstone covers entries of a purged or deleted
// queue, whose references to shared bodies must be deleted with them. cleanTombstone reports
// whether more work may remain, and by how much the step lowers Store.mu.overcount. After a crash,
// the cleanup resumes with the remaining entries.
func (ix *index) cleanTombstone() (more bool, overcount int64, err error) {
	id, upTo, ok, err := ix.firstTombstone()
	if err != nil || !ok {
		return false, 0, err
	}
	c := tombstoneCleaner{ix: ix, b: ix.db.NewBatch(), dropped: make(map[bodyID]map[ref]struct{}), sizes: make(map[bodyID]uint32)}
	if err := c.collect(id, upTo); err != nil && !errors.Is(err, errStopScan) {
		return false, 0, errors.Join(err, c.b.Close())
	} else if err == nil {
		err = c.b.Delete(appendTombstoneKey(nil, id), nil)
		if err != nil {
			return false, 0, err
		}
	}
	if err := c.bodies(); err != nil {
		return false, 0, errors.Join(err, c.b.Close())
	}
	defer ix.cleaned.Store(true)
	return true, c.overcount, ix.applyDeletions(c.b)
}

func (ix *index) firstTombstone() (id QueueID, upTo Seq, ok bool, err error) {
	err = scan(ix.db, []byte{keyTombstone}, []byte{keyTombstone + 1}, func(k, v []byte) error {
		if len(k) != 9 {
			return fmt.Errorf("%w: tombstone key of %d bytes", ErrCorrupt, len(k))
		}
		id, ok = QueueID(binary.BigEndian.Uint64(k[1:])), true
		r := newReader(v)
		r.version()
		upTo = Seq(r.Uvarint())
		return errors.Join(r.end(), errStopScan)
	})
	if errors.Is(err, errStopScan) && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) {
		err = nil
	}
	return id, upTo, ok, err
}

type tombstoneCleaner struct {
	ix        *index
	b         *pebble.Batch
	dropped   map[bodyID]map[ref]struct{}
	sizes     map[bodyID]uint32
	overcount int64 // bytes of the dropped references, except the last of each body
	n         int
}

// collect deletes the entries up to upTo. It returns errStopScan if entries remain for another
// step.
func (c *tombstoneCleaner) collect(id QueueID, upTo Seq) error {
	for l := Lane(0); l < Lanes; l++ {
		lo := appendPosKey(nil, id, inEntries, Pos{l, 0})
		hi := appendPosKey(nil, id, inEntries, Pos{l, upTo + 1})
		var last Pos
		err := scan(c.ix.db, lo, hi, func(k, v []byte) error {
			if c.n == tombstoneStep {
				return errStopScan
			}
			c.n++
			e, err := decodeEntry(v)
			if err != nil {
				return err
			}
			_, last, _ = posOfKey(k)
			if e.shared {
				c.drop(e.body, queueRef(id, last))
				c.sizes[e.body] = e.size
			}
			return nil
		})
		if last.Seq > 0 {
			err = errors.Join(err, c.b.DeleteRange(lo, appendPosKey(nil, id, inEntries, Pos{l, last.Seq + 1}), nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *tombstoneCleaner) drop(id bodyID, r ref) {
	if c.dropped[id] == nil {
		c.dropped[id] = make(map[ref]struct{})
	}
	c.dropped[id][r] = struct{}{}
}

// bodies deletes the collected references, and the bodies that have no other reference.
func (c *tombstoneCleaner) bodies() error {
	return c.ix.refsOf(maps.Keys(c.dropped), func(id bodyID, stored iter.Seq[ref]) error {
		dead, held := c.dropped[id], false
		for r := range stored {
			if _, removed := dead[r]; !removed {
				held = true
				break
			}
		}
		for r := range dead {
			if err := c.b.Delete(appendRefKey(nil, id, r), nil); err != nil {
				return err
			}
		}
		c.overcount += int64(len(dead)) * int64(c.sizes[id])
		if held {
			return nil
		}
		c.overcount -= int64(c.sizes[id])
		lo := appendBodyID([]byte{keyChunk}, id)
		return c.b.DeleteRange(lo, after(lo), nil)
	})
}
