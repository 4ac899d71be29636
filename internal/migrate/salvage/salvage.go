// Package salvage reads the messages that a stopped store received after a given log entry, in the form
// that migrate.Import sends to a broker.
package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/standby"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const pageSize, pageBytes = 1000, 1 << 20

// ErrNoPosition means that Open needs a landmark, because the store has not recorded a divergence.
var ErrNoPosition = errors.New("the store has not recorded a divergence")

var errUnrelated = errors.New("the store has no record of the master that wrote this entry, so it is older or has another history: " +
	"--after 0 selects all its messages, including those that the cluster has too")

// Open lists the pending and scheduled messages that the store in dir received after the last entry that it shares with a
// cluster, and returns that entry. known is an entry of the cluster, or nil for the one that the store has recorded. The list
// includes entries that are not marked as committed, because that mark lags the confirmation. The store is
// not changed. The caller must close the result.
func Open(ctx context.Context, disk recovery.FS, dir string, known *replica.Landmark) (_ *content.Store, after wal.Index, err error) {
	if known == nil {
		var diverged bool
		if after, diverged, err = replica.Diverged(disk, dir); err != nil || !diverged {
			return nil, 0, cmp.Or(err, ErrNoPosition)
		}
	}
	aside, err := unsearched(disk, dir)
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err != nil && ctx.Err() == nil && !errors.Is(err, errUnrelated) {
			err = fmt.Errorf("%w\nkeep %s, and put any missing file back or search the store of another node", err, dir)
			for _, d := range aside {
				err = fmt.Errorf("%w\n%s: %s", err, d.File, d.Reason)
			}
		}
	}()
	state, err := recovery.OpenState(disk, dir, ^wal.Index(0))
	if err != nil {
		return nil, 0, err
	}
	if known != nil {
		var related bool
		if after, related = known.Shared(state.Log, historyOf(disk, dir, state.Log)); !related {
			state.Discard()
			return nil, 0, fmt.Errorf("%s, entry %v: %w", dir, known, errUnrelated)
		}
	}
	r := &reader{state: state, after: after}
	s := &content.Store{Format: "Quorate", Dir: dir, Reader: r, After: uint64(after)}
	if _, err := replica.VerifyLog(disk, dir); err != nil {
		s.Damage = append(s.Damage, content.Damage{File: dir, Reason: fmt.Sprintf("the list may be incomplete, so keep this store: %v", err)})
	}
	s.Damage = append(s.Damage, aside...)
	if err := state.Failed(); err != nil {
		applied, _, _ := state.Applied()
		s.Damage = append(s.Damage, content.Damage{File: dir, Reason: fmt.Sprintf("the log entries after %d are left out: %v", applied, err)})
	}
	if err := r.list(ctx, s); err != nil {
		r.Close()
		return nil, 0, fmt.Errorf("read %s: %w", dir, err)
	}
	if after == 0 {
		s.Warn("all messages of this store are included: if the cluster has one too, or has delivered it, sending it creates a duplicate")
	}
	if r.withEmpty {
		s.Warn("empty queues and subscriptions are included, because a scheduled message, a prepared transaction or an earlier import may need them: delete again any that were deleted in the cluster. " +
			"Their MQTT sessions do not expire until their clients return")
	}
	if r.sharedJobs > 0 {
		s.Warn("%d scheduled messages are left out, because the cluster had them too. This matters only if one became due while the cluster lacked a queue "+
			"or subscription that should have received it. In that case, --after 0 includes them, but also duplicates other messages", r.sharedJobs)
	}
	if r.sharedOfSessions > 0 {
		s.Warn("%d earlier messages of MQTT sessions are left out, and those sessions do not expire until their clients return. "+
			"If one has already expired in the cluster, --after 0 includes its messages, with duplicates of others", r.sharedOfSessions)
	}
	if r.lost > 0 {
		s.Damage = append(s.Damage, content.Damage{File: dir, Reason: "damaged messages are left out", Messages: r.lost})
	} else if d := state.Damage(); d.Files > 0 || d.Repairs > 0 {
		s.Damage = append(s.Damage, content.Damage{File: dir, Reason: "a file is damaged or missing, and the list may be wrong: keep this store"})
	}
	distrustLedger(s)
	distrustBatches(s)
	return s, after, nil
}

