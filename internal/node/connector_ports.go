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

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/transport"
)

const (
	// portCheckInterval is the interval at which a node that is not master checks its client ports.
	portCheckInterval = 2 * time.Second
	// portGracePeriod is how long a port may be unavailable before the node becomes ineligible for
	// election. The delay is needed because the port may belong to a previous process that is still
	// exiting.
	portGracePeriod = 10 * time.Second
)

// A portWatch checks whether a node that is not master could open its client ports. A slave does
// not listen on those ports, so without the check a port conflict would go unnoticed until the
// slave is elected.
type portWatch struct {
	n           *Node
	lastProblem string    // result of the last check
	since       time.Time // when lastProblem first appeared
	unfit       bool      // the problem has made this node ineligible for election
}

// preparePorts returns the task that looks after the client ports: the edge with clients="all", and
// otherwise watchPorts. It must be called before the replica runs.
func (n *Node) preparePorts() func(context.Context) error {
	defer n.reportEdge()
	if n.cfg.Store.Clients == config.ClientsAll {
		e := n.newEdge()
		n.edge.Store(e)
		return e.run
	}
	if why := n.checkPorts(); n.setPortProblem(why) {
		n.log.Warn("This node could not accept clients if it became master: " + why)
	}
	return n.watchPorts
}

// watchPorts checks the client ports until ctx is done. The caller has made the first check.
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
			return // this node may be opening the port right now
		}
	}
	if n.setPortProblem(why) && why != "" {
		n.log.Warn("This node could not accept clients if it became master: " + why)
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

// checkPorts returns the reason why a connector cannot be opened, or "" if all can be opened.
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

// isLocalMaster reports whether the process p, which holds a client port, is the current master
// running on the same machine. That is not a conflict, because a master closes its ports as soon as
// it stops being master.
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

// addressOf returns the replication address of a peer, or "" if it is unknown.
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

// setPortProblem records the port problem for the status, and reports whether it has changed.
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

// portOwnerSuffix returns a suffix for err that names the process holding the replication port. It
// returns "" unless err is EADDRINUSE and the process is known.
func portOwnerSuffix(bind string, err error) string {
	if _, port, _ := net.SplitHostPort(bind); platform.Is(err, syscall.EADDRINUSE) {
		if by := transport.Holder(port); by.ID > 0 {
			return fmt.Sprintf(" by %s, process %d", by.Name, by.ID)
		}
	}
	return ""
}
