package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// ImportOptions are the arguments of Import.
type ImportOptions struct {
	To     Broker
	Stores []*content.Store
	// Merge allows the import of a replica or a backup that is older than a previously imported
	// copy. It also releases the scheduled messages that could miss a recipient, whose sender lacks a permission,
	// or that wait in the queue [Waiting].
	Merge bool
	// Progress, if set, is called after each batch with the number of messages in the batch. place
	// names the queue, subscription or XA branch, as in [Imported]. The number is 0 when the import
	// of a place begins, and negative when a reconnect restarts the count.
	Progress func(place string, messages int)
	// Say, if set, receives warnings.
	Say func(string)

	interrupt func(step string) error // for tests
}

// An Imported is the result of the import of one place: a queue, a durable subscription, an XA
// branch or the scheduled messages.
type Imported struct {
	Place    string `json:"place"`
	Messages int    `json:"messages"` // number of messages in the store
	Imported int    `json:"imported"` // messages that the broker confirmed in this run
	Before   int    `json:"before"`   // messages that the broker had already received from an earlier import
	Outdated int    `json:"outdated"` // messages skipped because a newer, already imported replica did not have them
	Problem  string `json:"problem,omitempty"`
}

// Complete reports whether the place was imported without a problem and every message is accounted
// for.
func (i *Imported) Complete() bool {
	return i.Problem == "" && i.Imported+i.Before+i.Outdated == i.Messages
}

// importClientID is the client id of the command. It prevents two imports from running at the same
// time.
const importClientID = "quorate-import"

// An importer holds the state of one import attempt. It embeds a mover to manage its connections;
// that mover has no connection to an old broker.
type importer struct {
	mover
	options    *ImportOptions
	ledger     *ledger
	state      *brokerState           // before the import; nil without advisories
	clients    map[string]*connection // open connections by client id
	inUse      map[string]bool        // client ids of connected applications
	store      *content.Store         // the store that is being imported
	superseded bool                   // a newer replica of the current store was already imported
	results    []*Imported
}

// Import sends the contents of ActiveMQ stores to a Quorate broker. Each batch is one transaction,
// which also adds the keys of its messages to the queue [Ledger]. A message whose key is in that
// queue is never sent again. After an error, calling Import again therefore continues the import
// without duplicates.
func Import(ctx context.Context, o ImportOptions) ([]*Imported, error) {
	common := &Options{From: o.To, To: o.To, Say: o.Say, interrupt: o.interrupt}
	ctx = common.withWaitReporter(ctx)
	earlier := map[string]int{} // number of messages imported before a reconnect, by Imported.Place
	for {
		im := &importer{opt: common, options: &o, clients: map[string]*connection{}, inUse: map[string]bool{}}
		err := im.importAll(ctx)
		lost := im.connectionLost()
		im.close()
		if err == nil || ctx.Err() != nil || !lost || !o.To.reconnects() {
			for _, r := range im.results {
				n := min(earlier[r.Place], r.Before)
				r.Imported, r.Before, earlier[r.Place] = r.Imported+n, r.Before-n, earlier[r.Place]-n
			}
			return im.results, err
		}
		for _, r := range im.results {
			earlier[r.Place] += r.Imported
			im.progress(r.Place, -r.Imported-r.Before-r.Outdated)
		}
		if err := common.awaitReconnect(ctx, err); err != nil {
			return im.results, err
		}
	}
}

func (im *importer) progress(place string, messages int) {
	if im.options.Progress != nil {
		im.options.Progress(place, messages)
	}
}

