package combination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/checker"
)

// A drainer consumes all messages that remain after the last step.
type drainer struct {
	*run
	readers      map[readerKey]*deadLetterReader
	pending      map[string]int // pending messages of all brokers at the last poll
	lastDelivery time.Time
	idlePolls    int // number of polls since the last delivery
}

func (d *drainer) delivered() { d.lastDelivery, d.idlePolls = time.Now(), 0 }

type readerKey struct {
	broker int
	queue  string
}

type deadLetterReader struct {
	receiver
	lastDelivery time.Time
	protocol     string
}

// drain has two phases. First, the scenario's consumers must receive all of their messages on their
// existing connections. Then new consumers with default options must leave all brokers empty.
func (r *run) drain() error {
	r.logf("-- drain with the scenario's consumers")
	d := &drainer{run: r, readers: map[readerKey]*deadLetterReader{}}
	defer d.closeReaders()
	if err := d.prepare(); err != nil {
		return err
	}
	if err := d.receiveAwaited(); err != nil {
		return err
	}
	undelivered := d.awaitedByAll()
	timesSeen := map[*entry]int{}
	for _, e := range undelivered {
		timesSeen[e] = len(e.seenAt)
	}

	r.logf("-- drain with plain consumers")
	if err := d.replaceConsumers(); err != nil {
		return err
	}
	emptyPolls := 0
	err := d.until(func() bool {
		if emptyPolls++; len(d.pending) > 0 {
			emptyPolls = 0
		}
		return emptyPolls >= 2 && (r.ledger.Drained() || len(undelivered) > 0 && time.Since(d.lastDelivery) > r.drainTimeout/4)
	})
	if err != nil {
		return err
	}
	for _, e := range undelivered {
		switch {
		case len(r.ledger.Lacking(e.key)) > 0: // the history reports this message
		case len(e.seenAt) > timesSeen[e]:
			r.findings = append(r.findings, Finding{stranded, r.ledger.Timeline(e.key)})
		default: // closing an at-most-once consumer has made the copy optional
			r.findings = append(r.findings, Finding{lost, r.ledger.Timeline(e.key)})
		}
	}
	if len(d.pending) > 0 {
		r.findings = append(r.findings, Finding{leftover, fmt.Sprint(d.pending)})
	}
	for _, b := range r.brokers {
		r.checkBalances(b)
	}
	return nil
}

// prepare completes or undoes the operations that the steps left open. It then sends one more
// message to each destination. That message exposes any leftover subscription without a consumer,
// because the message stays pending in that subscription.
func (d *drainer) prepare() error {
	r := d.run
	steps := []func(*run, Step) error{(*run).restoreLinks, (*run).commitSends, onQueue((*run).resume), onQueue((*run).moveBack), onQueue((*run).restore)}
	if r.operator.unmigrated {
		steps = append(steps, onQueue((*run).migrate))
	}
	for _, do := range steps {
		if err := do(r, Step{}); err != nil {
			return err
		}
	}
	for _, c := range r.consumers {
		if err := r.ack(c); err != nil {
			return err
		}
	}
	if r.is("ack=xa") || r.is("transaction=xa") {
		for i := range r.Settings.brokers() {
			if err := r.recoverBranches(i, ""); err != nil {
				return err
			}
		}
	}
	for _, c := range r.consumers {
		if c.deleted {
			continue
		}
		if err := r.open(c); err != nil {
			return err
		}
	}
	for _, step := range []Step{{}, {Options: []string{"second"}}} {
		e, m := r.compose(step)
		r.sendPlain(0, e, m)
	}
	if len(r.operator.archived) > 0 {
		return d.addPlainConsumer(0, archiveQueue, archiveQueue.String())
	}
	return nil
}

// mayWithhold reports whether a consumer's copy of a message may stay assigned to it until it disconnects.
func (r *run) mayWithhold(c *consumer, e *entry) bool {
	// The Java client rejects a message that it delivered before a failover. Outside a transaction,
	// the broker cannot determine whether the application has processed the message, so it waits
	// for the client to disconnect.
	refuses := r.disruptive && c.reconnects() && !c.confirms()
	// With nonBlockingRedelivery, the Java client does not report a message that it finds expired
	// between two XA branches.
	hidesExpiry := c.options.is("ack=xa") && c.options.on("nonBlockingRedelivery")
	return (refuses || hidesExpiry && e.expiring) && slices.Contains(e.seenAt, c.target)
}

// awaited returns the messages that a consumer must still receive without reconnecting.
func (r *run) awaited(c *consumer) (entries []*entry) {
	for _, e := range r.ledger.entries {
		var withheld []*checker.Target
		for _, holder := range r.consumers {
			// A copy that expires can become a dead letter without any delivery.
			if (holder.target == c.target || e.expiring) && r.mayWithhold(holder, e) {
				withheld = append(withheld, r.ledger.target(holder.target))
			}
		}
		filtered := e.blue && !c.from.topic && (r.Settings.on("selector") || r.uses("change"))
		if r.ledger.lacks(c.target, e, withheld...) && !filtered && !e.maybeAtOldBroker {
			entries = append(entries, e)
		}
	}
	return entries
}

// receiveAwaited polls until the scenario's consumers have all their messages, or nothing has arrived for too long.
func (d *drainer) receiveAwaited() error {
	var restoreErr error
	err := d.until(func() bool {
		awaited := d.awaitedByAll()
		// A purged message that a consumer holds, and then finds expired, stays in the bin until the next restore.
		if d.idlePolls > 0 && slices.ContainsFunc(awaited, func(e *entry) bool { return e.expiring }) {
			restoreErr = d.restore(nil, Step{})
		}
		return len(awaited) == 0 || restoreErr != nil
	})
	return errors.Join(err, restoreErr)
}

