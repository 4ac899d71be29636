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
	interrupt func(step string) error
	plain     bool
	turn      time.Duration // of a test; 0: the constant
}

func (o *Options) takes(d *wire.Destination) bool { return o.Takes == nil || o.Takes(shown(d)) }

func (o *Options) say(format string, args ...any) {
	if o.Say != nil {
		o.Say(fmt.Sprintf(format, args...))
	}
}

// clientID keeps other commands from moving at the same time.
const clientID = "quorate-migrate"

// A mover is a command that moves messages, with its connections.
type mover struct {
	opt      *Options
	links    []*link // all that were opened
	from, to *link
	records  *records
	imported *ledger                     // nil if the new broker has none
	busy     map[[2]string]bool          // durable subscriptions that are in use at the new broker
	listed   map[string]bool             // jobs that the old broker had when it was last asked
	defined  map[[2]string]*Subscription // durable subscriptions of the new broker
	prober   prober
	plan     *Plan
	history  history
	circular map[string]bool // queues whose messages have returned to the old broker
	moved    int             // in this pass
	arrived  int             // messages that the new broker has confirmed, those of an interrupted command included
	taken    int             // messages that the old broker has given away, likewise
	soon     int             // scheduled messages that the old broker is about to deliver

	batchLimit int // see batch.limit; splitting lowers it
	lastBatch  int // the number of messages in the batch that was sent last
}

func (m *mover) count(place string, messages, bytes int) {
	m.moved += messages
	m.taken += messages
	if m.opt.Moved != nil {
		m.opt.Moved(place, messages, bytes)
	}
}

// at is called behind each step, where tests interrupt.
func (m *mover) at(step string) error {
	if m.opt.interrupt == nil {
		return nil
	}
	return m.opt.interrupt(step)
}

