package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// Options are the arguments of Run and Survey.
type Options struct {
	From, To Broker
	// Takes reports whether the messages of a destination, such as queue://a, are to be moved. If
	// Takes is nil, all destinations are moved.
	Takes func(destination string) bool
	// Moved, if set, is called for each batch that has arrived, with its queue or subscription, its
	// number of messages and its size. The size is 0 for a batch that an interrupted run had sent.
	Moved func(place string, messages, bytes int)
	// Say, if set, receives warnings and status messages.
	Say func(string)
	// AllowCopies moves messages even if an ActiveMQ then delivers them to additional subscriptions or queues.
	AllowCopies bool
	// CountSubscriptions makes Survey count the pending messages of durable subscriptions. Quorate
	// reports the counts. At other brokers, Survey receives the messages with the client id of each
	// subscription. ActiveMQ then keeps them in memory, and can repeat some and hide others until it restarts.
	CountSubscriptions bool

	// For tests: interrupt is called after each step, and asActiveMQ treats the new broker as
	// ActiveMQ.
	interrupt  func(step string) error
	asActiveMQ bool
	zone       *time.Location // for tests: replaces time.Local
	timeSlice  time.Duration  // for tests; 0 means queueTimeSlice

	current      []Subscription // see checkUnchanged
	currentUntil time.Time
}

func (o *Options) includes(d *wire.Destination) bool {
	return o.Takes == nil || o.Takes(destinationURI(d))
}

func (o *Options) warn(format string, args ...any) {
	if o.Say != nil {
		o.Say(fmt.Sprintf(format, args...))
	}
}

// clientID is the client id of the command. It prevents two migrations from using a broker at the
// same time.
const clientID = broker.MigrationClient

// A mover holds the connections and the state of one attempt of a migration.
type mover struct {
	opt        *Options
	conns      []*connection // all connections that were opened
	from, to   *connection
	probing    *connection // carries the probes to an old ActiveMQ; the move continues without it
	records    *records
	imported   *ledger                     // the import ledger of the new broker; nil if that broker has none
	busy       map[[2]string]bool          // durable subscriptions that are in use at the new broker
	listedJobs map[string]*listing         // by job id
	sharedIDs  map[string]bool             // ids that ActiveMQ has listed for several jobs
	removedIDs map[string]bool             // ids of the jobs that this run has removed at ActiveMQ
	dueTimes   dueTimes                    // of ActiveMQ's endless jobs; nil if the old broker is Quorate
	defined    map[[2]string]*Subscription // durable subscriptions of the new broker
	unsafe     map[[2]string]error         // why the new broker may delete a subscription or queue that a client still needs
	emptied    map[[2]string]bool          // durable subscriptions that need no record of an interrupted run any more
	changedQoS map[[2]string]bool          // see checkQoS
	topics     []string                    // topics of the new broker at the start of the pass
	holds      []hold
	held       map[string]string // by job id; see whyHeld
	reaches    map[wire.Destination]*reach
	prober     prober
	plan       *Plan
	history    history
	circular   map[string]bool // by visited queue: whether its messages have returned to the old broker
	moved      int             // messages moved in this pass
	confirmed  int             // messages that the new broker has confirmed, including those of an interrupted run
	removed    int             // messages removed from the old broker, including those of an interrupted run
	dueSoon    int             // scheduled messages that the old broker is about to deliver

	lastPosition  int    // the listing.position of the last job that has not been removed
	removalFault  error  // see stopRemoving
	blockedPasses int    // see passSchedule
	jobsLeft      []Left // from the last pass that has read the schedule

	cronTimes map[cronQuery]int64 // see nextCron

	deniedIDs  map[string]string // why the old broker has refused to remove a job
	binRefusal string            // see isBinRefusal; the remaining jobs then stay for the rest of the run

	warned  []string // the texts that warnOnce has printed
	bridged bool     // see detectBridge

	batchLimit int // see batch.limit; retrySmaller lowers it
	lastBatch  int // the number of messages in the batch that was sent last
}

func (m *mover) count(place string, messages, bytes int) {
	m.moved += messages
	m.removed += messages
	if m.opt.Moved != nil {
		m.opt.Moved(place, messages, bytes)
	}
}

