package nemesis

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var disks = []Fault{
	{Name: "power", Doc: "a power cut of one node: what it had not flushed is gone", Do: func(a *Act) { a.power(a.one()) }},
	{Name: "power-all", Doc: "a power cut of all nodes", Do: func(a *Act) { a.power(a.several(len(a.Members()))...) }},
	{Name: "disk-full", Doc: "the disk of a node is full", Do: func(a *Act) { a.disk("full") }},
	{Name: "disks-full", Doc: "the disks of all nodes are full, and have room again; nobody restarts a node", Do: disksFull},
	{Name: "disk-eio", Doc: "reads and writes of a node fail", Do: func(a *Act) { a.disk("eio") }},
	{Name: "disk-sync", Doc: "a node's writes work and cannot be flushed", Do: func(a *Act) { a.disk("eio-sync") }},
	{Name: "disk-hangs", Doc: "the disk of a node does not answer", Do: func(a *Act) { a.disk("hang") }},
	{Name: "disk-slow", Doc: "the disk of a node is slow", Do: func(a *Act) { a.disk("slow") }},
	{Name: "wipe", Doc: "a node loses its directory and comes back with an empty one", Do: wipe},
	{Name: "slow-return", Doc: "a node comes back with an empty directory and a slow disk, and the master dies meanwhile", Do: slowReturn},
	{Name: "replace", Can: replaces, Doc: "a node goes for good, and one on another host takes its seat", Do: replace},
}

// power cuts the power of nodes, one after the other within a moment, and gives
// it back.
func (a *Act) power(nodes ...*proc.Node) {
	nodes = nonNil(nodes)
	a.Say("power cut of %s", list(nodes))
	for _, n := range nodes {
		a.check(n.PowerCut(a.Uint64()))
	}
	for _, n := range nodes {
		a.wait(time.Millisecond, 3*time.Second)
		a.start(n)
	}
}

// disk lets a node's disk have a fault for a while. A node that gave itself up
// is started again, as a person would.
func (a *Act) disk(mode string) {
	n := a.one()
	if n == nil {
		return
	}
	a.Excuse(n, time.Now().Add(time.Hour))
	a.Say("the disk of %s: %s", n.Name, mode)
	if err := n.Disk(mode); err != nil {
		a.Say("%v", err) // it does not answer now: an earlier fault has made it hang
	}
	a.waitFaultDuration()
	a.Say("the disk of %s is well", n.Name)
	err := n.Disk("ok")
	if err != nil {
		a.Say("%v", err) // it was just starting, could not, and is about to end
	}
	a.wait(10*time.Millisecond, time.Second)
	switch {
	case !n.Running():
		a.start(n)
	case err != nil || a.failed(n):
		a.Say("%s has failed: kill -9", n.Name)
		a.check(n.Kill())
		a.start(n)
	}
	a.Excuse(n, time.Now().Add(5*time.Second))
}

// disksFull fills the disks of all nodes, as a backlog does or another program. The nodes
// have to come back by themselves.
func disksFull(a *Act) {
	nodes := a.several(len(a.Members()))
	a.Say("the disks of %s are full", list(nodes))
	for _, n := range nodes {
		a.Excuse(n, time.Now().Add(time.Hour))
		if err := n.Disk("full"); err != nil {
			a.Say("%v", err)
		}
	}
	a.waitFaultDuration()
	a.Say("there is room again")
	for _, n := range nodes {
		if err := n.Disk("ok"); err != nil {
			a.Say("%v", err)
		}
		if !n.Running() { // it was about to start, and may end then
			a.start(n)
		}
		a.Excuse(n, time.Now().Add(10*time.Second))
	}
}

// failed reports whether a node takes no part until it is restarted.
func (a *Act) failed(n *proc.Node) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a), 5*time.Second)
	defer cancel()
	st, err := console.NewClient(filepath.Join(n.Dir, "quorate.sock")).Status(ctx)
	return err != nil || st.Role == console.Failed
}

// wipe deletes a node's directory, and half of the time kills another node while
// the newcomer is being fed.
func wipe(a *Act) {
	n := a.one()
	if n == nil || !a.reserveDiskLoss(n) {
		return
	}
	a.Say("kill -9 %s and delete its directory", n.Name)
	a.check(n.Kill())
	a.empty(n)
	a.wait(time.Millisecond, 5*time.Second)
	a.start(n)
	if a.IntN(2) == 0 {
		a.wait(time.Millisecond, 3*time.Second)
		a.crash(a.any())
	}
}

// slowReturn feeds a node whose disk takes its time, so that the log goes on meanwhile,
// and kills the master half of the time.
func slowReturn(a *Act) {
	n := a.slave()
	if n == nil || !a.reserveDiskLoss(n) {
		return
	}
	a.Say("kill -9 %s, delete its directory, and slow its disk down", n.Name)
	a.check(n.Kill())
	a.empty(n)
	a.start(n)
	if err := n.Disk("slow:300ms"); err != nil {
		a.Say("%v", err)
	}
	a.wait(time.Second, 30*time.Second)
	if a.IntN(2) == 0 {
		a.crash(a.master())
	}
	a.wait(time.Second, 30*time.Second)
	a.Say("the disk of %s is as fast as before", n.Name)
	if err := n.Disk("ok"); err != nil {
		a.Say("%v", err)
	}
}

func (a *Act) empty(n *proc.Node) {
	a.check(os.RemoveAll(n.Dir))
	a.check(os.MkdirAll(n.Dir, 0o755))
}

// replaces tells whether a node on another host may take a seat.
func replaces(w *World) bool { return w.Replaces }

// replace has a spare node take the seat of one that does not come back.
func replace(a *Act) {
	if !a.acquire(&a.config) {
		return
	}
	defer a.release(&a.config)
	old, replacement := a.one(), a.spare()
	if old == nil || !a.claim(replacement) || !a.reserveDiskLoss(old) {
		return
	}
	a.Say("kill -9 %s for good; %s comes", old.Name, replacement.Name)
	a.check(old.Kill())
	a.empty(old)
	a.empty(replacement)
	members := a.Members()
	for i, n := range members {
		if n == old {
			members[i] = replacement
		}
	}
	a.Seat(members...)
	a.Cluster.Configure(members...)
	a.wait(time.Millisecond, 3*time.Second)
	a.start(replacement)
	a.restartOthers(replacement)
}

// tellOthers restarts the other members, one by one. Where there is no ZooKeeper nothing
// tells them where a node lives but their list.
func (a *Act) restartOthers(moved *proc.Node) {
	if a.Zk != nil {
		return
	}
	for _, n := range a.Members() {
		if n != moved && a.await(n) && a.isMember(n) {
			a.restart(n, time.Millisecond)
			a.wait(100*time.Millisecond, time.Second)
		}
	}
}
