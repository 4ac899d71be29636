package model

import (
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/quorate/quorate/internal/platform"
)

// A Process is what the Go runtime and the system tell of this one.
type Process struct {
	HeapUsed, HeapSystem uint64 // bytes of objects, and what the heap has from the system
	OtherUsed            uint64 // bytes of everything else: stacks, code, the runtime's own
	Goroutines           int
	GCs                  uint64
	GCTime               time.Duration // of all processors together
	CPU                  time.Duration // user and system
	Processors           int
	Load                 float64 // of the machine, over one minute; -1: not known
	OpenFiles, MaxFiles  uint64
	Memory, FreeMemory   uint64 // bytes of the machine; 0: not known
	Swap, FreeSwap       uint64
}

// samples are the names of what is read, in the order of their use.
var runtimeMetrics = []string{
	"/memory/classes/heap/objects:bytes", "/memory/classes/total:bytes", "/memory/classes/heap/released:bytes",
	"/memory/classes/heap/free:bytes", "/memory/classes/heap/unused:bytes",
	"/sched/goroutines:goroutines", "/gc/cycles/total:gc-cycles", "/cpu/classes/gc/total:cpu-seconds",
}

// ReadProcess looks at this process. It stops nobody.
func ReadProcess() Process {
	list := make([]metrics.Sample, len(runtimeMetrics))
	for i, name := range runtimeMetrics {
		list[i].Name = name
	}
	metrics.Read(list)
	count := func(i int) uint64 {
		if list[i].Value.Kind() != metrics.KindUint64 {
			return 0
		}
		return list[i].Value.Uint64()
	}
	heap := count(0) + count(3) + count(4)
	p := Process{
		HeapUsed: count(0), HeapSystem: heap, OtherUsed: count(1) - min(count(1), count(2)+heap),
		Goroutines: int(count(5)), GCs: count(6), Processors: runtime.GOMAXPROCS(0), Load: -1,
	}
	if v := list[7].Value; v.Kind() == metrics.KindFloat64 {
		p.GCTime = time.Duration(v.Float64() * float64(time.Second))
	}
	p.CPU = platform.CPUTime()
	p.readSystem()
	return p
}
