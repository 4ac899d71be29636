package jolokia

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/console/model"
)

// javaSources provides the JVM MBeans that monitoring tools read together with ActiveMQ's. There is
// no JVM, so each attribute has the closest value from the Go runtime.
var javaSources = []source{
	jvmSource("Memory", "", &memoryClass),
	jvmSource("Runtime", "", &runtimeClass),
	jvmSource("OperatingSystem", "", &systemClass),
	jvmSource("Threading", "", &threadingClass),
	jvmSource("ClassLoading", "", &loadingClass),
	jvmSource("GarbageCollector", "Go", &collectorClass),
	jvmSource("MemoryPool", "Heap", &poolClass),
}

// platformInterfaces holds the Java interfaces of the classes. A Java client checks them before it
// creates a proxy for a platform MXBean.
var platformInterfaces = map[*class][]string{
	&memoryClass:    {"java.lang.management.MemoryMXBean"},
	&runtimeClass:   {"java.lang.management.RuntimeMXBean"},
	&systemClass:    {"java.lang.management.OperatingSystemMXBean", "com.sun.management.OperatingSystemMXBean", "com.sun.management.UnixOperatingSystemMXBean"},
	&threadingClass: {"java.lang.management.ThreadMXBean"},
	&loadingClass:   {"java.lang.management.ClassLoadingMXBean"},
	&collectorClass: {"java.lang.management.GarbageCollectorMXBean", "java.lang.management.MemoryManagerMXBean"},
	&poolClass:      {"java.lang.management.MemoryPoolMXBean"},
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

// memoryLimit returns the soft memory limit of the process in bytes, or -1 if there is none.
func memoryLimit() int64 {
	if limit := limits.ProcessMemory(); limit != math.MaxInt64 {
		return limit
	}
	return -1
}

// usage returns a MemoryUsage. Java rejects a maximum below the committed size, and a process can
// exceed its soft limit.
func usage(used, committed uint64) object {
	limit := memoryLimit()
	if limit >= 0 {
		limit = max(limit, int64(committed))
	}
	return object{{"init", 0}, {"committed", committed}, {"max", limit}, {"used", used}}
}

// fixedAttr returns an attribute that Java clients expect, and that has no counterpart in Go.
func fixedAttr(name, kind, description string, value any) attribute {
	return attrOf(name, kind, description, func(process) any { return value })
}

var memoryClass = class{java: "sun.management.MemoryImpl", attributes: []attribute{
	attrOf("HeapMemoryUsage", kindRow, "Heap memory usage.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	attrOf("NonHeapMemoryUsage", kindRow, "Non-heap memory usage.", func(p process) any { return usage(p.OtherUsed, p.OtherUsed) }),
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
	{"Uptime", kindLong, "Time since the process started, in milliseconds.", func(v *view, _ any) (any, error) { return v.s.Now().Sub(v.st.Started).Milliseconds(), nil }},
	{"StartTime", kindLong, "Start time of the process, in milliseconds since 1970.", func(v *view, _ any) (any, error) { return v.st.Started.UnixMilli(), nil }},
	attrOf("Name", kindText, "Process id and host name.", func(process) any {
		host, _ := os.Hostname()
		return fmt.Sprintf("%d@%s", os.Getpid(), host)
	}),
	attrOf("VmName", kindText, "Name of the runtime.", func(process) any { return "Go" }),
	attrOf("VmVendor", kindText, "Vendor of the runtime.", func(process) any { return "Go" }),
	attrOf("VmVersion", kindText, "Version of the Go runtime.", func(process) any { return runtime.Version() }),
	attrOf("SpecVersion", kindText, "Version of the Go runtime.", func(process) any { return runtime.Version() }),
	attrOf("Pid", kindLong, "Process id.", func(process) any { return os.Getpid() }),
	fixedAttr("InputArguments", kindTexts, "Always empty: there are no JVM options.", []string{}),
	fixedAttr("ClassPath", kindText, "Always empty: Go loads no classes.", ""),
	fixedAttr("LibraryPath", kindText, "Always empty: Go loads no libraries.", ""),
	fixedAttr("BootClassPathSupported", kindBool, "Always false.", false),
}}

var systemClass = class{java: "sun.management.OperatingSystemImpl", attributes: []attribute{
	attrOf("Name", kindText, "Name of the operating system.", func(process) any { return runtime.GOOS }),
	attrOf("Version", kindText, "Release of the Linux kernel. Empty on other systems.", func(process) any {
		release, _ := os.ReadFile("/proc/sys/kernel/osrelease") // only Linux has this file
		return strings.TrimSpace(string(release))
	}),
	attrOf("Arch", kindText, "Processor architecture.", func(process) any { return runtime.GOARCH }),
	attrOf("AvailableProcessors", kindInt, "Processors that the process may use.", func(p process) any { return p.Processors }),
	attrOf("SystemLoadAverage", kindDouble, "One-minute load average of the machine.", func(p process) any { return p.Load }),
	attrOf("SystemCpuLoad", kindDouble, "Load of the machine, from 0 to 1.", func(p process) any { return min(max(p.Load, 0)/float64(runtime.NumCPU()), 1) }),
	{"ProcessCpuLoad", kindDouble, "Average CPU usage of the process since it started, from 0 to 1.", func(v *view, of any) (any, error) {
		p := of.(process)
		age := v.s.Now().Sub(v.st.Started).Seconds() * float64(p.Processors)
		if age <= 0 {
			return 0.0, nil
		}
		return min(p.CPU.Seconds()/age, 1), nil
	}},
	attrOf("ProcessCpuTime", kindLong, "Processor time of the process, in nanoseconds.", func(p process) any { return p.CPU.Nanoseconds() }),
	attrOf("TotalPhysicalMemorySize", kindLong, "Physical memory of the machine, in bytes.", func(p process) any { return p.Memory }),
	attrOf("FreePhysicalMemorySize", kindLong, "Free physical memory, in bytes.", func(p process) any { return p.FreeMemory }),
	attrOf("TotalMemorySize", kindLong, "Same as TotalPhysicalMemorySize.", func(p process) any { return p.Memory }),
	attrOf("FreeMemorySize", kindLong, "Same as FreePhysicalMemorySize.", func(p process) any { return p.FreeMemory }),
	attrOf("TotalSwapSpaceSize", kindLong, "Swap space of the machine, in bytes.", func(p process) any { return p.Swap }),
	attrOf("FreeSwapSpaceSize", kindLong, "Free swap space, in bytes.", func(p process) any { return p.FreeSwap }),
	attrOf("CommittedVirtualMemorySize", kindLong, "Memory obtained from the operating system, in bytes.", func(p process) any { return p.HeapSystem + p.OtherUsed }),
	attrOf("OpenFileDescriptorCount", kindLong, "Open file descriptors.", func(p process) any { return p.OpenFiles }),
	attrOf("MaxFileDescriptorCount", kindLong, "Maximum number of open file descriptors.", func(p process) any { return p.MaxFiles }),
}}

var threadingClass = class{java: "sun.management.ThreadImpl", attributes: []attribute{
	attrOf("ThreadCount", kindInt, "Number of goroutines.", func(p process) any { return p.Goroutines }),
	attrOf("DaemonThreadCount", kindInt, "Number of goroutines.", func(p process) any { return p.Goroutines }),
	attrOf("PeakThreadCount", kindInt, "Current number of goroutines.", func(p process) any { return p.Goroutines }),
	attrOf("TotalStartedThreadCount", kindLong, "Current number of goroutines.", func(p process) any { return p.Goroutines }),
	fixedAttr("AllThreadIds", "[J", "Always empty: goroutines are not listed.", []any{}),
}}

var loadingClass = class{java: "sun.management.ClassLoadingImpl", attributes: []attribute{
	attrOf("LoadedClassCount", kindInt, "Always 0: Go loads no classes.", func(process) any { return 0 }),
	attrOf("TotalLoadedClassCount", kindLong, "Always 0: Go loads no classes.", func(process) any { return 0 }),
	attrOf("UnloadedClassCount", kindLong, "Always 0: Go loads no classes.", func(process) any { return 0 }),
	attrOf("Verbose", kindBool, "Always false.", func(process) any { return false }),
}}

var collectorClass = class{java: "sun.management.GarbageCollectorImpl", attributes: []attribute{
	attrOf("Name", kindText, "Name of the garbage collector.", func(process) any { return "Go" }),
	attrOf("Valid", kindBool, "Always true.", func(process) any { return true }),
	attrOf("CollectionCount", kindLong, "Number of garbage collections.", func(p process) any { return p.GCs }),
	attrOf("CollectionTime", kindLong, "CPU time spent in garbage collection, in milliseconds.", func(p process) any { return p.GCTime.Milliseconds() }),
	attrOf("MemoryPoolNames", kindTexts, "Names of the collected memory pools.", func(process) any { return []string{"Heap"} }),
}}

var poolClass = class{java: "sun.management.MemoryPoolImpl", attributes: []attribute{
	attrOf("Name", kindText, "Name of the memory pool.", func(process) any { return "Heap" }),
	attrOf("Type", kindText, "Type of the memory pool.", func(process) any { return "HEAP" }),
	attrOf("Valid", kindBool, "Always true.", func(process) any { return true }),
	attrOf("Usage", kindRow, "Current memory usage.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	fixedAttr("MemoryManagerNames", kindTexts, "Always empty: the collector does not report the details of a collection.", []string{}),
	fixedAttr("UsageThresholdSupported", kindBool, "Always false.", false),
	fixedAttr("CollectionUsageThresholdSupported", kindBool, "Always false.", false),
	attrOf("PeakUsage", kindRow, "Same as Usage.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
	attrOf("CollectionUsage", kindRow, "Same as Usage.", func(p process) any { return usage(p.HeapUsed, p.HeapSystem) }),
}}
