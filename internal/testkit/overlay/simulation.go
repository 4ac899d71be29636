package overlay

import _ "embed"

// Simulation makes the Go runtime deterministic for a program that is built with SimulationTags and
// runs with GOMAXPROCS=1. There is no sysmon thread, so a goroutine yields only when it blocks, or
// at a lock that the seed selects. All random numbers of the runtime come from one generator that
// the program seeds. Time is virtual inside a synctest bubble and does not advance outside it
// (Go's faketime tag).
//
// A goroutine that waits for a lock counts as idle, so virtual time advances while the lock's holder
// waits for a slow disk. All goroutines of one process can be paused together, as with SIGSTOP.
//
// The program also supplies the operating system: sockets, files, the host name and the process ID.
// The product therefore needs no parameters for them, and cannot reach the real machine.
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

	// Each allocation that depends on the machine would shift all later addresses.
	prepend("go:runtime/os_linux.go", "func getCPUCount() int32 {", "return 1"),
	prepend("go:runtime/cgroup_linux.go", "func defaultGOMAXPROCSInit() {", "return"),
	prepend("go:syscall/rlimit.go", "func init() {", "return"),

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

	// Key generation and TLS ignore crypto/rand.Reader, so the kernel's generator is replaced.
	{"go:crypto/internal/sysrand/simulation.go", "", "package sysrand\n\nimport _ \"unsafe\"\n\n//go:linkname simRand runtime.rand\nfunc simRand() uint64\n"},
	prepend("go:crypto/internal/sysrand/rand.go", "func Read(b []byte) {", "for i := range b { b[i] = byte(simRand()) }; return"),

	{
		"go:runtime/runtime2.go", "	waitReasonSleep:                 true,\n",
		"	waitReasonSleep:                 true,\n	waitReasonSyncMutexLock:         true,\n	waitReasonSyncRWMutexRLock:      true,\n" +
			"	waitReasonSyncRWMutexLock:       true,\n	waitReasonSyncWaitGroupWait:     true,\n" +
			"	waitReasonChanReceive: true,\n	waitReasonChanSend: true,\n	waitReasonSelect: true,\n", // channels of package variables
	},

	{"go:sync/simulation.go", "", "package sync\n\nimport _ \"unsafe\"\n\n//go:linkname simYield\nfunc simYield()\n"},
	prepend("go:sync/mutex.go", "func (m *Mutex) Lock() {", "simYield()"),

	{"go:net/simulation.go", "", `package net

import "context"

var SimDial func(ctx context.Context, network, address string) (Conn, error)
var SimListen func(network, address string) (Listener, error)
`},
	prepend("go:net/dial.go", "func (d *Dialer) DialContext(ctx context.Context, network, address string) (Conn, error) {",
		"if d.Timeout > 0 { var stop func(); ctx, stop = context.WithTimeout(ctx, d.Timeout); defer stop() }; return SimDial(ctx, network, address)"),
	prepend("go:net/dial.go", "func (lc *ListenConfig) Listen(ctx context.Context, network, address string) (Listener, error) {", "return SimListen(network, address)"),
	prepend("go:net/interface.go", "func InterfaceAddrs() ([]Addr, error) {", "return nil, nil"),
	prepend("go:net/lookup.go", "func (r *Resolver) LookupHost(ctx context.Context, host string) (addrs []string, err error) {", noLookup),
	prepend("go:net/lookup.go", "func (r *Resolver) lookupIPAddr(ctx context.Context, network, host string) ([]IPAddr, error) {", noLookup),

	{"go:os/simulation.go", "", `package os

var SimHostname = func() string { return "simulator" }
var SimGetpid = func() int { return 1 }
var SimOpenFile = func(name string, flag int) (*File, error) { return nil, ErrNotExist }
`},
	prepend("go:os/sys.go", "func Hostname() (name string, err error) {", "return SimHostname(), nil"),
	prepend("go:os/exec.go", "func Getpid() int {", "return SimGetpid()"),
	prepend("go:os/proc.go", "func Geteuid() int {", "return 1"),
	prepend("go:os/executable.go", "func Executable() (string, error) {", `return "/simulator", nil`),
	prepend("go:os/getwd.go", "func Getwd() (dir string, err error) {", `return "/", nil`),
	prepend("go:os/file.go", "func OpenFile(name string, flag int, perm FileMode) (*File, error) {", "return SimOpenFile(name, flag)"),
	prepend("go:os/file.go", "func openDir(name string) (*File, error) {", "return nil, ErrNotExist"),
	prepend("go:os/file.go", "func Mkdir(name string, perm FileMode) error {", "return nil"),
	prepend("go:os/file.go", "func Rename(oldpath, newpath string) error {", "return ErrNotExist"),
	prepend("go:os/file_unix.go", "func Remove(name string) error {", "return ErrNotExist"),
	prepend("go:os/stat.go", "func Stat(name string) (FileInfo, error) {", "return nil, ErrNotExist"),
	prepend("go:os/stat.go", "func Lstat(name string) (FileInfo, error) {", "return nil, ErrNotExist"),

	{"test/sim/simulator/system.go", "", `package main

import (
	"net"
	"os"

	"github.com/quorate/quorate/test/sim/internal/world"
)

func init() {
	control.Install = func(s world.System) {
		net.SimDial, net.SimListen = s.Dial, s.Listen
		os.SimOpenFile, os.SimHostname, os.SimGetpid = s.OpenFile, s.Hostname, s.Getpid
	}
}
`},

	// The simulation checks that edges and relays keep no state that they no longer need, and reads each node's history.
	{File: "internal/broker/edge/export.go"},
	{"internal/node/simulation.go", "", `package node

import (
	"context"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/history"
)

func (n *Node) ReadHistory(q history.Query) (history.Page, error) { return n.history.Read(context.Background(), q) }
func (n *Node) CheckIdle(b *master.Broker) error { return n.edge.Load().relay.CheckIdle(b) }
func (n *Node) CheckEmpty() error { return n.edge.Load().relay.CheckEmpty() }
`},

	// A few spilled messages must reach the disk.
	{"internal/storage/store/spill_throttle.go", "Memory) / spillMemTables", "Memory) / spillMemTables / 64"},

	// These functions of the product bypass the functions above, or cache their results.
	prepend("internal/console/socket.go", "func Listen(path string) (net.Listener, error) {", `return net.Listen("unix", path)`),
	prepend("internal/protocol/transport/port_check.go", "func Try(name, bind string) error {", "return nil"),
	prepend("internal/console/model/process_linux.go", "func (p *Process) readSystem() {", "return"),
	prepend("internal/base/platform/process_unix.go", "func CPUTime() time.Duration {", "return 0"),
	prepend("internal/base/platform/process_unix.go", "func MaxOpenFiles() int {", "return 1 << 16"),
	prepend("internal/base/platform/file_unix.go", "func DiskSize(dir string) (int64, error) {", "return 256 << 30, nil"),
	prepend("internal/message/processid.go", "func ProcessIDPrefix() string {", `return "ID:" + os.SimHostname() + "-" + strconv.Itoa(os.Getpid()) + "-1"`),
}

const noLookup = `if ParseIP(host) == nil { return nil, newDNSError(errNoSuchHost, host, "") }`

// prepend returns a patch that adds statements at the start of a function. Line numbers stay the same.
func prepend(file, signature, statements string) Patch {
	return Patch{file, signature, signature + " " + statements + ";"}
}

// SimulationTags are the build tags that go with Simulation.
const SimulationTags = "faketime,simulation"

//go:embed runtime.go.txt
var runtimeFile string
