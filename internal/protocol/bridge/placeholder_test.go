package bridge

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

func TestQueueDemandHasNoGap(t *testing.T) {
	consumer := func(id int64, filter string) *wire.ConsumerInfo {
		info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{Value: id}, Destination: new(protocolDestination(queue("q.>")))}
		info.SetQueueFilter(filter)
		return info
	}
	for name, change := range map[string]func(*flow, *demand){
		"pause":     func(f *flow, d *demand) { d.paused = true },
		"hold back": func(f *flow, d *demand) { f.holdBack(*d.info.Destination) },
		"exclusive policy": func(f *flow, _ *demand) {
			f.mu.demands.allExclusive = func(string) bool { return true }
			f.mu.demands.rejoin()
		},
		"narrower consumer": func(f *flow, _ *demand) {
			f.mu.demands.add(consumer(2, "+q.a"))
			f.mu.demands.remove(wire.ConsumerID{Value: 1})
		},
		"wanted again while closing": func(f *flow, _ *demand) {
			relayed := consumer(3, "")
			relayed.NetworkSubscription, relayed.Priority = true, placeholderPriority
			f.mu.demands.add(relayed)
			f.mu.demands.remove(wire.ConsumerID{Value: 1})
			f.applyChanges()
			f.mu.demands.add(consumer(2, ""))
			f.applyChanges()
			f.mu.demands.remove(*relayed.ConsumerID)
		},
		"changed filter": func(f *flow, _ *demand) {
			f.terms.Conduit = false
			f.mu.demands.add(consumer(1, "+q.a"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var consumers, gaps atomic.Int32
				f := fakeActiveMQ(t, func(c wire.Data) {
					switch c.(type) {
					case *wire.ConsumerInfo:
						consumers.Add(1)
					case *wire.RemoveInfo:
						if consumers.Add(-1) == 0 {
							gaps.Add(1)
						}
					}
				})
				f.dedup, f.terms.ConsumerTTL, f.terms.Conduit = &dedup{}, 1, true
				f.mu.demands.serves = func(*wire.ConsumerInfo, message.Destination) bool { return true }
				f.applyAdvisory(consumer(1, ""))
				synctest.Wait()
				d := f.mu.byNumber[firstDemand]
				f.update(d, func() { change(f, d) })
				if synctest.Wait(); gaps.Load() != 0 || consumers.Load() != 1 {
					t.Errorf("%d gaps and %d consumers", gaps.Load(), consumers.Load())
				}
				for id := range int64(2) {
					f.applyAdvisory(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{Value: id + 1}})
				}
				if synctest.Wait(); consumers.Load() != 0 {
					t.Errorf("%d consumers remain without demand", consumers.Load())
				}
			})
		})
	}
}

