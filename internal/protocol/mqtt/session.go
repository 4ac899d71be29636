package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// A storedSession is the state that the broker has for a client id.
type storedSession struct {
	session.Session
	notes []string
	subs  []*subscription // not started; those that own a range of packet identifiers come first
}

// exists reports whether there is a session. An imported session has subscriptions, but no notes. A blocked QoS 2
// message can leave its note after the end of its session.
func (s *storedSession) exists() bool { return len(s.notes)+len(s.subs) > len(s.Received) }

// loadSession reads the client's session, after the changes of its earlier connections.
func (c *connection) loadSession() (*storedSession, error) {
	notes, err := c.bc.Notes(c.clientID)
	if err != nil {
		return nil, err
	}
	if len(notes) > 1 {
		c.bc.SortNotes(c.clientID, notes)
	}
	old := &storedSession{Session: session.Parse(notes), notes: notes, subs: c.durableSubscriptions()}
	if c.strategy.virtual {
		old.subs = append(old.subs, c.withStoredFilters(c.queueSubscriptions(), &old.Session)...)
	}
	wanted := map[string]session.Subscription{}
	found := map[string]bool{}
	for _, s := range old.subs {
		if s.extra = found[s.filter] || strings.HasPrefix(s.filter, sharePrefix) || c.strategy.bypasses(s); s.extra {
			s.filter += splitSuffix
			for found[s.filter] {
				s.filter += splitSuffix
			}
		}
		s.currentQoS, s.exists, found[s.filter] = s.qos, true, true
		wanted[strings.TrimRight(s.filter, splitSuffix)] = session.Subscription{QoS: s.qos, NoLocal: s.noLocal}
	}
	maps.Copy(wanted, old.Subscriptions)
	for _, filter := range slices.Sorted(maps.Keys(wanted)) {
		if v := wanted[filter]; !found[filter] && !strings.HasSuffix(filter, splitSuffix) {
			s := c.newSubscription(filter, v.QoS, true)
			s.noLocal, old.subs = v.NoLocal, append(old.subs, s)
		}
	}
	for _, s := range old.subs {
		if v, ok := old.Subscriptions[s.filter]; ok {
			s.restore(v)
		} else if v, ok := old.Subscriptions[strings.TrimRight(s.filter, splitSuffix)]; ok && !v.Member {
			s.currentQoS, s.former, s.id, s.asPublished = v.QoS, slices.Clone(v.Former), v.ID, v.AsPublished
			s.setNoLocal(v.NoLocal)
			if s.extra { // it has no note for a range of its own, and may have sent messages with this one
				s.firstID = v.FirstID
			}
		}
	}
	slices.SortStableFunc(old.subs, func(a, b *subscription) int { return cmp.Compare(b.firstID, a.firstID) })
	return old, nil
}

// withStoredFilters corrects the filters of queues whose names the broker's path separator has converted. The name
// of such a queue spells another filter, which would become a second subscription.
func (c *connection) withStoredFilters(queues []*subscription, stored *session.Session) []*subscription {
	named := map[string]bool{}
	for _, s := range queues {
		named[s.filter] = true
	}
	byQoS := func(a, b string) int { // a filter with QoS 0 has a queue only if it had another QoS
		x, y := stored.Subscriptions[a], stored.Subscriptions[b]
		return cmp.Or(cmp.Compare(y.QoS, x.QoS), cmp.Compare(len(y.Former), len(x.Former)), cmp.Compare(a, b))
	}
	spellings := map[string][]string{}
	for _, filter := range slices.SortedFunc(maps.Keys(stored.Subscriptions), byQoS) {
		name := virtualTopicPrefix + brokerName(filter)
		if !named[filter] {
			name = c.dotted(name)
		}
		spellings[name] = append(spellings[name], filter)
	}
	for _, s := range queues {
		if all := spellings[virtualTopicPrefix+brokerName(s.filter)]; all != nil { // spellings with different QoS have a queue each
			s.filter = all[max(slices.IndexFunc(all, func(f string) bool { return stored.Subscriptions[f].QoS == s.qos }), 0)]
		}
	}
	return queues
}

// maxChangeOps is the store's limit on the operations of one log entry. A target takes up to three, and a new note two.
const maxChangeOps = 100_000

// commit logs a change as one entry, and waits for it. If refused is not nil, it has an error or nil for
// each target, and nothing has changed. ends means that the change ends the session.
func (c *connection) commit(change session.Change, ends bool) (refused []error, err error) {
	if change.Empty() {
		return nil, nil
	}
	ops := 3*len(change.Targets) + 2*len(change.Add) + len(change.Remove)
	if ends && (ops > maxChangeOps || c.opt.endInSteps) {
		return c.endInSteps(change)
	}
	result := make(chan []error, 1)
	err = c.awaitResult(func(done func(error)) {
		c.bc.ChangeSession(change, func(refused []error, err error) { result <- refused; done(err) })
	})
	if err != nil {
		return nil, err
	}
	return <-result, nil
}

// An edit is the part of a change that concerns one subscription.
type edit struct {
	session.Change
	refusal error
	rejoins bool // a stored session returns to a shared subscription
}

