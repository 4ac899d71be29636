package disturb

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proxy"
)

const (
	pace     = 250 * time.Millisecond // between two messages of an application
	patience = 45 * time.Second       // for an application to resume, and then again for its last messages
	steady   = 12                     // so many new messages show that an application works
)

// A scene is one system with applications and their counterpart.
type scene struct {
	t           *testing.T
	ctx         context.Context
	system      *system
	far         *system // the other end of the bridge, or nil
	proxies     []*proxy.Proxy
	apps        []application
	programs    []*program
	ledger      *ledger
	counterpart *counterpart
	period      period
	pace        time.Duration
	stopFeeding func()
}

// A setting is what a scene needs besides its product.
type setting struct {
	apps     []application
	client   string // the version of ActiveMQ's client
	elements string // of <broker>
	proxied  bool
	pace     time.Duration
}

// newScene starts everything, and returns when every application has traffic.
func newScene(t *testing.T, p product, set setting) *scene {
	s := &scene{t: t, ctx: t.Context(), apps: set.apps, ledger: newLedger(set.apps), pace: set.pace}
	s.system = startSystem(s.ctx, t, p, "near", set.elements)
	near := s.system.addresses()
	s.counterpart = &counterpart{nodes: near.stomp, ledger: s.ledger}
	if set.proxied {
		near, s.proxies = s.system.behindProxies()
	}
	if slices.ContainsFunc(s.apps, func(a application) bool { return a.dialect == bridged }) {
		s.far = s.system.startBridged(s.ctx, near.openWire)
	}
	s.programs = newPrograms(t, s.apps, set.client, func(a application) string {
		if a.dialect == bridged {
			return a.url(s.far.addresses())
		}
		return a.url(near)
	}, s.ledger)
	s.startCollecting()
	s.start(nil, s.programs...)
	s.startFeeding(math.MaxInt)
	if idle := s.awaitTraffic(startLimit); len(idle) > 0 {
		t.Fatalf("%v had no traffic before the disturbance", idle)
	}
	return s
}

// counterparts returns the counterpart of each broker that can hold messages.
func (s *scene) counterparts() []*counterpart {
	if s.far == nil {
		return []*counterpart{s.counterpart}
	}
	return []*counterpart{s.counterpart, {nodes: s.far.addresses().stomp, ledger: s.ledger}}
}

func (s *scene) startCollecting() {
	var work sync.WaitGroup
	s.t.Cleanup(work.Wait)
	for _, c := range s.counterparts() {
		work.Go(func() { c.record(s.ctx, "ActiveMQ.DLQ", dead) })
	}
	for _, a := range s.apps {
		switch a.role {
		case mover, sender:
			work.Go(func() { s.counterpart.record(s.ctx, a.name+".out", got) })
		case requester:
			work.Go(func() { s.counterpart.answer(s.ctx, a) })
		}
	}
}

// startFeeding sends count messages to each application. The result waits for the last of them.
func (s *scene) startFeeding(count int) (wait func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	work := new(sync.WaitGroup)
	for _, a := range s.apps {
		if a.fed() {
			work.Go(func() { s.counterpart.feed(ctx, a, count, s.pace) })
		}
	}
	s.stopFeeding = func() {
		cancel()
		work.Wait()
	}
	s.t.Cleanup(s.stopFeeding)
	return work.Wait
}

// start starts programs with further environment variables, and waits until their applications have subscribed.
func (s *scene) start(env []string, programs ...*program) {
	began := time.Now()
	for _, p := range programs {
		p.Env = env
		must(s.t, p.Start())
	}
	for _, p := range programs {
		for _, a := range p.apps {
			require(s.ctx, s.t, a.name+" has started", func() bool {
				s.checkAlive(a)
				// The messages of an MQTT session can arrive before the answer to its subscription.
				return s.ledger.happened(began, a.name, ready) || s.ledger.happened(began, a.name, hangs)
			})
		}
	}
}

func (s *scene) killPrograms() {
	for _, p := range s.programs {
		must(s.t, p.Kill())
	}
}

func (s *scene) checkAlive(a application) {
	if reasons := s.ledger.since(time.Time{}, a.name, failed); len(reasons) > 0 {
		s.t.Fatalf("%s has ended: %s", a.name, reasons[0])
	}
}

// awaitAll waits until cond is true for all applications. It returns the names of those that have missed the limit.
func (s *scene) awaitAll(limit time.Duration, cond func(application) bool) (late []string) {
	within(s.ctx, limit, func() bool {
		late = nil
		for _, a := range s.apps {
			if !cond(a) {
				late = append(late, a.name)
			}
		}
		return len(late) == 0
	})
	return late
}

// awaitTraffic waits until new messages flow, and returns the applications that stay idle.
func (s *scene) awaitTraffic(limit time.Duration) []string {
	now := time.Now()
	return s.awaitAll(limit, func(a application) bool { return s.ledger.arrivals(a.name, now) >= steady })
}

// settle stops the counterpart's messages, and waits for those that the broker must keep.
func (s *scene) settle(limit time.Duration) {
	s.period.to = time.Now()
	s.stopFeeding()
	s.awaitAll(limit, func(a application) bool {
		return a.volatile() || !slices.ContainsFunc(s.ledger.fates(a.name, s.period), (*fate).missing)
	})
	s.hold(replyDelay + 2*time.Second) // for the last replies and acknowledgements, and for repeats
}

// hold lets time pass, which is the substance of most disturbances.
func (s *scene) hold(d time.Duration) { must(s.t, timing.Sleep(s.ctx, d)) }

// begin starts the period whose messages count.
func (s *scene) begin() {
	now := time.Now()
	s.period = period{from: now, pausesFrom: now}
	s.hold(replyDelay + pace) // the messages that a disturbance catches in flight lie in the period
}

// suffer applies one disturbance, and returns the cells by application.
func (s *scene) suffer(d disturbance) map[string]cell {
	s.begin()
	d.apply(s)
	s.system.master(s.ctx)
	halted := s.awaitTraffic(patience)
	cells := s.finish(patience)
	for _, name := range halted {
		c := cells[name]
		c.halted = true
		cells[name] = c
	}
	return cells
}

// finish ends the applications, and returns their cells by name. The limit applies to their last messages.
func (s *scene) finish(limit time.Duration) map[string]cell {
	s.settle(limit)
	s.killPrograms()
	ctx, cancel := context.WithTimeout(s.ctx, startLimit)
	defer cancel()
	var work sync.WaitGroup
	for _, a := range s.apps {
		work.Go(func() {
			for _, c := range s.counterparts() {
				if err := c.drain(ctx, a); err != nil {
					s.t.Errorf("drain %s: %v", a.name, err)
				}
				if a.dialect != bridged {
					return
				}
			}
		})
	}
	work.Wait()
	cells := map[string]cell{}
	for _, a := range s.apps {
		s.checkAlive(a)
		cells[a.name] = s.ledger.cell(a.name, s.period)
	}
	return cells
}
