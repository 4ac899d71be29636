package combination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A consumer is a receiving application. It connects when a step needs it.
type consumer struct {
	subscription
	index  int
	broker int
	target string // the name of its queue or subscription in the ledger
	proxy  *proxy
	conn   receiver

	held   []*checker.Delivery // received and not yet settled
	branch string              // the prepared XA branch that contains the held messages
	// orphaned is true if the connection that prepared the branch has ended. The branch can then be
	// committed only through XA recovery.
	orphaned bool
	// unnoticedBreak is set when the connection is lost while the consumer holds messages, and
	// cleared at the next delivery or settlement. While it is set, the Java client can commit a
	// transaction that lacks the acknowledgements of those messages. The client behaves the same
	// way with ActiveMQ.
	unnoticedBreak bool

	established bool // the producer's broker routes messages to the target
	changed     bool // the selector has been changed
	deleted     bool // the durable subscription was deleted
}

func (c *consumer) String() string { return fmt.Sprintf("c%d@%s", c.index, brokerName(c.broker)) }

// live reports whether the subscription ends with its connection.
func (c *consumer) live() bool { return c.from.topic && c.clientID == "" }

// atMostOnce reports whether the broker considers a message consumed when it sends it.
func (r *run) atMostOnce(c *consumer) bool {
	if c.options.is("consumer=mqtt") {
		return r.runner.ActiveMQ // ActiveMQ delivers the persistent messages of other protocols with QoS 0
	}
	return c.options.is("ack=auto") && !c.options.is("consumer=openwire")
}

// confirms reports whether the broker confirms the consumer's acknowledgements.
func (c *consumer) confirms() bool {
	return c.options.is("ack=transacted|xa") || c.options.is("consumer=stomp") && !c.options.is("ack=auto")
}

// reconnects reports whether the client library restores a broken connection.
func (c *consumer) reconnects() bool {
	return c.options.is("consumer=openwire") && c.options.is("url=failover")
}

func onConsumer(f func(*run, *consumer) error) func(*run, Step) error {
	return func(r *run, step Step) error {
		if c := r.consumers[step.Index%r.Settings.consumers()]; !c.deleted {
			return f(r, c)
		}
		return nil
	}
}

// connect reopens the consumer's proxy, and connects and subscribes if necessary.
func (r *run) connect(c *consumer) error {
	c.proxy.reopen()
	if c.conn != nil {
		return nil
	}
	return r.mustSucceed(fmt.Sprint("connect ", c), func(ctx context.Context) (err error) {
		c.conn, err = r.runner.dialReceiver(ctx, c.proxy.addr(), c.subscription)
		return err
	})
}

// disconnect abandons the held messages, unless they are in a prepared branch.
func (r *run) disconnect(c *consumer) {
	if c.conn == nil {
		return
	}
	ctx, cancel := r.callContext()
	defer cancel()
	c.proxy.reopen()
	c.conn.close(ctx)
	c.conn = nil
	if c.orphaned = c.branch != ""; !c.orphaned {
		r.settle(c, refused)
	}
	r.interrupt(c)
}

func (r *run) close(c *consumer) error {
	r.disconnect(c)
	return nil
}

func (r *run) settle(c *consumer, o outcome) {
	if len(c.held) > 0 {
		r.logf("%v acknowledges %d: %v", c, len(c.held), o)
	}
	for _, d := range c.held {
		r.ledger.settle(d, o)
		if o == unknown && r.disruptive {
			r.ledger.Rejecting(d) // the Java client rejects a message that it has handled before
		}
		if o != confirmed && c.live() {
			r.ledger.Excuse(d.Key, d.Target)
		}
	}
	c.held, c.branch, c.orphaned, c.unnoticedBreak = nil, "", false, false
}

// take receives one message. It returns nil if none arrives or the connection has ended.
func (r *run) take(c *consumer, wait time.Duration) (*entry, error) {
	if c.branch != "" {
		if err := r.ack(c); err != nil {
			return nil, err
		}
	}
	if err := r.connect(c); err != nil {
		return nil, err
	}
	var body string
	err := r.try(fmt.Sprint(c, " receive"), func(ctx context.Context) (err error) {
		body, err = c.receiveDespiteRace(ctx, wait)
		return err
	})
	if err != nil {
		r.disconnect(c)
	}
	if body == "" {
		return nil, nil
	}
	r.logf("%v receives %s", c, messageName(body))
	c.unnoticedBreak = false
	e, d := r.ledger.receive(r.repairText(c.broker, body), c.target)
	c.held = append(c.held, d)
	if c.options.is("ack=auto|dups-ok") {
		return e, r.ack(c)
	}
	return e, nil
}