// errCannotRejoin refuses a session whose shared subscription is in use with another strategy. MQTT cannot report the
// failure of one resumed subscription, so a connected client would miss its messages without notice.
var errCannotRejoin = errors.New("cannot resume the session")

// commitEdits logs all edits that are not refused as one entry.
func (c *connection) commitEdits(edits []*edit) error {
	for {
		var all session.Change
		var owners []*edit
		for _, e := range edits {
			if e.refusal == nil {
				all.Add, all.Remove = append(all.Add, e.Add...), append(all.Remove, e.Remove...)
				for _, t := range e.Targets {
					all.Targets, owners = append(all.Targets, t), append(owners, e)
				}
			}
		}
		refused, err := c.commit(all, false)
		if refused == nil {
			return err
		}
		for i, e := range owners {
			if e.refusal = cmp.Or(e.refusal, refused[i]); e.rejoins && broker.KindOf(e.refusal) == broker.KindInUse {
				return fmt.Errorf("%w: %w", errCannotRejoin, e.refusal)
			}
		}
	}
}

// openSession resumes or replaces the stored session, and sends CONNACK.
func (c *connection) openSession(p *wire.Connect, old *storedSession) (err error) {
	resumes := !c.cleanStart && old.exists()
	// A migration moves only the durable subscriptions of a session, and no notes. The client must subscribe to the others again.
	ack := &wire.Connack{Present: resumes && len(old.notes) > 0}
	var next session.Session
	if resumes {
		next = old.Session
	}
	if old.Owner != "" && old.Owner != c.bc.OwnerNote() && !c.bc.OwnsSession(old.notes) {
		next.Received = nil // the messages of another user must not make this user's look like duplicates
	}
	if c.persistent = c.persistent || resumes; c.persistent {
		next.Owner, next.Expires, next.Expiry, next.Left = c.bc.OwnerNote(), true, c.expiry, nil
	}
	if resumes {
		err = c.continueSession(old, next)
	} else {
		err = c.replaceSession(old, next)
	}
	if errors.Is(err, errCannotRejoin) {
		c.opt.Logger.Warn("Cannot resume a subscription of an MQTT session", "client", c.clientID, "error", err)
		c.bc.RevokeWill()
		return c.refuseSession(err)
	} else if err != nil {
		return err
	}
	if c.version >= wire.V5 {
		ack.Properties = c.connackProperties(p)
	}
	c.mu.Lock()
	c.mu.connackQueued = true
	c.add(item{packet: ack})
	if resumes {
		c.mu.window.lastID = uint16(rand.IntN(maxSequentialID)) // the client may still hold earlier messages under the lowest identifiers
		c.received = next.Received
		c.resumeExchanges(&old.Session)
	}
	resendsRetained := len(c.mu.window.retained) > 0
	c.mu.runningStarts = resendsRetained // runStarts must wait for all starts, because it releases the identifiers that none has resent
	c.mu.Unlock()
	if !resumes {
		return nil
	}
	if !c.strategy.virtual {
		if queues := c.queueSubscriptions(); queues != nil {
			c.opt.Logger.Warn("Ignoring the queues of an MQTT session: use a connector with virtual topics, or delete them", "client", c.clientID, "queue", queues[0].from.Name, "queues", len(queues))
		}
	}
	var forbidden []*subscription
	for _, s := range old.subs {
		if err := c.resume(s); isFailover(err) {
			return err
		} else if err != nil {
			c.opt.Logger.Warn("Cannot resume a subscription of an MQTT session", "client", c.clientID, "filter", s.filter, "error", err)
			if !c.mayRead(s) {
				forbidden = append(forbidden, s)
			}
		}
	}
	if resendsRetained {
		c.Work.Go(c.runStarts)
	}
	if forbidden != nil {
		c.Work.Go(func() { c.awaitPermission(forbidden) })
	}
	return c.findRemoved(old.subs)
}

// permissionCheck is the time between two checks of the subscriptions that a session could not resume.
const permissionCheck = 10 * time.Second

// awaitPermission disconnects the client when its user may read one of the subscriptions again. The next connection resumes it.
func (c *connection) awaitPermission(forbidden []*subscription) {
	tick := time.NewTicker(permissionCheck)
	defer tick.Stop()
	for len(forbidden) > 0 {
		select {
		case <-tick.C:
		case <-c.Over:
			return
		}
		forbidden = slices.DeleteFunc(forbidden, func(s *subscription) bool { return c.subscription(s.filter) != s || s.hasConsumer() })
		if slices.ContainsFunc(forbidden, c.mayRead) {
			c.Depart(errors.New("the user may read a subscription of the session again"))
			return
		}
	}
}

func (c *connection) mayRead(s *subscription) bool {
	return c.bc.MayRead(s.from, s.durable != "") == nil
}

