package trial

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
	"github.com/quorate/quorate/test/torture/internal/nemesis"
	"github.com/quorate/quorate/test/torture/internal/resident"
)

// Time limits and intervals. The limits allow for a busy machine.
const (
	serviceTimeout  = time.Minute     // from the end of all faults until sends are confirmed
	recoveryTimeout = 2 * time.Minute // from the end of all faults until all voters are connected
	checkInterval   = 2 * time.Minute
	checkTimeout    = 3 * time.Minute
)

// A trial is one run.
type trial struct {
	testing.TB
	Options
	ctx      context.Context
	witness  *witness
	world    *nemesis.World
	nemesis  *nemesis.Nemesis
	traffic  traffic
	memory   *memory
	segments segmentWatch
	begun    time.Time
	rnd      *rand.Rand

	residents *resident.Clients // nil without AllClients
	closings  resident.Log

	mu          sync.Mutex
	state       State
	faultsBegan time.Time // start of fault injection
}

// Run runs a trial. It ends early after the first violation, and reports all violations as errors
// of t.
func Run(ctx context.Context, t testing.TB, o Options, send func(State)) {
	r := &trial{TB: t, Options: o, ctx: ctx, begun: time.Now(), rnd: rand.New(rand.NewPCG(o.Seed, 1))}
	r.state, r.segments = State{Faults: map[string]int{}}, segmentWatch{}
	r.witness = newWitness(r.violation)
	r.phase("starting")
	stop := r.report(send)
	defer stop()
	r.start()
	r.mu.Lock()
	r.faultsBegan = time.Now()
	r.mu.Unlock()
	if o.Survey > 0 {
		r.survey()
		r.checkHistory()
	}
	if o.Crowd > 0 {
		r.crowd()
	}
	for o.Survey == 0 && r.shouldContinue() {
		for judged := time.Now(); time.Since(judged) < checkInterval && r.shouldContinue(); {
			r.round()
		}
		r.checkHistory()
	}
	r.finish()
	r.phase("done")
}

// shouldContinue updates the elapsed time and reports whether to inject more faults.
func (r *trial) shouldContinue() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Suffered = time.Since(r.faultsBegan)
	return r.state.Suffered < r.For && r.ctx.Err() == nil && !r.Failed()
}

// start starts a cluster on separate virtual hosts.
func (r *trial) start() {
	nodes := r.Nodes + 1 // one spare node
	places := nodes
	if r.Driver == "zookeeper" {
		places += 3
	}
	net := hosts.New(r, places)
	r.world = &nemesis.World{T: r, Net: net, Master: r.witness.Master, Say: r.logEvent, Excuse: r.witness.excuse, AllClients: r.AllClients,
		Jumped: func(by time.Duration) { r.traffic.Jumped(by) }, PoweredOff: r.countPowerCut}
	// Without automatic replacement, the cluster must recognize a moved node at its new address.
	r.world.Replaces = r.rnd.IntN(2) == 0 || slices.Contains(r.Faults, "replace")
	setup := proc.Setup{Nodes: nodes, Replicas: r.Nodes, Lab: true, Retain: r.Retains(), Hosts: r.limitOpenFiles(net.Hosts[:nodes]),
		Extra: r.limits(), Elements: policies, OpenWire: r.OpenWire > 0, AMQP: r.AMQP > 0, MQTT: r.MQTT, AllClients: r.AllClients}
	if r.world.Replaces {
		setup.Extra += ` replaceAfter="3s"`
	}
	if r.Driver == "zookeeper" {
		r.world.Zk = zookeeper.New(r, zookeeper.Options{Hosts: net.Hosts[nodes:]})
		setup.Zk = r.world.Zk.Connect()
	}
	c := proc.New(r, setup)
	r.world.Cluster = c
	r.world.SetMembers(c.Nodes[:r.Nodes]...)
	for _, n := range c.Nodes {
		r.watch(n)
	}
	faults, err := nemesis.Select(r.world, r.Faults)
	if err != nil {
		r.Fatal(err)
	}
	if len(r.Faults) == 0 && r.rnd.IntN(2) == 0 { // early delivery cannot be detected if clocks jump
		faults = slices.DeleteFunc(faults, func(f nemesis.Fault) bool { return f.Name == "clock" })
	}
	if r.AllClients && len(r.Faults) == 0 && r.Survey == 0 {
		faults = favourMasterChanges(faults)
	}
	r.nemesis = &nemesis.Nemesis{World: r.world, Seed: r.Seed, Faults: faults, Fury: r.rnd.IntN(3) == 0}
	r.memory = watchMemory(r)
	c.Start(r.world.Members()...)
	r.startClients(c)
	if r.AllClients {
		r.startResidents()
	}
	r.awaitService()
}

