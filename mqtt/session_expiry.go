package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// Sessions of MQTT 5 last as long as their clients say, and others for ever. That is noted when a client comes, and with MQTT 5 when it leaves. So also the
// next master knows which sessions there are, and when one has expired, whoever noticed that its client has gone. A client whose session has gone drops what
// it has sent and nobody has acknowledged [MQTT-3.2.2-5].

// Notes about the end of a session.
const (
	disconnectedNote = "left " // when its client has gone, and for how many seconds the session lasts
	lifetimeNote     = "for "  // for how many seconds it lasts
)

const (
	defaultSweepPeriod = time.Minute // between two looks for sessions that have expired
	maxOfflineNotes    = 100_000     // exchanges of QoS 2 that are remembered for clients that are away, and sessions without a subscription
)

// A Keeper is a broker that remembers sessions.
type Keeper interface {
	Broker
	// Noted returns, for each client, its notes that begin with prefix.
	Noted(prefix string) map[string][]string
	// HasClient reports whether a client is connected.
	HasClient(id string) bool
	// Came returns the clients that have come since the last call, also if they have gone again.
	Came() map[string]bool
}

// ExpireSessions deletes sessions that have expired and whose clients do not come back, until ctx ends.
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

// A sweeper looks for what clients have left behind.
type sweeper struct {
	b            Keeper
	o            Options
	limit        int
	offlineSince map[string]int64 // since when clients and groups are seen to be away, in milliseconds since 1970
}

func newSweeper(b Keeper, o Options) *sweeper {
	return &sweeper{b: b, o: o.withDefaults(), limit: maxOfflineNotes, offlineSince: map[string]int64{}}
}

// look ends sessions that have expired, and bounds what the others have begun.
func (s *sweeper) sweep(ctx context.Context) {
	now, all, offline, reconnected := s.o.Now().UnixMilli(), s.b.Noted(""), map[string]int64{}, s.b.Came()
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
			asClient(ctx, s.b, s.o, owner, asBroker, (*connection).detachSession)
			continue
		case now >= s.expiryTime(offlineSince, notes):
			asClient(ctx, s.b, s.o, owner, asOwner, (*connection).detachSession)
			continue
		}
		offline[owner] = offlineSince
	}
	s.offlineSince = offline
	s.evict(ctx, all, exchangeNotes, "Exchanges of QoS 2 were forgotten that MQTT clients have begun and not finished: if they come back, messages may come twice")
	s.evict(ctx, all, emptySessionNotes, "MQTT sessions without a subscription were forgotten: if their clients come back, they may not send again what was not acknowledged")
}

// end returns when a session expires whose client is away.
func (s *sweeper) expiryTime(since int64, notes []string) int64 {
	end, from := expiryOf(notes)
	if len(from) == 0 { // the master has gone before its client
		if n := findLifetimeNote(notes); n != "" {
			var seconds int64
			if _, err := fmt.Sscanf(n, lifetimeNote+"%d", &seconds); err == nil {
				end = since + seconds*1000
			}
		}
	}
	return end
}

// lifetime returns the note that says how long a session lasts, "" if there is none.
func findLifetimeNote(notes []string) string {
	i := slices.IndexFunc(notes, func(n string) bool { return strings.HasPrefix(n, lifetimeNote) })
	if i < 0 {
		return ""
	}
	return notes[i]
}

// unfinished returns the notes of exchanges of QoS 2.
func exchangeNotes(notes []string) (all []string) {
	for _, n := range notes {
		if strings.HasPrefix(n, receivedNote) || strings.HasPrefix(n, sentNote) {
			all = append(all, n)
		}
	}
	return all
}

// idle returns the notes of a session that has nothing.
func emptySessionNotes(notes []string) []string {
	if slices.ContainsFunc(notes, func(n string) bool {
		return !strings.HasPrefix(n, lifetimeNote) && !strings.HasPrefix(n, disconnectedNote) && !broker.IsOwnerNote(n)
	}) {
		return nil
	}
	return notes
}

// noteWeight returns what notes count toward maxLeft. Long client ids count more, so that abandoned sessions
// cannot use up limits.SessionBytes.
func noteWeight(client string, notes []string) int { return len(notes) * (1 + len(client)/256) }

// bound forgets notes of one kind of the clients that are away for longest, if there are too many.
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

// asClient does something in the name of a client that is away. One that is there again is left alone.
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

// expiryOf returns when a session expires, in milliseconds since 1970, and which of its notes say so. There are several if
// connections of the client have ended at the same time; the latest holds.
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

// noteLifetime notes how long the session lasts if the master goes before its client does, and returns the other notes.
func (c *connection) storeLifetime(notes []string) []string {
	old, now := findLifetimeNote(notes), ""
	if c.persistent || old != "" && !c.cleanStart {
		now = fmt.Sprint(lifetimeNote, c.expiry)
	}
	if old != now && old != "" {
		c.bc.Forget(c.clientID, []string{old}, nil)
	}
	if old != now && now != "" {
		if err := c.bc.Note(c.clientID, now, nil); err != nil {
			c.opt.Logger.Debug("The end of an MQTT session is not noted", "client", c.clientID, "error", err)
		}
	}
	return slices.DeleteFunc(notes, func(n string) bool { return n == old })
}