// historyOf describes the entries before the log of a standby's or a member's store.
func historyOf(disk recovery.FS, dir string, log *wal.Log) []byte {
	if history := standby.StoredHistory(disk, dir, log); history != nil {
		return history
	}
	return replica.StoredHistory(disk, dir, log)
}

// unsearched lists the directories in which a node has set other data aside, with the next step for each.
func unsearched(fsys recovery.FS, dir string) (all []content.Damage, err error) {
	add := func(path, step string) {
		all = append(all, content.Damage{File: path, Reason: "this directory is not searched, and may have more messages: " + step})
	}
	addStore := func(path string) { add(path, "run quorate store salvage "+path+" --after 0") }
	names, err := fsys.List(dir)
	slices.Sort(names)
	for _, name := range names {
		switch path, suffix := filepath.Join(dir, name), filepath.Ext(name); {
		case strings.HasPrefix(name, "former-"):
			addStore(path)
		case suffix == disk.ReplacedSuffix:
			stores, listErr := fsys.List(path)
			if listErr != nil {
				add(path, listErr.Error())
			}
			for _, n := range slices.Sorted(slices.Values(stores)) {
				addStore(filepath.Join(path, n))
			}
		case suffix == disk.DamagedSuffix || strings.HasPrefix(name, disk.LogDir+".lost-"):
			add(path, "keep a copy of it")
		}
	}
	return all, err
}

// A reader implements content.Reader. The position of a content.Ref is an index into places.
type reader struct {
	state  *recovery.State
	after  wal.Index
	places []place
	lost   int // messages whose entry or body is unreadable

	sharedJobs       int  // the jobs that the cluster has too
	sharedOfSessions int  // the pending messages of MQTT sessions that the cluster has too
	withEmpty        bool // see needsEmptyTargets

	notes map[string][]string // by owner; nil until Members needs them
}

// A place locates a scheduled message, or the message that follows a position in a queue.
type place struct {
	queue  *store.QueueInfo // nil for a scheduled message
	before store.Pos
	job    store.JobID
}

func (r *reader) ref(p place) content.Ref {
	r.places = append(r.places, p)
	return content.Ref{Position: int64(len(r.places) - 1)}
}

func (r *reader) list(ctx context.Context, s *content.Store) (err error) {
	if err := r.listJobs(ctx, s); err != nil {
		return err
	}
	if r.withEmpty, err = r.needsEmptyTargets(ctx, s); err != nil {
		return err
	}
	for _, q := range r.state.Queues() {
		refs, err := r.listQueue(ctx, &q)
		renewed := ofSession(&q) && int(q.Depth) > len(refs) // the cluster may know only an earlier expiry or membership
		if renewed {
			r.sharedOfSessions += int(q.Depth) - len(refs)
		}
		needed := len(refs) > 0 || r.withEmpty && mayAwaitJob(&q)
		switch sub := q.Subscription; {
		case err != nil:
			return err
		case !needed && !renewed:
		case sub == nil:
			s.Backlogs = append(s.Backlogs, &content.Backlog{Queue: q.Name, Messages: refs, IfPresent: !needed})
		case sub.IsInternal():
			s.Warn("%d records of the broker's own state, such as retained messages, are left out", len(refs))
		default:
			target := content.Target{Client: sub.Client, Name: sub.Name, Topic: message.Topics(sub.Topic).Name, Selector: sub.Selector, NoLocal: sub.NoLocal}
			s.Backlogs = append(s.Backlogs, &content.Backlog{Target: target, Messages: refs, IfPresent: !needed})
		}
	}
	var binned uint64
	for _, q := range r.state.InBin() {
		binned += q.Depth
	}
	if binned > 0 {
		s.Warn("the %d messages in the bin are left out: keep this store if you may need them", binned)
	}
	var prepared []store.Xid
	for _, b := range r.state.Branches() {
		if prepared = append(prepared, b.Xid); b.Sends > 0 {
			s.Warn("the %d messages of the prepared XA transaction %v are left out: keep this store unless the cluster has that transaction", b.Sends, b.Xid)
		}
	}
	distrustBranches(s, prepared)
	s.Normalize()
	return nil
}