func (im *importer) importAll(ctx context.Context) (err error) {
	if im.to, err = im.connectAs(ctx, &im.opt.To, importClientID); errors.Is(err, errInUse) {
		return fmt.Errorf("another import is running: %w", err)
	} else if err != nil {
		return fmt.Errorf("connect to the broker: %w", err)
	}
	if !im.to.isQuorate() {
		return fmt.Errorf("%s is not a Quorate broker", im.to)
	}
	if err := im.awaitClients(ctx); err != nil {
		return err
	}
	if im.ledger, err = readLedger(ctx, im.to); err != nil {
		return err
	}
	im.imported = im.ledger // for retire
	if err := im.openMigration(ctx); err != nil {
		return fmt.Errorf("check for an interrupted migration: %w", err)
	}
	if err := im.warnOfPreparedBatches(ctx); err != nil {
		return err
	}
	jobsLast := func(a, b *content.Store) int { return min(len(a.Jobs), 1) - min(len(b.Jobs), 1) } // see hold
	for _, im.store = range slices.SortedStableFunc(slices.Values(im.options.Stores), jobsLast) {
		if err := im.importStore(ctx); err != nil {
			return err
		}
	}
	if err := im.adoptStagedJobs(ctx); err != nil {
		return errors.Join(fmt.Errorf("the queue %s has scheduled messages of an interrupted migration: %w", Waiting, err), checkOrigin(ctx, im.to))
	}
	for _, r := range im.records.byName {
		im.opt.warn("a migration of %s from %s is unfinished, which blocks a rollback. If that broker's files are now imported, purge the queue %s with --force", r.place, r.from, Records)
	}
	if slices.ContainsFunc(im.results, func(r *Imported) bool { return r.Before+r.Outdated > 0 }) {
		err = im.to.checkIntact(ctx, ledgerQueue)
	}
	return errors.Join(err, checkOrigin(ctx, im.to))
}

