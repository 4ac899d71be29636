package mqtt

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// An MQTT 5 session lasts for its Session Expiry Interval. Persistent sessions of earlier MQTT
// versions never expire. The interval is stored when a client connects, and with MQTT 5 also when
// it disconnects. The next master therefore finds every session and its expiry time, whichever node
// saw the disconnection. Sessions must not end early, because a client that finds no session
// discards its unacknowledged messages [MQTT-3.2.2-5].

const (
	defaultSweepPeriod = time.Minute // time between two scans for expired sessions
	maxOfflineNotes    = 100_000     // limit on the notes of offline clients; applies separately to each noteKind
)

// A Keeper is a broker that stores sessions.
type Keeper interface {
	broker.Broker
	// Noted returns the session notes that begin with prefix, by client ID.
	Noted(prefix string) map[string][]string
	// HasClient reports whether a client is connected.
	HasClient(id string) bool
	// RecentClients returns the clients that have connected since the last call, including those that have
	// disconnected again.
	RecentClients() map[string]bool
}

// ExpireSessions periodically deletes the expired sessions of offline clients. It returns when ctx
// is done.
func ExpireSessions(ctx context.Context, b Keeper, o Options) {
	period := defaultSweepPeriod
	if o.Abandoned > 0 { // a deletion can be two scans late
		period = min(period, max(o.Abandoned/4, time.Second))
	}
	t := time.NewTicker(cmp.Or(o.SweepPeriod, period))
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
	now, reconnected := s.o.Now().UnixMilli(), s.recentClients()
	s.came = map[string]bool{}
	all, offline := s.b.Noted(""), map[string]int64{}
	var weights [len(limitedNotes)]int
	for owner, notes := range all {
		if ctx.Err() != nil {
			return
		}
		shared := strings.HasPrefix(owner, sharePrefix) // a client of another protocol can have that id
		if !shared && s.b.HasClient(owner) {
			continue
		}
		offlineSince, ok := s.offlineSince[owner]
		if !ok || reconnected[owner] && !shared {
			offlineSince = now
		}
		stored := session.Parse(notes)
		switch {
		case shared:
			if hasStoredMembers(notes) {
				continue
			}
			if now-offlineSince >= session.SharedGrace.Milliseconds() {
				s.change(ctx, "", asBroker, func(c *connection, _ *storedSession) error { // the broker checks for members and recent disconnects
					_, err := c.commit(c.deletionOf(c.newSubscription(owner, 0, false)), false)
					return err
				})
			}
		case s.o.Abandoned > 0 && now >= offlineSince+s.o.Abandoned.Milliseconds():
			s.change(ctx, owner, asBroker, func(c *connection, old *storedSession) error {
				if s.recentClients()[owner] {
					return nil
				}
				old.subs = slices.DeleteFunc(old.subs, func(sub *subscription) bool { // a bridge may collect in it for another user
					_, subscribed := old.Subscriptions[strings.TrimRight(sub.filter, splitSuffix)]
					stays := !subscribed && sub.from.Kind == message.Queue && old.Expires // a refused expiry leaves only the owner's note
					if stays {
						s.o.Logger.Warn("A queue outlives the abandoned MQTT session of its name: delete it unless a bridge needs it", "queue", sub.from.Name)
					}
					return stays
				})
				return c.replaceSession(old, session.Session{})
			})
			continue
		case now >= stored.ExpiresAt(offlineSince):
			s.change(ctx, owner, asOwner, func(c *connection, old *storedSession) error {
				if s.recentClients()[owner] || now < old.ExpiresAt(offlineSince) {
					return nil
				}
				return c.replaceSession(old, session.Session{})
			})
			continue
		}
		offline[owner] = offlineSince
		for i, kind := range limitedNotes {
			weights[i] += noteWeight(owner, kind.of(stored, notes))
		}
	}
	s.offlineSince = offline
	for i, kind := range limitedNotes {
		if weights[i] > s.limit {
			s.evict(ctx, all, kind, weights[i])
		}
	}
}

// recentClients updates and returns s.came. The broker reports each connection only once.
func (s *sweeper) recentClients() map[string]bool {
	maps.Copy(s.came, s.b.RecentClients())
	return s.came
}

// change takes the client id of an offline session, so that the session cannot change while do decides.
func (s *sweeper) change(ctx context.Context, client string, as authority, do func(*connection, *storedSession) error) {
	asClient(ctx, s.b, s.o, client, as, func(c *connection) {
		old, err := c.loadSession()
		if err == nil {
			err = do(c, old)
		}
		if err != nil {
			s.o.Logger.Debug("Cannot clean up an offline MQTT session yet", "client", client, "error", err)
		}
	})
}

// A noteKind is a part of a session's notes to which maxOfflineNotes applies.
type noteKind struct {
	of      func(parsed session.Session, notes []string) []string
	warning string
}

var limitedNotes = [...]noteKind{
	{exchangeNotes, "Discarded unfinished QoS 2 exchanges of offline MQTT clients: messages may be duplicated if these clients reconnect"},
	{sentNotes, "Discarded the packet identifiers of offline MQTT clients: after a purge, these clients may drop a QoS 2 message"},
	{emptySessionNotes, "Discarded offline MQTT sessions without subscriptions: these clients may not resend unacknowledged messages when they reconnect"},
}

// exchangeNotes returns the notes of QoS 2 exchanges that have passed PUBREC.
func exchangeNotes(s session.Session, _ []string) []string {
	s.Sent = nil
	return s.ExchangeNotes()
}

// sentNotes returns the notes of recordSent.
func sentNotes(s session.Session, _ []string) []string {
	return (&session.Session{Sent: s.Sent}).ExchangeNotes()
}

// emptySessionNotes returns notes if the session has no subscription and no exchange, and nil otherwise.
func emptySessionNotes(s session.Session, notes []string) []string {
	if len(s.Subscriptions) > 0 || len(s.ExchangeNotes()) > 0 || slices.Contains(notes, session.TransientMember) {
		return nil
	}
	return notes
}

// noteWeight returns how much notes count toward maxOfflineNotes. Long client IDs count more, so
// that abandoned sessions cannot use up the memory for objects.
func noteWeight(client string, notes []string) int { return len(notes) * (1 + len(client)/256) }

// evict deletes one kind of notes for the clients that have been offline longest, until the total
// weight n of that kind is well below the limit.
func (s *sweeper) evict(ctx context.Context, all map[string][]string, kind noteKind, n int) {
	clients := slices.SortedFunc(maps.Keys(s.offlineSince), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.offlineSince[a], s.offlineSince[b]), cmp.Compare(a, b))
	})
	forgotten, sessions := 0, 0
	for _, client := range clients {
		if n <= s.limit*9/10 {
			break
		}
		notes := kind.of(session.Parse(all[client]), all[client])
		if len(notes) == 0 {
			continue
		}
		s.change(ctx, client, asOwner, func(c *connection, old *storedSession) error {
			return c.forget(client, kind.of(old.Session, old.notes)...)
		})
		n -= noteWeight(client, notes)
		forgotten += len(notes)
		sessions++
	}
	s.o.Logger.Warn(kind.warning, "forgotten", forgotten, "sessions", sessions, "limit", s.limit)
}

// An authority says whose permissions apply to work on a session whose client is not connected.
type authority bool

const (
	asOwner  authority = false // the client requested the work
	asBroker authority = true  // the configuration requires the work, or the subscription belongs to no session
)

// asClient calls do with an internal connection that acts for an offline client. It does nothing if
// the client has reconnected.
func asClient(ctx context.Context, b broker.Broker, o Options, client string, as authority, do func(*connection)) {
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
