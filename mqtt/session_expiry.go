package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// An MQTT 5 session lasts for its Session Expiry Interval. Persistent sessions of earlier MQTT
// versions never expire. The interval is stored when a client connects, and with MQTT 5 also when
// it disconnects. The next master therefore finds every session and its expiry time, whichever node
// saw the disconnection. Sessions must not end early, because a client that finds no session
// discards its unacknowledged messages [MQTT-3.2.2-5].

// Prefixes of the session notes that determine expiry.
const (
	disconnectedNote = "left " // followed by the disconnection time and the expiry interval in seconds
	lifetimeNote     = "for "  // followed by the expiry interval in seconds
)

const (
	defaultSweepPeriod = time.Minute // time between two scans for expired sessions
	maxOfflineNotes    = 100_000     // limit on the notes of offline clients; applies separately to QoS 2 exchanges and to empty sessions
)

// A Keeper is a broker that stores sessions.
type Keeper interface {
	Broker
	// Noted returns the session notes that begin with prefix, by client ID.
	Noted(prefix string) map[string][]string
	// HasClient reports whether a client is connected.
	HasClient(id string) bool
	// Came returns the clients that have connected since the last call, including those that have
	// disconnected again.
	Came() map[string]bool
}

// ExpireSessions periodically deletes the expired sessions of offline clients. It returns when ctx
// is done.
func ExpireSessions(ctx context.Context, b Keeper, o Options) {
	t := time.NewTicker(cmp.Or(o.SweepPeriod, defaultSweepPeriod))
	defer t.Stop()
	s := newSweeper(b, o)
	for {
		select {
		case <-t.C:
			s.sweep(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// A sweeper deletes expired sessions and limits the state kept for offline clients.
type sweeper struct {
	b            Keeper
	o            Options
	limit        int
	offlineSince map[string]int64 // when each client or shared subscription was first seen offline, in Unix milliseconds
	came         map[string]bool  // the clients that have connected since the latest sweep began
}

func newSweeper(b Keeper, o Options) *sweeper {
	return &sweeper{b: b, o: o.withDefaults(), limit: maxOfflineNotes, offlineSince: map[string]int64{}, came: map[string]bool{}}
}

// sweep deletes expired sessions, and limits the notes of the remaining offline sessions.
func (s *sweeper) sweep(ctx context.Context) {
	now, all, offline, reconnected := s.o.Now().UnixMilli(), s.b.Noted(""), map[string]int64{}, s.recentClients()
	s.came = map[string]bool{}
	for owner, notes := range all {
		if ctx.Err() != nil {
			return
		}
		if s.b.HasClient(owner) {
			continue
		}
		offlineSince, ok := s.offlineSince[owner]
		if !ok || reconnected[owner] {
			offlineSince = now
		}
		switch {
		case strings.HasPrefix(owner, sharePrefix):
			if !noPersistentMembers(notes) || now-offlineSince >= sharedGracePeriod.Milliseconds() && s.deleteShared(ctx, owner) {
				continue
			}
		case s.o.Abandoned > 0 && now >= offlineSince+s.o.Abandoned.Milliseconds():
			asClient(ctx, s.b, s.o, owner, asBroker, func(c *connection) {
				if !s.recentClients()[owner] { // the client may have connected during the sweep
					c.detachSession()
				}
			})
			continue
		case now >= s.expiryTime(offlineSince, notes):
			asClient(ctx, s.b, s.o, owner, asOwner, func(c *connection) {
				// Check again, because the client may have started a new session during the sweep.
				if notes, err := c.bc.Notes(owner); err == nil && now >= s.expiryTime(offlineSince, notes) {
					c.detachSession()
				}
			})
			continue
		}
		offline[owner] = offlineSince
	}
	s.offlineSince = offline
	s.evict(ctx, all, exchangeNotes, "Discarded unfinished QoS 2 exchanges of offline MQTT clients: messages may be duplicated if these clients reconnect")
	s.evict(ctx, all, emptySessionNotes, "Discarded offline MQTT sessions without subscriptions: these clients may not resend unacknowledged messages when they reconnect")
}

// recentClients updates and returns s.came. The broker reports each connection only once.
func (s *sweeper) recentClients() map[string]bool {
	maps.Copy(s.came, s.b.Came())
	return s.came
}

// expiryTime returns when the session of an offline client expires, in Unix milliseconds.
func (s *sweeper) expiryTime(since int64, notes []string) int64 {
	end, from := expiryOf(notes)
	if len(from) == 0 { // no disconnection time is stored, because the master failed while the client was connected
		if seconds, ok := lifetimeOf(notes); ok {
			end = since + seconds*1000
		}
	}
	return end
}

// lifetimeOf returns the session's expiry interval in seconds. An interrupted change of the
// interval leaves two notes, and the longer interval applies.
func lifetimeOf(notes []string) (longest int64, found bool) {
	for _, n := range notes {
		text, ok := strings.CutPrefix(n, lifetimeNote)
		if !ok {
			continue
		}
		if seconds, err := strconv.ParseInt(text, 10, 64); err == nil {
			longest, found = max(longest, seconds), true
		}
	}
	return longest, found
}

// exchangeNotes returns the notes of unfinished QoS 2 exchanges.
func exchangeNotes(notes []string) (all []string) {
	for _, n := range notes {
		if strings.HasPrefix(n, receivedNote) || strings.HasPrefix(n, sentNote) {
			all = append(all, n)
		}
	}
	return all
}

// emptySessionNotes returns notes if the session has only expiry and owner notes, and nil
// otherwise.
func emptySessionNotes(notes []string) []string {
	if slices.ContainsFunc(notes, func(n string) bool {
		return !strings.HasPrefix(n, lifetimeNote) && !strings.HasPrefix(n, disconnectedNote) && !broker.IsOwnerNote(n)
	}) {
		return nil
	}
	return notes
}

// noteWeight returns how much notes count toward maxOfflineNotes. Long client IDs count more, so
// that abandoned sessions cannot use up limits.SessionBytes.
func noteWeight(client string, notes []string) int { return len(notes) * (1 + len(client)/256) }

// evict enforces maxOfflineNotes for the session notes that the function kind selects. Above the
// limit, it deletes these notes for the clients that have been offline longest.
func (s *sweeper) evict(ctx context.Context, all map[string][]string, kind func(notes []string) []string, warning string) {
	n, clients := 0, []string(nil)
	for client := range s.offlineSince {
		if u := noteWeight(client, kind(all[client])); u > 0 {
			n += u
			clients = append(clients, client)
		}
	}
	if n <= s.limit {
		return
	}
	slices.SortFunc(clients, func(a, b string) int {
		return cmp.Or(cmp.Compare(s.offlineSince[a], s.offlineSince[b]), cmp.Compare(a, b))
	})
	forgotten, sessions := 0, 0
	for _, client := range clients {
		if n <= s.limit*9/10 {
			break
		}
		notes := kind(all[client])
		asClient(ctx, s.b, s.o, client, asOwner, func(c *connection) {
			// Check again, because an empty session may have subscribed during the sweep.
			if current, err := c.bc.Notes(client); err != nil || len(kind(current)) == 0 {
				return
			}
			c.wait(func(done func(error)) error {
				c.bc.Forget(client, notes, done)
				return nil
			})
		})
		n -= noteWeight(client, notes)
		forgotten += len(notes)
		sessions++
	}
	s.o.Logger.Warn(warning, "forgotten", forgotten, "sessions", sessions, "limit", s.limit)
}

// An authority says whose permissions apply to work on a session whose client is not connected.
type authority bool

const (
	asOwner  authority = false // the client requested the work
	asBroker authority = true  // the configuration requires the work, or the subscription belongs to no session
)

// asClient calls do with an internal connection that acts for an offline client. It does nothing if
// the client has reconnected.
func asClient(ctx context.Context, b Broker, o Options, client string, as authority, do func(*connection)) {
	conn, other := net.Pipe()
	defer other.Close()
	c := newConnection(ctx, conn, b, o)
	c.version, c.clientID, c.strategy.virtual = wire.V5, client, true
	bc, err := b.Connect(broker.ConnInfo{ID: c.id, Protocol: "mqtt+5", ClientID: client, Trusted: as == asBroker, AsOwner: as == asOwner}, c)
	if err != nil {
		return
	}
	c.bc = bc
	defer context.AfterFunc(ctx, func() { c.end(nil) })()
	do(c)
	c.end(nil)
	c.cleanUp()
}

// expiryOf returns when a session expires, in Unix milliseconds, and the session's disconnect
// notes. A session has several such notes if connections of the client ended concurrently. The
// latest note applies.
func expiryOf(notes []string) (end int64, from []string) {
	var last int64
	end = math.MaxInt64
	for _, n := range notes {
		var at, expiry int64
		if !strings.HasPrefix(n, disconnectedNote) {
			continue
		}
		if _, err := fmt.Sscanf(n, disconnectedNote+"%d %d", &at, &expiry); err == nil && at >= last {
			last, end = at, at+expiry*1000
		}
		from = append(from, n)
	}
	return end, from
}

// storeLifetime stores the session's expiry interval, which applies if the master fails while the
// client is connected. It then deletes the earlier interval and, if the session continues, the
// disconnect notes. It waits for that deletion, because a failover after the CONNACK could
// otherwise let the session expire too early. It returns the other notes.
func (c *connection) storeLifetime(notes []string) (others []string, err error) {
	var old []string
	for _, n := range notes {
		if strings.HasPrefix(n, lifetimeNote) || strings.HasPrefix(n, disconnectedNote) && !c.cleanStart {
			old = append(old, n)
		} else {
			others = append(others, n)
		}
	}
	now := ""
	if c.persistent || len(old) > 0 && !c.cleanStart {
		now = fmt.Sprint(lifetimeNote, c.expiry)
	}
	if now != "" && !slices.Contains(old, now) { // before the deletion, because a session without the note never expires
		if err := c.bc.Note(c.clientID, now, nil); err != nil && len(old) > 0 {
			return nil, err
		} else if err != nil {
			c.opt.Logger.Debug("Cannot store the expiry interval of an MQTT session", "client", c.clientID, "error", err)
		}
	}
	if old = slices.DeleteFunc(old, func(n string) bool { return n == now }); len(old) > 0 {
		err = c.awaitResult(func(done func(error)) { c.bc.Forget(c.clientID, old, done) })
	}
	return others, err
}
