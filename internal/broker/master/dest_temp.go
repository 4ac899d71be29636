package master

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// maxTemps limits the temporary destinations of one connection.
const maxTemps = 10000

func (c *localConn) countTemps() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.temps)
}

// maxTempPath limits the bytes of a mirror's path, which no limit counts. A longer path is announced as its last hop.
const maxTempPath = 1024

func (c *localConn) TempDestination(kind message.Kind, name string) (message.Destination, error) {
	return c.createTemp(relaywire.TempRequest{Kind: kind, Name: name})
}

func (c *localConn) MirrorTemp(d message.Destination, via string, owner int64) error {
	_, err := c.createTemp(relaywire.TempRequest{Kind: d.Kind, Name: d.Name, Via: via, Owner: owner})
	return err
}

// A tempOrigin is what a bridge states about the original of a mirror; see ConnTemp.MirrorTemp. It is zero for a client.
type tempOrigin struct {
	via   string
	owner int64
}

func (c *localConn) createTemp(want relaywire.TempRequest) (message.Destination, error) {
	var origin tempOrigin
	if c.Info().Via != "" {
		origin = tempOrigin{via: want.Via, owner: want.Owner}
	}
	if len(origin.via) > maxTempPath {
		origin.via = ""
	}
	d, err := c.registerTemp(want.Kind, want.Name, origin)
	if c.awaitsMirror(d, err) && timing.Sleep(c.Ctx, mirrorPause) == nil {
		if d, err = c.registerTemp(want.Kind, want.Name, origin); c.awaitsMirror(d, err) {
			if c.master.host.ShouldLog("mirror") {
				c.master.cfg.Logger.Warn("A client must reconnect: its previous broker still has its temporary destination", "destination", broker.Clip(d.String()), "remote", c.Info().Remote)
			}
			return d, broker.Errorf(broker.KindUnknown, "reconnect", "%s still exists at the client's previous broker", d)
		}
	}
	if err == nil {
		c.master.advisor.awaitDispatch(c.Ctx, Event{Kind: DestinationAdded, Destination: d})
	}
	return d, err
}

const (
	mirrorPause   = time.Second      // lets the deletion of a mirror arrive, and slows the client's attempts
	maxMirrorWait = 90 * time.Second // outlasts the time for which a broker keeps the destination of an absent client
)

// awaitsMirror reports whether err refuses a failover client its temporary destination, because a bridge still mirrors
// it. The client would ignore that error and receive no reply. It must not replace the mirror, since anyone can claim a
// name. The previous broker may never delete the original, so a mirror keeps the client away for a limited time.
func (c *localConn) awaitsMirror(d message.Destination, err error) bool {
	if broker.KindOf(err) != broker.KindInUse || !c.Info().Resumes || c.Info().Via != "" {
		return false
	}
	reg, now := &c.master.registry, time.Now()
	reg.mu.Lock()
	defer reg.mu.Unlock()
	x := reg.temps[d]
	if x == nil {
		return true // the mirror has just ended, or is parked for a limited time
	}
	if tempOwner(x).Info().Via == "" {
		return false
	}
	o := ownershipOf(x)
	if o.firstRefusal.IsZero() { // the client stops at its first refusal, so the time starts for all its destinations
		client := d.Name[:strings.LastIndex(d.Name, ":")+1]
		for other, y := range reg.temps {
			if other == d || client != "" && strings.HasPrefix(other.Name, client) {
				ownershipOf(y).firstRefusal = cmp.Or(ownershipOf(y).firstRefusal, now)
			}
		}
	}
	return now.Sub(o.firstRefusal) < maxMirrorWait
}

