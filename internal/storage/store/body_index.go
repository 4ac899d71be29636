package store

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// ownBody reads an unshared body. It returns pebble.ErrNotFound if there is none.
func (ix *index) ownBody(q QueueID, p Pos) ([]byte, error) {
	var k [posKeyLen]byte
	return ix.body(appendPosKey(k[:0], q, inBodies, p))
}

func (ix *index) chunk(id bodyID, n uint32) ([]byte, error) {
	return ix.body(appendChunkKey(nil, id, n))
}

// body reads an unshared body or a chunk from a retained segment or from Pebble. The caller must not modify it.
func (ix *index) body(key []byte) ([]byte, error) {
	if b, err := ix.retainedBody(key); b != nil || err != nil {
		return b, err
	}
	return ix.bodies.get(ix, key)
}

// visitBody calls f with an unshared body or a chunk. A body that is not retained is read from r. f
// must not keep its argument. visitBody returns pebble.ErrNotFound if there is no such body.
func (ix *index) visitBody(r indexReader, key []byte, f func([]byte)) error {
	if b, err := ix.retainedBody(key); err != nil {
		return err
	} else if b != nil {
		f(b)
		return nil
	}
	v, c, err := r.Get(key)
	if err != nil {
		return err
	}
	f(v)
	return c.Close()
}

// visitChunks calls f with each of the first limit chunks of a shared body, and returns their total size.
func (ix *index) visitChunks(r indexReader, id bodyID, limit uint32, f func([]byte)) (size uint64, err error) {
	for n := uint32(0); n < limit && err == nil; n++ {
		err = ix.visitBody(r, appendChunkKey(nil, id, n), func(b []byte) { size += uint64(len(b)); f(b) })
	}
	if errors.Is(err, pebble.ErrNotFound) {
		err = nil
	}
	return size, err
}
