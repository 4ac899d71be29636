package limits

import (
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

// processMemory is the argument of LimitProcess, or 0.
var processMemory atomic.Int64

var nearLimit atomic.Bool

// NearLimit reports whether the memory in use exceeds the two thirds of its container's limit that a node plans with.
// It is false without such a limit.
func NearLimit() bool { return nearLimit.Load() }

// ProcessMemory returns the soft memory limit of the process, or math.MaxInt64 if there is none.
func ProcessMemory() int64 {
	if n := processMemory.Load(); n > 0 {
		return n
	}
	return debug.SetMemoryLimit(-1)
}

// LimitProcess sets the soft memory limit of the process, and adjusts it to the memory in use until the caller calls stop.
// granted is the limit of the process's container or service, or 0.
func LimitProcess(memory, granted int64, log *slog.Logger) (stop func()) {
	processMemory.Store(memory)
	debug.SetMemoryLimit(memory)
	done := make(chan struct{})
	var follower sync.WaitGroup
	follower.Go(func() {
		var warned time.Time
		every := time.Second
		if granted > 0 {
			every /= 5 // the kernel ends the process at that limit
		}
		for tick := time.Tick(every); ; {
			select {
			case <-done:
				return
			case <-tick:
			}
			used := memoryInUse()
			nearLimit.Store(granted > 0 && used > granted/3*2)
			debug.SetMemoryLimit(collectorLimit(memory, granted, used))
			if used > memory && time.Since(warned) > time.Hour {
				warned = time.Now()
				log.Warn("The memory in use exceeds broker.memory, which slows this node: raise that setting", "used", used, "limit", memory)
			}
		}
	})
	return func() {
		close(done)
		follower.Wait()
		processMemory.Store(0)
		nearLimit.Store(false)
		debug.SetMemoryLimit(memory)
	}
}

// collectorLimit returns the garbage collector's limit. The collector never pauses while the memory in use exceeds that
// limit, even in an idle process. With too little headroom, it takes half of the processors, and the runtime then lets the heap grow
// unchecked. The headroom is therefore larger if a container or service grants the memory.
func collectorLimit(memory, granted, used int64) int64 {
	return max(memory, used+used/16, min(used+used/3, granted/6*5))
}

// memoryInUse returns the bytes that count toward the collector's limit, and that no collection frees.
func memoryInUse() int64 {
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	used := s[0].Value.Uint64() + s[1].Value.Uint64()
	for _, part := range s[2:] {
		used -= part.Value.Uint64()
	}
	return int64(used)
}