// The last bridge of a chain pauses. Both earlier brokers keep the demand, and serve their own consumers.
func TestPlaceholderStrandsNothing(t *testing.T) {
	for _, allExclusive := range []bool{false, true} {
		t.Run(fmt.Sprint("all exclusive ", allExclusive), func(t *testing.T) {
			t.Parallel()
			p := policy.Default()
			p.AllExclusive, p.Replay, p.UseConsumerPriority = allExclusive, policy.ReplayAlways, false
			node := func(name string) *testBroker {
				return startWith(t, master.Config{Name: name, Policies: policy.Set{Entries: []policy.Entry{{Pattern: "q", Policy: p}}}}, 0)
			}
			a, b, c := node("a"), node("b"), node("c")
			remote := c.consume(c.client(), client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", "true")})
			a.connect(b, twoHops, func(t *Terms) { t.ConduitQueue = true })
			b.connect(c, twoHops)
			a.awaitConsumers("queue://q", 1)
			f := b.network.near.registry.all()[0].lastFlow()
			f.mu.Lock()
			d := f.mu.byNumber[firstDemand]
			f.mu.Unlock()
			f.update(d, func() { d.paused = true })
			for _, s := range []*testBroker{a, b} {
				s.await("only the placeholder", func() bool {
					all := s.Broker.ConsumersOf(queue("q"))
					return len(all) == 1 && all[0].Spec.Pull && all[0].Spec.Replay == ""
				})
				here := s.client()
				if err := here.Send(s.ctx(), &client.Message{Destination: "/queue/q", Body: []byte("m"), Headers: headers("JMSXGroupID", "g")}); err != nil {
					t.Fatal(err)
				}
				local := s.consume(here, client.Spec{Destination: "/queue/q"})
				s.receive(local, "m")
				if err := local.Unsubscribe(s.ctx()); err != nil {
					t.Fatal(err)
				}
			}
			f.update(d, func() { d.paused = false })
			a.await("the end of the placeholder", func() bool {
				return !slices.ContainsFunc(a.Broker.ConsumersOf(queue("q")), func(o master.ConsumerStats) bool { return o.Spec.Pull })
			})
			a.send(a.client(), "/queue/q", numbers(1, 20)...)
			c.receive(remote, numbers(1, 20)...)
		})
	}
}

func TestPausedDurableSubscriptionKeepsVirtualDemand(t *testing.T) {
	t.Parallel()
	a, c := start(t, "a"), start(t, "c")
	b := startWith(t, master.Config{Name: "b", Virtual: policy.Virtual{ConsumerDemand: true, Composites: []policy.Composite{
		{Destination: topics("news")[0], Forward: []policy.Forward{{Destination: topics("t")[0]}}, ForwardOnly: true},
	}}}, 0)
	placeholders := func(n int) func() bool {
		return func() bool {
			return n == len(slices.DeleteFunc(b.Broker.ConsumersOf(topics("t")[0]), func(o master.ConsumerStats) bool { return !o.Spec.Pull }))
		}
	}
	sub := c.resume("ann", "t")
	b.connect(c, twoHops)
	b.awaitBridgeTopics("t")
	b.setPaused(true)
	b.await("the placeholder", placeholders(1))
	a.connect(b, twoHops, virtualDemand)
	a.awaitBridgeTopics("news", "t")
	a.sendNames("news")
	b.awaitPending(b.durables()[0].Client, 1)
	b.setPaused(false)
	c.receive(sub, "news")
	b.await("the end of the placeholder", placeholders(0))
}

func TestPlaceholderKeepsDemandThroughCompositeQueue(t *testing.T) {
	t.Parallel()
	node := func(name string, from, to message.Destination) *testBroker {
		return startWith(t, master.Config{Name: name, Virtual: policy.Virtual{ConsumerDemand: true, Composites: []policy.Composite{
			{Destination: from, Forward: []policy.Forward{{Destination: to}}, ForwardOnly: true},
		}}}, 0)
	}
	threeHops := func(t *Terms) { t.ConsumerTTL, t.MessageTTL = 3, 3 }
	a, b, c, last := start(t, "a"), node("b", topics("news")[0], queue("in")), node("c", queue("in"), queue("out")), start(t, "d")
	sub := last.consume(last.client(), client.Spec{Destination: "/queue/out"})
	c.connect(last, threeHops)
	b.connect(c, threeHops, virtualDemand)
	b.awaitConsumers("queue://in", 1)
	f := c.network.near.registry.all()[0].lastFlow()
	f.mu.Lock()
	d := f.mu.byNumber[firstDemand]
	f.mu.Unlock()
	f.update(d, func() { d.paused = true })
	b.await("only the placeholder", func() bool {
		all := b.Broker.ConsumersOf(queue("in"))
		return len(all) == 1 && all[0].Spec.Pull
	})
	a.connect(b, threeHops, virtualDemand)
	a.awaitBridgeTopics("news")
	a.sendNames("news")
	f.update(d, func() { d.paused = false })
	last.receive(sub, "news")
}

func TestAbortedPlaceholderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opened := make(chan *wire.ConsumerID, 10)
		f := fakeActiveMQ(t, func(c wire.Data) {
			if info, ok := c.(*wire.ConsumerInfo); ok && isPlaceholder(info) {
				opened <- info.ConsumerID
			}
		})
		f.terms.ConsumerTTL = 1
		f.mu.demands.serves = func(*wire.ConsumerInfo, message.Destination) bool { return true }
		f.applyAdvisory(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{}, Destination: new(protocolDestination(queue("q"))), NetworkSubscription: true, Priority: placeholderPriority})
		abort := &wire.ConsumerControl{ConsumerID: <-opened, Close: true}
		f.handleDispatch(abort)
		f.handleDispatch(abort)
		if synctest.Wait(); len(opened) != 1 {
			t.Errorf("%d new placeholders, want 1", len(opened))
		}
	})
}
