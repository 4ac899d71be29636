package nemesis

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var networks = []Fault{
	{Name: "isolate-master", Can: hasSeparateHosts, Doc: "the master is isolated from all other hosts", Do: func(a *Act) { a.isolate(a.Master()) }},
	{Name: "isolate-slave", Can: hasSeparateHosts, Doc: "a slave is isolated from all other hosts", Do: func(a *Act) { a.isolate(a.other(a.Master())) }},
	{Name: "halves", Can: hasSeparateHosts, Doc: "the nodes are partitioned into two groups; clients reach both", Do: halves},
	{Name: "islands", Can: hasSeparateHosts, Doc: "every node is partitioned from the others; clients reach all", Do: islands},
	{Name: "middle", Can: hasSeparateHosts, Doc: "all nodes reach only one central node", Do: middle},
	{Name: "mute", Can: hasSeparateHosts, Doc: "packets from one node to the others are dropped", Do: func(a *Act) { a.oneWay(true) }},
	{Name: "deaf", Can: hasSeparateHosts, Doc: "packets from the other nodes to one node are dropped", Do: func(a *Act) { a.oneWay(false) }},
	{Name: "one-link", Can: hasSeparateHosts, Doc: "the master and one slave cannot reach each other", Do: oneLink},
	{Name: "no-clients", Can: hasSeparateHosts, Doc: "clients cannot reach the master; the nodes stay connected", Do: noClients},
	{Name: "slow-link", Can: hasSeparateHosts, Doc: "a node's network link has a varying delay", Do: slowLink},
	{Name: "lossy-link", Can: hasSeparateHosts, Doc: "a node's network link loses packets", Do: lossyLink},
	{Name: "narrow-link", Can: hasSeparateHosts, Doc: "a node's network link has little bandwidth", Do: narrowLink},
	{Name: "half-open", Can: hasSeparateHosts, Doc: "a node is killed, and its peers are left with half-open connections", Do: halfOpen},
	{Name: "reset", Can: hasSeparateHosts, Doc: "connections between nodes are reset repeatedly", Do: reset},
}

// hasSeparateHosts reports whether each node runs on its own virtual host.
func hasSeparateHosts(w *World) bool { return w.Net != nil }

// other returns a member other than n, without claiming it.
func (a *Act) other(n *proc.Node) *proc.Node {
	all := a.shuffled()
	if all[0] == n {
		return all[1]
	}
	return all[0]
}

// pickMember returns the master in half of the cases and a random member otherwise, without
// claiming it.
func (a *Act) pickMember() *proc.Node {
	if m := a.Master(); m != nil && (a.survey > 0 || a.IntN(2) == 0) {
		return m
	}
	return a.shuffled()[0]
}

// during keeps a network fault for the fault duration and then heals it.
func (a *Act) during(f *hosts.Fault, err error) {
	a.check(err)
	a.Say("%v", f)
	a.waitFaultDuration()
	a.Say("healed: %v", f)
	a.check(f.Heal())
}

// hostsExcept returns the host indexes of all members except the given ones.
func (a *Act) hostsExcept(excluded ...*proc.Node) []int {
	var all []int
	for _, n := range a.Members() {
		if !slices.Contains(excluded, n) {
			all = append(all, a.host(n))
		}
	}
	return all
}

func (a *Act) isolate(n *proc.Node) {
	if n == nil {
		n = a.other(nil)
	}
	a.during(a.Net.Isolate(a.host(n)))
}

func halves(a *Act) {
	all := a.hostsExcept()
	a.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	cut := 1 + a.IntN(len(all)-1)
	a.during(a.Net.Partition(all[:cut], all[cut:]))
}

func islands(a *Act) {
	var groups [][]int
	for _, i := range a.hostsExcept() {
		groups = append(groups, []int{i})
	}
	a.during(a.Net.Partition(groups...))
}

func middle(a *Act) {
	a.during(a.Net.Middle(a.host(a.pickMember()), a.hostsExcept()...))
}

func (a *Act) oneWay(mute bool) {
	n := a.pickMember()
	from, to := []int{a.host(n)}, a.hostsExcept(n)
	if !mute {
		from, to = to, from
	}
	a.during(a.Net.OneWay(from, to))
}

func oneLink(a *Act) {
	n := a.pickMember()
	a.during(a.Net.Partition([]int{a.host(n)}, []int{a.host(a.other(n))}))
}

func noClients(a *Act) {
	a.during(a.Net.Partition([]int{a.host(a.pickMember())}, []int{hosts.Machine}))
}

func slowLink(a *Act) {
	delay := a.between(time.Millisecond, 400*time.Millisecond)
	a.during(a.Net.Degrade(a.host(a.pickMember()), hosts.Line{Delay: delay, Jitter: delay}))
}

func lossyLink(a *Act) {
	a.during(a.Net.Degrade(a.host(a.pickMember()), hosts.Line{Loss: 0.01 + a.Float64()*a.Float64()*0.5}))
}

func narrowLink(a *Act) {
	a.during(a.Net.Degrade(a.host(a.pickMember()), hosts.Line{Rate: 10_000 << a.IntN(7)}))
}

// halfOpen kills a node and drops the packets that would close its connections.
func halfOpen(a *Act) {
	n := a.one()
	if n == nil {
		return
	}
	f, err := a.Net.HalfOpen(a.host(n))
	a.check(err)
	a.Say("%v", f)
	a.crash(n)
	a.waitFaultDuration()
	a.Say("healed: %v", f)
	a.check(f.Heal())
}

func reset(a *Act) {
	for range 1 + a.IntN(10) {
		n := a.pickMember()
		o := a.other(n)
		a.Say("reset connections of %s and %s", n.Name, o.Name)
		a.check(a.Net.Reset(a.host(n), a.host(o)))
		a.wait(time.Millisecond, time.Second)
	}
}
