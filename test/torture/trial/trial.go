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

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
	"github.com/quorate/quorate/test/torture/nemesis"
)

// What a cluster must manage, on a machine that is busy with other things.
const (
	serviceTimeout  = time.Minute     // after the end of all faults, until sends are confirmed
	recoveryTimeout = 2 * time.Minute // … until every seat is taken by a linked node
	checkInterval   = 2 * time.Minute
	checkTimeout    = 3 * time.Minute
)

// A trial is one run.
type trial struct {
	testing.TB
	Options
	ctx     context.Context
	witness *witness
	world   *nemesis.World
	nemesis *nemesis.Nemesis
	traffic traffic
	memory  *memory
	begun   time.Time
	rnd     *rand.Rand

	mu          sync.Mutex
	state       State
	faultsBegan time.Time // when the torture began
}

// Run is a whole run. It ends early at the first violation; all that was found
// is reported as errors of t.
func Run(ctx context.Context, t testing.TB, o Options, send func(State)) {
	r := &trial{TB: t, Options: o, ctx: ctx, begun: time.Now(), rnd: rand.New(rand.NewPCG(o.Seed, 1))}
	r.state = State{Faults: map[string]int{}}
	r.witness = newWitness(r.violation)
	r.phase("starts")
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

// goesOn notes how long the torture lasts, and tells whether it is to go on.
func (r *trial) shouldContinue() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Suffered = time.Since(r.faultsBegan)
	return r.state.Suffered < r.For && r.ctx.Err() == nil && !r.Failed()
}

// start brings a cluster to life on hosts of its own.
func (r *trial) start() {
	nodes := r.Nodes + 1 // one is spare
	places := nodes
	if r.Driver == "zookeeper" {
		places += 3
	}
	net := hosts.New(r, places)
	r.world = &nemesis.World{T: r, Net: net, Master: r.witness.Master, Say: r.logEvent, Excuse: r.witness.excuse,
		Jumped: func(by time.Duration) { r.traffic.Jumped(by) }}
	// Where no other node may take a seat, a node that was moved has to be known by its new name.
	r.world.Replaces = r.rnd.IntN(2) == 0 || slices.Contains(r.Faults, "replace")
	setup := proc.Setup{Nodes: nodes, Replicas: r.Nodes, Lab: true, Hosts: r.limitOpenFiles(net.Hosts[:nodes]),
		Extra: r.limits(), Elements: policies, OpenWire: r.OpenWire > 0, AMQP: r.AMQP > 0, MQTT: r.MQTT}
	if r.world.Replaces {
		setup.Extra += ` replaceAfter="3s"`
	}
	if r.Driver == "zookeeper" {
		r.world.Zk = zookeeper.New(r, zookeeper.Options{Hosts: net.Hosts[nodes:]})
		setup.Zk = r.world.Zk.Connect()
	}
	c := proc.New(r, setup)
	r.world.Cluster = c
	r.world.Seat(c.Nodes[:r.Nodes]...)
	for _, n := range c.Nodes {
		r.watch(n)
	}
	faults, err := nemesis.Select(r.world, r.Faults)
	if err != nil {
		r.Fatal(err)
	}
	if len(r.Faults) == 0 && r.rnd.IntN(2) == 0 { // with clocks that jump nobody can say what came too early
		faults = slices.DeleteFunc(faults, func(f nemesis.Fault) bool { return f.Name == "clock" })
	}
	r.nemesis = &nemesis.Nemesis{World: r.world, Seed: r.Seed, Faults: faults, Fury: r.rnd.IntN(3) == 0}
	r.memory = watchMemory(r)
	c.Start(r.world.Members()...)
	r.startClients(c)
	r.awaitService()
}

// crammed has half of the clusters run where a process may open few files, so that idle
// clients can take them all.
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

// watch hears what a node logs, and when it falls.
func (r *trial) watch(n *proc.Node) {
	f, err := os.OpenFile(r.LogOf(n.Name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { f.Close() })
	n.Log = proc.KeepLast(1000, func(line string) {
		fmt.Fprintln(f, line)
		r.witness.line(n, line)
	})
	n.Fell = func(err error) { r.witness.exited(n, err) }
}

// round waits until the cluster serves, lets it work for a while and then does
// some harm to it.
func (r *trial) round() {
	r.phase("works")
	select {
	case <-time.After(r.rest()):
	case <-r.ctx.Done():
		return
	}
	r.phase("suffers")
	from := time.Now()
	names := r.nemesis.Round(r.ctx)
	r.recordRound(names, r.awaitRecovery(from, names...))
}

// rest gives how long the cluster may work between two rounds.
func (r *trial) rest() time.Duration {
	if r.nemesis.Fury {
		return time.Duration(r.rnd.Int64N(int64(300 * time.Millisecond)))
	}
	return time.Duration(r.rnd.Int64N(int64(3 * time.Second)))
}

// after waits until the cluster serves and, if a disk was lost, until it is whole,
// and gives the longest time without a confirmed send.
func (r *trial) awaitRecovery(from time.Time, names ...string) time.Duration {
	r.phase("recovers")
	healed := time.Now()
	r.awaitService()
	took := time.Since(healed)
	r.mu.Lock()
	if took > r.state.Recovery {
		r.state.Recovery, r.state.RecoveryBy = took, strings.Join(names, ", ")
	}
	r.mu.Unlock()
	r.logEvent("serves %v after the end of %s", took.Round(time.Millisecond), strings.Join(names, ", "))
	gap := r.traffic.Gap(from, time.Now())
	ctx, cancel := context.WithTimeout(r.ctx, recoveryTimeout)
	defer cancel()
	if err := r.world.Settle(ctx); err != nil && r.ctx.Err() == nil {
		r.violation("after %s: %v", strings.Join(names, ", "), err)
	}
	return gap
}

// serves waits until sends are confirmed again.
func (r *trial) awaitService() {
	ctx, cancel := context.WithTimeout(r.ctx, serviceTimeout)
	defer cancel()
	if err := r.traffic.Confirmed(ctx, 5); err != nil && r.ctx.Err() == nil {
		r.violation("no service within %v after the last fault: %v", serviceTimeout, err)
		r.FailNow()
	}
}

// judge lets everything arrive and asks for what is wrong.
func (r *trial) checkHistory() {
	r.phase("is judged")
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), checkTimeout)
	defer cancel()
	from := time.Now()
	undo, err := r.world.Hurry()
	if err != nil {
		r.Fatalf("laboratory: %v", err)
	}
	for _, text := range r.traffic.Judge(ctx) {
		r.violation("%s", text)
	}
	r.balances(ctx)
	r.checkGoroutines(ctx)
	if err := undo(); err != nil {
		r.Fatalf("laboratory: %v", err)
	}
	r.logEvent("judged in %v", time.Since(from).Round(time.Millisecond))
}
