package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Selection selects messages of a queue for an operation. A message must match all fields. The
// zero value selects all messages.
type Selection struct {
	Filter
	Places []Place // positions of individual messages; nil: any
	UpTo   Place   // exclude later messages, see Page.UpTo; empty: exclude messages that arrive after the operation starts
	Most   int     // select only the first Most messages; 0: no limit

	DeadLetterGroup string // see DeadLetterGroup.ID; empty: any

	after queue.Place // exclude the messages up to this place
}

// onlyPending reports whether the selection has a field that applies only to pending messages.
func (s *Selection) onlyPending() bool {
	byPosition := s.Places != nil || s.UpTo != "" || s.Most > 0
	return byPosition || s.DeadLetterGroup != ""
}

// matcher returns the predicate of a selection, and the range of places to scan. The predicate ignores Text for an
// entry that lacks its body.
func (s *Selection) matcher(op string, box *mailbox) (match func(*queue.Entry) bool, after, upTo queue.Place, err error) {
	sel, err := parseSelector(op, s.Selector)
	if err != nil {
		return nil, after, upTo, err
	}
	inGroup, err := groupMatcher(op, s.DeadLetterGroup)
	if err != nil {
		return nil, after, upTo, err
	}
	var places map[queue.Place]bool
	if after = s.after; s.Places != nil {
		places = map[queue.Place]bool{}
		first := queue.Place{Lane: math.MaxUint8, Seq: math.MaxUint64}
		for _, p := range s.Places {
			at, err := p.parse(op)
			if err != nil {
				return nil, after, upTo, err
			}
			places[at] = true
			if at.Less(first) {
				first = at
			}
			if upTo.Less(at) {
				upTo = at
			}
		}
		after = first.Before()
	}
	selected := box.matcher(sel)
	return func(e *queue.Entry) bool {
		if places != nil && !places[e.Place] {
			return false
		}
		m := e.Value.(*message.Message)
		if !s.matchesIDs(m) || !selected(e) || !inGroup(e) {
			return false
		}
		return e.Missing > 0 || s.matchesText(m)
	}, after, upTo, nil
}

// selects reports whether the operation applies to a message. match is the predicate of its Selection.
func (z *bulkOp) selects(e *queue.Entry, mark queue.Place, match func(*queue.Entry) bool) bool {
	if e.Since(mark) || !match(e) {
		return false
	}
	return z.filter == nil || z.filter(e.Value.(*message.Message))
}

// check runs the checks of an operation on selected messages. It also ends the dry run of an
// operation that has a target.
func (z *bulkOp) check(ctx context.Context, op string, s *Selection) error {
	review := ReviewOf(ctx)
	if err := review.checkInternal(op, z.box); err != nil && !z.copies {
		return err
	}
	if err := z.box.shard.master.admin.checkDamageStays(op, review); err != nil && !z.copies {
		return err
	}
	if err := s.checkPlaces(op, z.box); err != nil {
		return err
	}
	if err := s.Check(op); err != nil {
		return err
	}
	if err := z.checkOneID(ctx, op, *s); err != nil || !review.DryRun || z.to == nil {
		return err
	}
	v, _, err := z.survey(ctx, op, s)
	if err != nil {
		return err
	}
	return review.proceed(v.messages, false)
}

// checkOneID refuses an id that several messages have, unless the request says how many it means. An exported message
// that is sent again keeps its id, and the removal of the original must not take the correction too.
// The dead letters that one message has left in different subscriptions or queues count as one message.
func (z *bulkOp) checkOneID(ctx context.Context, op string, s Selection) error {
	counted := s.Most > 0 || s.Places != nil
	if s.ID == "" || counted || z.reason == ledger.Retried {
		return nil
	}
	found, origins, bodies := 0, map[[3]string]bool{}, map[[sha256.Size]byte]bool{}
	err := (&bulkOp{box: z.box, copies: true}).eachSelected(ctx, op, &s, false, func(_ context.Context, page []Seen) error {
		for _, seen := range page {
			if m := seen.Message; isDeadLetter(m) {
				origins[[3]string{m.Original.String(), textProperty(m, propSubscription), textProperty(m, propTopic)}] = true
				bodies[sha256.Sum256(m.Body)] = true
			}
		}
		found += len(page)
		return nil
	})
	oneMessage := found <= 1 || len(origins) == found && len(bodies) == 1
	if err != nil || oneMessage {
		return err
	}
	return broker.Errorf(broker.KindInvalidArgument, op, "nothing was changed, because %d messages in %s have the ID %s: add --count 1 (most in the API) for the first one, "+
		"--count %[1]d for all, or --selector or --text to tell them apart", found, z.box.dest, broker.Clip(s.ID))
}

