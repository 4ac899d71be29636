package combination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

const (
	timeToLive = 400 * time.Millisecond
	shortDelay = 200 * time.Millisecond
	longDelay  = 2 * time.Second // leaves time to cancel the message
)

// A producer is the sending application. It connects when a step needs it.
type producer struct {
	proxy  *proxy
	conn   sender
	count  int
	batch  []*entry // the messages of the open or prepared transaction
	branch string   // the prepared XA branch
	// abandoned is true if an earlier branch may stay prepared until the XA recovery before the drain.
	abandoned bool
	jobs      []job // postponed messages
}

// A job is a scheduled message.
type job struct {
	entry *entry
	id    string
	due   time.Time // earliest delivery time
}

// compose enters a message in the ledger, with a copy for each target that should get one.
func (r *run) compose(step Step) (*entry, outgoing) {
	e := r.ledger.add()
	m := outgoing{to: sendTo(r.Settings, step.has("second")), body: e.body, properties: map[string]string{}}
	times := 1
	for _, option := range step.Options {
		if r.is("producer=mqtt") {
			break // MQTT 3.1.1 has no properties
		}
		switch option {
		case "urgent":
			m.priority = 9
		case "blue":
			m.properties["color"], e.blue = "blue", true
		case "group1", "group2":
			m.group = option
		case "expiring":
			m.ttl, e.expiring = timeToLive, true
			e.expiresOnce = r.is(networked) && r.is(topicDestinations)
		case "repeated":
			m.properties["AMQ_SCHEDULED_PERIOD"], m.properties["AMQ_SCHEDULED_REPEAT"] = fmt.Sprint(shortDelay.Milliseconds()), "1"
			times = 2
			fallthrough
		case "delayed":
			m.properties["AMQ_SCHEDULED_DELAY"] = fmt.Sprint(shortDelay.Milliseconds())
		case "postponed":
			m.properties["AMQ_SCHEDULED_DELAY"] = fmt.Sprint(longDelay.Milliseconds())
		}
	}
	if r.is("destination=list") && r.is("consumers=1") {
		times *= 2
	}
	e.extra = times - 1
	// A delayed message may be due after the drain has attached a consumer without a selector.
	maybeUnselected := r.is("destination=selector-aware") && m.properties["AMQ_SCHEDULED_DELAY"] != ""
	expected := map[string]bool{} // consumers may share a target
	for _, c := range r.consumers {
		if routed := r.routes(c, m.to, e.blue); !expected[c.target] && (routed || maybeUnselected) {
			expected[c.target] = true
			r.ledger.expect(e, c.target, times, routed && r.guaranteed(c, e))
		}
	}
	return e, m
}

func (r *run) send(step Step) error {
	p := &r.producer
	if p.branch != "" {
		if err := r.commitSends(step); err != nil {
			return err
		}
	}
	// An application with reused ids numbers its messages from 1 each time it runs.
	const messagesPerRun = 2
	if r.is("ids=reused") && p.count%messagesPerRun == 0 && len(p.batch) == 0 {
		r.closeProducer()
	}
	if err := r.openProducer(); err != nil {
		return err
	}
	e, m := r.compose(step)
	e.padding = padding(r.Settings)
	m.body += e.padding
	m.unusual = r.is("payload=unusual")
	if m.unusual {
		m.properties["note"] = unusualText
	}
	switch r.Settings.get("ids") {
	case "chosen":
		m.id = 1 + p.count
	case "reused":
		m.id = 1 + p.count%messagesPerRun
	}
	p.count++
	p.batch = append(p.batch, e)
	e.began = time.Now()
	var id string
	err := r.try("send "+e.body, func(ctx context.Context) (err error) {
		id, err = p.conn.send(ctx, m)
		return err
	})
	if step.has("postponed") && !r.is("producer=mqtt") {
		p.jobs = append(p.jobs, job{e, id, e.began.Add(longDelay)})
	}
	if err != nil {
		r.closeProducer()
	} else if r.is("transaction=none") {
		r.endBatch(confirmed)
	}
	return nil
}

func (r *run) openProducer() error {
	p := &r.producer
	if p.conn != nil {
		return nil
	}
	return r.mustSucceed("connect the producer", func(ctx context.Context) error {
		conn, err := r.runner.dialSender(ctx, p.proxy.addr(), r.Settings)
		if err == nil {
			p.conn = conn
		}
		return err
	})
}

// closeProducer closes the producer's connection, which rolls back an open transaction. A prepared
// transaction remains.
func (r *run) closeProducer() {
	p := &r.producer
	if p.conn != nil {
		ctx, cancel := r.callContext()
		defer cancel()
		p.conn.close(ctx)
		p.conn = nil
	}
	if r.is("transaction=none") {
		r.endBatch(unknown)
	} else if p.branch == "" {
		r.endBatch(refused)
	}
}

