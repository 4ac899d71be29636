package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A relay is the master's end of a relay stream. It executes the requests of one edge on ordinary
// connections, and sends their answers and deliveries back.
type relay struct {
	master  *master
	node    string
	session uint64
	stream  net.Conn
	out     *relaywire.StreamWriter
	ctx     context.Context // done when the stream has ended
	cancel  context.CancelFunc
	saved   []relaywire.SavedConn // the state that the edge resumes; nil once it is restored

	frozen   atomic.Bool   // no further request is executed; see relays.freeze
	silent   atomic.Bool   // the edge has not answered the freeze, so it may have failed
	active   atomic.Int64  // requests that were started and are not yet answered
	informed chan struct{} // signals that the edge has read relaywire.FrameHandedOver

	replacing sync.Mutex // orders the proposals of logReplaced and readmit; locked before mu

	mu       sync.Mutex
	conns    map[uint64]*relayConn
	canceled []uint64 // the requests that a handover has canceled
}

// relays is the set of a master's relay streams.
type relays struct {
	master *master
	rank   atomic.Uint64 // the last relaywire.SavedSub.Rank
	ending atomic.Bool   // the term is ending, so the edges keep their connections for the next master

	mu     sync.Mutex
	closed bool
	all    map[*relay]struct{}
	served sync.WaitGroup // the calls of ServeEdge and their workers
}

func (rs *relays) add(rl *relay) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.closed || rs.ending.Load() {
		return false
	}
	if rs.all == nil {
		rs.all = map[*relay]struct{}{}
	}
	rs.all[rl] = struct{}{}
	rs.served.Add(1)
	return true
}

func (rs *relays) remove(rl *relay) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.all, rl)
	rs.served.Done()
}

func (rs *relays) list() []*relay {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Keys(rs.all))
}

// close ends all relay streams without closing the clients of the edges.
func (rs *relays) close() {
	rs.ending.Store(true)
	rs.mu.Lock()
	rs.closed = true
	rs.mu.Unlock()
	for _, rl := range rs.list() {
		rl.end()
	}
}

// ServeEdge serves the relay stream of the named node until the stream or the term ends, and closes
// the stream. The caller has authenticated the node, because the master trusts the logins that an
// edge reports.
func (b *Broker) ServeEdge(stream net.Conn, node string) error {
	defer stream.Close()
	ms := b.current()
	if ms == nil || ms.cfg.MasterID == 0 {
		return broker.NotServing()
	}
	rl := &relay{master: ms, node: node, stream: stream, out: relaywire.NewStreamWriter(), conns: map[uint64]*relayConn{}, informed: make(chan struct{}, 1)}
	rl.ctx, rl.cancel = context.WithCancel(ms.ctx)
	defer rl.cancel()
	if !ms.relays.add(rl) {
		return broker.NotServing()
	}
	defer ms.relays.remove(rl)
	var writing sync.WaitGroup
	var writeErr error
	writing.Go(func() {
		writeErr = rl.out.Run(stream, rl.awaitLease)
		rl.end()
	})
	stop := context.AfterFunc(ms.ctx, rl.end)
	defer stop()
	admitted, err := rl.serve()
	rl.end()
	writing.Wait()
	if admitted {
		rl.release(errors.Join(err, writeErr))
	}
	return fmt.Errorf("relay stream of %s: %w", node, errors.Join(err, writeErr))
}

// end closes the stream. Nothing more is written to it.
func (rl *relay) end() {
	rl.out.Close()
	rl.cancel()
	rl.stream.Close()
}

// awaitLease waits until this node may deliver and confirm [M8].
func (rl *relay) awaitLease() error {
	for !rl.master.cfg.Leased() {
		if err := timing.Sleep(rl.ctx, leaseRetry); err != nil {
			return err
		}
	}
	return nil
}

// serve admits the edge and then reads its requests. admitted is true if the log may record the
// admission.
func (rl *relay) serve() (admitted bool, err error) {
	in := relaywire.NewStreamReader(rl.stream, timing.Timeout(relaywire.Silence))
	rl.out.Add(relaywire.FrameHello, nil, relaywire.Encode(relaywire.Hello{Version: relaywire.Version, MasterID: rl.master.cfg.MasterID, Logins: rl.master.cfg.Access != nil}))
	join, err := relaywire.Read[relaywire.Join](in, relaywire.FrameJoin)
	if err != nil {
		return false, err
	}
	if rl.session = join.Session; rl.session < relaywire.FirstSession || rl.session > store.MaxTagOwner {
		return false, relaywire.ErrBadFrame
	}
	for range join.Conns {
		saved, err := relaywire.Read[relaywire.SavedConn](in, relaywire.FrameResume)
		if err != nil {
			return false, err
		}
		rl.saved = append(rl.saved, saved)
	}
	if admitted, err = rl.admit(join.Conns > 0); err != nil {
		return admitted, err
	}
	for {
		typ, payload, err := in.Next()
		if err == nil {
			err = rl.receive(typ, payload, in.Keep)
		}
		if err != nil {
			return true, err
		}
	}
}

