package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// A batchSender collects the messages of one queue, one subscription or the scheduler into batches.
// It skips the messages that the ledger lists as already imported.
type batchSender struct {
	im     *importer
	result *Imported
	target content.Target          // zero for the scheduler
	open   func() (*writer, error) // is called before the first batch
	writer *writer
	batch  batch
	keys   []content.Key
	// independent means that the messages have no common order, so a refused message does not block
	// the others.
	independent bool
	crons       map[*wire.Message]content.Job // the cron jobs of the batch
	contents    map[*wire.Message]content.Key // the contentKey of each job of the batch
	held        string                        // why the next job must wait, unless it was imported before
}

// add appends a message to the batch, unless the message was imported before. It sends the batch
// when the batch is full.
func (s *batchSender) add(ctx context.Context, key content.Key, m *wire.Message) error {
	key, repeated := s.im.ledger.distinct(key)
	switch contents, isJob := s.contents[m]; {
	case s.im.ledger.has(key), isJob && s.im.ledger.staged[contents]:
		s.result.Before++
	case s.im.superseded:
		s.result.Outdated++
	case s.held != "":
		s.refuse(m, errors.New(s.held))
	default:
		if repeated { // a Java client would discard a second message with the same identity
			(&writer{conn: s.im.to}).renewIdentity(m)
			flagRepeat(s.target, m)
		}
		s.keys = append(s.keys, key)
		if s.batch.add(&wire.MessageDispatch{Message: m}); s.batch.full() {
			return s.flush(ctx)
		}
		return nil
	}
	delete(s.crons, m)
	delete(s.contents, m)
	s.im.progress(s.result.Place, 1)
	return ctx.Err()
}

// flagRepeat sets the redelivered flag of a subscription's further copy of a message. ActiveMQ stores one copy for each
// topic, and delivers the further ones only after a restart. The copies in a queue are intended.
func flagRepeat(t content.Target, m *wire.Message) {
	if t.Queue == "" && t != (content.Target{}) {
		m.RedeliveryCounter = max(m.RedeliveryCounter, 1)
	}
}

// flush sends the batch and its keys in one transaction.
func (s *batchSender) flush(ctx context.Context) (err error) {
	if len(s.keys) == 0 {
		return nil
	}
	if s.writer == nil {
		if s.writer, err = s.open(); err != nil {
			return err
		}
	}
	if err := s.send(ctx, s.batch.messages, s.keys); err != nil {
		return err
	}
	s.batch, s.keys = batch{}, s.keys[:0]
	clear(s.crons)
	clear(s.contents)
	return s.im.afterStep("imported")
}

// send writes messages and their ledger keys to the broker. If the broker refuses the batch for its
// size, or refuses a batch of independent messages, send splits the batch in halves until it has
// isolated the refused messages. keys has one key per message, optionally preceded by the key of
// the target queue or subscription.
func (s *batchSender) send(ctx context.Context, all []*wire.MessageDispatch, keys []content.Key) error {
	err := s.write(ctx, all, keys)
	refusal, refused := errors.AsType[*peer.Refused](err)
	switch {
	case err == nil:
		s.result.Imported += len(all)
		s.im.progress(s.result.Place, len(all))
		return nil
	case !refused || len(all) == 0 || !s.independent && !tooLarge(refusal) || storeFull(err) || s.im.connectionLost():
		return err
	case len(all) == 1 && s.independent:
		s.refuse(all[0].Message, err)
		return nil
	case len(all) == 1:
		return fmt.Errorf("message %s is too large, so it and the later messages are not imported: %w", all[0].Message.MessageID, err)
	}
	half := len(all) / 2
	firstKeys := half + len(keys) - len(all)
	if err := s.send(ctx, all[:half], keys[:firstKeys]); err != nil {
		return err
	}
	return s.send(ctx, all[half:], keys[firstKeys:])
}