// countBatch counts a batch that has left a queue or a subscription.
func (m *mover) countBatch(place string, b *batch) {
	m.count(place, len(b.messages), b.bytes)
	m.discountReplies(b)
}

// afterStep calls the test hook that can interrupt the command after a step.
func (m *mover) afterStep(step string) error {
	if m.opt.interrupt == nil {
		return nil
	}
	return m.opt.interrupt(step)
}

// Survey returns the queues, durable subscriptions and scheduled messages of the old broker. It
// moves nothing.
func Survey(ctx context.Context, o Options) (*Plan, error) {
	ctx = o.withWaitReporter(ctx)
	for {
		conn, err := o.From.connect(ctx, peer.Options{})
		if err != nil {
			return nil, fmt.Errorf("the old broker: %w", err)
		}
		p, err := o.surveyAndCount(ctx, conn)
		lost := conn.Err() != nil
		conn.disconnect()
		if err == nil || ctx.Err() != nil || !lost || errors.Is(err, errListBlocked) || !o.From.reconnects() {
			return p, err
		}
		if err := o.awaitReconnect(ctx, err); err != nil {
			return nil, err
		}
	}
}

// surveyAndCount makes one attempt of Survey.
func (o *Options) surveyAndCount(ctx context.Context, conn *connection) (*Plan, error) {
	p, err := o.survey(ctx, conn)
	if err != nil {
		return nil, err
	}
	if !conn.isQuorate() {
		o.warn("ActiveMQ may not list all its queues and messages: 'quorate import --dry-run' counts them once it is stopped")
	}
	if conn.mayUseLevelDB() && len(p.allSubscriptions) > 0 {
		o.warn(levelDBAdvice)
	}
	if slices.ContainsFunc(p.Queues, func(q Queue) bool { return isConsumerQueue(q.Name) }) {
		o.warn(selectorAdvice + "; ActiveMQ's selector cache can gain or lose selectors of a wildcard queue")
	}
	if p.hasTopics {
		o.warn("MQTT retained messages are not moved: if the old broker's topics have any, publish them again at the new broker")
	}
	listed := &mover{plan: p, conns: []*connection{conn}}
	for i := range p.Queues {
		q := &p.Queues[i]
		err := conn.countQueue(ctx, q)
		q.More = q.More || err != nil
		if err := listed.recordRefusal("queue://"+q.Name, err); err != nil {
			return nil, err
		}
		if q.Messages > 0 && isList(q.Name) {
			p.Left = append(p.Left, q.left())
		}
	}
	for i := range p.Subscriptions {
		if s := &p.Subscriptions[i]; o.CountSubscriptions && !s.InUse && !s.Counted {
			if err := o.countSubscription(ctx, s); err != nil {
				return nil, fmt.Errorf("count the messages of %s: %w", s, err)
			}
		}
	}
	warned := conn.isQuorate()
	err = conn.eachJob(ctx, func(j *job) {
		if !warned {
			warned = true
			o.warn(dueJobsWarning)
		}
		if o.includes(j.listed.OriginalDestination) {
			p.Scheduled++
		}
	})
	if err != nil {
		return p, err
	}
	return p, listed.recordRefusal("an unknown place", o.checkMemory(ctx, conn)) // an error would prevent the move, which frees the memory
}

// levelDBAdvice is only a warning, because OpenWire does not name the store. LevelDB keeps one position for each subscription,
// and deletes the log files of skipped messages as soon as no other message needs them.
const levelDBAdvice = "if this ActiveMQ uses LevelDB, do not migrate: moving even a queue can make it delete pending messages of durable subscriptions. " +
	"Use 'quorate import' instead, as docs/importing.md describes"

// importAdvice ends every run from an ActiveMQ, because no OpenWire request proves that it is empty.
const importAdvice = "ActiveMQ can hide messages from this command: after the last run, stop ActiveMQ and run 'quorate import' on its data directory before you discard its files"