// needsEmptyTargets reports whether the store has jobs or prepared sends, which may reach any target, or new records of an import. With those
// records, a repeated import creates no target.
func (r *reader) needsEmptyTargets(ctx context.Context, s *content.Store) (bool, error) {
	if staged, _ := r.state.Lookup(store.KindQueue, migrate.Waiting); len(s.Jobs)+r.sharedJobs > 0 || staged.Depth > 0 ||
		slices.ContainsFunc(r.state.Branches(), func(b store.Branch) bool { return b.Sends > 0 }) {
		return true, nil
	}
	ledger, exists := r.state.Lookup(store.KindQueue, migrate.Ledger)
	if !exists {
		return false, nil
	}
	records, err := (&reader{state: r.state, after: r.after}).listQueue(ctx, &ledger)
	return len(records) > 0, err
}

// ofSession reports whether q ends with an MQTT session.
func ofSession(q *store.QueueInfo) bool {
	if q.Subscription == nil {
		return session.IsQueue(q.Name)
	}
	return session.IsSubscription(q.Subscription.Name) && mayAwaitJob(q)
}

// mayAwaitJob reports whether q is an application's queue or durable subscription. Its name cannot rule out a
// scheduled message, because the store does not have the routing rules.
func mayAwaitJob(q *store.QueueInfo) bool {
	if sub := q.Subscription; sub != nil {
		return !sub.IsInternal() && !strings.HasPrefix(sub.Client, "$share-live/")
	}
	return !strings.HasPrefix(q.Name, "Quorate.Migration")
}

func (r *reader) listQueue(ctx context.Context, q *store.QueueInfo) (refs []content.Ref, err error) {
	r.lost += int(q.Depth) // Load skips lost entries
	for at := (store.Pos{}); ; {
		page, err := r.state.Load(q.ID, at, pageSize, pageBytes)
		if err = cmp.Or(err, ctx.Err()); err != nil || len(page) == 0 {
			return refs, err
		}
		r.lost -= len(page)
		for _, m := range page {
			if m.Index > r.after && r.intact(r.state.Body(q.ID, &m)) {
				refs = append(refs, r.ref(place{queue: q, before: at}))
			}
			at = m.Pos
		}
	}
}

// intact takes the result of reading a body, and counts a damaged one. Read reports any other error.
func (r *reader) intact(_ []byte, err error) bool {
	if errors.Is(err, store.ErrLost) || errors.Is(err, store.ErrCorrupt) {
		r.lost++
		return false
	}
	return true
}

func (r *reader) listJobs(ctx context.Context, s *content.Store) error {
	for at := (store.JobPos{}); ; {
		page, err := r.state.Jobs(at, pageSize, pageBytes)
		if err = cmp.Or(err, ctx.Err()); err != nil || len(page) == 0 {
			return err
		}
		for _, j := range page {
			if at = j.JobPos; j.Index <= r.after {
				r.sharedJobs++
				continue
			}
			if !r.intact(r.state.JobBody(&j)) {
				continue
			}
			plan, err := schedule.Decode(j.Spec)
			if err != nil {
				return err
			}
			repeat := plan.Repeat
			if plan.Cron == "" {
				repeat = plan.Left()
			}
			// The ID alone is not unique, because the cluster has given it to another job.
			id := fmt.Sprintf("%v-%x", j.ID, content.NewKey("job", string(j.Header)))
			job := content.Job{ID: id, Cron: plan.Cron, Next: j.Due, Delay: plan.Delay, Period: plan.Period,
				Repeat: int32(repeat), Message: r.ref(place{job: j.ID}), OnTime: true, Due: j.Due}
			readSeries(&job, plan)
			s.Jobs = append(s.Jobs, job)
		}
	}
}

// readSeries separates the running series of a cron job from its next cron time.
func readSeries(j *content.Job, plan *schedule.Plan) {
	plan.EachSeries(func(next int64, left int, cronNext int64) {
		j.Next, j.Series = cronNext, append(j.Series, content.Job{Next: next, Repeat: int32(left), Period: j.Period})
	})
}