// importStore imports the current store. If the broker refuses one queue, subscription or XA
// branch, the others are still imported.
func (im *importer) importStore(ctx context.Context) error {
	if err := im.compareReplicas(); err != nil {
		return err
	}
	if err := im.checkBackup(ctx); err != nil {
		return err
	}
	if err := im.recordReplica(ctx, false); err != nil {
		return err
	}
	first := len(im.results)
	im.ledger.inBranches = map[content.Key]int{}
	// XA branches are imported first, so that the messages that they have acknowledged are at the
	// head of their queues and subscriptions.
	for _, b := range im.store.Branches {
		if err := im.importPlace(b.String(), len(b.Sends)+len(b.Acks), func(r *Imported) error { return im.importBranch(ctx, b, r) }); err != nil {
			return err
		}
		if err := im.countAcks(b); err != nil {
			return err
		}
	}
	if err := im.importBacklogs(ctx, func(b *content.Backlog) bool { return b.Queue != Ledger }); err != nil {
		return err
	}
	if n := len(im.store.Jobs); n > 0 {
		if err := im.importPlace(jobsPlace, n, func(r *Imported) error { return im.importJobs(ctx, r) }); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(im.results[first:], func(r *Imported) bool { return !r.Complete() }) {
		return nil
	}
	// The store's own ledger comes last, because the next run would skip everything that it lists.
	if err := im.importBacklogs(ctx, func(b *content.Backlog) bool { return b.Queue == Ledger }); err != nil {
		return err
	}
	return im.recordReplica(ctx, true)
}

func (im *importer) importBacklogs(ctx context.Context, selected func(*content.Backlog) bool) error {
	for _, b := range im.store.Backlogs {
		if !selected(b) {
			continue
		}
		if isConsumerQueue(b.Queue) {
			im.warnOnce(selectorAdvice)
		}
		if err := im.importPlace(b.String(), len(b.Messages), func(r *Imported) error { return im.importBacklog(ctx, b, r) }); err != nil {
			return err
		}
	}
	return nil
}

// importPlace calls run to import one place: a queue, a subscription, an XA branch or the scheduled
// messages. It stores a refusal by the broker in Imported.Problem, and returns only errors that
// must end the whole import.
func (im *importer) importPlace(name string, messages int, run func(*Imported) error) error {
	r := &Imported{Place: name, Messages: messages}
	im.results = append(im.results, r)
	im.ledger.beginPlace()
	im.progress(name, 0)
	err := run(r)
	if storeFull(err) { // every other destination would also wait for the broker's send timeout and then fail
		return fmt.Errorf("%s: the broker's store is full: raise its storeUsage or free disk space: %w", name, err)
	}
	_, refused := errors.AsType[*peer.Refused](err)
	if err != nil && (im.connectionLost() || !refused && !errors.Is(err, errInUse) && !errors.Is(err, errRedefined)) {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err != nil {
		r.Problem = err.Error()
	}
	im.closeClients() // this also rolls back the open transaction of a refused batch
	return nil
}

// awaitClients waits until no connection of an interrupted import has the client id of a subscription, because
// its last commit must precede the reading of the ledger. An id that stays in use is refused for the whole run.
func (im *importer) awaitClients(ctx context.Context) error {
	var targets []content.Target
	for _, s := range im.options.Stores {
		for _, b := range s.Backlogs {
			if len(b.Messages) > 0 {
				targets = append(targets, b.Target)
			}
		}
		for _, b := range s.Branches {
			for _, op := range b.Acks {
				targets = append(targets, op.Target)
			}
		}
	}
	ids := map[string]bool{"": true} // a queue has none
	for _, t := range targets {
		if ids[t.Client] {
			continue
		}
		ids[t.Client] = true
		_, err := im.client(ctx, t.Client)
		if _, refused := errors.AsType[*peer.Refused](err); err != nil && !refused && !errors.Is(err, errInUse) {
			return err
		}
		im.closeClients()
	}
	return nil
}

func (im *importer) closeClients() {
	for client, conn := range im.clients {
		conn.disconnect()
		im.conns = slices.DeleteFunc(im.conns, func(other *connection) bool { return other == conn })
		delete(im.clients, client)
	}
}

// openTarget is createTarget for a target with messages. It refuses one that may have no consumer at this broker.
func (im *importer) openTarget(ctx context.Context, t content.Target) (*writer, error) {
	switch possibly, certainly := im.leadsHere(t); {
	case im.options.Merge:
	case certainly:
		return nil, errUnforwarded
	case possibly:
		return nil, errMaybeUnforwarded
	}
	return im.createTarget(ctx, t)
}

// createTarget creates a queue or subscription, and returns a writer that sends only to it.
func (im *importer) createTarget(ctx context.Context, t content.Target) (*writer, error) {
	if t.Queue != "" {
		if isList(t.Queue) {
			return nil, errListQueue
		}
		w := &writer{conn: im.to, queue: &wire.Destination{Kind: wire.TypeQueue, Name: im.state.queueFor(t.Queue)}}
		if err := im.to.keep(ctx, "", w.queue.Name); err != nil {
			return nil, err
		}
		if err := im.to.Ask(ctx, &wire.DestinationInfo{ConnectionID: im.to.ID(), Destination: w.queue}); err != nil {
			return nil, err
		}
		return w, w.openTarget(ctx)
	}
	conn, err := im.client(ctx, t.Client)
	if err != nil {
		return nil, err
	}
	if err := im.listDefinitions(ctx); err != nil {
		return nil, err
	}
	s := &Subscription{Client: t.Client, Name: t.Name, Topic: t.Topic, Selector: t.Selector, NoLocal: t.NoLocal}
	if err := im.checkStoredMembers(ctx, s); err != nil {
		return nil, err
	}
	bridged := im.mayHaveBridgedCopies(s)
	w, err := im.openAtQuorate(ctx, conn, *s)
	if err != nil {
		return nil, err
	}
	if im.store.Format == "LevelDB" || im.store.OldSubscriptions {
		im.warnOfNoLocal(s)
	}
	// Copies in several backlogs of a bridge get different identities, so its target cannot drop a duplicate.
	w.resent, w.keepsPath = bridged || s.isBridge(), s.isBridge()
	return w, nil
}

// listDefinitions loads the definitions of the broker's durable subscriptions into im.defined, once. They
// are needed because opening a subscription with a different definition would discard its messages.
func (im *importer) listDefinitions(ctx context.Context) error {
	if im.defined != nil {
		return nil
	}
	all, err := im.targetSubscriptions(ctx)
	if err != nil {
		return fmt.Errorf("list the durable subscriptions of the broker: %w", err)
	}
	im.defined = map[[2]string]*Subscription{}
	for i, s := range all {
		im.defined[[2]string{s.Client, s.Name}] = &all[i]
	}
	return nil
}

// client returns a connection with the client id of a subscription. If the id is in use, client
// retries only briefly.
func (im *importer) client(ctx context.Context, id string) (*connection, error) {
	const attempts = 10
	for i := 1; im.clients[id] == nil; i++ {
		if im.inUse[id] {
			return nil, fmt.Errorf("%w: stop the application or disconnect the bridge %q, and run this again", errInUse, id)
		}
		conn, err := im.opt.To.connect(ctx, peer.Options{Login: wire.ConnectionInfo{ClientID: id}})
		if refused, ok := errors.AsType[*peer.Refused](err); ok && strings.Contains(refused.Class, "InvalidClientID") {
			im.inUse[id], err = i == attempts, timing.Sleep(ctx, 50*time.Millisecond)
		} else if err == nil {
			im.clients[id], im.conns = conn, append(im.conns, conn)
		}
		if err != nil {
			return nil, err
		}
	}
	return im.clients[id], nil
}
