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
	machineBean("Memory", "", &memoryClass),
	machineBean("Runtime", "", &runtimeClass),
	machineBean("OperatingSystem", "", &systemClass),
	machineBean("Threading", "", &threadingClass),
	machineBean("ClassLoading", "", &loadingClass),
	machineBean("GarbageCollector", "Go", &collectorClass),
	machineBean("MemoryPool", "Heap", &poolClass),
}

func machineBean(kind, called string, c *class) source {
	n := name{domain: "java.lang", keys: []property{{"type", kind}}}
	if called != "" {
		n.keys = []property{{"type", kind}, {"name", called}}
	}
	return source{keys: n.keys, beans: func(_ *view, yield func(bean) bool) {
		p := model.ReadProcess()
		yield(bean{n, c, &p})
	}}
}

type process = *model.Process

// most is the memory that the process should keep below, -1 without a limit.
func most() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return -1
}

func usage(used, committed uint64) object {
	return object{{"init", 0}, {"committed", committed}, {"max", most()}, {"used", used}}
}

var memoryClass = class{java: "sun.management.MemoryImpl", attributes: []attribute{
	is("HeapMemoryUsage", kindRow, "The heap.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	is("NonHeapMemoryUsage", kindRow, "All other memory.", func(p process) any { return usage(p.OtherUsed, p.OtherUsed) }),
	is("ObjectPendingFinalizationCount", kindInt, "Always 0.", func(process) any { return 0 }),
	is("Verbose", kindBool, "Always false.", func(process) any { return false }),
}, operations: []operation{
	{"gc", nil, kindNothing, "Runs the garbage collector.", func(v *view, _ any, _ []any) (any, error) {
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
	is("Name", kindText, "Process and machine.", func(process) any {
		host, _ := os.Hostname()
		return fmt.Sprintf("%d@%s", os.Getpid(), host)
	}),
	is("VmName", kindText, "The runtime.", func(process) any { return "Go" }),
	is("VmVendor", kindText, "The runtime.", func(process) any { return "Go" }),
	is("VmVersion", kindText, "Its version.", func(process) any { return runtime.Version() }),
	is("SpecVersion", kindText, "Its version.", func(process) any { return runtime.Version() }),
}}

var systemClass = class{java: "sun.management.OperatingSystemImpl", attributes: []attribute{
	is("Name", kindText, "The system.", func(process) any { return runtime.GOOS }),
	is("Arch", kindText, "The processor.", func(process) any { return runtime.GOARCH }),
	is("AvailableProcessors", kindInt, "Processors that the process may use.", func(p process) any { return p.Processors }),
	is("SystemLoadAverage", kindDouble, "Load of the machine over one minute.", func(p process) any { return p.Load }),
	is("SystemCpuLoad", kindDouble, "Load of the machine, from 0 to 1.", func(p process) any { return min(max(p.Load, 0)/float64(runtime.NumCPU()), 1) }),
	{"ProcessCpuLoad", kindDouble, "Part of the processors that the process has used since it began.", func(v *view, of any) (any, error) {
		p := of.(process)
		age := v.s.Now().Sub(v.st.Started).Seconds() * float64(p.Processors)
		if age <= 0 {
			return 0.0, nil
		}
		return min(p.CPU.Seconds()/age, 1), nil
	}},
	is("ProcessCpuTime", kindLong, "Processor time of the process, in nanoseconds.", func(p process) any { return p.CPU.Nanoseconds() }),
	is("TotalPhysicalMemorySize", kindLong, "Memory of the machine.", func(p process) any { return p.Memory }),
	is("FreePhysicalMemorySize", kindLong, "Memory of the machine that nothing uses.", func(p process) any { return p.FreeMemory }),
	is("TotalSwapSpaceSize", kindLong, "Swap space of the machine.", func(p process) any { return p.Swap }),
	is("FreeSwapSpaceSize", kindLong, "Swap space that nothing uses.", func(p process) any { return p.FreeSwap }),
	is("CommittedVirtualMemorySize", kindLong, "Memory that the process has from the system.", func(p process) any { return p.HeapSystem + p.OtherUsed }),
	is("OpenFileDescriptorCount", kindLong, "Open files.", func(p process) any { return p.OpenFiles }),
	is("MaxFileDescriptorCount", kindLong, "Files that may be open.", func(p process) any { return p.MaxFiles }),
}}

var threadingClass = class{java: "sun.management.ThreadImpl", attributes: []attribute{
	is("ThreadCount", kindInt, "Goroutines.", func(p process) any { return p.Goroutines }),
	is("DaemonThreadCount", kindInt, "Goroutines.", func(p process) any { return p.Goroutines }),
	is("PeakThreadCount", kindInt, "Goroutines now.", func(p process) any { return p.Goroutines }),
	is("TotalStartedThreadCount", kindLong, "Goroutines now.", func(p process) any { return p.Goroutines }),
}}

var loadingClass = class{java: "sun.management.ClassLoadingImpl", attributes: []attribute{
	is("LoadedClassCount", kindInt, "There are no classes.", func(process) any { return 0 }),
	is("TotalLoadedClassCount", kindLong, "There are no classes.", func(process) any { return 0 }),
	is("UnloadedClassCount", kindLong, "There are no classes.", func(process) any { return 0 }),
	is("Verbose", kindBool, "Always false.", func(process) any { return false }),
}}

var collectorClass = class{java: "sun.management.GarbageCollectorImpl", attributes: []attribute{
	is("Name", kindText, "The collector.", func(process) any { return "Go" }),
	is("Valid", kindBool, "Always true.", func(process) any { return true }),
	is("CollectionCount", kindLong, "Collections.", func(p process) any { return p.GCs }),
	is("CollectionTime", kindLong, "Processor time that they took, in milliseconds.", func(p process) any { return p.GCTime.Milliseconds() }),
	is("MemoryPoolNames", "[Ljava.lang.String;", "What it collects.", func(process) any { return []string{"Heap"} }),
}}

var poolClass = class{java: "sun.management.MemoryPoolImpl", attributes: []attribute{
	is("Name", kindText, "The pool.", func(process) any { return "Heap" }),
	is("Type", kindText, "Its kind.", func(process) any { return "HEAP" }),
	is("Valid", kindBool, "Always true.", func(process) any { return true }),
	is("Usage", kindRow, "What is used.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	is("PeakUsage", kindRow, "What is used now.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	is("CollectionUsage", kindRow, "What is used now.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
}}