func (c *localConn) registerTemp(kind message.Kind, name string, origin tempOrigin) (message.Destination, error) {
	const op = "create temporary destination"
	if err := c.usable(op); err != nil {
		return message.Destination{}, err
	}
	if !kind.IsTemp() {
		return message.Destination{}, broker.Errorf(broker.KindInvalidArgument, op, "%v is not a kind of temporary destination", kind)
	}
	if err := c.mayOwnTemp(message.Destination{Kind: kind, Name: name}, false); err != nil {
		return message.Destination{}, err
	}
	if name == "" {
		name = c.master.name("ID:")
	} else if err := c.auth().mayNameTemp(name); err != nil {
		return message.Destination{}, err
	}
	d := message.Destination{Kind: kind, Name: name}
	if err := broker.CheckName(op, d); err != nil {
		return d, err
	}
	c.master.registry.countCreators()
	reg := &c.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	c.displaceMirrorLocked(d)
	if x := reg.temps[d]; x != nil {
		if !c.is(tempOwner(x)) {
			if err := c.takeOverTempLocked(op, d, origin, x); err != nil {
				return d, err
			}
		}
		if old := ownershipOf(x).origin.Load(); old != nil && *old != origin { // the client of a mirror has moved to another broker
			c.announceTempLocked(d, origin, x)
		}
		return d, nil
	}
	if n := c.countTemps(); n >= maxTemps {
		return d, broker.Errorf(broker.KindResourceLimit, op, "cannot create %s: the limit is %d temporary destinations per connection, and this connection has %d", d, maxTemps, n)
	}
	if from := c.parkedByLocked(d); from != nil {
		return d, c.unparkLocked(op, d, origin, from)
	}
	if c.auth().mayBridge() != nil && c.master.detached.parkedLocked(d) != nil {
		return d, broker.Errorf(broker.KindInUse, op, "%s belongs to a bridge that is disconnected", d)
	}
	taken, err := c.master.registry.chargeDestination(op, d, c.creator())
	if err != nil {
		return d, err
	}
	if !own(c, &c.mu.temps, d) {
		reg.resources.release(&taken)
		return d, broker.ClosedError(op)
	}
	c.announceTempLocked(d, origin, c.master.temps.addLocked(d, c.main, taken))
	return d, nil
}

// announceTempLocked records the origin of a temporary destination that c has just acquired, and emits its advisory.
func (c *localConn) announceTempLocked(d message.Destination, origin tempOrigin, temp any) {
	ownershipOf(temp).origin.Store(&origin)
	c.master.observe(ownershipOf(temp).added(d))
}

// mayOwnTemp checks the permission to create a temporary destination. A client that has had it before a disconnect,
// or at the previous master, keeps it while it may read it, as an open connection does.
func (c *localConn) mayOwnTemp(d message.Destination, had bool) error {
	err := c.auth().may(access.Create, d)
	if err == nil || c.auth().may(access.Read, d) != nil {
		return err
	}
	c.master.registry.mu.RLock()
	defer c.master.registry.mu.RUnlock()
	if detached := c.master.detached.of(c); detached != nil && !had {
		_, had = detached.temps[d]
	}
	if had {
		return nil
	}
	return err
}

// tempDestinations adds and removes the temporary destinations, which the registry lists. During
// Config.TempGrace, it also reserves those that clients had at the previous master.
type tempDestinations struct{ master *master }

// addLocked registers a temporary destination, and returns its *mailbox or *topic.
func (ts *tempDestinations) addLocked(d message.Destination, owner *localConn, taken charge) any {
	ms := ts.master
	if d.Kind == message.TempTopic {
		t := ms.registry.newTopic(d)
		t.owner, t.charge = ownedBy(owner), taken
		ms.registry.temps[d] = t
		return t
	}
	b := ms.registry.newMailbox(d, 0, nil)
	b.owner, b.charge = ownedBy(owner), taken
	ms.registry.temps[d] = b
	return b
}

// ownershipOf and tempOwner take the *mailbox or *topic of a temporary destination.
func ownershipOf(x any) *ownership {
	if t, ok := x.(*topic); ok {
		return t.owner
	}
	return x.(*mailbox).owner
}

// chargeOf returns what a temporary destination counts toward the limits.
func chargeOf(x any) *charge {
	if t, ok := x.(*topic); ok {
		return &t.charge
	}
	return &x.(*mailbox).charge
}

func tempOwner(x any) *localConn { return ownershipOf(x).conn.Load() }

