package master

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A resumingConn is a connection of an edge while a new master restores it.
type resumingConn struct {
	*relaywire.SavedConn
	rc  *relayConn
	err error // why the connection cannot be resumed
}

// A resumingSub is a subscription of a resumingConn.
type resumingSub struct {
	*relaywire.SavedSub
	owner  *resumingConn
	sub    *subscription // nil until it is restored
	claims []adoption

	assigned map[*source]bool // the sources whose assignments are restored
}

func (s *resumingSub) weak() bool { return s.Weak || s.owner.Weak }

// restore creates the connections, temporary destinations and subscriptions of the edges, and adopts their
// unacknowledged deliveries. The gate is closed. A connection that cannot be restored completely is closed.
//
// A connection is restored with the requests of a client that reconnects. They take over the detached objects that
// a handover has left, and create the others empty.
func (rs *relays) restore(edges []*relay) error {
	conns, subs := rs.takeSaved(edges)
	owners := map[[3]string]*resumingConn{}
	for _, c := range conns {
		if c.err = c.checkUnique(owners); c.err == nil {
			c.err = c.restore()
		}
	}
	lastRank := uint64(0)
	var restored []*subscription
	for _, s := range subs {
		if lastRank = max(lastRank, s.Rank); s.owner.err == nil {
			s.owner.err = s.restore()
		}
		if s.sub != nil {
			restored = append(restored, s.sub)
		}
	}
	ms := rs.master
	ms.wg.Go(func() { ms.advisor.replayAfterResume(restored) })
	rs.rank.Store(lastRank)
	restoreAssignments(subs)
	if err := adoptClaims(subs); err != nil {
		return err
	}
	for _, c := range conns {
		if c.err != nil && c.rc.rl.termEnds(c.err) {
			return c.err
		}
		c.restoreWill()
		c.closeIfFailed()
		if c.err != nil && !c.Login.Resumes {
			ms.handover.noteLost(c.Login.ID)
		}
	}
	return nil
}

// takeSaved registers the saved connections of the edges, and returns them and their subscriptions in the order
// of their restore. The weak ones come last, and the subscriptions keep the order of their age.
func (rs *relays) takeSaved(edges []*relay) (conns []*resumingConn, subs []*resumingSub) {
	for _, rl := range edges {
		for i := range rl.saved {
			c := &resumingConn{SavedConn: &rl.saved[i]}
			rl.mu.Lock()
			c.rc = rl.newConn(c.Number)
			rl.mu.Unlock()
			conns = append(conns, c)
			for j := range c.Subs {
				subs = append(subs, &resumingSub{SavedSub: &c.Subs[j], owner: c})
			}
		}
		if len(rl.saved) > 0 {
			rs.master.handover.noteResumed(rl.node)
		}
		rl.saved = nil
	}
	slices.SortStableFunc(conns, func(a, b *resumingConn) int { return compareBools(a.Weak, b.Weak) })
	slices.SortStableFunc(subs, func(a, b *resumingSub) int {
		return cmp.Or(compareBools(a.weak(), b.weak()), cmp.Compare(a.Rank, b.Rank))
	})
	return conns, subs
}

func compareBools(a, b bool) int {
	return cmp.Compare(relaywire.FlagIf(a, uint64(1)), relaywire.FlagIf(b, uint64(1)))
}

// checkUnique returns an error if an earlier connection has the same ID or client id. One of the two
// has missed that the previous master closed it. Unless that is known to be c, both are closed.
func (c *resumingConn) checkUnique(owners map[[3]string]*resumingConn) (err error) {
	var bridgeUser string // as in clientKey
	if c.Login.Via != "" {
		bridgeUser = c.Login.Record + c.Login.Via
	}
	for _, key := range [][3]string{{"connection id", c.Login.ID}, {"client id", c.Login.ClientID, bridgeUser}} {
		switch other := owners[key]; {
		case key[1] == "":
		case other == nil:
			owners[key] = c
		default:
			if err = broker.Errorf(broker.KindInvalidClientID, "resume", "two connections have the %s %s", key[0], broker.Clip(key[1])); !c.Weak {
				other.err = cmp.Or(other.err, err)
			}
		}
	}
	return err
}