// Run moves messages in passes until a pass finds none, and returns a plan whose Left field lists
// everything that was not moved. After an error, another call of Run continues the migration.
// ActiveMQ can hide messages, which Left does not list, so a migration from ActiveMQ must end with [Import].
// A LevelDB store with durable subscriptions must only be imported; [Survey] warns if the broker may have one.
func Run(ctx context.Context, o Options) (_ *Plan, err error) {
	ctx = o.withWaitReporter(ctx)
	opened := false // only a run that has reached both brokers can have prepared a batch
	defer func() {
		if err != nil && ctx.Err() != nil && opened {
			o.cleanUp(ctx)
		}
	}()
	for {
		m := &mover{opt: &o}
		err := m.run(ctx)
		if m.removalFault != nil { // an error would suggest another run
			m.leave(Left{"everything else", m.removalFault.Error()})
			return m.plan, nil
		}
		if err == nil {
			if !m.from.isQuorate() {
				o.warn(importAdvice)
			}
			return m.plan, nil
		}
		opened = opened || m.records != nil
		if m.to != nil && errors.Is(m.to.Err(), errBlocked) {
			return nil, errBlocked
		}
		if ctx.Err() != nil || !m.connectionLost() || errors.Is(err, errListBlocked) || !o.From.reconnects() || !o.To.reconnects() {
			return nil, err
		}
		if err := o.awaitReconnect(ctx, err); err != nil {
			return nil, err
		}
	}
}

// withBatchGrace returns a context for the last steps of a batch, which ends a few seconds after ctx. A commit that
// is cancelled can still succeed, and no run would count its messages.
func withBatchGrace(ctx context.Context) (context.Context, func()) {
	const grace = 5 * time.Second
	late, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		_ = timing.Sleep(late, grace) // an error means that the batch is finished
		cancel()
	})
	return late, func() {
		stop()
		cancel()
	}
}

// cleanUp commits or rolls back the last batch after the command was cancelled, so that the batch's
// messages are available at one of the brokers. If cleanUp fails, the next run commits or rolls
// back the batch.
func (o *Options) cleanUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), responseTimeout)
	defer cancel()
	m := &mover{opt: o}
	if m.open(ctx) == nil {
		_ = m.recoverBranches(ctx)
		m.close()
	}
}

// reconnects reports whether the URL allows reconnecting after a lost connection.
func (b *Broker) reconnects() bool {
	t, err := b.parseURL()
	return err == nil && t.MaxAttempts != 0
}

// awaitReconnect reports a lost connection, and waits until the next attempt is due.
func (o *Options) awaitReconnect(ctx context.Context, cause error) error {
	o.warn("the connection was lost, reconnecting: %v", cause)
	return timing.Sleep(ctx, time.Second)
}

// connectionLost reports whether one of the connections has failed.
func (m *mover) connectionLost() bool {
	return slices.ContainsFunc(m.conns, func(conn *connection) bool { return conn.Err() != nil && !conn.closed })
}

// connectAs logs in at one of the brokers with a client id, and adds the connection to m.conns.
func (m *mover) connectAs(ctx context.Context, b *Broker, client string) (*connection, error) {
	conn, err := b.connectAs(ctx, client)
	if err == nil {
		m.conns = append(m.conns, conn)
	}
	return conn, err
}

// run makes one attempt of the migration. It does not reconnect.
func (m *mover) run(ctx context.Context) error {
	if err := m.open(ctx); err != nil {
		return err
	}
	defer m.close()
	if err := m.calibrate(ctx); err != nil {
		return err
	}
	if !m.from.isQuorate() {
		// A probe that becomes a dead letter blocks its connection while the store is full, and only the move frees the store.
		conn, err := m.opt.From.connect(ctx, peer.Options{})
		if err != nil {
			return fmt.Errorf("the old broker: %w", err)
		}
		defer conn.disconnect()
		m.probing, conn.patience = conn, responseTimeout
		if err := m.revealQueues(ctx); err != nil {
			return err
		}
	}
	m.circular = map[string]bool{}
	for first := true; ; first = false {
		// Recover the branches before every pass, because the prepare command of a killed run may
		// have reached the broker late.
		if err := m.recoverBranches(ctx); err != nil {
			return err
		}
		plan, err := m.opt.survey(ctx, m.from)
		if err != nil {
			return err
		}
		dueSoon := m.dueSoon // the old broker may since have delivered these scheduled messages to a queue that the plan does not list
		m.plan, m.moved, m.opt.current = plan, 0, nil
		switch err := m.pass(ctx); {
		case err != nil:
			return err
		case first:
			// A second pass always follows, because a scheduled message may have been delivered to
			// a new queue before the first pass listed the jobs.
		case m.moved == 0 && m.dueSoon == 0 && dueSoon == 0:
			if err := m.reportRemaining(ctx); err != nil {
				return err
			}
			return m.deleteUnmatched(ctx)
		case m.moved == 0:
			if err := timing.Sleep(ctx, time.Second); err != nil {
				return err
			}
		}
	}
}

