package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

const (
	// streamDrain is the kind of the stream that passes a drain request to the node concerned. It
	// carries one drainRequest and one drainResponse in JSON.
	streamDrain = "drain"
	// streamStaying is the kind of the stream that confirmStaying serves.
	streamStaying = "staying"
	// drainRequestTimeout limits the exchange on a streamDrain.
	drainRequestTimeout = 5 * time.Second
	// maxDrainMessage is the size limit of a drainRequest and a drainResponse, in bytes.
	maxDrainMessage = 4 << 10
)

type drainRequest struct {
	Undo bool `json:"undo"`
}

type drainResponse struct {
	Error string `json:"error"`
}

// Drain implements model.Drainer.
func (n *Node) Drain(ctx context.Context, member string, undo bool) error {
	st := n.replica.Status()
	if member == "" || member == st.MemberName {
		return n.drainOwn(ctx, undo)
	}
	i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.MemberName == member })
	if i < 0 {
		return unreachableMember(&st, member)
	}
	if !st.Peers[i].Edge.Runs {
		return errNoEdge(member)
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(drainRequestTimeout))
	defer cancel()
	var response drainResponse
	stream, err := n.replica.OpenStream(ctx, st.Peers[i].ID, streamDrain)
	if err == nil {
		defer stream.Close()
		defer context.AfterFunc(ctx, func() { _ = stream.Close() })()
		err = errors.Join(json.NewEncoder(stream).Encode(drainRequest{undo}), readDrainMessage(stream, &response))
	}
	switch {
	case err != nil:
		return fmt.Errorf("pass the request to %s: %w", member, err)
	case response.Error != "":
		return errors.New(response.Error)
	}
	return nil
}

// serveDrain executes the drain request that another node has received from an operator. That node
// has checked the operator's role and has written the audit record.
func (n *Node) serveDrain(member string, stream net.Conn) {
	var request drainRequest
	err := errors.Join(stream.SetDeadline(time.Now().Add(timing.Timeout(drainRequestTimeout))), readDrainMessage(stream, &request))
	if err == nil {
		var response drainResponse
		if err := n.drainOwn(context.Background(), request.Undo); err != nil {
			response.Error = err.Error()
		}
		err = json.NewEncoder(stream).Encode(response)
	}
	if err != nil {
		n.log.Warn("Cannot serve a drain request", "from", member, "error", err)
	}
}

func readDrainMessage(r io.Reader, into any) error {
	return json.NewDecoder(io.LimitReader(r, maxDrainMessage)).Decode(into)
}

// drainOwn starts or undoes the drain of this node.
func (n *Node) drainOwn(ctx context.Context, undo bool) error {
	e, st := n.edge.Load(), n.replica.Status()
	switch {
	case e == nil:
		return errNoEdge(st.MemberName)
	case n.stopRequested():
		return fmt.Errorf("%s is stopping", st.MemberName)
	case !undo && !e.isDraining():
		e.countCheck(1)
		defer e.countCheck(-1)
		if !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return canTakeClients(p) && n.isStaying(ctx, p.ID) }) {
			return fmt.Errorf("cannot drain %s: no other node can accept its clients", st.MemberName)
		}
		if loss := n.lastingLoss(ctx); loss != "" {
			return fmt.Errorf("cannot drain the master %s: %s", st.MemberName, loss)
		}
		if err := e.checkBacklog(ctx); err != nil {
			return fmt.Errorf("cannot drain %s: %w", st.MemberName, err)
		}
	}
	e.setDraining(!undo)
	return nil
}

// checkBacklog returns an error unless the master confirms that a drain would discard no backlog.
func (e *edgeRole) checkBacklog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(3*backlogTimeout))
	defer cancel()
	switch n, err := e.relay.Backlog(ctx, backlogTimeout); {
	case err != nil:
		return fmt.Errorf("the master has not reported the backlogs of its clients, so try again: %w", err)
	case n > 0:
		return fmt.Errorf("that would discard %d messages in the temporary queues and non-durable subscriptions of its clients; "+
			"consume them first, or accept that loss with 'quorate stop'", n)
	}
	return nil
}

// drainReport returns the report of the drain's transfer, plus the messages that its disconnects have discarded. mu is held.
func (e *edgeRole) drainReport() (report console.Handover, disconnected int64) {
	if last := e.n.lastTransfer.Load(); last != e.mu.beforeDrain {
		report = *last
	}
	disconnected = e.relay.Discarded()
	addLoss(&report, disconnected, whyDrainDiscards)
	report.Cut += e.cut.Load()
	return report, disconnected
}

// recordStopLoss adds the messages that the drain of a stop has discarded to the stop's report.
func (e *edgeRole) recordStopLoss() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if report, disconnected := e.drainReport(); report.Discarded > 0 || report.Cut > 0 {
		report.At, e.mu.reported = e.n.env.Now(), disconnected
		e.n.lastTransfer.Store(&report)
		e.mu.beforeDrain = &report // the ports may still be open, and their closing must not count the loss twice
	}
}

const whyDrainDiscards = "the disconnected clients cannot resume a temporary queue or subscription, or had asynchronous sends that were still waiting"

// addUnreported adds the messages that disconnects have discarded since recordStopLoss to a report.
func (e *edgeRole) addUnreported(report *console.Handover) {
	e.mu.Lock()
	defer e.mu.Unlock()
	addLoss(report, e.relay.Discarded()-e.mu.reported, whyDrainDiscards)
}

func (e *edgeRole) countCheck(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.checks += n
}

// isStaying asks a peer whether it keeps its clients, because its last report may precede a drain.
func (n *Node) isStaying(ctx context.Context, peer replica.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(drainRequestTimeout/4))
	defer cancel()
	_, err := n.replica.Call(ctx, peer, streamStaying, nil)
	return err == nil
}

// confirmStaying returns an error if this node is being drained, or is about to be. Each node counts its own check
// before it asks the others, so concurrent drains cannot all succeed.
func (n *Node) confirmStaying(context.Context, string, []byte) ([]byte, error) {
	e := n.edge.Load()
	if e == nil {
		return nil, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.draining || e.mu.checks > 0 {
		return nil, errors.New("the node is being drained")
	}
	return nil, nil
}

// canTakeClients reports whether a peer accepts clients, or would accept them as master.
func canTakeClients(p replica.PeerStatus) bool {
	return p.Up && !p.Edge.Draining && (p.Edge.Admitted || !p.Edge.Runs && !p.Unfit)
}

func errNoEdge(member string) error {
	return fmt.Errorf(`%s does not run with clients="all", so it has clients only as master: use 'quorate cluster transfer' to move them`, member)
}

// unreachableMember returns the error for a member name that belongs to no connected peer.
func unreachableMember(st *replica.Status, member string) error {
	var names []string
	for _, m := range members(*st) {
		names = append(names, m.MemberName)
	}
	if slices.Contains(names, member) {
		return fmt.Errorf("%s is down or unreachable", member)
	}
	return fmt.Errorf("unknown node %q: the members are %s", member, strings.Join(names, ", "))
}
