package master

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

var pricesSpec = broker.Spec{ID: "s", Destination: topicNamed("prices")}

func (r *rig) detachedClients() int {
	ms := r.b.current()
	ms.detached.expire(time.Now())
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	return len(ms.detached.clients)
}

func (o *client) sendBytes(to message.Destination, size int) {
	o.t.Helper()
	m := volatileMessage(to, "large")
	m.Body = make([]byte, size)
	o.send(m, nil)
}

func TestLostClientFindsWhatItLeft(t *testing.T) {
	for name, end := range map[string]func(*client){
		"closed before the return": func(a *client) { a.c.Close() },
		"left before the return":   func(a *client) { a.c.Leave() },
		"dropped by the broker":    func(a *client) { a.local().Fail(broker.ErrConnectionClosed); a.c.Close() },
		"still open at the return": func(*client) {},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			a, service := r.connectAs(resuming), r.connect("")
			replies := a.temp(message.TempQueue, "ID:client-1:1")
			specs := []broker.Spec{pricesSpec, {ID: "w", Destination: topicNamed("w.>"), Selector: "JMSPriority >= 0"}, {ID: "r", Destination: replies}}
			targets := []message.Destination{pricesSpec.Destination, topicNamed("w.1"), replies}
			for i, spec := range specs {
				a.subscribe(spec)
				service.sendVolatile(targets[i], "acknowledged")
				ack(t, a.expect("acknowledged")[0], false)
				service.send(persistent(targets[i], "delivered"), nil)
				a.expect("delivered")
			}
			end(a)
			advance(59 * time.Second)
			for _, to := range targets {
				service.sendVolatile(to, "meanwhile")
			}
			b := r.connectAs(resuming)
			b.temp(replies.Kind, replies.Name)
			for _, spec := range specs {
				b.subscribe(spec)
				if !b.expect("delivered", "meanwhile")[0].Redelivered {
					t.Errorf("%s: the repeated delivery has no flag", spec.ID)
				}
			}
			b.nothing(r)
		})
	}
}

func TestNothingIsKeptForAClientThatCannotReturn(t *testing.T) {
	for name, end := range map[string]func(*rig, *client){
		"sign-off": func(_ *rig, a *client) { a.c.SignOff(); a.c.Close() },
		"sign-off of the next connection": func(r *rig, _ *client) {
			b := r.connectAs(resuming)
			b.c.SignOff()
			b.c.Close()
		},
		"slow consumer": func(_ *rig, a *client) { a.local().abort(broker.ErrConnectionClosed); a.c.Close() },
		"too late":      func(_ *rig, a *client) { a.c.Close(); advance(time.Minute + detachedCheck) },
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			a := r.connectAs(resuming)
			replies := a.temp(message.TempQueue, "ID:client-1:1")
			a.subscribe(pricesSpec)
			end(r, a)
			if n := r.detachedClients(); n != 0 {
				t.Errorf("%d detached clients remain", n)
			}
			wantKind(t, r.connect("").trySend(volatileMessage(replies, "reply"), nil), broker.KindInvalidDestination)
		})
	}
}

func TestCrashedClientHoldsNothingAgainstItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		info, orders := resuming, broker.Spec{ID: "q", Destination: queueNamed("orders"), Exclusive: true}
		info.ClientID = "app"
		a, service := r.connectAs(info), r.connect("")
		a.subscribe(orders)
		a.subscribe(pricesSpec)
		service.send(persistent(orders.Destination, "order"), nil)
		a.expect("order")
		replies := a.temp(message.TempQueue, "ID:client-1:1")
		a.c.Close()
		service.sendVolatile(pricesSpec.Destination, "old price")

		info.ID = "ID:client-2"
		b := r.connectAs(info)
		b.subscribe(orders)
		b.expect("order")
		s := b.subscribe(pricesSpec)
		b.nothing(r)
		if n, listed := s.consumerCount(), len(r.b.ConsumersOf(pricesSpec.Destination)); n != 1 || listed != 1 {
			t.Errorf("the topic counts %d consumers and lists %d, want 1", n, listed)
		}
		if held := *chargeOf(r.b.current().registry.allTemps()[replies]); held != (charge{}) {
			t.Errorf("the temporary queue counts toward the limits: %+v", held)
		}
		s.Close(nil)
		r.must(r.b.current().registry.checkNoSubscribers("delete", pricesSpec.Destination))
	})
}

func TestOnlyBridgesSeeADetachedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		const subject = "Consumer.Topic.prices"
		watchAsBridge := func(name string) *client {
			c := r.connectAs(broker.ConnInfo{Via: "[" + name + "]"})
			c.subscribe(broker.Spec{Destination: topicNamed(broker.AdvisoryPrefix + subject)})
			return c
		}
		added, removed := subject+" event=ConsumerAdded", subject+" event=ConsumerRemoved"
		application, early := r.watch(subject), watchAsBridge("early")
		a := r.connectAs(resuming)
		a.subscribe(pricesSpec)
		a.c.Close()
		application.expectAdvisories(added, removed+" consumerCount=0")
		early.expectAdvisories(added, added, removed+" consumerId=s")
		late := watchAsBridge("late")
		late.expectAdvisories(added)
		lateApplication := r.connect("")
		lateApplication.subscribe(broker.Spec{Destination: topicNamed(broker.AdvisoryPrefix + subject)})
		lateApplication.nothing(r)

		r.connectAs(resuming).subscribe(pricesSpec)
		application.expectAdvisories(added + " consumerCount=1")
		for _, bridge := range []*client{early, late} {
			bridge.expectAdvisories(added+" consumerId=s", removed)
		}
		application.nothing(r)
	})
}

func TestCrashedSubscriberBlocksNoPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(c *Config) { c.Limits.Temp, c.Limits.SendTimeout = 1<<20, -1 })
		a, idle, sender := r.connectAs(resuming), r.connectAs(broker.ConnInfo{ID: "ID:idle", Resumes: true}), r.connect("")
		a.subscribe(pricesSpec)
		idle.subscribe(broker.Spec{ID: "s", Destination: topicNamed("news")})
		a.c.Close()
		idle.c.Close()
		sender.sendVolatile(topicNamed("news"), "kept")
		for range 40 { // 2.5 times the limit
			sender.sendBytes(pricesSpec.Destination, 64<<10)
			advance(detachedCheck)
		}
		if n := r.detachedClients(); n != 1 {
			t.Errorf("%d detached clients remain, want the one with the small backlog", n)
		}
	})
}

func TestDeadRequesterBlocksNoResponder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
		})
		a, responder := r.connectAs(resuming), r.connect("")
		replies := a.temp(message.TempQueue, "ID:client-1:1")
		a.c.Close()
		responder.sendVolatile(replies, "fills the queue")
		began := time.Now()
		err := responder.trySend(volatileMessage(replies, "waits"), nil)
		if waited := time.Since(began); waited > promptReturn+detachedCheck {
			t.Errorf("the responder has waited %v, with the result %v", waited, err)
		}
	})
}

func TestLostClientsShareABoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Budget, c.Limits.Memory = budget.New(128<<20), 1<<30 })
		const size = 64 << 10
		fit, sender := int(r.b.current().detached.lostMemory.limit()/size), r.connect("")
		for i := range 2 * fit {
			a := r.connectAs(broker.ConnInfo{ID: fmt.Sprint("ID:", i), Resumes: true})
			a.subscribe(pricesSpec)
			a.c.Close()
		}
		sender.sendBytes(pricesSpec.Destination, size)
		r.quiet()
		if n := r.detachedClients(); n > fit || n < fit/2 {
			t.Errorf("%d detached clients remain, and the memory has space for %d", n, fit)
		}
	})
}

func TestLostClientsDoNotHinderATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Limits.Handover = 100 << 10 })
		a, crashed, sender := r.connectAs(resuming), r.connectAs(broker.ConnInfo{ID: "ID:crashed", Resumes: true}), r.connect("")
		a.subscribe(pricesSpec)
		crashed.subscribe(broker.Spec{ID: "s", Destination: topicNamed("bulk")})
		a.c.Close()
		crashed.c.Close()
		sender.sendVolatile(pricesSpec.Destination, "price")
		for range 2 { // the next master treats them alike
			r.connect("").sendBytes(topicNamed("bulk"), handoverSpare)
			if size, complete := r.b.HandoverSize(); size != 0 || !complete || r.b.VolatileMessages() != 0 {
				t.Errorf("the check counts %d bytes, and complete is %v", size, complete)
			}
			report := r.export()
			if n := r.b.Totals().Count(ledger.NotResumed); report.Discarded != 0 || report.Messages != 1 || n != 1 {
				t.Errorf("%d messages were not resumed, and the report is %+v", n, report)
			}
			r.failover()
		}
		b := r.connectAs(resuming)
		b.subscribe(pricesSpec)
		b.expect("price")
	})
}

func TestOnlyTheSameBridgeContinuesItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		subscribe := func(id, user string) *client {
			c := r.connectAs(broker.ConnInfo{Via: "[far]", ClientID: id, User: user})
			c.subscribe(broker.Spec{ID: c.c.Info().ID + ":1:2", Destination: pricesSpec.Destination, Via: "[far]"})
			return c
		}
		subscribe("bridge", "u").c.Close()
		r.connect("").sendVolatile(pricesSpec.Destination, "price")
		for _, other := range [][2]string{{"another", "u"}, {"bridge", "stranger"}} {
			c := subscribe(other[0], other[1])
			c.nothing(r)
			c.c.SignOff()
			c.c.Close()
		}
		subscribe("bridge", "u").expect("price")
	})
}
