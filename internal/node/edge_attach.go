package node

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
)

// The delay before an edge attaches again doubles with each failure. Any change in the cluster ends
// the delay.
const (
	minAttachDelay = time.Millisecond
	maxAttachDelay = 250 * time.Millisecond
)

// A leadership is one term of one leader.
type leadership struct {
	leader replica.ID
	term   uint64
}

var (
	errNoMaster   = errors.New("this node has no master")
	errNodeFailed = errors.New("this node has failed")
	errReplaced   = errors.New("a new master was elected")
)

// masterForEdge returns the leader to which the edge has to attach, or the reason why there is none.
func (n *Node) masterForEdge(st *replica.Status) (leadership, error) {
	switch {
	case n.hasFailed(st):
		return leadership{}, errNodeFailed
	case st.Leader == 0:
		return leadership{}, errNoMaster
	}
	if err := n.checkProtections(); err != nil {
		return leadership{}, err
	}
	return leadership{st.Leader, st.Term}, nil
}

// followMaster keeps the edge attached to the current master until ctx is done.
func (e *edgeRole) followMaster(ctx context.Context) {
	n := e.n
	backoff := timing.Backoff{Min: minAttachDelay, Max: maxAttachDelay}
	delay := backoff.Min
	for ctx.Err() == nil {
		changed := n.replica.Changed()
		st := n.replica.Status()
		var retry <-chan time.Time
		if to, err := n.masterForEdge(&st); err == nil {
			if e.attach(ctx, to, to.leader == st.ID) {
				delay = backoff.Min
			}
			retry, delay = time.After(delay), backoff.Next(delay)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// attach serves one relay stream until it ends, or until raft has replaced its master. It reports
// whether the master has admitted the edge.
func (e *edgeRole) attach(ctx context.Context, to leadership, local bool) (admitted bool) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tasks.Go(func() { cancel(e.n.awaitReplacement(ctx, to)) })
	stream, err := e.dial(ctx, to, local, &tasks)
	if err == nil {
		err = e.relay.Attach(ctx, stream, func() { e.setAdmitted(to, nil) })
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	e.n.log.Debug("Detached from the master", "term", to.term, "error", err)
	return e.setAdmitted(leadership{}, err) == to
}

// dial opens a relay stream. For the node's own master, a goroutine in tasks serves the other end.
func (e *edgeRole) dial(ctx context.Context, to leadership, local bool, tasks *sync.WaitGroup) (net.Conn, error) {
	n := e.n
	if !local {
		return n.replica.OpenStream(ctx, to.leader, streamRelay)
	}
	b, err := n.awaitRelayBroker(ctx)
	if err != nil {
		return nil, err
	}
	near, far := localPipe()
	tasks.Go(func() {
		err := b.ServeEdge(far, n.cfg.Store.MemberName())
		n.log.Debug("Relay stream ended", "node", n.cfg.Store.MemberName(), "error", err)
	})
	return near, nil
}

// awaitReplacement returns an error once another leadership has replaced the given one, this node
// has failed, or ctx is done. An election alone does not end the wait, because a master that
// transfers leadership still answers the requests that it has executed.
func (n *Node) awaitReplacement(ctx context.Context, of leadership) error {
	for {
		changed := n.replica.Changed()
		switch st := n.replica.Status(); {
		case n.hasFailed(&st):
			return errNodeFailed
		case st.Leader != 0 && leadership{st.Leader, st.Term} != of:
			return errReplaced
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// setAdmitted records the master that has admitted the edge, or the error that has detached it. It
// returns the previous master.
func (e *edgeRole) setAdmitted(by leadership, detached error) (previous leadership) {
	defer e.signal()
	e.mu.Lock()
	defer e.mu.Unlock()
	previous, e.mu.admittedBy, e.mu.detached = e.mu.admittedBy, by, detached
	return previous
}
