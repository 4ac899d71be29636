package nemesis

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

var processes = []Fault{
	{Name: "crash-master", Doc: "kill -9 of the master", Do: func(a *Act) { a.crash(a.master()) }},
	{Name: "crash-slave", Doc: "kill -9 of a slave", Do: func(a *Act) { a.crash(a.slave()) }},
	{Name: "crash-majority", Doc: "kill -9 of a majority of the nodes", Do: func(a *Act) { a.crash(a.several(len(a.Members())/2 + 1)...) }},
	{Name: "crash-all", Doc: "kill -9 of every node", Do: func(a *Act) { a.crash(a.several(len(a.Members()))...) }},
	{Name: "pause-master", Doc: "the master's process is paused", Do: func(a *Act) { a.pause(a.master()) }},
	{Name: "pause-slave", Doc: "a slave's process is paused", Do: func(a *Act) { a.pause(a.slave()) }},
	{Name: "pause-majority", Doc: "a majority of the processes is paused", Do: func(a *Act) { a.pause(a.several(len(a.Members())/2 + 1)...) }},
	{Name: "stop", Doc: "one node is stopped gracefully and soon restarted", Do: stop},
	{Name: "rolling", Doc: "every node is restarted in turn, as for an upgrade", Do: rolling},
	{Name: "long-away", Doc: "a node is down for so long that it needs a snapshot", Do: longOutage},
	{Name: "move", Doc: "a node restarts with another port, and all peer lists are updated", Do: move},
	{Name: "crowd", Doc: "idle clients use up the master's connections", Do: crowd},
	{Name: "flapping", Doc: "a node is killed repeatedly during startup", Do: flapping},
	{Name: "transfer", Doc: "an operator transfers leadership", Do: transfer},
	{Name: "drain", Can: acceptsAllClients, Doc: "an operator drains a node and undoes the drain; needs -clients all", Do: drain},
}

// crash kills nodes and restarts them later in random order.
func (a *Act) crash(nodes ...*proc.Node) {
	nodes = nonNil(nodes)
	a.Say("kill -9 %s", list(nodes))
	for _, n := range nodes {
		a.check(n.Kill())
		if a.IntN(2) == 0 {
			a.wait(time.Millisecond, 500*time.Millisecond)
		}
	}
	a.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, n := range nodes {
		a.wait(time.Millisecond, 5*time.Second)
		a.start(n)
	}
}

func (a *Act) start(n *proc.Node) {
	a.Say("start %s", n.Name)
	a.check(n.Start())
}

func nonNil(nodes []*proc.Node) []*proc.Node {
	var some []*proc.Node
	for _, n := range nodes {
		if n != nil {
			some = append(some, n)
		}
	}
	return some
}

// pause suspends the processes, as if their machines hung, and resumes them later.
func (a *Act) pause(nodes ...*proc.Node) {
	nodes = nonNil(nodes)
	a.Say("SIGSTOP %s", list(nodes))
	for _, n := range nodes {
		a.check(n.Pause())
	}
	a.waitFaultDuration()
	for _, n := range nodes {
		a.Say("SIGCONT %s", n.Name)
		a.check(n.Resume())
		if a.IntN(2) == 0 {
			a.wait(time.Millisecond, time.Second)
		}
	}
}

func stop(a *Act) {
	if n := a.one(); n != nil {
		a.restart(n, 2*time.Second)
	}
}

// restart stops a node gracefully and starts it again within the given time.
func (a *Act) restart(n *proc.Node, within time.Duration) {
	a.Say("stop %s", n.Name)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a), time.Minute)
	defer cancel()
	if err := n.Stop(ctx); err != nil && !killedDuringStart(err) {
		a.T.Errorf("%s did not stop cleanly: %v", n.Name, err)
		a.check(n.Kill())
	}
	a.wait(time.Millisecond, within)
	a.start(n)
}

// killedDuringStart reports whether SIGTERM ended a process before it had installed its signal
// handler.
func killedDuringStart(err error) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGTERM
}

func rolling(a *Act) {
	for _, n := range a.shuffled() {
		if a.claim(n) && a.isMember(n) {
			a.restart(n, 500*time.Millisecond)
			a.wait(100*time.Millisecond, 3*time.Second)
		}
	}
}

func longOutage(a *Act) {
	n := a.slave()
	if n == nil {
		return
	}
	a.Say("kill -9 %s for a long time", n.Name)
	a.check(n.Kill())
	a.wait(20*time.Second, 90*time.Second)
	a.start(n)
	if a.IntN(2) == 0 { // while the node is catching up
		a.wait(time.Millisecond, 5*time.Second)
		a.crash(a.master())
	}
}

// move gives a node another replication port, as an operator would by changing every activemq.xml
// and restarting the nodes in turn.
func move(a *Act) {
	if !a.acquire(&a.config) {
		return
	}
	defer a.release(&a.config)
	n := a.one()
	if n == nil || !a.reserveMove(n) {
		return
	}
	ports, err := proc.Ports(1)
	a.check(err)
	host, _, err := net.SplitHostPort(n.Link)
	a.check(err)
	link := net.JoinHostPort(host, strconv.Itoa(ports[0]))
	a.Say("%s moves from %s to %s", n.Name, n.Link, link)
	n.Link = link
	a.Cluster.Configure(a.Members()...)
	a.restart(n, time.Second)
	a.restartOthers(n)
}

// Crowd is the maximum number of idle clients that the fault "crowd" connects.
const Crowd = 2000

// crowd opens connections until the master refuses one, and closes them after a while.
func crowd(a *Act) {
	m := a.Master()
	if m == nil || !a.acquire(&a.crowd) {
		return
	}
	defer a.release(&a.crowd)
	var all []*wire.Conn
	defer func() {
		for _, c := range all {
			c.Close()
		}
	}()
	for len(all) < Crowd {
		c, err := wire.Dial(m.Stomp, time.Second)
		if err != nil {
			break
		}
		all = append(all, c)
	}
	a.Say("%d idle clients at %s", len(all), m.Name)
	a.waitFaultDuration()
	a.Say("the idle clients leave %s", m.Name)
}

func flapping(a *Act) {
	n := a.one()
	if n == nil {
		return
	}
	for range 3 + a.IntN(5) {
		a.Say("kill -9 %s", n.Name)
		a.check(n.Kill())
		a.start(n)
		a.wait(time.Millisecond, time.Second)
	}
}

func transfer(a *Act) {
	m := a.Master()
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(a, 10*time.Second)
	defer cancel()
	_, err := console.NewClient(filepath.Join(m.Dir, "quorate.sock")).Transfer(ctx, "")
	a.Say("transfer from %s: %v", m.Name, err) // the transfer fails if no slave is available
}