// write writes messages, their keys, and the owed runs of the cron jobs among them in one transaction. A run has no key
// of its own: once the broker has the job, it delivers the runs that a later import would find overdue.
func (s *batchSender) write(ctx context.Context, all []*wire.MessageDispatch, keys []content.Key) (err error) {
	now, withRuns := time.Now(), make([]*wire.MessageDispatch, 0, len(all))
	owed := make([][]content.Job, len(all))
	keys = slices.Clip(keys)
	for i, d := range all {
		if key, isJob := s.contents[d.Message]; isJob {
			keys = append(keys, key)
		}
		if owed[i], err = s.im.owedRuns(ctx, s.crons[d.Message], now); err != nil {
			return err
		}
		for _, run := range owed[i] {
			m, err := reschedule(*d.Message, run, now)
			if err != nil {
				return err
			}
			s.writer.renewIdentity(m)
			withRuns = append(withRuns, &wire.MessageDispatch{Message: m})
		}
		withRuns = append(withRuns, d)
	}
	if err := s.im.ledger.write(ctx, s.writer, s.result.Place, withRuns, keys); err != nil {
		return err
	}
	for i, d := range all {
		j := s.crons[d.Message]
		if runs, err := s.im.owedRuns(ctx, j, time.Now()); err != nil || len(runs) > len(owed[i]) {
			text := fmt.Sprintf("the cron schedule %s became due during its import, and may have skipped that run", j.ID)
			s.im.opt.warn("%s", text)
			s.result.Problem = cmp.Or(s.result.Problem, text)
		}
	}
	return nil
}

// owedRuns returns, as jobs without a cron entry, the deliveries of a cron job that the new broker would not make,
// because it starts at its own next cron time. A migration leaves such a job to the old broker, which an import cannot
// do. Several missed times count as one, as in both brokers.
func (m *mover) owedRuns(ctx context.Context, j content.Job, now time.Time) (runs []content.Job, err error) {
	if j.Cron == "" {
		return nil, nil
	}
	for _, series := range j.Series {
		series.Next = max(series.Next, j.Due)
		runs = append(runs, series)
	}
	regular := true // the new broker has a run at j.Next, unless that time has passed
	if j.Due != 0 {
		first, err1 := m.nextCron(ctx, j.Cron, now.UnixMilli())
		at, err2 := m.nextCron(ctx, j.Cron, max(j.Next, j.Due)-1)
		if err := cmp.Or(err1, err2); err != nil {
			return nil, err
		}
		if j.Next < j.Due {
			j.Next = at
		}
		if regular = at == j.Next; first < j.Next {
			m.warnOnce("a cron schedule was postponed or had another time zone: it keeps its next run, and also runs at this broker's cron times before then")
		}
	}
	offset, cronTime := cmp.Or(max(j.Delay, 0), j.Period), j.Next
	if !j.OnTime {
		cronTime -= offset
	}
	if regular && cronTime > now.UnixMilli() {
		return runs, nil
	}
	run := content.Job{Next: j.Next}
	if j.Repeat != 0 {
		run = content.Job{Next: j.Next + offset, Period: j.Period, Repeat: j.Repeat}
	}
	return append(runs, run), nil
}

// refuse records in s.result that an independent message cannot be imported. Only the first such
// message is named.
func (s *batchSender) refuse(m *wire.Message, err error) {
	if s.result.Problem == "" {
		s.result.Problem = fmt.Sprintf("the first refused message is %s to %s: %v", m.MessageID, destinationURI(m.Destination), err)
	}
}