// admit waits until the log records that this master holds the edge's connections.
func (rl *relay) admit(resumes bool) (admitted bool, err error) {
	ms := rl.master
	if ms.edgeGate.join(rl) {
		alive := time.NewTicker(relaywire.AdmissionTimeout / 4) // the restore of many connections can take longer
		defer alive.Stop()
		for { // even if the stream ends, because the drop must follow the admission in the log
			select {
			case <-ms.edgeGate.opened:
				return true, nil
			case <-ms.ctx.Done():
				return false, broker.NotServing()
			case <-alive.C:
				rl.out.Add(relaywire.FrameRestoring, nil, nil)
			}
		}
	}
	if resumes {
		rl.out.Add(relaywire.FrameRefused, nil, nil)
		select {
		case <-rl.out.Flushed():
		case <-rl.ctx.Done():
		case <-time.After(timing.Timeout(relaywire.Silence)):
		}
		return false, relaywire.ErrTooLate
	}
	if !ms.edgeGate.await(rl.ctx) {
		return false, broker.NotServing()
	}
	if err := rl.logTag(relaywire.TagAdmitted); err != nil {
		return false, err
	}
	rl.out.Add(relaywire.FrameAdmitted, nil, nil)
	return true, nil
}

func (rl *relay) receive(typ byte, payload []byte, keep func([]byte) []byte) error {
	switch typ {
	case relaywire.FramePing:
		stores := relaywire.FlagIf(rl.master.storesNonPersistent(), uint64(1))
		rl.out.Add(relaywire.FramePong, func(b []byte) []byte { return relaywire.AppendNumbers(append(b, payload...), stores) }, nil)
	case relaywire.FrameRequest:
		q := new(relayRequest)
		if err := q.Decode(payload, keep); err != nil {
			return err
		}
		rl.route(q)
	case relaywire.FrameReadmit:
		rl.readmit()
	case relaywire.FrameHandedOver:
		select {
		case rl.informed <- struct{}{}:
		default:
		}
	}
	return nil // frames of a later version are ignored
}

// route passes a request to its connection.
func (rl *relay) route(q *relayRequest) {
	rl.mu.Lock()
	rc := rl.conns[q.Conn]
	if rc == nil && q.Calls(relaywire.CallConnect.Name, relaywire.CallEdgeBacklog.Name) {
		rc = rl.newConn(q.Conn)
	}
	rl.mu.Unlock()
	switch {
	case rc != nil:
		rc.enqueue(q)
	case q.Number != 0:
		a := relaywire.Answer{Number: q.Number, Flags: relaywire.AnswerRefused, Err: relaywire.ToError(broker.ErrConnectionClosed)}
		rl.out.Add(relaywire.FrameAnswer, a.AppendFields, nil)
	}
}

func (rl *relay) connections() []*relayConn {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return slices.Collect(maps.Values(rl.conns))
}

func (rl *relay) notify(n relaywire.Notice) {
	rl.out.Add(relaywire.FrameNotice, nil, relaywire.Encode(n))
}

// termEnds reports whether err, which may be nil, shows that this node is no longer the master, or
// whether that is already known. The edge must then resolve its open requests at the next master.
func (rl *relay) termEnds(err error) bool {
	ms := rl.master
	if err != nil && (errors.Is(err, store.ErrUnknown) || errors.Is(err, store.ErrRefused)) {
		ms.relays.ending.Store(true)
	}
	return ms.relays.ending.Load() || ms.ctx.Err() != nil
}

// release closes the connections of an edge whose stream has ended. The log first records the loss,
// so that the edge cannot resume deliveries that other consumers have received in the meantime.
func (rl *relay) release(cause error) {
	conns := rl.connections()
	for _, rc := range conns {
		rc.stop()
	}
	if rl.termEnds(nil) || rl.logTag(relaywire.TagDropped) != nil {
		return // the end of the term releases the connections
	}
	if len(conns) > 0 {
		rl.master.cfg.Logger.Warn("Closing the client connections of a node that is no longer reachable", "node", rl.node, "connections", len(conns), "error", cause)
	}
	for _, rc := range conns {
		if c := rc.conn.Load(); c != nil {
			c.Close()
		}
	}
}

// relayed reports whether an edge holds the client's socket.
func (c *localConn) relayed() bool { return c.Info().Node != "" }

// congestedRelay returns the relay of a connection if its stream is congested, or nil. Each subscriber's copy of a body
// crosses the stream, so one large message could otherwise delay all clients of the edge for seconds.
func (c *localConn) congestedRelay() *relay {
	if rc, ok := c.Outlet.(*relayConn); ok && rc.rl.out.Congested() && rc.rl.ctx.Err() == nil {
		return rc.rl
	}
	return nil
}

// awaitFlush waits until the queued frames are written, or the stream has ended.
func (rl *relay) awaitFlush() {
	select {
	case <-rl.out.Flushed():
	case <-rl.ctx.Done():
	}
}

// edgeLost reports whether the relay stream of a relayed connection has ended, or was silent in a transfer.
func (c *localConn) edgeLost() bool {
	rc, ok := c.Outlet.(*relayConn)
	return ok && (rc.rl.ctx.Err() != nil || rc.rl.silent.Load())
}