// limitOpenFiles gives half of the clusters a low limit of open files, so that idle clients can
// exhaust it.
func (r *trial) limitOpenFiles(hosts []proc.Host) []proc.Host {
	if r.Crowd > 0 || r.rnd.IntN(2) == 0 {
		return hosts
	}
	few := slices.Clone(hosts)
	for i, h := range few {
		few[i].Prefix = append(slices.Clone(h.Prefix), "prlimit", "--nofile=700:700", "--")
	}
	return few
}

// watch passes a node's log lines and unexpected exits to the witness.
func (r *trial) watch(n *proc.Node) {
	f, err := os.OpenFile(r.LogOf(n.Name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { f.Close() })
	n.Log = proc.KeepLast(1000, func(line string) {
		fmt.Fprintln(f, line)
		r.closings.Line(n.Name, line, time.Now())
		r.witness.line(n, line)
	})
	n.Fell = func(err error) { r.witness.exited(n, err) }
}

// round lets the cluster work for a while, injects faults and waits for recovery.
func (r *trial) round() {
	r.phase("running")
	if timing.Sleep(r.ctx, r.rest()) != nil {
		return
	}
	r.phase("faults")
	defer r.watchAvailability()()
	from := time.Now()
	names := r.nemesis.Round(r.ctx)
	r.recordRound(names, r.awaitRecovery(from, names...))
}

// rest returns the time without faults between two rounds.
func (r *trial) rest() time.Duration {
	if r.nemesis.Fury {
		return time.Duration(r.rnd.Int64N(int64(300 * time.Millisecond)))
	}
	return time.Duration(r.rnd.Int64N(int64(3 * time.Second)))
}

// awaitRecovery waits until the cluster serves and, if a disk was lost, until all voters are
// connected. It returns the longest time without a confirmed send.
func (r *trial) awaitRecovery(from time.Time, names ...string) time.Duration {
	r.phase("recovering")
	healed := time.Now()
	r.awaitService()
	took := time.Since(healed)
	r.mu.Lock()
	if took > r.state.Recovery {
		r.state.Recovery, r.state.RecoveryBy = took, strings.Join(names, ", ")
	}
	r.mu.Unlock()
	r.logEvent("service resumed %v after the end of %s", took.Round(time.Millisecond), strings.Join(names, ", "))
	gap := r.traffic.Gap(from, time.Now())
	ctx, cancel := context.WithTimeout(r.ctx, recoveryTimeout)
	defer cancel()
	if err := r.world.Settle(ctx); err != nil && r.ctx.Err() == nil {
		r.violation("after %s: %v", strings.Join(names, ", "), err)
	}
	return gap
}

// awaitService waits until sends are confirmed again.
func (r *trial) awaitService() {
	ctx, cancel := context.WithTimeout(r.ctx, serviceTimeout)
	defer cancel()
	if err := r.traffic.Confirmed(ctx, 5); err != nil && r.ctx.Err() == nil {
		r.violation("no service within %v after the last fault: %v", serviceTimeout, err)
		r.FailNow()
	}
}

// checkHistory waits for all pending messages and reports the violations in the clients' histories.
func (r *trial) checkHistory() {
	r.phase("checking")
	r.checkResidents()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), checkTimeout)
	defer cancel()
	from := time.Now()
	undo, err := r.world.Hurry()
	if err != nil {
		r.Fatalf("test harness: %v", err)
	}
	for _, text := range r.traffic.Judge(ctx) {
		r.violation("%s", text)
	}
	r.balances(ctx)
	r.checkGoroutines(ctx)
	if err := undo(); err != nil {
		r.Fatalf("test harness: %v", err)
	}
	r.logEvent("checked in %v", time.Since(from).Round(time.Millisecond))
}