// importBacklog creates a queue or a subscription and imports its messages. The queue or
// subscription has its own key in the ledger, so that a later import does not create it again after
// an operator has deleted it.
func (im *importer) importBacklog(ctx context.Context, b *content.Backlog, r *Imported) (err error) {
	if isList(b.Queue) {
		for _, name := range members(message.Queue, b.Queue) {
			err = errors.Join(err, im.importBacklog(ctx, &content.Backlog{Queue: name}, r))
		}
		if err != nil || len(b.Messages) == 0 {
			return err
		}
	}
	if b.IfPresent && b.Queue != "" && im.state == nil { // without advisories, the queue may be missing
		return im.to.keep(ctx, "", b.Queue)
	}
	if b.IfPresent || im.store.After > 0 && (session.IsQueue(b.Queue) || b.Queue == "") {
		missing, err := im.lacks(ctx, b.Target)
		if err != nil || missing && b.IfPresent {
			return err
		} else if missing && len(b.Messages) > 0 {
			im.warnOnce("missing subscriptions are created for their messages: delete again any that their clients have ended, or they grow")
		}
	}
	ofMigration := b.Queue == Records || b.Queue == Waiting
	_, leadsHere := im.leadsHere(b.Target)
	switch empty := len(b.Messages) == 0; {
	case empty && ofMigration:
		return nil
	case empty && leadsHere:
		im.warnOnce("the empty subscriptions of a bridge to this broker are not imported")
		return nil
	case ofBridge(b) && im.store.Format != "Quorate":
		im.warnOnce("the subscriptions of client id %s belong to a bridge: unless a network connector forwards their topics, they grow, so consume and delete them", b.Client)
	case ofBridge(b) && !empty:
		im.warnOnce("the subscriptions of client id %s belong to a bridge: if their messages are not forwarded, reconnect that bridge", b.Client)
	case ofMigration && !im.options.Merge && im.store.Format != "Quorate": // a salvage returns the records to their own cluster
		return &peer.Refused{Message: "a migration to this ActiveMQ was interrupted, so its last batch may also be at the broker that it came from: " +
			"check that broker, and pass --merge to import this queue as it is"}
	}
	if err := im.adoptSubscription(ctx, b); err != nil {
		return err
	}
	open := im.openTarget
	if len(b.Messages) == 0 {
		open = im.createTarget
	}
	s := &batchSender{im: im, result: r, target: b.Target, open: func() (*writer, error) { return open(ctx, b.Target) }}
	defer func() {
		if s.writer != nil {
			err = errors.Join(err, s.writer.close(ctx))
		}
		if err != nil && (b.Queue == "" || s.writer == nil) && !(im.options.Merge && errors.Is(err, errRedefined)) {
			h := hold{why: b.String() + " is not imported yet: correct its problem, and run this again", fedBy: isTopic}
			if b.Queue != "" && !isConsumerQueue(b.Queue) {
				h.fedBy = feeding(wire.Destination{Kind: wire.TypeQueue, Name: b.Queue})
			}
			im.holds = append(im.holds, h)
		}
	}()
	if key := im.targetKey(b); !im.ledger.has(key) && !im.superseded {
		if changed, err := im.hasChanged(ctx, b); err != nil || changed {
			return err
		}
		if b.Queue == "" && len(b.Messages) == 0 && im.counterpart(&Subscription{Client: b.Client, Name: b.Name}) != nil {
			if err := im.checkExisting(ctx, b.Target); err != nil {
				return err
			}
			s.writer = &writer{conn: im.to} // its application may stay connected
		}
		s.keys = append(s.keys, key)
	}
	// ActiveMQ's files can keep messages that a migration has moved to the subscription. open reports a failed listing.
	mayHaveMoved := b.Queue == "" && im.store.Format != "Quorate" && im.listDefinitions(ctx) == nil &&
		im.counterpart(&Subscription{Client: b.Client, Name: b.Name}) != nil
	for _, ref := range b.Messages {
		m, err := im.store.Read(ref)
		if err == nil {
			if mayHaveMoved {
				flagRepeat(b.Target, m)
			}
			im.ledger.flagJobDelivery(m)
			err = s.add(ctx, content.KeyOf(b.Target, m), m)
		}
		if err != nil {
			return err
		}
	}
	return s.flush(ctx)
}

// lacks reports whether the broker is known to lack a queue or subscription, with either QoS of an MQTT session.
func (im *importer) lacks(ctx context.Context, t content.Target) (bool, error) {
	if t.Queue != "" {
		return im.state != nil && !im.state.hasQueue(im.state.queueFor(t.Queue)), nil
	}
	err := im.listDefinitions(ctx)
	return im.counterpart(&Subscription{Client: t.Client, Name: t.Name}) == nil, err
}

