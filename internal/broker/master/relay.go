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
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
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

	resumed  atomic.Bool   // the edge has waited at the gate
	frozen   atomic.Bool   // no further request is executed; see freezeEdges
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
	rl.out.Add(relaywire.FrameHello, nil, relaywire.Hello{Version: relaywire.Version, MasterID: rl.master.cfg.MasterID, Logins: rl.master.cfg.Access != nil}.Encode())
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
		rl.resumed.Store(true)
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

// logTag logs a tag about the edge's session, and waits until it is applied.
func (rl *relay) logTag(owner uint64) error {
	var b store.Batch
	b.Tag(store.Tag{Owner: owner, Number: rl.session})
	_, err := rl.master.proposeAndWait(rl.master.ctx, "record the state of an edge", &b, nil)
	return err
}

// postTags proposes tags in one batch, without waiting. A proposal fails only at the end of the term.
func (rl *relay) postTags(tags ...store.Tag) {
	var b store.Batch
	for _, t := range tags {
		b.Tag(t)
	}
	rl.master.cfg.Store.Propose(&b, func(store.Result, error) {})
}

// logReplaced proposes the tag of a connection that the next connection of its client replaces.
func (rc *relayConn) logReplaced() {
	rc.rl.replacing.Lock()
	defer rc.rl.replacing.Unlock()
	rc.replaced = true
	rc.rl.postTags(rc.replacedTag())
}

func (rc *relayConn) replacedTag() store.Tag {
	return store.Tag{Owner: rc.rl.session, Number: relaywire.ReplacedConn | rc.number}
}

// readmit logs the admission again after a snapshot. Its batch repeats the earlier replacements, so
// that no snapshot can hide one of them and leave the admission visible.
func (rl *relay) readmit() {
	rl.replacing.Lock()
	defer rl.replacing.Unlock()
	tags := []store.Tag{{Owner: relaywire.TagAdmitted, Number: rl.session}}
	for _, rc := range rl.connections() {
		if rc.replaced {
			tags = append(tags, rc.replacedTag())
		}
	}
	rl.postTags(tags...)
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
	gaveUp := rl.mayHaveGivenUp()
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
			if gaveUp {
				c.ExpectReconnect()
			}
			c.Close()
		}
	}
}

// mayHaveGivenUp reports whether the edge may have closed its clients while it waited at the gate. The master then keeps
// their temporary destinations and non-durable subscriptions until they reconnect.
func (rl *relay) mayHaveGivenUp() bool {
	return rl.resumed.Load() && rl.master.edgeGate.openFor(time.Now()) < 2*relaywire.Silence
}

// relayed reports whether an edge holds the client's socket.
func (c *localConn) relayed() bool { return c.Info().Node != "" }

// edgeLost reports whether the relay stream of a relayed connection has ended, or was silent in a transfer.
func (c *localConn) edgeLost() bool {
	rc, ok := c.Outlet.(*relayConn)
	return ok && (rc.rl.ctx.Err() != nil || rc.rl.silent.Load())
}

// MarkTerm adds the identity of a master to the batch of its term record. The arguments must equal
// Config.MasterID and Config.Gated.
func MarkTerm(b *store.Batch, masterID uint64, gated bool) {
	t := store.Tag{Owner: relaywire.TagUngated, Number: masterID}
	if gated {
		t.Owner = relaywire.TagGated
	}
	b.Tag(t)
}

// A requestTag is the tag of a relayed send or commit. It is zero for any other request.
type requestTag struct {
	store.Tag
	required bool // the request is logged even if it stores nothing
}

// addTo appends the tag to a batch that has operations, or that must be logged anyway.
func (t requestTag) addTo(b *store.Batch) {
	if t.Owner != 0 && (t.required || b.Len() > 0) {
		b.Tag(t.Tag)
	}
}

