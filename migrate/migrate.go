package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// Options say what to move.
type Options struct {
	From, To Broker
	// Takes reports whether what belongs to a destination, such as queue://a, is to be moved; nil
	// takes all.
	Takes func(destination string) bool
	// Moved, if set, is told of each batch that has arrived: where its messages were, and how many
	// they and their bytes are. Those of a batch that an interruption had left have no bytes.
	Moved func(place string, messages, bytes int)
	// Say, if set, gets what people should know while it goes on.
	Say func(string)
	// AllowCopies moves messages even if an ActiveMQ then delivers them to additional subscriptions or queues.
	AllowCopies bool
	// CountSubscriptions makes Survey count the pending messages of durable subscriptions. Unless the
	// broker reports the counts, as a Quorate does, it connects briefly under their client ids.
	CountSubscriptions bool

	// For tests: what happens behind a step; whether the new broker is taken for an ActiveMQ.
	interrupt  func(step string) error
	asActiveMQ bool
	timeSlice  time.Duration // of a test; 0: the constant
}

func (o *Options) includes(d *wire.Destination) bool {
	return o.Takes == nil || o.Takes(destinationURI(d))
}

func (o *Options) warn(format string, args ...any) {
	if o.Say != nil {
		o.Say(fmt.Sprintf(format, args...))
	}
}

// clientID keeps other commands from moving at the same time.
const clientID = "quorate-migrate"

// A mover is a command that moves messages, with its connections.
type mover struct {
	opt        *Options
	conns      []*connection // all that were opened
	from, to   *connection
	records    *records
	imported   *ledger                     // nil if the new broker has none
	busy       map[[2]string]bool          // durable subscriptions that are in use at the new broker
	listedJobs map[string]bool             // jobs that the old broker had when it was last asked
	defined    map[[2]string]*Subscription // durable subscriptions of the new broker
	prober     prober
	plan       *Plan
	history    history
	circular   map[string]bool // queues whose messages have returned to the old broker
	moved      int             // in this pass
	confirmed  int             // messages that the new broker has confirmed, those of an interrupted command included
	removed    int             // messages that the old broker has given away, likewise
	dueSoon    int             // scheduled messages that the old broker is about to deliver

	batchLimit int // see batch.limit; splitting lowers it
	lastBatch  int // the number of messages in the batch that was sent last
}

func (m *mover) count(place string, messages, bytes int) {
	m.moved += messages
	m.removed += messages
	if m.opt.Moved != nil {
		m.opt.Moved(place, messages, bytes)
	}
}

// at is called behind each step, where tests interrupt.
func (m *mover) afterStep(step string) error {
	if m.opt.interrupt == nil {
		return nil
	}
	return m.opt.interrupt(step)
}

// Survey returns what the old broker has.
func Survey(ctx context.Context, o Options) (*Plan, error) {
	ctx = o.withWaitReporter(ctx)
	conn, err := o.From.connect(ctx, peer.Options{})
	if err != nil {
		return nil, fmt.Errorf("the old broker: %w", err)
	}
	defer conn.disconnect()
	p, err := o.survey(ctx, conn)
	if err != nil {
		return nil, err
	}
	for i := range p.Queues {
		if err := conn.countQueue(ctx, &p.Queues[i]); err != nil {
			return nil, err
		}
	}
	for i := range p.Subscriptions {
		if s := &p.Subscriptions[i]; o.CountSubscriptions && !s.InUse && !s.Counted {
			if err := o.countSubscription(ctx, s); err != nil {
				return nil, fmt.Errorf("count the messages of %s: %w", s, err)
			}
		}
	}
	return p, conn.eachJob(ctx, func(j *job) {
		if o.includes(j.listed.OriginalDestination) {
			p.Scheduled++
		}
	})
}

// Run moves all there is, again and again until a pass finds nothing, and returns what stays. After an
// error the next Run goes on where this one has stopped.
func Run(ctx context.Context, o Options) (*Plan, error) {
	ctx = o.withWaitReporter(ctx)
	for {
		m := &mover{opt: &o}
		err := m.run(ctx)
		if err == nil {
			return m.plan, nil
		}
		if ctx.Err() != nil {
			o.cleanUp(ctx)
		}
		if ctx.Err() != nil || !m.connectionLost() || !o.reconnects() {
			return nil, err
		}
		o.warn("a connection was lost, it goes on with the next one: %v", err)
		if err := sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// tidy gives the messages of the last batch to one of the brokers when somebody has ended the command. If
// that fails the next command does it.
func (o *Options) cleanUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), responseTimeout)
	defer cancel()
	m := &mover{opt: o}
	if m.open(ctx) == nil {
		_ = m.recoverBranches(ctx)
		m.close()
	}
}

// lasting reports whether broken connections are made again: both URLs say so.
func (o *Options) reconnects() bool {
	from, err1 := o.From.parseURL()
	to, err2 := o.To.parseURL()
	return err1 == nil && err2 == nil && from.MaxAttempts != 0 && to.MaxAttempts != 0
}

// lost reports whether one of the connections has broken.
func (m *mover) connectionLost() bool {
	return slices.ContainsFunc(m.conns, func(conn *connection) bool { return conn.Err() != nil && !conn.closed })
}

