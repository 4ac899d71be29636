package combination

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// A run is one execution of a scenario. One goroutine performs all of its steps.
type run struct {
	Scenario
	ctx          context.Context
	runner       *Runner
	drainTimeout time.Duration
	began        time.Time
	dir          string

	brokers       []broker // the network, followed by the old broker of a migration
	stableProxies []*proxy // one for each broker, for connections that no event cuts
	links         []*proxy // one for each bridge
	proxies       []*proxy // all proxies of the run

	producer  producer
	consumers []*consumer
	operator  operator
	linksDown map[int]bool
	loseReply bool // drop the replies during the next step
	barriers  int

	// disruptive is true if a connection may break, so that processed messages may be redelivered.
	disruptive bool
	ledger     *ledger
	findings   []Finding
	trace      []string
}

// verbs maps the verbs of the text form to their implementations.
var verbs = map[string]func(*run, Step) error{
	"send":           (*run).send,
	"prepare-sends":  (*run).prepareSends,
	"commit-sends":   (*run).commitSends,
	"rollback-sends": (*run).rollbackSends,
	"cancel":         (*run).cancel,
	"wait":           (*run).wait,

	"receive":     onConsumer((*run).receive),
	"prepare":     onConsumer((*run).prepare),
	"ack":         onConsumer((*run).ack),
	"rollback":    onConsumer((*run).rollback),
	"reject":      onConsumer((*run).reject),
	"close":       onConsumer((*run).close),
	"cut":         onConsumer((*run).cut),
	"change":      onConsumer((*run).change),
	"resubscribe": onConsumer((*run).resubscribe),
	"unsubscribe": onConsumer((*run).unsubscribe),
	"relocate":    onConsumer((*run).relocate),

	"purge":     onQueue((*run).discard),
	"remove":    onQueue((*run).discard),
	"restore":   onQueue((*run).restore),
	"move":      onQueue((*run).move),
	"move-back": onQueue((*run).moveBack),
	"archive":   onQueue((*run).archive),
	"copy":      onQueue((*run).copy),
	"pause":     onQueue((*run).pause),
	"resume":    onQueue((*run).resume),
	"send-old":  onQueue((*run).sendOld),
	"migrate":   onQueue((*run).migrate),
	"retry":     (*run).retryDeadLetters,

	"cut-producer": (*run).cutProducer,
	"lost-reply":   (*run).armLostReply,
	"link-cut":     (*run).cutLink,
	"link-restore": (*run).restoreLinks,
	"restart":      (*run).restart,
	"crash":        (*run).restart,
	"failover":     (*run).restart,
}

func newRun(ctx context.Context, runner *Runner, s Scenario, patience time.Duration) *run {
	r := &run{Scenario: s, ctx: ctx, runner: runner, drainTimeout: patience, began: time.Now(), linksDown: map[int]bool{}}
	r.disruptive = s.uses("cut", "lost-reply", "restart", "crash", "failover", "purge", "remove")
	// ActiveMQ forwards a message again after an interruption, and once for each overlapping subscription.
	atLeastOnce := r.is(networked) && (runner.ActiveMQ || r.is("oldBroker=activemq") && (r.disruptive || s.uses("link-cut")))
	attempts := 0
	if r.is("deadLetters=redeliveryPlugin") && !r.disruptive {
		// The plugin allows further attempts after the client has reached its redelivery limit.
		attempts = 2
		if r.is("consumer=openwire") {
			attempts = jmsAttempts + 1
		}
	}
	r.ledger = newLedger(r.is("deadLetters=discard"), atLeastOnce, attempts)
	return r
}

func (r *run) is(condition string) bool { return r.Settings.is(condition) }

func (r *run) logf(format string, args ...any) {
	r.trace = append(r.trace, fmt.Sprintf("%6.3f ", time.Since(r.began).Seconds())+fmt.Sprintf(format, args...))
}

// callContext returns the context for one call to a client or a broker.
func (r *run) callContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.ctx, max(2*r.drainTimeout, time.Minute))
}

// try performs a call that an event may cause to fail. A call that never returns is a finding.
func (r *run) try(action string, f func(context.Context) error) error {
	ctx, cancel := r.callContext()
	defer cancel()
	err := f(ctx)
	if err != nil {
		r.logf("%s: %v", action, err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		r.findings = append(r.findings, Finding{interrupted, action + " did not return"})
	}
	return err
}

// mustSucceed retries a call until it succeeds or times out. A returned error ends the run.
func (r *run) mustSucceed(action string, f func(context.Context) error) error {
	ctx, cancel := r.callContext()
	defer cancel()
	if err := retry(ctx, func() error { return f(ctx) }); err != nil {
		return fmt.Errorf("%s: %w", action, err)
	}
	return nil
}

func (r *run) newProxy(broker int) (*proxy, error) {
	p, err := newProxy(r.brokers[broker].addrs)
	if err == nil {
		r.proxies = append(r.proxies, p)
	}
	return p, err
}

func (r *run) start() (err error) {
	if r.dir, err = os.MkdirTemp(r.runner.dir, ""); err != nil {
		return err
	}
	if err := r.startBrokers(); err != nil {
		return err
	}
	if r.producer.proxy, err = r.newProxy(0); err != nil {
		return err
	}
	for i := range r.Settings.consumers() {
		c, err := r.addConsumer(i, r.Settings.brokerOf(i))
		if err != nil {
			return err
		}
		if err := r.open(c); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) perform() error {
	for _, step := range r.Steps {
		r.logf("-- %v", step)
		do := verbs[step.Verb]
		if r.loseReply {
			do = withLostReply(do)
		}
		if err := do(r, step); err != nil {
			return fmt.Errorf("%v: %w", step, err)
		}
	}
	return nil
}

// checkBalances compares a broker's own counters with each other. A restart resets them.
func (r *run) checkBalances(b broker) {
	if q, ok := b.(*quorate); ok {
		if err := q.checkBalances(r.ctx); err != nil {
			r.findings = append(r.findings, Finding{unbalanced, err.Error()})
		}
	}
}

func (r *run) result(err error) Result {
	result := Result{Findings: r.findings, Trace: r.trace}
	switch {
	case errors.Is(err, errUnserved):
		result.Findings = append(result.Findings, Finding{unserved, err.Error()})
	case err != nil:
		result.Findings = append(result.Findings, Finding{interrupted, err.Error()})
	default:
		result.Findings = slices.Concat(r.ledger.check(), r.findings)
	}
	_, result.Confirmed, _ = r.ledger.Counts()
	for _, b := range r.brokers {
		if q, ok := b.(*quorate); ok {
			result.Trace = append(result.Trace, q.warnings()...)
		}
	}
	return result
}

func (r *run) stop() {
	r.ctx = context.WithoutCancel(r.ctx)
	r.closeProducer()
	for _, c := range r.consumers {
		r.disconnect(c)
	}
	for _, p := range r.proxies {
		p.close()
	}
	for _, b := range r.brokers {
		b.stop()
	}
	_ = os.RemoveAll(r.dir) // Runner.Close reports files that cannot be removed
}