// eachSelected calls fn with each page of the messages that z would examine. It sets s.UpTo, so that
// a later pass includes no newer messages.
func (z *bulkOp) eachSelected(ctx context.Context, op string, s *Selection, bare bool, fn func(context.Context, []Seen) error) (err error) {
	ms := z.box.shard.master
	match, after, last, err := s.matcher(op, z.box)
	if err != nil || s.Places != nil && len(s.Places) == 0 {
		return err
	}
	q, left := Question{Most: bulkStepSize, Filter: s.Filter, Bare: bare}, cmp.Or(max(s.Most, 0), math.MaxInt)
	if after != (queue.Place{}) {
		q.After = placeOf(after)
	}
	locked := z.box.lockedPlaces() // the machine lacks those of an earlier master
	defer z.box.keepPlaces()()
	ctx, turn := ms.admin.takeTurns(ctx, op)
	defer turn.end(&err)
	for {
		if err := turn.next(!bare || s.Text != "" || z.box.stats.spilled.Load() > 0); err != nil {
			return err
		}
		page, err := z.box.browse(ctx, op, q)
		if err != nil {
			return err
		}
		turn.keep(page.bytes)
		z.gap.Merge(page.Gap)
		if ms.handover.begun.Load() {
			return transferError(op)
		}
		if z.box.emptying.Load() > 0 { // the page may lack messages
			return broker.Errorf(broker.KindInvalidDestination, op, "%s is being deleted", z.box.dest)
		}
		if _, exists := ms.cfg.Store.Queue(z.box.id); !exists && z.box.id != 0 { // the browser takes a deletion for the end of the queue
			return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", z.box.dest)
		}
		s.UpTo = cmp.Or(s.UpTo, page.UpTo)
		mark, err := s.UpTo.parse(op)
		if err != nil {
			return err
		}
		var selected []Seen
		for _, m := range page.Messages {
			m.busy = m.busy || locked[m.at]
			if left > 0 && z.selects(m.entry(), mark, match) {
				if selected = append(selected, m); z.copies || !m.busy {
					left--
				}
			}
		}
		if err := fn(ctx, selected); err != nil || left == 0 || page.Next == "" {
			return err
		}
		if at, err := page.Next.parse(op); err != nil || last.Seq != 0 && last.Less(at) {
			return err
		}
		q.After = page.Next
	}
}

// survey returns the messages that z would process now, and those that it would skip. It records the
// latter in the review. If z has a target, ctx must be that of a dry run.
func (z *bulkOp) survey(ctx context.Context, op string, s *Selection) (v volume, skipped Change, err error) {
	review := ReviewOf(ctx)
	err = z.eachSelected(ctx, op, s, true, func(ctx context.Context, page []Seen) error {
		for i := range page {
			m := &page[i]
			if m.busy && !z.copies {
				skipped.Busy++
			} else if cause := z.plan(ctx, m); cause != "" {
				skipped.Left++
				review.Cause = cmp.Or(review.Cause, cause)
			} else {
				v = v.plus(volume{1, int64(storedSize(m.Message, m.bodySize))})
			}
		}
		return nil
	})
	if s.Most > 0 && v.messages == int64(s.Most) {
		skipped.Busy = 0
	}
	review.Expected = skipped
	return v, skipped, err
}

// A plannedTarget identifies a mailbox or its stand-in.
type plannedTarget struct {
	id   store.QueueID
	name string
}

// plan adds a message to the planned volumes of its targets, or returns why the message would stay.
func (z *bulkOp) plan(ctx context.Context, m *Seen) (cause string) {
	if z.to == nil {
		return ""
	}
	on, err := z.to(ctx, m.Message)
	if err != nil {
		return err.Error()
	}
	keeps := func(b *mailbox) bool { return b.id != 0 || !m.Message.Persistent }
	if on == nil || !z.copies && !slices.ContainsFunc(on.boxes, keeps) {
		return noTarget
	}
	if ReviewOf(ctx).DryRun {
		if err := z.claimSpace(ctx, on, m.bodySize, m.Message.Persistent); err != nil {
			return err.Error()
		}
	}
	var room reservation
	room.need(on.boxes, true, func() int { return storedSize(on.msg, m.bodySize) })
	if full := z.planRoom(room); full != nil {
		return full.explain()
	}
	return ""
}

// queueOrStandIn is queueFor, except in a dry run. There it returns an unregistered, empty mailbox in
// place of a missing queue.
func (a *admin) queueOrStandIn(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	ms := a.master
	if ReviewOf(ctx).DryRun && d.Kind == message.Queue {
		if _, err := ms.registry.lookupQueue(op, d.Name); err != nil {
			return ms.standIn(d, nil), ms.sessions.checkQueue(op, d, by)
		}
	}
	return ms.registry.queueFor(ctx, op, d, by)
}

func (ms *master) standIn(d message.Destination, durable *store.Subscription) *mailbox {
	return (&mailbox{id: ^store.QueueID(0), name: d.Name, dest: d, durable: durable, shard: ms.shards[0]}).withPolicy(ms, d)
}

// lockedPlaces returns the places of the messages that prepared XA branches have locked.
func (b *mailbox) lockedPlaces() map[queue.Place]bool {
	locked := map[queue.Place]bool{}
	for _, branch := range b.holding() {
		for _, t := range b.shard.master.cfg.Store.Touches(branch.Xid) {
			if t.Queue == b.id {
				locked[storedPlace(t.Pos)] = true
			}
		}
	}
	return locked
}

// countLocked counts the matching messages among lockedPlaces. The scan of a bulk operation skips them.
// bodies says that match needs the bodies.
func (b *mailbox) countLocked(match func(*queue.Entry) bool, bodies bool) (n int, err error) {
	for at := range b.lockedPlaces() {
		st, err := b.walk().at(storePos(at))
		if err != nil {
			return n, err
		}
		if st == nil {
			continue
		}
		m, err := message.DecodeHeader(st.Header)
		if err == nil && bodies {
			m.Body, err = b.sharedBody(b.shard.master.ctx, st)
		}
		if ignoreMissing(err) != nil {
			return n, err
		}
		if err == nil && match(b.entryAt(at, m)) {
			n++
		}
	}
	return n, nil
}