// Read implements content.Reader.
func (r *reader) Read(ref content.Ref) (*wire.Message, error) {
	p := r.places[ref.Position]
	header, body, err := r.load(p)
	if err != nil {
		return nil, err
	}
	m, err := message.DecodeHeader(header)
	if err != nil {
		return nil, err
	}
	m.Body = body
	to, topics := m.Destination, recordedTopics(m)
	m = m.Without(message.ReachedProperty).Without(message.FedProperty)
	switch q := p.queue; {
	case q == nil:
	case q.Subscription == nil:
		to = message.Destination{Kind: message.Queue, Name: q.Name}
	case !strings.ContainsAny(q.Subscription.Topic, "*>,"):
		to = message.Destination{Kind: message.Topic, Name: q.Subscription.Topic}
	default:
		topics = slices.DeleteFunc(topics, func(name string) bool { return !wildcard.Reaches(q.Subscription.Topic, name) })
		if len(topics) == 0 {
			m = m.With(message.ReachedProperty, message.ReachedUnknown)
		} else {
			to = message.Topics(strings.Join(message.DeliveredTopics(topics, to.Name, strings.HasPrefix(q.Subscription.Name, "NC-DS_")), ","))
		}
	}
	w := openwire.Export(m, to)
	if p.queue != nil {
		// The old master may have delivered the message. So may the cluster, if it has the job or the XA transaction too.
		w.RedeliveryCounter = 1
		w.Persistent = true // a failover would otherwise lose a moved message, which a second run skips
	}
	return w, nil
}

// recordedTopics returns the topics that a message has reached according to its header.
func recordedTopics(m *message.Message) (names []string) {
	if m.Blank&message.ReachedKnown == 0 {
		return nil
	}
	v, _ := m.Property(message.ReachedProperty)
	if list, ok := v.(string); ok {
		return message.ReachedTopics(list)
	}
	all, _ := m.Destination.Split() // the broker has accepted the list
	for _, d := range all {
		if d.Kind == message.Topic {
			names = append(names, d.Name)
		}
	}
	return names
}

func (r *reader) load(p place) (header, body []byte, err error) {
	if p.queue == nil {
		j, err := r.state.Job(p.job)
		if err == nil {
			body, err = r.state.JobBody(&j)
		}
		return j.Header, body, err
	}
	page, err := r.state.Load(p.queue.ID, p.before, 1, pageBytes)
	if err != nil {
		return nil, nil, err
	}
	if len(page) == 0 {
		return nil, nil, fmt.Errorf("a listed message of %s cannot be read", p.queue.Name)
	}
	body, err = r.state.Body(p.queue.ID, &page[0])
	return page[0].Header, body, err
}

// Members returns the client ids of the persistent members of a shared MQTT subscription, for migrate.Import.
func (r *reader) Members(client, name string) (all []string, err error) {
	if r.notes == nil {
		if r.notes, err = r.readNotes(); err != nil {
			return nil, fmt.Errorf("read the MQTT sessions: %w", err)
		}
	}
	now := time.Now().UnixMilli()
	for _, member := range r.notes[client+"/"+strings.TrimPrefix(name, session.SharedNamePrefix)] {
		if stored := session.Parse(r.notes[member]); member != session.TransientMember && stored.ExpiresAt(now) > now {
			all = append(all, member)
		}
	}
	return all, nil
}

// readNotes returns the notes of all sessions, regardless of r.after. The broker stores a note among its own
// records, as a message with the note as its id and the owner as its temporary queue.
func (r *reader) readNotes() (map[string][]string, error) {
	notes := map[string][]string{}
	for _, q := range r.state.Queues() {
		for at := (store.Pos{}); q.Subscription.IsInternal(); {
			page, err := r.state.Load(q.ID, at, pageSize, pageBytes)
			if err != nil {
				return nil, err
			}
			if len(page) == 0 {
				break
			}
			for _, entry := range page {
				if m, err := message.DecodeHeader(entry.Header); err == nil && m.Destination.Kind == message.TempQueue { // other records need not be messages
					notes[m.Destination.Name] = append(notes[m.Destination.Name], m.ID)
				}
				at = entry.Pos
			}
		}
	}
	return notes, nil
}

// Close implements content.Reader.
func (r *reader) Close() { r.state.Discard() }
