package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// importInterruptedBatch imports an XA branch that an interrupted Run has left at the old broker.
// No transaction manager would ever end the branch, so it is not prepared again. Its messages are
// imported into their queue, unless the new broker has a record of their arrival.
func (im *importer) importInterruptedBatch(ctx context.Context, b *content.Branch, r *Imported) (err error) {
	if b.ID.BranchQualifier != newBranch(im.to).BranchQualifier && !im.options.Merge {
		return &peer.Refused{Message: fmt.Sprintf("an interrupted migration may have moved these messages to the broker %q: "+
			"import into that broker, or pass --merge to import them here", b.ID.BranchQualifier)}
	}
	if len(b.Acks) == 0 {
		return nil
	}
	if err := im.adoptRecord(ctx, b, r.Place); err != nil {
		return err
	}
	backlog := &content.Backlog{Target: b.Acks[0].Target} // a batch comes from one queue
	for _, op := range b.Acks {
		backlog.Messages = append(backlog.Messages, op.Message)
	}
	return im.importBacklog(ctx, backlog, r)
}

// adoptRecord checks whether the new broker has a migration record for the batch in b, which means
// that the batch has arrived. If so, it writes the keys of the batch's messages to the ledger and
// deletes the record.
func (im *importer) adoptRecord(ctx context.Context, b *content.Branch, place string) error {
	arrived := im.records.byName[b.ID.GlobalTransactionID]
	if arrived == nil {
		return nil
	}
	var keys []content.Key
	for _, op := range b.Acks {
		m, err := im.store.Read(op.Message)
		if err != nil {
			return err
		}
		key, _ := im.ledger.distinct(content.KeyOf(op.Target, m))
		keys = append(keys, key)
	}
	im.ledger.beginPlace() // the import of the batch derives the same keys
	if err := im.ledger.write(ctx, &writer{conn: im.to}, place, nil, keys); err != nil {
		return err
	}
	return im.records.delete(ctx, arrived)
}

// openMigration reads the records of an interrupted migration to the broker. It holds the client id
// of migrations, because a running migration must be the only consumer of its records.
func (im *importer) openMigration(ctx context.Context) error {
	im.records = &records{}
	if im.state = im.to.tryAdvisories(ctx); im.state != nil && !im.state.hasQueue(Records) && !im.state.hasQueue(Waiting) {
		return nil // a browser would create the queue Records, which affects a rollback; see taggedQueue
	}
	both := &wire.Destination{Kind: wire.TypeQueue, Name: Records + "," + Waiting}
	if n, err := im.to.countSelected(ctx, both, unfinishedWork); err != nil || n == 0 {
		return err
	}
	conn, err := im.connectAs(ctx, &im.opt.To, clientID)
	if errors.Is(err, errInUse) {
		return fmt.Errorf("a migration is running: %w", err)
	} else if err != nil {
		return err
	}
	im.records, err = openRecords(ctx, conn)
	return err
}

// warnOfPreparedBatches reports the batches that a migration from the broker has locked. The stores do not prove
// whether such a batch has arrived, so only the operator or that migration ends it.
func (im *importer) warnOfPreparedBatches(ctx context.Context) error {
	own, _, err := im.to.listPrepared(ctx)
	if _, refused := errors.AsType[*peer.Refused](err); refused { // an import needs no permission for this list
		return nil
	}
	for _, x := range own {
		im.opt.warn("the prepared transaction %d:%x:%x locks a batch of an unfinished migration to the broker %q: run that migration again. "+
			"If that broker is lost, release the batch with quorate transaction rollback; its messages can then arrive twice", x.FormatID, x.GlobalTransactionID, x.BranchQualifier, x.BranchQualifier)
	}
	return err
}

// hasStagedJobs reports whether s belongs to the new broker of a migration that was moving jobs.
func hasStagedJobs(s *content.Store) bool {
	return slices.ContainsFunc(s.Backlogs, func(b *content.Backlog) bool { return b.Queue == Waiting && len(b.Messages) > 0 })
}

// tryAdvisories is readAdvisories for a Quorate broker.
// An import does not depend on advisories, so every failure only means nil.
func (conn *connection) tryAdvisories(ctx context.Context) *brokerState {
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Advisory.Queue"}, PrefetchSize: 1})
	if err != nil {
		return nil
	}
	enabled := r.poll() != nil // the advisory of an existing queue, such as Ledger, precedes the response
	if r.close(ctx) != nil || !enabled {
		return nil
	}
	state, _ := conn.readAdvisories(ctx)
	return state
}

// adoptSubscription adds to the ledger the messages of a subscription that an interrupted migration
// has moved and not acknowledged, and retires their records. A record that matches no message may belong to another
// broker, so it stays unless arrival keys can replace it.
func (im *importer) adoptSubscription(ctx context.Context, b *content.Backlog) error {
	own := (&Subscription{Client: b.Client, Name: b.Name, Topic: b.Topic}).place()
	arrived, selected := im.records.ids(func(place string) bool { return place == own })
	if b.Queue != "" || len(arrived) == 0 && !im.ledger.hasArrivals {
		return nil
	}
	var keys []content.Key
	for _, ref := range b.Messages {
		m, err := im.store.Read(ref)
		if err != nil {
			return err
		}
		key, repeated := im.ledger.distinct(content.KeyOf(b.Target, m))
		d := &wire.MessageDispatch{Message: m, Destination: m.Destination}
		if matchRecords(arrived[copyKey(d)], d) || !repeated && matchRecords(arrived[messageKey(d)], d) || im.ledger.hasArrived(b.Target, d) {
			keys = append(keys, key)
		}
	}
	im.ledger.beginPlace() // the import of the backlog derives the same keys
	if len(keys) > 0 {
		if err := im.ledger.write(ctx, &writer{conn: im.to}, own, nil, keys); err != nil {
			return err
		}
	}
	return im.retire(ctx, slices.DeleteFunc(selected, func(r *record) bool { return !r.matched && !r.guardsReplay() && r.arrivalKeys() == "" }))
}