// checkExisting keeps an empty MQTT subscription that the broker has, or refuses it if the broker may delete it while a
// client still needs it.
func (im *importer) checkExisting(ctx context.Context, t content.Target) error {
	s := im.counterpart(&Subscription{Client: t.Client, Name: t.Name})
	kept := im.to.keep(ctx, s.Client, s.Name)
	return cmp.Or(im.checkStoredMembers(ctx, s), kept)
}

// targetKey returns the key which records that b was created. A salvage may have copied the plain key from another
// store's ledger without the empty b, so a salvage gets a key of its own.
func (im *importer) targetKey(b *content.Backlog) content.Key {
	kind := "target"
	if jobs := im.store.Jobs; im.store.Format == "Quorate" && len(jobs) > 0 {
		kind += " of " + jobs[len(jobs)-1].ID
	} else if im.store.Format == "Quorate" && hasStagedJobs(im.store) {
		kind += " of staged jobs"
	} else if im.store.After > 0 {
		kind += fmt.Sprint(" after ", im.store.After)
	}
	return content.NewKey(kind, b.Queue, b.Client, b.Name, b.Topic, b.Selector)
}

// hasChanged reports whether b is an empty subscription that the broker has with another definition. Opening it would
// restore the old one, and its application would then discard the new messages.
func (im *importer) hasChanged(ctx context.Context, b *content.Backlog) (bool, error) {
	if b.Queue != "" || len(b.Messages) > 0 {
		return false, nil
	}
	if err := im.listDefinitions(ctx); err != nil {
		return false, err
	}
	s := &Subscription{Client: b.Client, Name: b.Name, Topic: b.Topic, Selector: b.Selector, NoLocal: b.NoLocal}
	if im.checkDefinition(s) == nil {
		return false, nil
	}
	if im.warnOfDefinition(s); !im.options.Merge {
		why := "the broker has another definition of " + b.String() + ": if that definition is the current one, pass --merge"
		if im.holds = append(im.holds, hold{why: why}); im.store.After > 0 { // no hold stops the jobs that the broker has already
			return true, &peer.Refused{Message: why}
		}
	}
	return true, nil
}

// importJobs imports the scheduled messages. They have not been routed yet, so they are sent to
// their destinations like new messages.
func (im *importer) importJobs(ctx context.Context, r *Imported) error {
	s := &batchSender{im: im, result: r, independent: true, open: func() (*writer, error) { return &writer{conn: im.to}, im.checkScheduler(ctx) }}
	s.crons, s.contents = map[*wire.Message]content.Job{}, map[*wire.Message]content.Key{}
	salvaged := im.store.Format == "Quorate"
	if im.warnOfMovedJobs(salvaged); salvaged && im.options.Merge {
		im.warnOnce("--merge includes the scheduled messages of users who may no longer send them: review quorate job list")
	}
	im.holdForSelectors(ctx)
	uses := map[string]int{}
	if im.records.consumer != nil { // a migration was interrupted
		for _, stored := range im.store.Jobs {
			uses[stored.ID]++
		}
	}
	var now time.Time
	for _, stored := range im.store.Jobs {
		if len(s.keys) == 0 {
			now = time.Now() // using one time for the whole batch preserves the order of its jobs
		}
		m, err := im.store.Read(stored.Message)
		if err != nil {
			return err
		}
		rescheduled, err := reschedule(*m, stored, now)
		if err == nil && im.options.Merge {
			err = disown(rescheduled)
		}
		if err != nil {
			s.refuse(m, err)
			continue
		}
		if repetitionID.MatchString(stored.ID) { // the repetitions of all runs of a cron job share one stored message
			(&writer{conn: im.to}).renewIdentity(rescheduled)
		}
		if stored.Cron != "" {
			s.crons[rescheduled] = stored
		}
		s.contents[rescheduled], _ = im.ledger.distinct(im.storedContentKey(stored.ID, *m))
		// Other files may have had the job under another jobKey. A migration may have moved it, and removed another job with its id.
		// Another former node may have fired an overdue one.
		if im.ledger.has(s.contents[rescheduled]) || uses[stored.ID] > 1 || salvaged && stored.Cron == "" && stored.Repeat >= 0 && stored.Next <= now.UnixMilli() {
			rescheduled.RedeliveryCounter = max(rescheduled.RedeliveryCounter, 1)
		}
		if s.held, err = im.whyStoredJobIsHeld(ctx, m); err != nil {
			return err
		}
		if err := s.add(ctx, im.ledger.jobKey(stored.ID, rescheduled.Destination, m), rescheduled); err != nil {
			return err
		}
	}
	return s.flush(ctx)
}

