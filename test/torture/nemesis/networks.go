package nemesis

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var networks = []Fault{
	{Name: "isolate-master", Can: hasSeparateHosts, Doc: "the master reaches nobody, and nobody it", Do: func(a *Act) { a.isolate(a.Master()) }},
	{Name: "isolate-slave", Can: hasSeparateHosts, Doc: "a slave reaches nobody, and nobody it", Do: func(a *Act) { a.isolate(a.other(a.Master())) }},
	{Name: "halves", Can: hasSeparateHosts, Doc: "the nodes fall apart into two groups; clients see both", Do: halves},
	{Name: "islands", Can: hasSeparateHosts, Doc: "no node sees another one; clients see all", Do: islands},
	{Name: "middle", Can: hasSeparateHosts, Doc: "all nodes see only the one in the middle", Do: middle},
	{Name: "mute", Can: hasSeparateHosts, Doc: "what one node sends to the others vanishes; it hears them", Do: func(a *Act) { a.oneWay(true) }},
	{Name: "deaf", Can: hasSeparateHosts, Doc: "what the others send to one node vanishes; they hear it", Do: func(a *Act) { a.oneWay(false) }},
	{Name: "one-link", Can: hasSeparateHosts, Doc: "the master and one slave do not see each other", Do: oneLink},
	{Name: "no-clients", Can: hasSeparateHosts, Doc: "the clients do not reach the master; the nodes see each other", Do: noClients},
	{Name: "slow-link", Can: hasSeparateHosts, Doc: "the line of a node has a delay that varies", Do: slowLink},
	{Name: "lossy-link", Can: hasSeparateHosts, Doc: "the line of a node loses packets", Do: lossyLink},
	{Name: "narrow-link", Can: hasSeparateHosts, Doc: "the line of a node carries little", Do: narrowLink},
	{Name: "half-open", Can: hasSeparateHosts, Doc: "a node is killed and its peers go on believing in their connections", Do: halfOpen},
	{Name: "reset", Can: hasSeparateHosts, Doc: "connections between nodes are reset, again and again", Do: reset},
}

// apart tells whether the nodes live on hosts of their own.
func hasSeparateHosts(w *World) bool { return w.Net != nil }

// other gives a member that is not n, whoever has it.
func (a *Act) other(n *proc.Node) *proc.Node {
	all := a.shuffled()
	if all[0] == n {
		return all[1]
	}
	return all[0]
}

// someone gives the master half of the time, else any member.
func (a *Act) pickMember() *proc.Node {
	if m := a.Master(); m != nil && (a.survey > 0 || a.IntN(2) == 0) {
		return m
	}
	return a.shuffled()[0]
}

// during lets a fault of the network last and heals it.
func (a *Act) during(f *hosts.Fault, err error) {
	a.check(err)
	a.Say("%v", f)
	a.waitFaultDuration()
	a.Say("healed: %v", f)
	a.check(f.Heal())
}

// places gives the hosts of all members but some.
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

// halfOpen kills a node whose farewells do not arrive.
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