// continueSession stores next with the subscriptions of old. The same entry creates the targets that an
// operator has deleted, and removes the notes that have no meaning.
func (c *connection) continueSession(old *storedSession, next session.Session) error {
	next.Subscriptions = map[string]session.Subscription{}
	notes := new(edit)
	edits := []*edit{notes}
	old.subs = slices.DeleteFunc(old.subs, func(s *subscription) bool {
		ending := old.Subscriptions[s.filter].Ending
		if ending {
			edits = append(edits, &edit{Change: c.deletionOf(s)})
		}
		return ending
	})
	for _, s := range old.subs {
		c.register(s)
		c.reserveRange(s)
		if v := c.valueOf(s); !s.extra {
			s.notes, v.OwesRetained = v.Notes(s.filter), s.pendingRetained.stored
			next.Subscriptions[s.filter] = v
		}
		if !s.exists && !s.live() {
			edits = append(edits, &edit{Targets: []session.Target{c.targetOf(s, session.Resume)}, rejoins: s.group != ""})
		}
	}
	notes.Rewrite(old.notes, next.Notes())
	return c.commitEdits(edits)
}

// replaceSession deletes old with its pending messages, and stores next, which may be no session.
// A subscription that cannot be deleted stays, with the owner of the session.
func (c *connection) replaceSession(old *storedSession, next session.Session) error {
	var targets []session.Target
	subs := slices.DeleteFunc(slices.Clone(old.subs), func(s *subscription) bool { return !s.exists && s.group == "" })
	for _, s := range subs {
		targets = append(targets, c.targetOf(s, session.Delete))
	}
	for {
		change := session.Change{Targets: targets}
		change.Rewrite(old.notes, next.Notes())
		refused, err := c.commit(change, old.exists())
		if refused == nil {
			return err
		}
		for i, err := range refused {
			if err == nil {
				continue
			}
			targets[i].Action, next.Owner = session.Leave, cmp.Or(next.Owner, old.Owner)
			if broker.KindOf(err) == broker.KindSecurity {
				if stored := old.Subscriptions[subs[i].filter]; stored.Member { // only this note leads to a shared subscription
					if next.Subscriptions == nil {
						next.Subscriptions = map[string]session.Subscription{}
					}
					next.Subscriptions[subs[i].filter] = stored
				}
				c.opt.Logger.Warn("Keeping a subscription of an ended MQTT session: the user lacks the permission to delete it", "client", c.clientID, "from", targets[i].From.String(), "error", err)
			} else if !next.Expires {
				next.Owner, next.Left = cmp.Or(c.bc.OwnerNote(), next.Owner), new(session.Departure) // expired, so the sweeper tries again as this user
			}
		}
	}
}

// detachSession detaches the client from its session. A session with an expiry interval of 0 is deleted,
// and any other MQTT 5 session starts to expire [MQTT-3.1.2.11.2]. Only the first call has an effect.
// After an error, the session is left to the sweeper or to the client's next connection.
func (c *connection) detachSession() {
	c.detachOnce.Do(func() {
		close(c.detached)
		c.mu.Lock()
		expiry := c.expiry
		c.mu.Unlock()
		c.stopShared()
		var err error
		if expiry == 0 {
			err = c.endSession()
		} else if c.version >= wire.V5 {
			_, err = c.commit(session.Change{Add: []string{session.Departure{At: c.opt.Now().UnixMilli(), Expiry: expiry}.Note()}}, false)
		}
		if err != nil {
			c.opt.Logger.Debug("Cannot store the end of an MQTT connection", "client", c.clientID, "error", err)
		}
	})
}

// stopShared stops the consumers of shared subscriptions if the client has gone. A blocked PUBLISH keeps the
// connection, which must not hold the messages of other members.
func (c *connection) stopShared() {
	select {
	case <-c.detached:
	default:
		return
	}
	c.mu.Lock()
	shared := slices.DeleteFunc(slices.Collect(maps.Values(c.mu.subs)), func(s *subscription) bool { return s.group == "" })
	c.mu.Unlock()
	for _, s := range shared {
		c.stop(s)
	}
}

// endSession deletes the session of a connected client.
func (c *connection) endSession() error {
	c.changing <- struct{}{}
	defer func() { <-c.changing }()
	c.sessionEnded.Store(true)
	c.mu.Lock()
	subs := slices.DeleteFunc(slices.Collect(maps.Values(c.mu.subs)), (*subscription).live)
	c.mu.Unlock()
	slices.SortFunc(subs, func(a, b *subscription) int { return strings.Compare(a.filter, b.filter) })
	for _, s := range subs {
		c.stop(s)
	}
	old := &storedSession{subs: subs}
	if c.persistent {
		var err error
		if old, err = c.loadSession(); err != nil {
			return err
		}
	}
	return c.replaceSession(old, session.Session{})
}

// stored reports whether the log has the session.
func (c *connection) stored() bool { return c.persistent && !c.sessionEnded.Load() }

// changeSubscriptions runs a SUBSCRIBE or UNSUBSCRIBE, unless the reader has ended the session.
func (c *connection) changeSubscriptions(handle func() error) error {
	c.changing <- struct{}{}
	defer func() { <-c.changing }()
	if c.sessionEnded.Load() {
		return nil
	}
	defer c.stopShared() // a SUBSCRIBE can outlive its client
	return handle()
}