func (c *localConn) DeleteTemp(d message.Destination) error {
	const op = "delete temporary destination"
	if c.deleteDetachedTemp(d) {
		return nil
	}
	if n := c.master.temps.consumersOf(d); n > 0 {
		return broker.Errorf(broker.KindInUse, op, "%s has %d consumers", d, n)
	}
	c.mu.Lock()
	_, owned := c.mu.temps[d]
	delete(c.mu.temps, d)
	c.mu.Unlock()
	if !owned && !c.master.registry.hasOwner(d) {
		return nil
	}
	if !owned {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	c.master.temps.delete(d)
	return nil
}

// consumersOf returns how many consumers a temporary destination has.
func (ts *tempDestinations) consumersOf(d message.Destination) int64 {
	ms := ts.master
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	switch x := ms.registry.temps[d].(type) {
	case *mailbox:
		return x.stats.consumers.Load()
	case *topic:
		return x.stats.consumers.Load()
	}
	return 0
}

func (ts *tempDestinations) delete(d message.Destination) {
	ms := ts.master
	inGrace := ts.inGrace()
	ms.registry.mu.Lock()
	ms.detached.noteDeletedLocked(d, inGrace)
	x := ms.registry.temps[d]
	delete(ms.registry.temps, d)
	ms.registry.mu.Unlock()
	ts.release(d, x, ledger.TemporaryDeleted)
}

// release releases the *mailbox or *topic of a temporary destination that has left the registry.
func (ts *tempDestinations) release(d message.Destination, x any, reason ledger.Reason) {
	ms := ts.master
	switch x := x.(type) {
	case *mailbox:
		ms.registry.resources.release(&x.charge)
		x.end(reason)
	case *topic:
		ms.registry.resources.release(&x.charge)
	}
	ms.observe(Event{Kind: DestinationRemoved, Destination: d})
}

func (c *localConn) CheckTemp(d message.Destination) error {
	if !d.Kind.IsTemp() || d.Composite() {
		return nil
	}
	c.master.temps.reserve(d)
	reg := &c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if reg.temps[d] == nil {
		return broker.Errorf(broker.KindInvalidDestination, "produce", "%s does not exist", d)
	}
	return nil
}

func (c *localConn) ForceDeleteTemp(d message.Destination) error {
	c.mu.Lock()
	_, owned := c.mu.temps[d]
	delete(c.mu.temps, d)
	c.mu.Unlock()
	if !owned {
		if c.Info().Via != "" && d.Kind.IsTemp() { // a bridge deletes an unused name to wait for all earlier advisories
			c.master.advisor.awaitDispatch(c.Ctx, Event{Kind: DestinationRemoved, Destination: d})
		}
		return c.DeleteTemp(d) // DeleteTemp returns the appropriate error
	}
	c.master.temps.delete(d)
	return nil
}

// unknownOwner is the connection id of the detached client that holds the reserved temporary
// destinations; see tempDestinations.reserve. No connection has this id.
const unknownOwner = ""

// An ownership names the connection that owns a temporary destination. The owner changes, under the
// registry's lock, when the destination is detached or taken over.
type ownership struct {
	conn         atomic.Pointer[localConn]
	carriedOver  atomic.Bool                // the destination was detached or handed over with all its messages
	persistent   atomic.Bool                // a persistent message was routed to the queue
	origin       atomic.Pointer[tempOrigin] // nil if it was never announced
	firstRefusal time.Time                  // when its returning client was first refused; guarded by the registry's lock
}

// added returns the event for the creation of the destination d.
func (o *ownership) added(d message.Destination) Event {
	e := Event{Kind: DestinationAdded, Destination: d, Conn: o.conn.Load()}
	if origin := o.origin.Load(); origin != nil {
		e.origin = *origin
	}
	if e.Conn.Info().Via == "" {
		e.origin.owner = e.Conn.auth().ownerKey()
	}
	return e
}

func ownedBy(c *localConn) *ownership {
	o := new(ownership)
	o.conn.Store(c)
	return o
}

// ID returns the id of the owner's connection.
func (o *ownership) ID() string { return o.conn.Load().ID() }

// is reports whether the connection c is the owner.
func (o *ownership) is(c *localConn) bool { return c.is(o.conn.Load()) }

// endTempWithConn deletes, detaches or parks a temporary destination whose connection is closing.
func (c *localConn) endTempWithConn(d message.Destination) {
	switch {
	case c.returns() && c.detachTemp(d):
	case c.Info().Via != "" && c.parkMirror(d):
	default:
		if box, _ := c.master.registry.find(d); box != nil && c.endsForTransfer() {
			box.endAtTransfer()
		}
		c.master.temps.delete(d)
	}
}

// parkMirror keeps the messages of a temporary queue whose bridge has stopped. They are for the next bridge of the same user, or for the requester
// if it fails over to this broker. The name also becomes free for the users that pass mayBridge. parkMirror reports whether it kept them.
func (c *localConn) parkMirror(dest message.Destination) bool {
	inGrace, reg := c.master.temps.inGrace(), &c.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	box, ok := reg.temps[dest].(*mailbox)
	if !ok {
		return false
	}
	ds := &c.master.detached
	d := ds.clientLocked(detachedKey{id: c.Info().ID}, c.Info(), c.Principal.Load())
	if d == nil || d.parked[dest] != nil {
		return false
	}
	ds.noteDeletedLocked(dest, inGrace)
	ds.parkLocked(d, box)
	return true
}

// parkLocked takes a temporary queue out of the registry, and announces its deletion.
func (ds *detached) parkLocked(d *detachedClient, box *mailbox) {
	delete(ds.master.registry.temps, box.dest)
	delete(d.temps, box.dest)
	if earlier := d.parked[box.dest]; earlier != nil {
		ds.master.temps.endUnclaimed(earlier)
	}
	box.owner.conn.Store(d.conn)
	d.parked[box.dest] = box
	ds.master.observe(Event{Kind: DestinationRemoved, Destination: box.dest})
}

// displaceMirrorLocked frees the name of a detached mirror for a user who passes mayBridge, but must not get its messages.
func (c *localConn) displaceMirrorLocked(dest message.Destination) {
	ms := c.master
	temp := ms.registry.temps[dest]
	if temp == nil {
		return
	}
	d := tempOwner(temp).standsFor
	if d == nil || d.conn.Info().Via == "" {
		return
	}
	if c.auth().mayUnpark(ownershipOf(temp)) || c.auth().mayBridge() != nil {
		return
	}
	if box, ok := temp.(*mailbox); ok {
		ms.detached.parkLocked(d, box)
		return
	}
	delete(ms.registry.temps, dest)
	delete(d.temps, dest)
	ms.temps.release(dest, temp, ledger.NotResumed)
}

// parkedLocked returns a parked queue of any bridge, or nil.
func (ds *detached) parkedLocked(dest message.Destination) *mailbox {
	for _, d := range ds.clients {
		if box := d.parked[dest]; box != nil {
			return box
		}
	}
	return nil
}

// parkedByLocked returns the detached client whose parked queue c may continue, or nil.
func (c *localConn) parkedByLocked(dest message.Destination) *detachedClient {
	for _, d := range c.master.detached.clients {
		if box := d.parked[dest]; box != nil && c.auth().mayUnpark(box.owner) {
			return d
		}
	}
	return nil
}

// unparkLocked registers a parked queue again, with c as its owner.
func (c *localConn) unparkLocked(op string, dest message.Destination, origin tempOrigin, from *detachedClient) error {
	box := from.parked[dest]
	if err := c.acquireTempLocked(op, dest, box); err != nil {
		return err
	}
	delete(from.parked, dest)
	c.master.registry.temps[dest] = box
	c.announceTempLocked(dest, origin, box)
	return nil
}

// acquireTempLocked makes c the owner of a detached or parked destination. The limits apply again to that of a lost client.
func (c *localConn) acquireTempLocked(op string, dest message.Destination, temp any) (err error) {
	reg, held := &c.master.registry, chargeOf(temp)
	var taken charge
	if *held == (charge{}) {
		if taken, err = reg.chargeDestination(op, dest, c.creator()); err != nil {
			return err
		}
	}
	if !own(c, &c.mu.temps, dest) {
		reg.resources.release(&taken)
		return broker.ClosedError(op)
	}
	*held = cmp.Or(*held, taken)
	ownershipOf(temp).conn.Store(c.main)
	return nil
}

// detachTemp passes a temporary destination to the connection's detached client, and reports
// whether it did.
func (c *localConn) detachTemp(dest message.Destination) bool {
	reg := &c.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	d, temp := c.master.detached.successorLocked(c), reg.temps[dest]
	if d == nil || temp == nil {
		return false
	}
	ownershipOf(temp).conn.Store(d.conn)
	ownershipOf(temp).carriedOver.Store(true)
	d.temps[dest] = struct{}{}
	if box, ok := temp.(*mailbox); ok {
		d.leftBytes += box.stats.volatileBytes.Load()
	}
	if d.lost {
		reg.resources.release(chargeOf(temp))
	}
	return true
}

// takeOverTempLocked makes c the owner of an existing temporary destination. The destination must be reserved, detached
// from an earlier connection of the same client, or a detached mirror that c may continue.
func (c *localConn) takeOverTempLocked(op string, dest message.Destination, origin tempOrigin, temp any) error {
	d := tempOwner(temp).standsFor
	if d == nil || !c.mayTakeOverTemp(d, temp) || c.countTemps() >= maxTemps {
		return broker.Errorf(broker.KindInUse, op, "%s belongs to another connection", dest)
	}
	if err := c.acquireTempLocked(op, dest, temp); err != nil {
		return err
	}
	delete(d.temps, dest)
	if d.conn.Info().ID == unknownOwner {
		c.announceTempLocked(dest, origin, temp)
	}
	return nil
}

func (c *localConn) mayTakeOverTemp(from *detachedClient, temp any) bool {
	if from.conn.Info().Via != "" {
		return c.auth().mayUnpark(ownershipOf(temp))
	}
	return from.conn.Info().ID == unknownOwner || from == c.master.detached.of(c)
}

// deleteDetachedTemp deletes a temporary destination if it is detached from an earlier connection of
// the same client, and reports whether it did. Detached subscriptions do not prevent the deletion.
func (c *localConn) deleteDetachedTemp(dest message.Destination) (owned bool) {
	reg := &c.master.registry
	reg.mu.Lock()
	if d := c.master.detached.of(c); d != nil {
		_, owned = d.temps[dest]
		delete(d.temps, dest)
	}
	reg.mu.Unlock()
	if owned {
		c.master.temps.delete(dest)
	}
	return owned
}

// reserve creates an unknown temporary destination without an owner, during Config.TempGrace
// after Start. Replies are then accepted at once, although their requester has not reconnected yet.
// The first connection that creates the destination gets it with its messages. Otherwise it is
// deleted when the grace period ends. If a limit is reached, the destination stays unknown.
func (ts *tempDestinations) reserve(dest message.Destination) {
	ms := ts.master
	if !ts.inGrace() || ts.generated(dest.Name) || broker.CheckName("", dest) != nil {
		return
	}
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if _, deleted := ms.detached.deleted[dest]; deleted || reg.temps[dest] != nil {
		return
	}
	d := ms.detached.clientLocked(detachedKey{id: unknownOwner}, &broker.ConnInfo{ID: unknownOwner}, nil)
	d.until = ms.began.Add(ms.cfg.TempGrace)
	if len(d.temps) >= maxTemps {
		return
	}
	if taken, err := ms.registry.chargeDestination("send", dest, creator{limited: true}); err == nil {
		d.temps[dest] = struct{}{}
		ts.addLocked(dest, d.conn, taken)
	}
}

// inGrace reports whether clients may still create the temporary destinations of an earlier
// master again. The first master of a cluster has no such period.
func (ts *tempDestinations) inGrace() bool {
	ms := ts.master
	return ms.edgeGate.openFor(time.Now()) < ms.cfg.TempGrace && ms.cfg.Store.PreviousTermIndex() != 0
}

// noteDeletedLocked records that this master has deleted a temporary destination, so that
// tempDestinations.reserve does not create it again.
func (ds *detached) noteDeletedLocked(dest message.Destination, inGrace bool) {
	switch {
	case !inGrace:
		ds.deleted = nil
	case ds.deleted == nil:
		ds.deleted = map[message.Destination]struct{}{dest: {}}
	case len(ds.deleted) < maxTemps:
		ds.deleted[dest] = struct{}{}
	}
}

// generated reports whether a master has generated the name of a temporary destination. No client
// creates such a destination again. OpenWire clients generate similar names, but theirs contain
// further colons.
func (ts *tempDestinations) generated(name string) bool {
	rest, ours := strings.CutPrefix(name, "ID:"+ts.master.cfg.Name+"-")
	return ours && !strings.Contains(rest, ":")
}

// hasOwner reports whether a temporary destination exists and is not merely reserved.
func (reg *registry) hasOwner(d message.Destination) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	temp := reg.temps[d]
	return temp != nil && tempOwner(temp).Info().ID != unknownOwner
}

// lostBacklog reports whether a destination that a connection has resumed is a temporary queue that
// may lack messages of an earlier master. uninformed is relaywire.SavedConn.Uninformed.
func (reg *registry) lostBacklog(d message.Destination, uninformed bool) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	box, ok := reg.temps[d].(*mailbox)
	return ok && (uninformed || !box.owner.carriedOver.Load())
}