// reportRemaining adds to Plan.Left the messages that are still at the old broker, such as those
// that its consumers have not acknowledged.
func (m *mover) reportRemaining(ctx context.Context) error {
	if m.confirmed != m.removed {
		m.plan.Left = append(m.plan.Left, Left{"all", fmt.Sprintf("%d messages were removed from the old broker, but the new broker has confirmed %d", m.removed, m.confirmed)})
	}
	if err := m.recordRefusal("an unknown place", m.opt.checkMemory(ctx, m.from)); err != nil {
		return err
	}
	for i := range m.plan.Queues {
		q := &m.plan.Queues[i]
		if q.refused {
			continue
		}
		if err := m.recordRefusal("queue://"+q.Name, m.from.countQueue(ctx, q)); err != nil {
			return err
		}
		if q.Messages > 0 {
			m.plan.Left = append(m.plan.Left, q.left())
		}
	}
	for i := range m.plan.bridges {
		s := &m.plan.bridges[i]
		if err := m.recordRefusal(s.place(), m.reportBridgeBacklog(ctx, s)); err != nil {
			return err
		}
	}
	if err := m.recordRefusal("the topics of a bridge", m.attachAll(ctx, m.spanningBridges(), m.plan.topics)); err != nil {
		return err
	}
	m.reportIncoming()
	return m.reportUndelivered(ctx)
}

// reportBridgeBacklog adds the durable subscription of a bridge to Plan.Left if it has pending messages
// for another broker. ActiveMQ does not show the backlog of a connected bridge.
func (m *mover) reportBridgeBacklog(ctx context.Context, s *Subscription) error {
	if s.InUse {
		if !s.Counted {
			m.warnOnce("a connected bridge may not have forwarded all its messages: check that the subscriptions named NC-DS_ are empty before you stop the old broker")
		} else if s.Messages > 0 {
			m.plan.Left = append(m.plan.Left, Left{s.place(), fmt.Sprintf("the bridge has not yet forwarded %d messages: let its subscribers take them, and run this again", s.Messages)})
		}
		return nil
	}
	pending, err := m.hasBacklog(ctx, s)
	if pending {
		m.plan.Left = append(m.plan.Left, Left{s.place(), "messages are pending for durable subscribers at another broker: connect that broker to the old broker again, and run this again"})
	}
	return err
}

// hasBacklog reports whether the old broker delivers a message for a subscription that is not in use.
func (m *mover) hasBacklog(ctx context.Context, s *Subscription) (bool, error) {
	conn, err := m.connectAs(ctx, &m.opt.From, s.Client)
	if err != nil {
		return false, err
	}
	defer conn.disconnect()
	if err := m.opt.checkUnchanged(ctx, s); err != nil {
		return false, err
	}
	r, err := s.open(ctx, conn)
	if err != nil {
		return false, err
	}
	d, err := r.pullOne(ctx)
	return d != nil, errors.Join(err, r.close(ctx))
}

func (m *mover) open(ctx context.Context) (err error) {
	if m.from, err = m.connectAs(ctx, &m.opt.From, clientID); err != nil {
		return fmt.Errorf("the old broker: %w", err)
	}
	if m.to, err = m.connectAs(ctx, &m.opt.To, clientID); err == nil {
		m.limitWaits()
		err = m.to.markTagged(ctx)
	}
	if err == nil {
		m.records, err = openRecords(ctx, m.to)
	}
	if err != nil {
		m.close()
		return fmt.Errorf("the new broker: %w", err)
	}
	return nil
}

func (m *mover) close() {
	for _, conn := range m.conns {
		conn.disconnect()
	}
}

