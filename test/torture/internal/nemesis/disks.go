package nemesis

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

var disks = []Fault{
	{Name: "power", Doc: "one node loses power and its unflushed data", Do: func(a *Act) { a.power(a.one()) }},
	{Name: "power-all", Doc: "all nodes lose power", Do: func(a *Act) { a.power(a.several(len(a.Members()))...) }},
	{Name: "disk-full", Doc: "the disk of a node is full", Do: func(a *Act) { a.disk("full") }},
	{Name: "disks-full", Doc: "the disks of all nodes are full for a while; no node is restarted", Do: disksFull},
	{Name: "disk-eio", Doc: "reads and writes of a node fail", Do: func(a *Act) { a.disk("eio") }},
	{Name: "disk-sync", Doc: "a node's writes succeed, but its flushes fail", Do: func(a *Act) { a.disk("eio-sync") }},
	{Name: "disk-hangs", Doc: "the disk of a node hangs", Do: func(a *Act) { a.disk("hang") }},
	{Name: "disk-slow", Doc: "the disk of a node is slow", Do: func(a *Act) { a.disk("slow") }},
	{Name: "wipe", Doc: "a node restarts with an empty directory", Do: wipe},
	{Name: "slow-return", Doc: "a node restarts with an empty directory and a slow disk; the master may crash meanwhile", Do: slowReturn},
	{Name: "replace", Can: replaces, Doc: "a node is permanently lost, and a node on another host replaces it", Do: replace},
}

// power cuts the power of the nodes in quick succession and then restarts them.
func (a *Act) power(nodes ...*proc.Node) {
	nodes = nonNil(nodes)
	a.Say("power cut of %s", list(nodes))
	for _, n := range nodes {
		a.check(n.PowerCut(a.Uint64()))
		if a.PoweredOff != nil {
			a.PoweredOff(n)
		}
	}
	for _, n := range nodes {
		a.wait(time.Millisecond, 3*time.Second)
		a.start(n)
	}
}

// disk injects a disk fault into one node for a while. If the node has failed afterwards, disk
// restarts it, as an operator would.
func (a *Act) disk(mode string) {
	n := a.one()
	if n == nil {
		return
	}
	a.Excuse(n, time.Now().Add(time.Hour))
	a.Say("the disk of %s: %s", n.Name, mode)
	if err := n.Disk(mode); err != nil {
		a.Say("%v", err) // the node does not respond because an earlier fault made it hang
	}
	a.waitFaultDuration()
	a.Say("the disk fault of %s ends", n.Name)
	err := n.Disk("ok")
	if err != nil {
		a.Say("%v", err) // the node failed to start and is about to exit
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

// disksFull fills the disks of all nodes, as a backlog or another program would. The nodes must
// recover without a restart.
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
	a.Say("the disks have free space again")
	for _, n := range nodes {
		if err := n.Disk("ok"); err != nil {
			a.Say("%v", err)
		}
		if !n.Running() { // a node that was starting may exit on a full disk
			a.start(n)
		}
		a.Excuse(n, time.Now().Add(10*time.Second))
	}
}

// failed reports whether a node is out of service until it is restarted.
func (a *Act) failed(n *proc.Node) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a), 5*time.Second)
	defer cancel()
	st, err := console.NewClient(filepath.Join(n.Dir, "quorate.sock")).Status(ctx)
	return err != nil || st.Role == console.Failed
}

// wipe deletes a node's directory. In half of the cases it kills another node while the empty node
// is catching up.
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

// slowReturn restarts a node with an empty directory and a slow disk, so that the log grows while
// the node catches up. In half of the cases it also kills the master.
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
	a.Say("the disk of %s has its normal speed again", n.Name)
	if err := n.Disk("ok"); err != nil {
		a.Say("%v", err)
	}
}

func (a *Act) empty(n *proc.Node) {
	a.check(os.RemoveAll(n.Dir))
	a.check(os.MkdirAll(n.Dir, 0o755))
}

// replaces reports whether a node on another host may replace a member.
func replaces(w *World) bool { return w.Replaces }

// replace removes a member permanently and starts a spare node in its place.
func replace(a *Act) {
	if !a.acquire(&a.config) {
		return
	}
	defer a.release(&a.config)
	old, replacement := a.one(), a.spare()
	if old == nil || !a.claim(replacement) || !a.reserveDiskLoss(old) {
		return
	}
	a.Say("kill -9 %s permanently; %s replaces it", old.Name, replacement.Name)
	a.check(old.Kill())
	a.empty(old)
	a.empty(replacement)
	members := a.Members()
	for i, n := range members {
		if n == old {
			members[i] = replacement
		}
	}
	a.passDiskLoss(old, replacement)
	a.SetMembers(members...)
	a.Cluster.Configure(members...)
	a.wait(time.Millisecond, 3*time.Second)
	a.start(replacement)
	a.restartOthers(replacement)
}

// restartOthers restarts the other members one at a time. Without ZooKeeper, they learn a node's
// new address only from their configured list of peers.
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