// as logs in at one of the brokers under a client id.
func (m *mover) connectAs(ctx context.Context, b *Broker, client string) (*connection, error) {
	conn, err := b.connectAs(ctx, client)
	if err == nil {
		m.conns = append(m.conns, conn)
	}
	return conn, err
}

// run is one attempt, with the connections that it begins with.
func (m *mover) run(ctx context.Context) error {
	if err := m.open(ctx); err != nil {
		return err
	}
	defer m.close()
	if err := m.calibrate(ctx); err != nil {
		return err
	}
	m.circular = map[string]bool{}
	for {
		// At the end, too: what a killed command began may have come late.
		if err := m.recoverBranches(ctx); err != nil {
			return err
		}
		plan, err := m.opt.survey(ctx, m.from)
		if err != nil {
			return err
		}
		dueSoon := m.dueSoon // they may have come into a queue that the plan does not have
		m.plan, m.moved = plan, 0
		switch err := m.pass(ctx); {
		case err != nil:
			return err
		case m.moved == 0 && m.dueSoon == 0 && dueSoon == 0:
			return m.reportRemaining(ctx)
		case m.moved == 0:
			if err := sleep(ctx, time.Second); err != nil {
				return err
			}
		}
	}
}

// stays notes the messages that applications have at the old broker, and have not acknowledged.
func (m *mover) reportRemaining(ctx context.Context) error {
	if m.confirmed != m.removed {
		m.plan.Left = append(m.plan.Left, Left{"all", fmt.Sprintf("the old broker gave %d messages away, and the new one has confirmed %d", m.removed, m.confirmed)})
	}
	for i := range m.plan.Queues {
		q := &m.plan.Queues[i]
		if err := m.from.countQueue(ctx, q); err != nil {
			return err
		}
		if q.Messages > 0 && !q.refused {
			m.plan.Left = append(m.plan.Left, Left{"queue://" + q.Name, fmt.Sprintf("%d messages are with its consumers at the old broker, or are paused or delayed there", q.Messages)})
		}
	}
	for i := range m.plan.bridges {
		s := &m.plan.bridges[i]
		if err := m.recordRefusal(s.place(), m.reportBridgeBacklog(ctx, s)); err != nil {
			return err
		}
	}
	return m.reportUndelivered(ctx)
}

// bridge notes that messages wait for another broker. Its bridge gets them while it is connected.
func (m *mover) reportBridgeBacklog(ctx context.Context, s *Subscription) error {
	if s.InUse {
		return nil
	}
	conn, err := m.connectAs(ctx, &m.opt.From, s.Client)
	if err != nil {
		return err
	}
	defer conn.disconnect()
	r, err := s.open(ctx, conn)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err == nil && d != nil {
		m.plan.Left = append(m.plan.Left, Left{s.place(), "messages wait for durable subscribers at another broker: connect that one with the old broker once more, and run this again"})
	}
	return errors.Join(err, r.close(ctx))
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

func (m *mover) open(ctx context.Context) (err error) {
	if m.from, err = m.connectAs(ctx, &m.opt.From, clientID); err != nil {
		return fmt.Errorf("the old broker: %w", err)
	}
	if m.to, err = m.connectAs(ctx, &m.opt.To, clientID); err == nil {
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

// pass moves what the plan has. What one place has against it does not keep the others.
func (m *mover) pass(ctx context.Context) error {
	state, err := m.to.readAdvisories(ctx)
	if err != nil {
		return err
	}
	if err := m.readImported(ctx, state); err != nil {
		return err
	}
	m.busy, m.defined = state.durables, map[[2]string]*Subscription{}
	if len(m.plan.Subscriptions) > 0 {
		defined, err := m.targetSubscriptions(ctx)
		if err != nil {
			return err
		}
		for i, s := range defined {
			m.defined[[2]string{s.Client, s.Name}] = &defined[i]
		}
	}
	for _, set := range groupByTopic(m.movable()) {
		if err := m.moveSubscriptions(ctx, set); err != nil {
			return err
		}
	}
	if err := m.recordRefusal("scheduled messages", m.retrySmaller(func() error { return m.moveSchedule(ctx) })); err != nil {
		return err
	}
	queues, err := m.inMoveOrder(ctx, m.plan.Queues)
	if err != nil {
		return err
	}
	for _, q := range queues {
		err := errForwarded
		if !m.circular[q.Name] && !m.forwardedBack(state, q.Name) {
			if err = m.createQueue(ctx, state, q); err == nil {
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
	if !m.to.isQuorate() || m.opt.asActiveMQ {
		return m.moveTogether(ctx, set)
	}
	for _, s := range set {
		if err := m.recordRefusal(s.place(), m.retrySmaller(func() error { return m.moveSubscription(ctx, s) })); err != nil {
			return err
		}
	}
	return nil
}

// goOn notes a refusal, and returns all other errors.
func (m *mover) recordRefusal(place string, err error) error {
	_, refused := errors.AsType[*peer.Refused](err)
	refused = refused || slices.ContainsFunc([]error{errInUse, errForwarded, errCopies, errRedefined}, func(kind error) bool { return errors.Is(err, kind) })
	if !refused || m.connectionLost() {
		return err
	}
	m.plan.Left = append(m.plan.Left, Left{place, err.Error()})
	return nil
}