// adoptStagedJobs empties the staging queue after the import of all stores. It discards the jobs that the broker
// already has, and schedules the others.
func (im *importer) adoptStagedJobs(ctx context.Context) error {
	ofTarget := slices.ContainsFunc(im.options.Stores, func(s *content.Store) bool { return s.Format == "Quorate" || hasStagedJobs(s) })
	if ofTarget && im.records.consumer == nil {
		if err := im.openMigration(ctx); err != nil {
			return err
		}
	}
	if im.records.consumer == nil { // openMigration has found nothing
		return nil
	}
	r, err := im.to.subscribe(ctx, &wire.ConsumerInfo{Destination: stagingQueue, DispatchAsync: true, BrokerPath: im.to.distantPath()})
	if err != nil {
		return err
	}
	im.ledger.beginPlace()
	for seen := (stagedCopies{}); ; {
		b, jobs, err := im.nextStaged(ctx, r)
		if err == nil && len(jobs) > 0 {
			err = im.checkAdoption(ctx, jobs, ofTarget)
		}
		if err != nil || len(jobs) == 0 {
			return errors.Join(err, r.close(ctx))
		}
		seen.dropRepeated(jobs)
		if keys := im.dropImportedJobs(jobs); ofTarget {
			err = im.dropOwnJobs(ctx, jobs)
		} else {
			err = im.ledger.write(ctx, &writer{conn: im.to}, stagedPlace, nil, keys)
		}
		if err != nil {
			return err
		}
		im.markInDoubt(jobs)
		if err := im.scheduleBatch(ctx, r, b, jobs); err != nil {
			return err
		}
	}
}

// checkAdoption returns an error if staged jobs must stay in their queue. ofTarget means that the stores are not those
// of the migration's old broker, so they do not show which jobs that broker still has.
func (im *importer) checkAdoption(ctx context.Context, jobs []*job, ofTarget bool) error {
	holds := im.stagedHolds()
	for _, j := range jobs {
		r, err := im.reachOf(ctx, j.listed.OriginalDestination)
		if err != nil {
			return err
		}
		if why := r.heldBy(holds, j, im.assumeReach(j.listed.OriginalDestination)); why != "" {
			return errors.New("they wait, because " + why)
		}
	}
	incomplete := slices.ContainsFunc(im.results, func(r *Imported) bool { return !r.Complete() })
	hasScheduler := func(s *content.Store) bool { return s.Format == "scheduler" || len(s.Jobs) > 0 }
	switch {
	case incomplete && !im.options.Merge:
		return errors.New("they wait until the other problems of this import are corrected")
	case ofTarget && !im.options.Merge:
		return fmt.Errorf("finish it with quorate migrate from %s to this broker. If the old broker is lost or is this broker, pass --merge to schedule them with the redelivered flag", jobs[0].from)
	case !im.options.Merge && !slices.ContainsFunc(im.options.Stores, hasScheduler):
		return fmt.Errorf("import the scheduler store of %s too. If that store is lost, pass --merge to schedule them", jobs[0].from)
	}
	return im.checkScheduler(ctx)
}

// dropImportedJobs sets the jobs that were imported from the old broker's files to nil. It returns the ledger keys of the
// jobs that the migration may have removed there, because other files of that broker can still have them.
func (im *importer) dropImportedJobs(jobs []*job) (keys []content.Key) {
	for i, j := range jobs {
		if j == nil || j.listed.OriginalDestination == nil {
			continue
		}
		switch key, _ := im.ledger.distinct(j.contentKey()); {
		case im.ledger.has(key) && !im.ledger.staged[key] && im.records.byName[j.stagedName()] == nil: // see scheduledPlace
			jobs[i] = nil
		case im.records.byName[j.id] != nil || im.ledger.has(im.ledger.jobKey(j.id, j.listed.OriginalDestination, j.listed)):
			im.flagUnproven(j)
		default:
			keys = append(keys, key)
		}
	}
	return keys
}

// dropOwnJobs sets the jobs that the broker lists to nil, if it has the name of their old broker. An endless job keeps
// its copy for missedRun, because the list does not show that the job has never left. The others are flagged, or all
// if the user may not list jobs. They get no ledger keys, which would block the rest of their migration.
func (im *importer) dropOwnJobs(ctx context.Context, jobs []*job) error {
	own := map[content.Key]bool{}
	err := im.to.eachJob(ctx, func(j *job) { own[j.contentKey()] = true })
	if _, refused := errors.AsType[*peer.Refused](err); err != nil && !refused {
		return err
	}
	for i, j := range jobs {
		switch {
		case j == nil:
		case !own[j.contentKey()] || !strings.HasPrefix(j.from, im.to.name()+" at "):
			im.flagUnproven(j)
		case j.isEndless():
			j.present = true
		default:
			jobs[i] = nil
		}
	}
	return nil
}