func (d *drainer) awaitedByAll() (entries []*entry) {
	for _, c := range d.consumers {
		for _, e := range d.awaited(c) {
			if !slices.Contains(entries, e) {
				entries = append(entries, e)
			}
		}
	}
	return entries
}

func (d *drainer) replaceConsumers() error {
	for _, c := range d.consumers {
		if c.live() {
			continue // a new subscription would be empty
		}
		d.disconnect(c)
		plain := Settings{}
		if c.from.topic {
			plain = Settings{"consumer": c.options.get("consumer"), "noLocal": c.options.get("noLocal"), "qos": c.options.get("qos")}
			if plain.is("consumer=openwire") {
				plain["ack"] = "transacted"
			}
		} else {
			c.selector = ""
		}
		c.options = plain
	}
	// A purged message stays in the bin while a consumer holds it.
	if err := onQueue((*run).restore)(d.run, Step{}); err != nil {
		return err
	}
	if old := d.oldBroker(); old >= 0 && d.is(queueDestinations) {
		return d.addPlainConsumer(old, destination{name: operatedQueue(d.Settings)}, d.consumers[0].target)
	}
	return nil
}

func (d *drainer) addPlainConsumer(broker int, from destination, target string) error {
	p, err := d.newProxy(broker)
	if err == nil {
		d.consumers = append(d.consumers, &consumer{from: from, index: len(d.consumers), broker: broker, target: target, proxy: p})
	}
	return err
}

// until polls all consumers and dead letter queues until done returns true, or nothing has arrived for too long.
func (d *drainer) until(done func() bool) error {
	// The wait also lasts for at least minPolls polls. On an overloaded machine the polls slow down
	// as the brokers do, so the wait becomes longer.
	const minPolls = 25
	began := time.Now()
	for d.delivered(); time.Since(d.lastDelivery) < d.drainTimeout || d.idlePolls < minPolls; d.idlePolls++ {
		if d.lastDelivery.Sub(began) > 10*d.drainTimeout {
			return errors.New("messages keep arriving and the drain does not finish")
		}
		wait := min(10*time.Millisecond+time.Since(d.lastDelivery)/2, 250*time.Millisecond)
		if err := errors.Join(d.ctx.Err(), d.pollConsumers(wait), d.pollBrokers()); err != nil {
			return err
		}
		if done() {
			return nil
		}
	}
	return nil
}

func (d *drainer) pollConsumers(wait time.Duration) error {
	const batch = 20
	for _, c := range d.consumers {
		if c.deleted {
			_ = timing.Sleep(d.ctx, wait)
			continue
		}
		for range batch {
			e, err := d.take(c, wait)
			if err == nil && e != nil {
				d.delivered()
				err = d.ack(c)
			}
			if err != nil {
				return err
			} else if e == nil {
				break
			}
		}
	}
	return nil
}

func (r *run) pendingAt(b broker) (pending map[string]int, err error) {
	err = r.mustSucceed("list pending messages", func(ctx context.Context) (err error) {
		pending, err = b.pending(ctx)
		return err
	})
	maps.DeleteFunc(pending, func(name string, _ int) bool { return strings.HasPrefix(name, "queue://barrier.") })
	return pending, err
}

func (d *drainer) pollBrokers() error {
	d.pending = map[string]int{}
	for i, b := range d.brokers {
		pending, err := d.pendingAt(b)
		if err != nil {
			return err
		}
		for name, n := range pending {
			d.pending[name+" at "+brokerName(i)] = n
		}
		for _, queue := range deadLetterQueues(pending) {
			d.readDeadLetters(readerKey{i, queue})
		}
	}
	return nil
}

// readDeadLetters consumes a dead letter queue. After an error it closes the reader, and the next
// poll reconnects.
func (d *drainer) readDeadLetters(key readerKey) {
	protocol := d.Settings.get("deadLetterReader")
	if reader := d.readers[key]; reader != nil && reader.protocol == "openwire" && time.Since(reader.lastDelivery) > 2*time.Second {
		// The Java client may reject dead-lettered messages that share a message id. They must then
		// remain available to another reader.
		d.closeReader(key)
		protocol = "stomp"
	}
	err := d.try("read "+key.queue, func(ctx context.Context) error {
		if d.readers[key] == nil {
			options := Settings{"consumer": protocol, "url": "failover", "ack": "transacted"}
			conn, err := d.runner.dialReceiver(ctx, d.stableProxies[key.broker].addr(), subscription{from: destination{name: key.queue}, options: options})
			if err != nil {
				return err
			}
			d.readers[key] = &deadLetterReader{conn, time.Now(), protocol}
		}
		for reader := d.readers[key]; ; {
			body, err := reader.receive(ctx, 20*time.Millisecond)
			if err != nil || body == "" {
				return err
			}
			d.logf("%s at %s delivered %s", key.queue, brokerName(key.broker), body)
			d.delivered()
			reader.lastDelivery = time.Now()
			if err = reader.commit(ctx); outcomeOf(err) != refused {
				d.ledger.deadLetter(d.repairText(key.broker, body))
			}
			if err != nil {
				return err
			}
		}
	})
	if err != nil {
		d.closeReader(key)
	}
}

func (d *drainer) closeReader(key readerKey) {
	if reader := d.readers[key]; reader != nil {
		ctx, cancel := d.callContext()
		defer cancel()
		reader.close(ctx)
		delete(d.readers, key)
	}
}

func (d *drainer) closeReaders() {
	for key := range d.readers {
		d.closeReader(key)
	}
}
