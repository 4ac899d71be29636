package broker

import "sync/atomic"

// maxMemoryPools is the number of equal parts into which Limits.Memory is divided. It does not grow
// with the number of shards, so one busy queue can use the same memory on every machine.
const maxMemoryPools = 4

// A memoryPool is one part of Limits.Memory, which one or more shards share.
type memoryPool struct {
	shards []*shard
	bytes  atomic.Int64 // memory of the machines of all these shards
	low    atomic.Bool  // bytes has exceeded the pool's part, and has not yet fallen below half of it
}

// assignPools distributes the shards over the memory pools.
func assignPools(shards []*shard) {
	pools := make([]memoryPool, min(len(shards), maxMemoryPools))
	for i, s := range shards {
		s.pool = &pools[i%len(pools)]
		s.pool.shards = append(s.pool.shards, s)
	}
}

// update sets low according to the pool's budget in bytes. It reports whether this call changed low.
func (p *memoryPool) update(budget int64) bool {
	if p.low.Load() {
		return p.bytes.Load() < budget/2 && p.low.CompareAndSwap(true, false)
	}
	return p.bytes.Load() > budget && p.low.CompareAndSwap(false, true)
}