// submitTagged submits a request that stores nothing. If the request must leave a tag, it takes
// effect after the log has applied the tag.
func (c *localConn) submitTagged(o *op, t requestTag) {
	if !t.required {
		c.submit(o)
		return
	}
	var b store.Batch
	t.addTo(&b)
	o.applied = func(*op, store.Result) error { return nil }
	c.propose(o, &b)
}

// storesNonPersistent reports whether the configuration makes some non-persistent messages
// persistent. An edge must then treat all its sends as persistent.
func (ms *master) storesNonPersistent() bool {
	ps := &ms.rules().Policies
	return ms.cfg.Force == AlwaysPersistent || ps.Default != nil && ps.Default.Interceptor.ForcePersistent ||
		slices.ContainsFunc(ps.Entries, func(e policy.Entry) bool { return e.Interceptor.ForcePersistent })
}

// Temporary queues and non-durable subscriptions keep even persistent messages only in memory. The
// master logs that a relayed connection is exposed to their loss before it accepts the first such
// message. After a crash, an edge disconnects only the exposed connections; see backlogLost.

// An exposure collects the relayed connections whose exposure one batch logs.
type exposure struct {
	conns map[*relayConn]struct{}
	sets  []*subscriberSet
}

func (x *exposure) addConn(c *localConn) {
	if rc, ok := c.Outlet.(*relayConn); ok && !rc.exposed.Load() {
		put(&x.conns, rc, struct{}{})
	}
}

func (x *exposure) addSubscribers(t *topic) {
	set := t.master.currentTopic(t).recipients()
	if set == nil || set.exposed.Load() || slices.Contains(x.sets, set) {
		return
	}
	x.sets = append(x.sets, set)
	for l := range set.members() {
		x.addConn(l.sub.conn)
	}
}

// log adds the tags to b. It proposes those that do not fit at once, so that they precede b in the log.
func (x *exposure) log(b *store.Batch) {
	for rc := range x.conns {
		if t := (store.Tag{Owner: rc.rl.session, Number: relaywire.ExposedConn | rc.number}); b.Len() < maxBatchOps {
			b.Tag(t)
		} else {
			rc.rl.postTags(t)
		}
	}
}

// logged records that the log has the exposure, so that no later batch repeats it.
func (x *exposure) logged() {
	for rc := range x.conns {
		rc.exposed.Store(true)
	}
	for _, set := range x.sets {
		set.exposed.Store(true)
	}
}

// exposeRecipients waits until the log has the exposure of the recipients of a routed persistent message.
func (rs *relays) exposeRecipients(ctx context.Context, op string, s *outgoing) error {
	var x exposure
	for _, box := range s.boxes[s.stored:] {
		if o := box.owner; o != nil {
			o.persistent.Store(true) // before the owner is read, because it may be changing
			x.addConn(o.conn.Load())
		}
	}
	for _, t := range s.topics {
		x.addSubscribers(t.topic)
	}
	if len(x.conns) > 0 {
		var b store.Batch
		x.log(&b)
		if _, err := rs.master.proposeAndWait(ctx, op, &b, nil); err != nil {
			return err
		}
	}
	x.logged()
	return nil
}

// createTemp serves TempDestination, which may take over a queue with its messages.
func (rc *relayConn) createTemp(want relaywire.TempRequest) (message.Destination, error) {
	c := rc.conn.Load()
	d, err := c.createTemp(want)
	reg := &c.master.registry
	reg.mu.RLock()
	box, ok := reg.temps[d].(*mailbox)
	reg.mu.RUnlock()
	if err == nil && ok && (box.owner.persistent.Load() || box.owner.carriedOver.Load()) {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeExposed, Conn: rc.number})
	}
	return d, err
}