// receiveDespiteRace adds a timeout to a receive call that may hang in the Java client. With a
// prefetch of 0, a call hangs if it coincides with a disconnect. This also happens with ActiveMQ.
func (c *consumer) receiveDespiteRace(ctx context.Context, wait time.Duration) (string, error) {
	if !c.unnoticedBreak || !c.options.is("prefetch=0") {
		return c.conn.receive(ctx, wait)
	}
	ctx, cancel := context.WithTimeout(ctx, wait+5*time.Second)
	defer cancel()
	body, err := c.conn.receive(ctx, wait)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errConnectionLost
	}
	return body, err
}

func (r *run) receive(c *consumer) error {
	if err := r.open(c); err != nil {
		return err
	}
	wait := 20 * time.Millisecond
	if len(r.awaited(c)) > len(c.held) {
		wait = 500 * time.Millisecond
	}
	_, err := r.take(c, wait)
	return err
}

func (r *run) prepare(c *consumer) error {
	if !c.options.is("ack=xa") || len(c.held) == 0 || c.branch != "" {
		return nil
	}
	c.proxy.reopen()
	var err error
	if c.branch, err = r.prepareBranch(c.conn.(*jmsClient)); err != nil {
		r.settle(c, refused)
	} else if c.branch == "" {
		r.settle(c, confirmed)
	}
	return nil
}

func (r *run) ack(c *consumer) error {
	if err := r.prepare(c); err != nil || len(c.held) == 0 {
		return err
	}
	c.proxy.reopen()
	err := errConnectionLost
	if c.conn != nil && !c.orphaned {
		err = r.try(fmt.Sprint(c, " acknowledge"), c.conn.commit)
	}
	if err != nil && c.branch != "" {
		if !c.orphaned {
			r.disconnect(c)
		}
		if err = r.recoverBranches(c.broker, c.branch); err != nil {
			return err
		}
	}
	if c.confirms() && !(c.unnoticedBreak && err == nil) {
		r.settle(c, outcomeOf(err))
	} else {
		r.settle(c, unknown)
	}
	if outcomeOf(err) == unknown {
		r.disconnect(c)
	}
	return nil
}

// rollback requests redelivery of the held messages. If they are in a prepared branch whose
// connection has ended, the XA recovery before the drain rolls the branch back.
func (r *run) rollback(c *consumer) error {
	if len(c.held) == 0 {
		return nil
	}
	c.proxy.reopen()
	r.settle(c, refused)
	if c.conn != nil && r.try(fmt.Sprint(c, " rollback"), c.conn.rollback) != nil {
		r.disconnect(c)
	}
	return nil
}

// reject fails the held messages permanently. A JMS application does so by rolling back until the
// client's redelivery limit is reached.
func (r *run) reject(c *consumer) error {
	conn, ok := c.conn.(rejecter)
	if !ok {
		return r.rollBackRepeatedly(c)
	}
	held, began := c.held, time.Now()
	r.settle(c, refused)
	if r.try(fmt.Sprint(c, " reject"), conn.reject) != nil {
		r.disconnect(c)
	} else if r.is("deadLetters=redeliveryPlugin") && c.confirms() && !r.uses("purge", "remove", "move", "retry", "migrate") {
		for _, d := range held {
			r.ledger.Postponed(d, began.Add(pluginDelay-10*time.Millisecond)) // brokers round times to milliseconds
		}
	}
	return nil
}

func (r *run) rollBackRepeatedly(c *consumer) error {
	n := len(c.held)
	for range jmsAttempts - 1 {
		if err := r.rollback(c); err != nil {
			return err
		}
		for range n {
			if e, err := r.take(c, time.Second); e == nil || err != nil {
				return errors.Join(err, r.rollback(c))
			}
		}
	}
	return r.rollback(c)
}
