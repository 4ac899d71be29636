package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/wal"
)

// entryCache caches index entries and jobs near those that Apply has requested. A backlog is drained
// sequentially, and reading a block of entries costs little more than seeking to one. The cache is
// valid until the next generation is flushed.
type entryCache struct {
	ix     *index
	epoch  uint64
	blocks map[blockKey]*block
	order  []blockKey // in the order read, oldest first
	jobs   *readAhead
}

// renew empties the cache if the index has changed. epoch is the current epoch of ix.
func (c *entryCache) renew(ix *index, epoch uint64) {
	if c.ix != ix || c.epoch != epoch {
		*c = entryCache{ix: ix, epoch: epoch, blocks: make(map[blockKey]*block, maxBlocks), order: c.order[:0], jobs: new(readAhead)}
	}
}

// jobAt returns the job at p, or pebble.ErrNotFound.
func (c *entryCache) jobAt(ix *index, epoch uint64, p JobPos) (*Job, error) {
	c.renew(ix, epoch)
	v, err := c.jobs.get(ix, appendJobPosKey(nil, p))
	if err != nil {
		return nil, err
	}
	j, err := decodeJob(p, v)
	return &j, err
}

// Blocks start at multiples of blockEntries, so that consumers at different positions of a lane do
// not read the same entries repeatedly.
const (
	blockEntries = 128
	blockBytes   = 128 << 10 // a block has fewer entries if their headers are long
	maxBlocks    = 64
)

// A blockKey identifies the block of a lane that starts at sequence number n*blockEntries.
type blockKey struct {
	queue QueueID
	lane  Lane
	n     Seq
}

type block struct {
	known Seq // number of entries read; later entries are read individually
	found [blockEntries]messageInfo
}

// at returns the index's entry at p, with missing set if there is none. The entries from before horizon come with their headers.
func (c *entryCache) at(ix *index, epoch uint64, q QueueID, p Pos, horizon wal.Index) (messageInfo, error) {
	c.renew(ix, epoch)
	k := blockKey{q, p.Lane, p.Seq / blockEntries}
	b := c.blocks[k]
	if b == nil {
		var err error
		if b, err = ix.block(k, horizon); err != nil {
			return messageInfo{}, err
		}
		c.keep(k, b)
	}
	if n := p.Seq % blockEntries; n < b.known {
		return b.found[n], nil
	}
	return ix.find(q, p, horizon)
}

// find reads one entry.
func (ix *index) find(q QueueID, p Pos, horizon wal.Index) (messageInfo, error) {
	rec, err := ix.entry(q, p)
	if errors.Is(err, pebble.ErrNotFound) {
		return messageInfo{missing: true}, nil
	}
	return rec.found(horizon), err
}

func (e *entryRecord) found(horizon wal.Index) messageInfo {
	m := messageInfo{index: e.index, body: e.body, size: e.size, hlen: uint32(len(e.header)), shared: e.shared, lost: e.lost()}
	if e.index < horizon {
		m.header = bytes.Clone(e.header)
	}
	return m
}

func (c *entryCache) keep(k blockKey, b *block) {
	if len(c.order) == maxBlocks {
		delete(c.blocks, c.order[0])
		c.order = append(c.order[:0], c.order[1:]...)
	}
	c.blocks[k] = b
	c.order = append(c.order, k)
}

// block reads a block of entries. Like get, it does not block forever if the index has failed.
func (ix *index) block(k blockKey, horizon wal.Index) (*block, error) {
	return await(ix, func() (*block, error) { return ix.scanBlock(k, horizon) })
}

func (ix *index) scanBlock(k blockKey, horizon wal.Index) (*block, error) {
	b := &block{known: blockEntries}
	for i := range b.found {
		b.found[i].missing = true
	}
	size := 0
	first := k.n * blockEntries
	lo := appendPosKey(nil, k.queue, inEntries, Pos{k.lane, first})
	hi := appendPosKey(nil, k.queue, inEntries, Pos{k.lane, first + blockEntries})
	err := scan(ix.db, lo, hi, func(key, v []byte) error {
		_, p, ok := posOfKey(key)
		if !ok {
			return fmt.Errorf("%w: entry key %x", ErrCorrupt, key)
		}
		if size += len(v); size > blockBytes {
			b.known = p.Seq - first
			return errStopScan
		}
		rec, err := decodeEntry(v)
		if err != nil {
			return fmt.Errorf("entry %s: %w", p, err)
		}
		b.found[p.Seq-first] = rec.found(horizon)
		return nil
	})
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return b, err
}
