package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/transport"
)

const (
	// portsEvery is how often a node that does not serve looks whether it could.
	portCheckInterval = 2 * time.Second
	// portsPatience is how long a port is closed to it before it stays out of elections:
	// who took it may only have started before an earlier process was gone.
	portGracePeriod = 10 * time.Second
)

// ports follows whether a node that does not serve could open its connectors. A slave has
// none open, and would otherwise look healthy until the day when it is elected.
type portWatch struct {
	n           *Node
	lastProblem string    // at the last look
	since       time.Time // when it was seen first
	unfit       bool      // this node stays out of elections for it
}

// watchPorts runs until ctx ends. The first look was made before.
func (n *Node) watchPorts(ctx context.Context) error {
	p := portWatch{n: n, lastProblem: n.portProblem(), since: time.Now()}
	tick := time.NewTicker(portCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.check()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *portWatch) check() {
	n := p.n
	why := ""
	if !n.serves() {
		why = n.checkPorts()
	}
	if why != p.lastProblem {
		p.lastProblem, p.since = why, time.Now()
		if why != "" {
			return // perhaps this very node is opening it
		}
	}
	if n.setPortProblem(why) && why != "" {
		n.log.Warn("This node could not serve if it were elected: " + why)
	}
	switch {
	case why != "" && time.Since(p.since) >= portGracePeriod:
		p.unfit = true
		n.replica.SetUnfit(why, 5*portCheckInterval)
	case why == "" && p.unfit:
		p.unfit = false
		n.replica.SetUnfit("", 0)
	}
}

// closedPort returns why a connector could not be opened, "" if all could.
func (n *Node) checkPorts() string {
	for _, t := range n.cfg.Transports {
		err := transport.Try(t.Name, t.Bind)
		taken, ok := errors.AsType[*transport.TakenError](err)
		if err == nil || t.Optional || ok && n.isLocalMaster(taken.By) {
			continue
		}
		return err.Error()
	}
	return ""
}

// isMasters reports whether the process that has a port is the master, which runs on this
// machine, too, and has the same ports. They are free as soon as it is gone.
func (n *Node) isLocalMaster(p transport.Process) bool {
	if n.replica == nil || !slices.Contains([]string{"quorate", "activemq"}, p.Name) {
		return false
	}
	st := n.replica.Status()
	own, _, err := net.SplitHostPort(n.replica.Address())
	if err != nil || st.Leader == 0 || st.Leader == st.ID {
		return false
	}
	host, _, err := net.SplitHostPort(addressOf(&st, st.Leader))
	return err == nil && strings.EqualFold(host, own)
}

// addressOf returns where the links of a node are, "" if that is not known.
func addressOf(st *replica.Status, id replica.ID) string {
	for _, p := range st.Peers {
		if p.ID == id {
			return p.Address
		}
	}
	return ""
}

func (n *Node) serves() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.broker != nil
}

// notePorts keeps what the status tells of the ports, and reports whether that is new.
func (n *Node) setPortProblem(why string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	changed := n.mu.ports != why
	n.mu.ports = why
	return changed
}

func (n *Node) portProblem() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.ports
}

// takenBy names who has the port of the links, if err says that it is taken.
func portOwnerSuffix(bind string, err error) string {
	if _, port, _ := net.SplitHostPort(bind); platform.Is(err, syscall.EADDRINUSE) {
		if by := transport.Holder(port); by.ID > 0 {
			return fmt.Sprintf(" by %s, process %d", by.Name, by.ID)
		}
	}
	return ""
}