func (r *run) endBatch(o outcome) {
	for _, e := range r.producer.batch {
		r.logf("sent %s: %v", e.body, o)
		r.ledger.sent(e, o)
		e.expiresOnce = e.expiresOnce || time.Since(e.began) >= timeToLive
	}
	r.producer.batch, r.producer.branch = nil, ""
}

func (r *run) prepareSends(Step) error {
	p := &r.producer
	if !r.is("transaction=xa") || len(p.batch) == 0 || p.branch != "" {
		return nil
	}
	var err error
	if p.branch, err = r.prepareBranch(p.conn.(*jmsClient)); err != nil {
		p.abandoned = true
		r.endBatch(refused)
	} else if p.branch == "" {
		r.endBatch(confirmed)
	}
	return nil
}

func (r *run) commitSends(step Step) error {
	p := &r.producer
	if err := r.prepareSends(step); err != nil || len(p.batch) == 0 {
		return err
	}
	err := errConnectionLost
	if p.conn != nil {
		err = r.try("commit sends", p.conn.(transactor).commit)
	}
	if err != nil && p.branch != "" {
		r.closeProducer()
		if err = r.recoverBranches(0, p.branch); err != nil {
			return err
		}
	}
	o := outcomeOf(err)
	if r.endBatch(o); o == unknown {
		r.closeProducer()
	}
	return nil
}

func outcomeOf(commit error) outcome {
	switch {
	case commit == nil:
		return confirmed
	case errors.Is(commit, errRolledBack):
		return refused
	}
	return unknown
}

// rollbackSends rolls back the producer's transaction. If that is a prepared branch whose
// connection has ended, the XA recovery before the drain rolls it back.
func (r *run) rollbackSends(Step) error {
	p := &r.producer
	if len(p.batch) > 0 && p.conn != nil && r.try("roll back sends", p.conn.(transactor).rollback) != nil {
		r.closeProducer()
	}
	p.abandoned = p.abandoned || p.branch != "" && p.conn == nil
	r.endBatch(refused)
	return nil
}

// prepareBranch returns "" for a read-only branch. A branch that cannot be prepared is rolled back.
func (r *run) prepareBranch(c *jmsClient) (branch string, err error) {
	err = r.try("prepare", func(ctx context.Context) (err error) {
		branch, err = c.prepare(ctx)
		return err
	})
	if err != nil {
		_ = r.try("roll back the branch", c.rollback) // if this fails, the XA recovery before the drain rolls the branch back
	}
	return branch, err
}

// recoverBranches acts as a transaction manager after a failure. It commits the named branch, or
// rolls back all prepared branches if the name is empty.
func (r *run) recoverBranches(broker int, commit string) error {
	return r.mustSucceed("recover XA branches", func(ctx context.Context) error {
		c, err := dialJMS(ctx, r.runner.clients, r.stableProxies[broker].addr(), "xa", "", nil)
		if err != nil {
			return err
		}
		defer c.close(ctx)
		return c.do(ctx, "recover", commit)
	})
}

// sendPlain sends a message on a separate connection, outside the producer's transaction.
func (r *run) sendPlain(broker int, e *entry, m outgoing) {
	err := r.try("send "+e.body, func(ctx context.Context) error {
		return r.withSTOMP(ctx, broker, "", func(c *stompClient) error {
			_, err := c.send(ctx, m)
			return err
		})
	})
	r.ledger.sent(e, outcomeOf(err))
	r.logf("sent %s to %v at %s: %v", e.body, m.to, brokerName(broker), e.sent)
}

// cancel removes the postponed messages from the scheduler. Only a JMS sender has the id of its
// message.
func (r *run) cancel(Step) error {
	for _, j := range r.producer.jobs {
		request := map[string]string{"AMQ_SCHEDULER_ACTION": "REMOVE", "scheduledJobId": j.id}
		if j.id == "" {
			if r.usesOption("delayed", "repeated") {
				continue // REMOVEALL would remove those messages, too
			}
			request = map[string]string{"AMQ_SCHEDULER_ACTION": "REMOVEALL"}
		}
		err := r.try("cancel "+j.entry.body, func(ctx context.Context) error {
			return r.withSTOMP(ctx, 0, "", func(c *stompClient) error {
				_, err := c.send(ctx, outgoing{to: destination{true, "ActiveMQ.Scheduler.Management"}, properties: request})
				return err
			})
		})
		r.ledger.Excuse(j.entry.key)
		if err == nil && j.entry.sent == confirmed && time.Now().Before(j.due) {
			r.ledger.Cancel(j.entry.key)
		}
	}
	return nil
}

// wait lets expiring messages expire, delayed messages become due, and clients reconnect.
func (r *run) wait(Step) error {
	for _, c := range r.consumers {
		c.proxy.reopen()
	}
	_ = timing.Sleep(r.ctx, timeToLive+shortDelay)
	return nil
}
