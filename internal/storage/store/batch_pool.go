package store

import (
	"math/bits"
	"sync"
)

// A CopyingLog is a Log that no longer uses a batch after it has called done without an error. The
// store then reuses the batch's memory, which saves an allocation of the size of each message.
type CopyingLog interface {
	Log
	// CopiesBatches marks the implementation. It is never called.
	CopiesBatches()
}

// A reused buffer has more than minPooled and at most maxPooled bytes. Tiny batches get new memory.
const (
	minPooledBits = 6
	maxPooledBits = 19
	minPooled     = 1 << minPooledBits
	maxPooled     = 1 << maxPooledBits
	classBits     = 2 // four size classes per doubling waste at most a fifth of a buffer
)

// A batchMemory is the reusable memory of a Batch.
type batchMemory struct {
	buf  []byte
	ends [4]int
}

// batchPools holds the idle buffers of each size class.
var batchPools [(maxPooledBits - minPooledBits) << classBits]sync.Pool

// sizeClass returns the smallest class whose buffers hold n bytes, and the size of those buffers. n
// must be above minPooled and at most maxPooled.
func sizeClass(n int) (class, size int) {
	top := bits.Len(uint(n-1)) - 1
	step := (n - 1) >> (top - classBits)
	return (top-minPooledBits-1)<<classBits + step, (step + 1) << (top - classBits)
}

// allocate gives an empty batch a buffer with space for n bytes of operations.
func (b *Batch) allocate(n int) {
	const tinyBatch = 48 // an acknowledgement with a note
	if n += batchHeadSize; n > maxPooled {
		b.buf = make([]byte, batchHeadSize, n)
		return
	}
	if n <= tinyBatch { // new memory is faster than pooled memory that has left the processor's cache
		m := new(struct {
			buf  [tinyBatch]byte
			ends [2]int
		})
		b.buf, b.ends = m.buf[:batchHeadSize], m.ends[:0]
		return
	}
	class, size := sizeClass(max(n, minPooled+1))
	if b.pooled, _ = batchPools[class].Get().(*batchMemory); b.pooled == nil {
		b.pooled = &batchMemory{buf: make([]byte, batchHeadSize, size)}
	}
	b.buf, b.ends = b.pooled.buf, b.pooled.ends[:0]
}

// takePooled returns the buffer that can be reused after l has applied the batch, or nil.
func (b *Batch) takePooled(l Log) *batchMemory {
	if _, copies := l.(CopyingLog); !copies {
		return nil
	}
	buf := b.pooled
	b.pooled = nil
	return buf
}

// recycle returns a buffer from takePooled to its pool.
func recycle(m *batchMemory) {
	class, _ := sizeClass(cap(m.buf))
	batchPools[class].Put(m)
}
