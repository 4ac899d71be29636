package nemesis

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// zooKeeperFaults affect ZooKeeper and the connections to it.
var zooKeeperFaults = []Fault{
	{Name: "zk-crash", Can: usesZooKeeper, Doc: "kill -9 of one ZooKeeper server", Do: func(a *Act) { a.crashZk(1) }},
	{Name: "zk-gone", Can: usesZooKeeper, Doc: "kill -9 of all ZooKeeper servers", Do: func(a *Act) { a.crashZk(a.Zk.Len()) }},
	{Name: "zk-pause", Can: usesZooKeeper, Doc: "some or all ZooKeeper servers are paused", Do: pauseZk},
	{Name: "zk-cut-master", Can: usesZooKeeper, Doc: "the master cannot reach ZooKeeper; the nodes stay connected", Do: func(a *Act) { a.cutZk(a.Master()) }},
	{Name: "zk-cut-slaves", Can: usesZooKeeper, Doc: "the slaves cannot reach ZooKeeper; the nodes stay connected", Do: func(a *Act) { a.cutZk(a.slaves()...) }},
	{Name: "zk-expired", Can: usesZooKeeper, Doc: "the ZooKeeper sessions of some nodes expire", Do: expire},
}

// usesZooKeeper reports whether the cluster uses the ZooKeeper driver.
func usesZooKeeper(w *World) bool { return w.Zk != nil }

// ensemble returns the host indexes of the ZooKeeper servers, which follow those of the nodes.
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
	a.Say("kill -9 %d ZooKeeper servers", count)
	for _, i := range some {
		a.Zk.Kill(i)
	}
	a.waitFaultDuration()
	a.Say("start the ZooKeeper servers")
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
	a.Say("SIGSTOP %d ZooKeeper servers", len(some))
	for _, i := range some {
		a.Zk.Pause(i)
	}
	a.waitFaultDuration()
	a.Say("SIGCONT the ZooKeeper servers")
	for _, i := range some {
		a.Zk.Resume(i)
	}
	a.Zk.Await()
}

// cutZk partitions nodes from ZooKeeper only.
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
		a.Say("%d sessions of %s expire: %v", ended, n.Name, err) // ZooKeeper may be down
		a.wait(time.Millisecond, time.Second)
	}
}