const (
	// freezeGrace is how long a blocked request may continue in a handover before it is canceled.
	freezeGrace = 50 * time.Millisecond
	// freezeLogWait limits the time that the round trips through the log add to freezeGrace.
	freezeLogWait = 500 * time.Millisecond
	// freezeLimit limits the wait for a request that ignores its cancellation, such as a hung read. The node cannot
	// detect that stall, because the round trips advance the log.
	freezeLimit = 30 * time.Second
	// freezeReply is how long a handover waits for an edge to read the end of the stream.
	freezeReply = 500 * time.Millisecond
	// freezePatience replaces freezeReply if a backlog depends on the edge. It is below relaySilence.
	freezePatience = 2 * time.Second
	freezePoll     = time.Millisecond
)

// freezeEdges prepares the relayed connections for a handover. The relays stop executing requests
// and answer those that they have started. Each edge then learns that its other requests were not
// executed, so it repeats all of them at the next master, including non-persistent sends. The
// connections keep their subscriptions and deliveries until Stop. Dispatch must have stopped.
func (b *Broker) freezeEdges(ctx context.Context) {
	ms := b.current()
	if ms == nil {
		return
	}
	ms.relays.mu.Lock()
	ms.relays.closed = true
	ms.relays.mu.Unlock()
	var frozen sync.WaitGroup
	all := ms.relays.list()
	for _, rl := range all {
		rl.frozen.Store(true) // all at once, because a login on one relay may depend on another relay
	}
	patience, replies := freezePatience, map[*relay]time.Duration{}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/4) // the export needs the rest
	}
	for rc := range ms.handover.fragileConns() {
		replies[rc.rl] = patience
	}
	for _, rl := range all {
		frozen.Go(func() { rl.freeze(ctx, max(freezeReply, replies[rl])) })
	}
	frozen.Wait()
}

// edgeFrozen reports whether a handover has stopped the requests of a relayed connection.
func (c *localConn) edgeFrozen() bool {
	rc, ok := c.Outlet.(*relayConn)
	return ok && rc.rl.frozen.Load()
}

// awaitLogged waits for two round trips through the log, so that a slow disk or a distant majority
// does not make a running request look blocked.
func (rs *relays) awaitLogged(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, freezeLogWait)
	defer cancel()
	if rs.master.syncLog(ctx) == nil {
		_ = rs.master.syncLog(ctx) // the export reports a failure of the log
	}
}

func (rl *relay) freeze(ctx context.Context, reply time.Duration) {
	silent := true
	defer func() { rl.silent.Store(silent) }()
	conns := rl.connections()
	for _, rc := range conns {
		rc.stop()
	}
	poll, grace, limit := time.NewTicker(freezePoll), time.After(freezeGrace), time.After(timing.Timeout(freezeLimit))
	defer poll.Stop()
	for rl.active.Load() > 0 {
		select {
		case <-poll.C:
		case <-grace:
			rl.master.relays.awaitLogged(ctx)
			for _, rc := range conns {
				rc.cancelBlocked()
			}
			for _, c := range rl.master.conns.list() { // the prepare of an XA branch waits on the connection that began the branch
				if c.relayed() && c.admitting.Load() > 0 {
					c.Cancel()
				}
			}
			grace = time.After(freezeGrace) // a request may block only later
		case <-limit:
			rl.master.cfg.Logger.Warn("A request does not end during the transfer: the latest non-persistent messages of the node's clients may be lost", "node", rl.node)
			return
		case <-ctx.Done():
			return
		case <-rl.ctx.Done():
			return
		}
	}
	rl.mu.Lock()
	rl.out.Add(relaywire.FrameHandedOver, nil, relaywire.Encode(rl.canceled))
	rl.mu.Unlock()
	select { // an edge that learns of the next master first would abandon the unread rest of the stream
	case <-rl.informed:
		silent = false
	case <-time.After(timing.Timeout(reply)):
		rl.master.cfg.Logger.Warn("A node does not answer during the transfer: the latest non-persistent messages of its clients may be lost", "node", rl.node)
	case <-ctx.Done():
	case <-rl.ctx.Done():
	}
}