// Survey returns what the old broker has.
func Survey(ctx context.Context, o Options) (*Plan, error) {
	ctx = o.announcing(ctx)
	l, err := o.From.connect(ctx, peer.Options{})
	if err != nil {
		return nil, fmt.Errorf("the old broker: %w", err)
	}
	defer l.leave()
	p, err := o.survey(ctx, l)
	if err != nil {
		return nil, err
	}
	for i := range p.Queues {
		if err := l.measure(ctx, &p.Queues[i]); err != nil {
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
	return p, l.eachJob(ctx, func(j *job) {
		if o.takes(j.shown.OriginalDestination) {
			p.Scheduled++
		}
	})
}

// Run moves all there is, again and again until a pass finds nothing, and returns what stays. After an
// error the next Run goes on where this one has stopped.
func Run(ctx context.Context, o Options) (*Plan, error) {
	ctx = o.announcing(ctx)
	for {
		m := &mover{opt: &o}
		err := m.run(ctx)
		if err == nil {
			return m.plan, nil
		}
		if ctx.Err() != nil {
			o.tidy(ctx)
		}
		if ctx.Err() != nil || !m.lost() || !o.lasting() {
			return nil, err
		}
		o.say("a connection was lost, it goes on with the next one: %v", err)
		if err := rest(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// tidy gives the messages of the last batch to one of the brokers when somebody has ended the command. If
// that fails the next command does it.
func (o *Options) tidy(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), silence)
	defer cancel()
	m := &mover{opt: o}
	if m.open(ctx) == nil {
		_ = m.finish(ctx)
		m.close()
	}
}

// lasting reports whether broken connections are made again: both URLs say so.
func (o *Options) lasting() bool {
	from, err1 := o.From.target()
	to, err2 := o.To.target()
	return err1 == nil && err2 == nil && from.MaxAttempts != 0 && to.MaxAttempts != 0
}

// lost reports whether one of the connections has broken.
func (m *mover) lost() bool {
	return slices.ContainsFunc(m.links, func(l *link) bool { return l.Err() != nil && !l.left })
}

// as logs in at one of the brokers under a client id.
func (m *mover) as(ctx context.Context, b *Broker, client string) (*link, error) {
	l, err := b.as(ctx, client)
	if err == nil {
		m.links = append(m.links, l)
	}
	return l, err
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
		if err := m.finish(ctx); err != nil {
			return err
		}
		plan, err := m.opt.survey(ctx, m.from)
		if err != nil {
			return err
		}
		soon := m.soon // they may have come into a queue that the plan does not have
		m.plan, m.moved = plan, 0
		switch err := m.pass(ctx); {
		case err != nil:
			return err
		case m.moved == 0 && m.soon == 0 && soon == 0:
			return m.stays(ctx)
		case m.moved == 0:
			if err := rest(ctx, time.Second); err != nil {
				return err
			}
		}
	}
}

// stays notes the messages that applications have at the old broker, and have not acknowledged.
func (m *mover) stays(ctx context.Context) error {
	if m.arrived != m.taken {
		m.plan.Left = append(m.plan.Left, Left{"all", fmt.Sprintf("the old broker gave %d messages away, and the new one has confirmed %d", m.taken, m.arrived)})
	}
	for i := range m.plan.Queues {
		q := &m.plan.Queues[i]
		if err := m.from.measure(ctx, q); err != nil {
			return err
		}
		if q.Messages > 0 && !q.refused {
			m.plan.Left = append(m.plan.Left, Left{"queue://" + q.Name, fmt.Sprintf("%d messages are with its consumers at the old broker, or are paused or delayed there", q.Messages)})
		}
	}
	for i := range m.plan.bridges {
		s := &m.plan.bridges[i]
		if err := m.goOn(s.place(), m.bridge(ctx, s)); err != nil {
			return err
		}
	}
	return m.undelivered(ctx)
}

// bridge notes that messages wait for another broker. Its bridge gets them while it is connected.
func (m *mover) bridge(ctx context.Context, s *Subscription) error {
	if s.InUse {
		return nil
	}
	l, err := m.as(ctx, &m.opt.From, s.Client)
	if err != nil {
		return err
	}
	defer l.leave()
	r, err := s.open(ctx, l)
	if err != nil {
		return err
	}
	d, err := r.any(ctx)
	if err == nil && d != nil {
		m.plan.Left = append(m.plan.Left, Left{s.place(), "messages wait for durable subscribers at another broker: connect that one with the old broker once more, and run this again"})
	}
	return errors.Join(err, r.close(ctx))
}

func rest(ctx context.Context, d time.Duration) error {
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
	if m.from, err = m.as(ctx, &m.opt.From, clientID); err != nil {
		return fmt.Errorf("the old broker: %w", err)
	}
	if m.to, err = m.as(ctx, &m.opt.To, clientID); err == nil {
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
	for _, l := range m.links {
		l.leave()
	}
}

// pass moves what the plan has. What one place has against it does not keep the others.
func (m *mover) pass(ctx context.Context) error {
	there, err := m.to.advised(ctx)
	if err != nil {
		return err
	}
	if err := m.readImported(ctx, there); err != nil {
		return err
	}
	m.busy, m.defined = there.durables, map[[2]string]*Subscription{}
	if len(m.plan.Subscriptions) > 0 {
		defined, err := m.subscribedThere(ctx)
		if err != nil {
			return err
		}
		for i, s := range defined {
			m.defined[[2]string{s.Client, s.Name}] = &defined[i]
		}
	}
	for _, set := range groups(m.movable()) {
		if err := m.subscriptions(ctx, set); err != nil {
			return err
		}
	}
	if err := m.goOn("scheduled messages", m.splitting(func() error { return m.schedule(ctx) })); err != nil {
		return err
	}
	queues, err := m.inMoveOrder(ctx, m.plan.Queues)
	if err != nil {
		return err
	}
	for _, q := range queues {
		err := errForwarded
		if !m.circular[q.Name] && !m.forwardedBack(there, q.Name) {
			if err = m.create(ctx, there, q); err == nil {
				err = m.splitting(func() error { return m.queue(ctx, q) })
			}
			m.circular[q.Name] = errors.Is(err, errForwarded)
		}
		q.refused = err != nil
		if err := m.goOn("queue://"+q.Name, err); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) subscriptions(ctx context.Context, set []*Subscription) error {
	if !m.to.ours() || m.opt.plain {
		return m.together(ctx, set)
	}
	for _, s := range set {
		if err := m.goOn(s.place(), m.splitting(func() error { return m.subscription(ctx, s) })); err != nil {
			return err
		}
	}
	return nil
}

// goOn notes a refusal, and returns all other errors.
func (m *mover) goOn(place string, err error) error {
	_, refused := errors.AsType[*peer.Refused](err)
	refused = refused || slices.ContainsFunc([]error{errInUse, errForwarded, errCopies, errRedefined}, func(kind error) bool { return errors.Is(err, kind) })
	if !refused || m.lost() {
		return err
	}
	m.plan.Left = append(m.plan.Left, Left{place, err.Error()})
	return nil
}
