package overlay

import _ "embed"

// Simulation makes the Go runtime deterministic for a program that is built with SimulationTags and
// runs with GOMAXPROCS=1. There is no sysmon thread, so a goroutine yields only when it blocks. All
// random numbers of the runtime come from one generator that the program seeds. Time is virtual
// inside a synctest bubble and does not advance outside it (Go's faketime tag).
//
// The patches also add two features. A goroutine that waits for a lock counts as idle, so virtual
// time advances while the lock's holder waits for a slow disk. And all goroutines of one host can
// be paused together, as with SIGSTOP.
var Simulation = []Patch{
	{"go:runtime/simulation.go", "", runtimeFile},

	{"go:runtime/proc.go", `const haveSysmon = GOARCH != "wasm"`, `const haveSysmon = false`},
	{
		"go:runtime/proc.go", "	if t-h < uint32(len(pp.runq)) {\n		pp.runq[t%uint32(len(pp.runq))].set(gp)\n",
		"	if t-h < uint32(len(pp.runq)) {\n		gp = simShuffle(pp, gp, h, t)\n		pp.runq[t%uint32(len(pp.runq))].set(gp)\n",
	},
	{
		"go:runtime/proc.go", "	gp, inheritTime, tryWakeP := findRunnable() // blocks until work is available\n",
		"	gp, inheritTime, tryWakeP := findRunnable() // blocks until work is available\n	if simStash(gp) {\n		goto top\n	}\n",
	},

	// Do not lock initialization to its own thread. With a single thread, nothing races.
	{"go:runtime/proc.go", "	lockOSThread()\n\n	if mp != &m0 {\n", "	if mp != &m0 {\n"},
	{"go:runtime/proc.go", "	needUnlock := true\n", "	needUnlock := false\n"},
	{"go:runtime/proc.go", "	needUnlock = false\n	unlockOSThread()\n", "	needUnlock = false\n"},

	// A goroutine inherits its host in the same way as its profiler labels.
	{"go:runtime/runtime2.go", "	labels          unsafe.Pointer // profiler labels\n", "	labels          unsafe.Pointer // profiler labels\n	simHost         *simHost\n"},
	{"go:runtime/proc.go", "	gp.labels = nil\n", "	gp.labels = nil\n	gp.simHost = nil\n"},
	{"go:runtime/proc.go", "			newg.labels = mp.curg.labels\n", "			newg.labels = mp.curg.labels\n			newg.simHost = mp.curg.simHost\n"},

	{"go:runtime/rand.go", "func rand() uint64 {\n", "func rand() uint64 { return simNext() }\n\n//go:nosplit\nfunc simRealRand() uint64 {\n"},
	{"go:runtime/rand.go", "func cheaprand() uint32 {\n", "func cheaprand() uint32 { return uint32(simNext() >> 32) }\n\n//go:nosplit\nfunc simRealCheaprand() uint32 {\n"},
	{"go:runtime/rand.go", "func bootstrapRand() uint64 {\n", "func bootstrapRand() uint64 { return simNext() }\n\nfunc simRealBootstrapRand() uint64 {\n"},

	{
		"go:runtime/runtime2.go", "	waitReasonSleep:                 true,\n",
		"	waitReasonSleep:                 true,\n	waitReasonSyncMutexLock:         true,\n	waitReasonSyncRWMutexRLock:      true,\n" +
			"	waitReasonSyncRWMutexLock:       true,\n	waitReasonSyncWaitGroupWait:     true,\n",
	},
}

// SimulationTags are the build tags that go with Simulation.
const SimulationTags = "faketime,simulation"

//go:embed runtime.go.txt
var runtimeFile string