// disown removes the sender of a salvaged job, whose permissions the broker would otherwise check.
func disown(m *wire.Message) error {
	all, verbatim, err := wire.DecodeProperties(m.Properties)
	if err == nil {
		m.Properties, err = wire.AppendProperties(nil, slices.DeleteFunc(all, func(p wire.Property) bool { return p.Name == propOwner }), verbatim)
	}
	return err
}

// whyStoredJobIsHeld is heldBy for the message of a stored job.
func (im *importer) whyStoredJobIsHeld(ctx context.Context, m *wire.Message) (string, error) {
	r, err := im.reachOf(ctx, m.Destination)
	if err != nil {
		return "", err
	}
	j := &job{listed: m, typeKnown: true}
	if why := r.heldBy(im.holds, j, im.assumeReach(m.Destination)); why != "" || im.options.Merge {
		return why, nil
	}
	return cmp.Or(r.problem, r.heldBy(r.filters, j, nil)), nil
}

// assumeReach returns the argument of heldBy. With Merge, the operator states that no unknown rule matters.
func (im *importer) assumeReach(to *wire.Destination) func() []wire.Destination {
	return func() []wire.Destination {
		if !im.options.Merge || to == nil {
			return nil
		}
		return partsOf(to)
	}
}

// holdForSelectors adds the holds for the selectors of the stores and the broker, which Merge overrides.
func (im *importer) holdForSelectors(ctx context.Context) {
	if im.options.Merge {
		return
	}
	var stored []Subscription
	for _, store := range im.options.Stores {
		for _, b := range store.Backlogs {
			stored = append(stored, Subscription{Topic: b.Topic, Selector: b.Selector})
		}
	}
	if im.listDefinitions(ctx) != nil || im.state == nil {
		im.holds = append(im.holds, hold{why: "the broker does not list its selectors: if none reads JMSXUserID or JMSDeliveryMode, which the import changes, pass --merge",
			safe: func(j *job) bool { return j.listed.Persistent && !j.namesUser() }})
	}
	im.holdForHeaders(cmp.Or(im.state, newBrokerState()).selectors, stored)
}

// checkScheduler returns a refusal if the broker has no scheduler. Unlike connection.checkScheduler, it needs no
// additional permission.
func (im *importer) checkScheduler(ctx context.Context) error {
	_, err := im.askScheduler(ctx, im.to)
	return err
}

// reschedule returns the message that schedules the remaining deliveries of a job. An overdue job
// is delivered immediately and keeps all its repetitions, as it would after a restart of ActiveMQ.
// A cron job starts at the next time that matches its entry; see owedRuns.
func reschedule(m wire.Message, stored content.Job, now time.Time) (*wire.Message, error) {
	j, err := readJob(&m)
	if err != nil {
		return nil, err
	}
	j.cron, j.delay, j.period, j.repeat = stored.Cron, stored.Delay, stored.Period, int64(stored.Repeat)
	j.due, j.remaining = max(stored.Next, now.UnixMilli()+1), j.repeat
	original := m.OriginalDestination
	m.OriginalDestination = m.Destination
	rescheduled, err := j.message(now)
	rescheduled.JMSType, rescheduled.OriginalDestination = m.JMSType, original
	return rescheduled, err
}
