package store

import "sync"

// maxReusedBatch is the largest buffer that a batch keeps for its next use, in bytes. It fits one part of an upload.
const maxReusedBatch = 2 * PartSize

var batches = sync.Pool{New: func() any { return new(Batch) }}

// NewBatch returns an empty batch whose memory is reused as soon as it has been proposed.
func NewBatch() *Batch {
	b := batches.Get().(*Batch)
	b.reusable = true
	return b
}

// allocate gives an empty batch a buffer with space for n bytes of operations.
func (b *Batch) allocate(n int) {
	if n += batchHeadSize; cap(b.spare) < n {
		b.spare = make([]byte, 0, n)
	}
	b.buf, b.spare = b.spare[:batchHeadSize], nil
}

// recycle ends the use of a batch from NewBatch.
func (b *Batch) recycle() {
	if b.reusable && cap(b.buf) <= maxReusedBatch {
		*b = Batch{spare: b.buf, ends: b.ends[:0]}
		batches.Put(b)
	}
}
