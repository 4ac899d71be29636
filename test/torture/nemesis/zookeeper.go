package nemesis

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// coordination is harm to ZooKeeper and to the way to it.
var zooKeeperFaults = []Fault{
	{Name: "zk-crash", Can: usesZooKeeper, Doc: "kill -9 of a server of ZooKeeper", Do: func(a *Act) { a.crashZk(1) }},
	{Name: "zk-gone", Can: usesZooKeeper, Doc: "kill -9 of all servers of ZooKeeper", Do: func(a *Act) { a.crashZk(a.Zk.Len()) }},
	{Name: "zk-pause", Can: usesZooKeeper, Doc: "some or all servers of ZooKeeper stand still", Do: pauseZk},
	{Name: "zk-cut-master", Can: usesZooKeeper, Doc: "the master does not reach ZooKeeper; the nodes see each other", Do: func(a *Act) { a.cutZk(a.Master()) }},
	{Name: "zk-cut-slaves", Can: usesZooKeeper, Doc: "the slaves do not reach ZooKeeper; the nodes see each other", Do: func(a *Act) { a.cutZk(a.slaves()...) }},
	{Name: "zk-expired", Can: usesZooKeeper, Doc: "the sessions of some nodes with ZooKeeper expire", Do: expire},
}

// meets tells whether the nodes meet at a ZooKeeper.
func usesZooKeeper(w *World) bool { return w.Zk != nil }

// ensemble gives the hosts of ZooKeeper's servers, which come after the nodes'.
func (w *World) ensemble() []int {
	var all []int
	for i := range w.Zk.Len() {
		all = append(all, len(w.Cluster.Nodes)+i)
	}
	return all
}

func (a *Act) slaves() []*proc.Node {
	m := a.Master()
	return slices.DeleteFunc(a.Members(), func(n *proc.Node) bool { return n == m })
}

func (a *Act) crashZk(count int) {
	if !a.acquire(&a.zk) {
		return
	}
	defer a.release(&a.zk)
	some := a.Perm(a.Zk.Len())[:count]
	a.Say("kill -9 %d servers of ZooKeeper", count)
	for _, i := range some {
		a.Zk.Kill(i)
	}
	a.waitFaultDuration()
	a.Say("start the servers of ZooKeeper")
	for _, i := range some {
		a.Zk.Start(i)
		a.wait(time.Millisecond, time.Second)
	}
	a.Zk.Await()
}

func pauseZk(a *Act) {
	if !a.acquire(&a.zk) {
		return
	}
	defer a.release(&a.zk)
	some := a.Perm(a.Zk.Len())[:1+a.IntN(a.Zk.Len())]
	a.Say("SIGSTOP %d servers of ZooKeeper", len(some))
	for _, i := range some {
		a.Zk.Pause(i)
	}
	a.waitFaultDuration()
	a.Say("SIGCONT the servers of ZooKeeper")
	for _, i := range some {
		a.Zk.Resume(i)
	}
	a.Zk.Await()
}

// cutZk separates nodes from ZooKeeper and from nobody else.
func (a *Act) cutZk(nodes ...*proc.Node) {
	var some []int
	for _, n := range nonNil(nodes) {
		some = append(some, a.host(n))
	}
	if len(some) > 0 {
		a.during(a.Net.Partition(some, a.ensemble()))
	}
}

func expire(a *Act) {
	for _, n := range a.shuffled()[:1+a.IntN(len(a.Members()))] {
		ended, err := a.Zk.Expire(a.Net.Hosts[a.host(n)].IP)
		a.Say("%d sessions of %s expire: %v", ended, n.Name, err) // ZooKeeper may be gone at the moment
		a.wait(time.Millisecond, time.Second)
	}
}