// pass moves everything in the plan once. A refusal for one queue or subscription does not stop the
// others.
func (m *mover) pass(ctx context.Context) error {
	state, err := m.to.readAdvisories(ctx)
	if err != nil {
		return err
	}
	if err := m.readImported(ctx, state); err != nil {
		return err
	}
	if !m.from.isQuorate() && m.opt.From.User != "" || !m.to.isQuorate() && m.opt.To.User != "" {
		m.warnOnce("during the move, ActiveMQ can show parts of any message to subscribers of its advisories or of all temporary topics: see quorate migrate --help")
	}
	m.busy, m.topics, m.defined = state.durables, state.topics(), map[[2]string]*Subscription{}
	defined, unlisted := m.targetSubscriptions(ctx)
	if unlisted != nil && len(m.plan.allSubscriptions) > 0 { // queues move without the list
		return unlisted
	}
	for i, s := range defined {
		m.defined[[2]string{s.Client, s.Name}] = &defined[i]
	}
	if len(m.plan.Subscriptions) > 0 {
		m.detectBridge(state)
	}
	if err := m.keepRecipients(ctx, state); err != nil {
		return err
	}
	for _, set := range groupByTopic(m.movable()) {
		if err := m.moveSubscriptions(ctx, set); err != nil {
			return err
		}
	}
	m.findHolds(state)
	if unlisted != nil {
		why := fmt.Sprintf("the selectors of the new broker's subscriptions are unknown: %s (%v)", m.jobRemedy(), unlisted)
		m.holds = append(m.holds, hold{why, isTopic, func(*job) bool { return false }})
	}
	m.reportBridges(state)
	if err := m.passSchedule(ctx); err != nil {
		return err
	}
	if err := m.moveQueues(ctx, state); err != nil {
		return err
	}
	return m.reportExchanges(ctx)
}

func (m *mover) moveQueues(ctx context.Context, state *brokerState) error {
	// These refusals come first, because a probe or the move of a wildcard queue would create the refused queue.
	for i, q := range m.plan.Queues {
		if err := m.checkSessionQueue(ctx, state, q.Name); err != nil {
			m.plan.Queues[i].refused, m.plan.Left = true, append(m.plan.Left, Left{"queue://" + q.Name, err.Error()})
		}
	}
	queues, err := m.inMoveOrder(ctx, m.plan.Queues)
	if err != nil {
		return err
	}
	for _, q := range queues {
		err := errForwarded
		if circular, visited := m.circular[q.Name]; !circular && !m.forwardedBack(state, q.Name) {
			if !visited && !state.hasQueue(q.Name) && len(m.jobsLeft) > 0 {
				m.moved++ // forces another pass for the jobs that wait for this queue
			}
			if err = m.createQueue(ctx, state, q.Name); err == nil {
				err = m.retrySmaller(func() error { return m.moveQueue(ctx, q) })
			}
			m.circular[q.Name] = errors.Is(err, errForwarded)
		}
		q.refused = err != nil
		if err := m.recordRefusal("queue://"+q.Name, err); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) moveSubscriptions(ctx context.Context, set []*Subscription) error {
	var remaining []*Subscription
	for _, s := range set {
		m.warnOfSelector(s)
		moved, err := m.hasMoved(ctx, s)
		if err != nil && m.connectionLost() {
			return err
		}
		if !moved { // the move reports any other error
			remaining = append(remaining, s)
		}
	}
	if len(remaining) > 0 && (!m.to.isQuorate() || m.opt.asActiveMQ) {
		return m.moveTogether(ctx, remaining)
	}
	for _, s := range remaining {
		if err := m.recordRefusal(s.place(), m.retrySmaller(func() error { return m.moveSubscription(ctx, s) })); err != nil {
			return err
		}
	}
	return nil
}

// recordRefusal adds a refusal to Plan.Left and returns nil. It returns all other errors unchanged.
func (m *mover) recordRefusal(place string, err error) error {
	_, refused := errors.AsType[*peer.Refused](err)
	refused = refused || slices.ContainsFunc([]error{errInUse, errForwarded, errCopies, errRedefined}, func(kind error) bool { return errors.Is(err, kind) })
	if !refused || m.connectionLost() {
		return err
	}
	m.plan.Left = append(m.plan.Left, Left{place, err.Error()})
	return nil
}

// warnOnce prints a warning unless this run has already printed it.
func (m *mover) warnOnce(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(m.warned, text) {
		m.warned = append(m.warned, text)
		m.opt.warn("%s", text)
	}
}
