package jolokia

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/quorate/quorate/console/model"
)

// javaSources are the beans of the virtual machine that monitors of ActiveMQ read beside it. There is none: the
// figures are those of the Go runtime that are nearest to what the names mean.
var javaSources = []source{
	jvmSource("Memory", "", &memoryClass),
	jvmSource("Runtime", "", &runtimeClass),
	jvmSource("OperatingSystem", "", &systemClass),
	jvmSource("Threading", "", &threadingClass),
	jvmSource("ClassLoading", "", &loadingClass),
	jvmSource("GarbageCollector", "Go", &collectorClass),
	jvmSource("MemoryPool", "Heap", &poolClass),
}

func jvmSource(kind, requested string, c *class) source {
	n := name{domain: "java.lang", keys: []property{{"type", kind}}}
	if requested != "" {
		n.keys = []property{{"type", kind}, {"name", requested}}
	}
	return source{keys: n.keys, beans: func(_ *view, yield func(bean) bool) {
		p := model.ReadProcess()
		yield(bean{n, c, &p})
	}}
}

type process = *model.Process

// most is the memory that the process should keep below, -1 without a limit.
func memoryLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return -1
}

func usage(used, committed uint64) object {
	return object{{"init", 0}, {"committed", committed}, {"max", memoryLimit()}, {"used", used}}
}

var memoryClass = class{java: "sun.management.MemoryImpl", attributes: []attribute{
	attrOf("HeapMemoryUsage", kindRow, "The heap.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	attrOf("NonHeapMemoryUsage", kindRow, "All other memory.", func(p process) any { return usage(p.OtherUsed, p.OtherUsed) }),
	attrOf("ObjectPendingFinalizationCount", kindInt, "Always 0.", func(process) any { return 0 }),
	attrOf("Verbose", kindBool, "Always false.", func(process) any { return false }),
}, operations: []operation{
	{"gc", nil, kindVoid, "Runs the garbage collector.", func(v *view, _ any, _ []any) (any, error) {
		err := v.s.May(model.Operator, "run the garbage collector")
		if err == nil {
			runtime.GC()
		}
		return nil, err
	}},
}}

var runtimeClass = class{java: "sun.management.RuntimeImpl", attributes: []attribute{
	{"Uptime", kindLong, "Since the process began, in milliseconds.", func(v *view, _ any) (any, error) { return v.s.Now().Sub(v.st.Started).Milliseconds(), nil }},
	{"StartTime", kindLong, "When the process began.", func(v *view, _ any) (any, error) { return v.st.Started.UnixMilli(), nil }},
	attrOf("Name", kindText, "Process and machine.", func(process) any {
		host, _ := os.Hostname()
		return fmt.Sprintf("%d@%s", os.Getpid(), host)
	}),
	attrOf("VmName", kindText, "The runtime.", func(process) any { return "Go" }),
	attrOf("VmVendor", kindText, "The runtime.", func(process) any { return "Go" }),
	attrOf("VmVersion", kindText, "Its version.", func(process) any { return runtime.Version() }),
	attrOf("SpecVersion", kindText, "Its version.", func(process) any { return runtime.Version() }),
}}

var systemClass = class{java: "sun.management.OperatingSystemImpl", attributes: []attribute{
	attrOf("Name", kindText, "The system.", func(process) any { return runtime.GOOS }),
	attrOf("Arch", kindText, "The processor.", func(process) any { return runtime.GOARCH }),
	attrOf("AvailableProcessors", kindInt, "Processors that the process may use.", func(p process) any { return p.Processors }),
	attrOf("SystemLoadAverage", kindDouble, "Load of the machine over one minute.", func(p process) any { return p.Load }),
	attrOf("SystemCpuLoad", kindDouble, "Load of the machine, from 0 to 1.", func(p process) any { return min(max(p.Load, 0)/float64(runtime.NumCPU()), 1) }),
	{"ProcessCpuLoad", kindDouble, "Part of the processors that the process has used since it began.", func(v *view, of any) (any, error) {
		p := of.(process)
		age := v.s.Now().Sub(v.st.Started).Seconds() * float64(p.Processors)
		if age <= 0 {
			return 0.0, nil
		}
		return min(p.CPU.Seconds()/age, 1), nil
	}},
	attrOf("ProcessCpuTime", kindLong, "Processor time of the process, in nanoseconds.", func(p process) any { return p.CPU.Nanoseconds() }),
	attrOf("TotalPhysicalMemorySize", kindLong, "Memory of the machine.", func(p process) any { return p.Memory }),
	attrOf("FreePhysicalMemorySize", kindLong, "Memory of the machine that nothing uses.", func(p process) any { return p.FreeMemory }),
	attrOf("TotalSwapSpaceSize", kindLong, "Swap space of the machine.", func(p process) any { return p.Swap }),
	attrOf("FreeSwapSpaceSize", kindLong, "Swap space that nothing uses.", func(p process) any { return p.FreeSwap }),
	attrOf("CommittedVirtualMemorySize", kindLong, "Memory that the process has from the system.", func(p process) any { return p.HeapSystem + p.OtherUsed }),
	attrOf("OpenFileDescriptorCount", kindLong, "Open files.", func(p process) any { return p.OpenFiles }),
	attrOf("MaxFileDescriptorCount", kindLong, "Files that may be open.", func(p process) any { return p.MaxFiles }),
}}

var threadingClass = class{java: "sun.management.ThreadImpl", attributes: []attribute{
	attrOf("ThreadCount", kindInt, "Goroutines.", func(p process) any { return p.Goroutines }),
	attrOf("DaemonThreadCount", kindInt, "Goroutines.", func(p process) any { return p.Goroutines }),
	attrOf("PeakThreadCount", kindInt, "Goroutines now.", func(p process) any { return p.Goroutines }),
	attrOf("TotalStartedThreadCount", kindLong, "Goroutines now.", func(p process) any { return p.Goroutines }),
}}

var loadingClass = class{java: "sun.management.ClassLoadingImpl", attributes: []attribute{
	attrOf("LoadedClassCount", kindInt, "There are no classes.", func(process) any { return 0 }),
	attrOf("TotalLoadedClassCount", kindLong, "There are no classes.", func(process) any { return 0 }),
	attrOf("UnloadedClassCount", kindLong, "There are no classes.", func(process) any { return 0 }),
	attrOf("Verbose", kindBool, "Always false.", func(process) any { return false }),
}}

var collectorClass = class{java: "sun.management.GarbageCollectorImpl", attributes: []attribute{
	attrOf("Name", kindText, "The collector.", func(process) any { return "Go" }),
	attrOf("Valid", kindBool, "Always true.", func(process) any { return true }),
	attrOf("CollectionCount", kindLong, "Collections.", func(p process) any { return p.GCs }),
	attrOf("CollectionTime", kindLong, "Processor time that they took, in milliseconds.", func(p process) any { return p.GCTime.Milliseconds() }),
	attrOf("MemoryPoolNames", "[Ljava.lang.String;", "What it collects.", func(process) any { return []string{"Heap"} }),
}}

var poolClass = class{java: "sun.management.MemoryPoolImpl", attributes: []attribute{
	attrOf("Name", kindText, "The pool.", func(process) any { return "Heap" }),
	attrOf("Type", kindText, "Its kind.", func(process) any { return "HEAP" }),
	attrOf("Valid", kindBool, "Always true.", func(process) any { return true }),
	attrOf("Usage", kindRow, "What is used.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	attrOf("PeakUsage", kindRow, "What is used now.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	attrOf("CollectionUsage", kindRow, "What is used now.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
}}
