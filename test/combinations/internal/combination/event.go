package combination

import (
	"context"
	"slices"
	"time"
)

// broken records that a consumer's connection has ended.
func (r *run) broken(c *consumer) {
	r.interrupt(c)
	c.unnoticedBreak = len(c.held) > 0 && c.branch == ""
	if !c.reconnects() {
		r.disconnect(c)
	}
}

func (r *run) producerBroken() {
	if !r.is("producer=openwire") || !r.is("url=failover") {
		r.closeProducer()
	}
}

// cut breaks a consumer's connection. The consumer stays disconnected until its next step or a wait
// step.
func (r *run) cut(c *consumer) error {
	c.proxy.cut()
	r.broken(c)
	return nil
}

func (r *run) cutProducer(Step) error {
	r.producer.proxy.cut()
	r.producer.proxy.reopen()
	r.producerBroken()
	return nil
}

func (r *run) armLostReply(Step) error {
	r.loseReply = true
	return nil
}

// withLostReply lets the requests of a step reach the broker, drops the replies, and then cuts the clients' connections.
func withLostReply(do func(*run, Step) error) func(*run, Step) error {
	return func(r *run, step Step) error {
		r.loseReply = false
		proxies := []*proxy{r.producer.proxy}
		for _, c := range r.consumers {
			proxies = append(proxies, c.proxy)
		}
		for _, p := range proxies {
			p.muted.Store(true)
		}
		done := make(chan struct{})
		time.AfterFunc(200*time.Millisecond, func() {
			defer close(done)
			for _, p := range proxies {
				p.cut()
				p.reopen()
			}
		})
		err := do(r, step)
		<-done
		r.producerBroken()
		for _, c := range r.consumers {
			r.broken(c)
		}
		return err
	}
}

func (r *run) cutLink(step Step) error {
	if len(r.links) == 0 {
		return nil
	}
	i := step.Index % len(r.links)
	r.links[i].cut()
	r.linksDown[i] = true
	for _, c := range r.consumers {
		if c.live() && !r.Settings.on("forceDurable") {
			r.interrupt(c)
		}
	}
	return nil
}

// restoreLinks reopens the links between the brokers. If the step has the index 0, it also waits
// for the bridges to reconnect. Otherwise the following steps race with the reconnect.
func (r *run) restoreLinks(step Step) error {
	if len(r.linksDown) == 0 {
		return nil
	}
	for _, link := range r.links {
		link.reopen()
	}
	clear(r.linksDown)
	if step.Index != 0 {
		return nil
	}
	return r.barrier(r.consumers[0].broker)
}

func (r *run) restart(step Step) error {
	i := step.Index % r.Settings.brokers()
	r.checkBalances(r.brokers[i])
	ctx, cancel := context.WithTimeout(r.ctx, longTimeout)
	defer cancel()
	if err := r.brokers[i].restart(ctx, step.Verb); err != nil {
		return err
	}
	if i == 0 && !r.survives(step, r.producer.proxy) {
		r.producerBroken()
	}
	for _, c := range r.consumers {
		if c.broker == i && !r.survives(step, c.proxy) {
			r.broken(c)
		} else if c.live() {
			r.interrupt(c)
		}
	}
	return nil
}

// survives reports whether the connection through p continues after the master was stopped by the
// given step. That applies only to the step failover, and to a connection on another node that the
// next master can resume. survives closes any other connection to a slave, so that the steps restart
// and crash have the same effect as on a single node.
func (r *run) survives(step Step, p *proxy) bool {
	q, ok := r.brokers[step.Index%r.Settings.brokers()].(*quorate)
	if !ok || !r.runner.ThroughSlave {
		return false
	}
	resumable := !r.is("ack=xa") && !r.is("transaction=xa") && !r.Settings.on("browser") && !slices.ContainsFunc(r.consumers, (*consumer).live)
	if step.Verb == "failover" && resumable && p.lastNode.Load() != q.stopped {
		return true
	}
	p.closeConns()
	return false
}