func (c *resumingConn) restore() error {
	if err := c.rc.open(c.Login, false); err != nil {
		return err
	}
	conn := c.rc.conn.Load()
	conn.departing.Store(c.Departing)
	conn.lastID.Store(c.LastDelivery)
	conn.lastSub.Store(c.LastSub)
	conn.room.Fill(c.Unwritten)
	for _, d := range c.Temps {
		if _, err := conn.createTemp(relaywire.TempRequest{Kind: d.Kind, Name: d.Name}); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(c.Temps, func(d message.Destination) bool { return conn.master.registry.lostBacklog(d, c.Uninformed) }) {
		c.rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeTempLost, Conn: c.Number})
	}
	for id, to := range c.Producers {
		conn.AddProducer(id, to)
	}
	return nil
}

func (s *resumingSub) restore() error {
	rc := s.owner.rc
	claims, err := relaywire.DecodeClaims(s.Claims)
	if err != nil {
		return err
	}
	spec := s.Spec.Spec
	if n := s.Spec.InitialPrefetch; n != nil {
		spec.Prefetch, spec.Pull = *n, *n == 0
	}
	spec.Retroactive, spec.Backfill, spec.Resumed = false, false, true
	rc.mu.Lock()
	line := rc.line(s.Line)
	rc.mu.Unlock()
	if line.conn.lostSource(&spec) {
		if s.weak() {
			return nil // a repeated request closes the consumer, and its messages no longer exist
		}
		if spec.IsDurable() {
			return broker.Errorf(broker.KindNotFound, "resume", "the durable subscription %s was deleted or replaced", broker.Clip(spec.DurableName))
		}
	}
	line.conn.resumesClosing = s.Weak && s.Spec.Pull // its successor may have the durable subscription already
	_, err = rc.subscribe(line, s.Number, spec)
	if line.conn.resumesClosing = false; err != nil {
		return err
	}
	rs := rc.subs[s.Number]
	rs.sub.SetPrefetch(s.Spec.Prefetch) // the closed gate has kept the initial credit unused
	if s.sub = rs.sub; s.Suspended > 0 {
		s.sub.room.Fill(s.Suspended)
		rs.suspend(s.Suspended)
	}
	if s.NoLocal != nil {
		s.sub.SetNoLocal(*s.NoLocal)
	}
	if l := s.sub.liveSource(); l != nil && (!s.sub.carriedOver || s.owner.Uninformed) {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: l.box.expectCredit})
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeBacklogLost, Conn: rc.number, Sub: s.Number})
	}
	s.claims = make([]adoption, len(claims))
	for i, c := range claims {
		s.claims[i] = adoption{Claim: c, by: s}
	}
	return nil
}

// lostSource reports whether the durable subscription or all queues of a consumer were deleted or
// replaced. Subscribe would undo that change, which may be newer than the edge's state.
func (c *localConn) lostSource(spec *broker.Spec) bool {
	all, err := spec.Destination.Split()
	if err != nil {
		return false // Subscribe reports the error
	}
	var want store.Subscription
	if spec.IsDurable() {
		if want, err = c.durableFor(spec, all); err != nil {
			return false
		}
	}
	reg, virtual := &c.master.registry, c.virtualTopics()
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if spec.IsDurable() {
		box := reg.subs[subscriber{want.Client, want.Name}]
		return box == nil || *box.durable != want
	}
	return !slices.ContainsFunc(all, func(d message.Destination) bool {
		if d.Kind.IsTemp() {
			return reg.temps[d] != nil
		}
		return d.Kind != message.Queue || virtual.watches(d) || reg.queues[d.Name] != nil
	})
}

// liveSource returns the source of a non-durable topic subscription, or nil.
func (s *subscription) liveSource() *source {
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return s.live
}

// closeIfFailed closes a connection that could not be resumed, at both ends.
func (c *resumingConn) closeIfFailed() {
	if c.err == nil {
		return
	}
	rc := c.rc
	if conn := rc.conn.Load(); conn != nil {
		conn.expectReconnect() // it may have taken over detached objects
		conn.Close()
	}
	rc.forget()
	rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeNotResumed, Conn: rc.number, Err: relaywire.ToError(c.err)})
}

// restoreWill registers the will of a connection whose other state is restored. A connection that
// cannot be resumed thus closes without a will.
func (c *resumingConn) restoreWill() {
	var w *broker.Will
	if c.err == nil {
		w, c.err = relaywire.FromWill(c.Will)
	}
	if c.err != nil || w == nil {
		return
	}
	conn := c.rc.conn.Load()
	ws := &conn.master.wills
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !conn.will.closed {
		ws.add(conn.Info().ClientID, conn, conn.Principal.Load(), *w)
	}
}
