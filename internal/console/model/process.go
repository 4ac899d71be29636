package model

import (
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// A Process holds statistics of this process from the Go runtime and the operating system.
type Process struct {
	HeapUsed, HeapSystem uint64 // bytes in heap objects, and bytes that the heap has obtained from the system
	OtherUsed            uint64 // bytes outside the heap, such as stacks and runtime metadata
	Goroutines           int
	GCs                  uint64
	GCTime               time.Duration // summed over all processors
	CPU                  time.Duration // user and system time
	Processors           int
	Load                 float64 // the machine's one-minute load average; -1 if unknown
	OpenFiles, MaxFiles  uint64
	Memory, FreeMemory   uint64 // the machine's memory in bytes; 0 if unknown
	Swap, FreeSwap       uint64
}

// runtimeMetrics names the metrics that ReadProcess reads. ReadProcess refers to them by index.
var runtimeMetrics = []string{
	"/memory/classes/heap/objects:bytes", "/memory/classes/total:bytes", "/memory/classes/heap/released:bytes",
	"/memory/classes/heap/free:bytes", "/memory/classes/heap/unused:bytes",
	"/sched/goroutines:goroutines", "/gc/cycles/total:gc-cycles", "/cpu/classes/gc/total:cpu-seconds",
}

// ReadProcess returns statistics of this process. It does not stop the world.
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
