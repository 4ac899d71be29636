package migrate

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestSearchSubscriptionMoves moves random sets of overlapping subscriptions to a broker that is
// treated as ActiveMQ. A run may refuse the move, but it must not lose or duplicate a message.
func TestSearchSubscriptionMoves(t *testing.T) {
	seed.Each(t, 3, func(t *testing.T, n uint64) {
		random := rand.New(rand.NewPCG(n, 0))
		settings := policy.Default()
		settings.Prioritized = random.IntN(2) == 0
		from := start(t, master.Config{Name: "old", Policies: policy.Set{Entries: []policy.Entry{{Pattern: "t.a", Policy: settings}}}})
		c := &scenario{t: t, Rand: random, root: "t.", from: from, to: start(t, master.Config{Name: "new"})}
		c.run()
	})
}

// A scenario is a random set of subscriptions, and a random sequence of runs that move them.
type scenario struct {
	*rand.Rand
	t        *testing.T
	root     string // the prefix of all topics, and the client id
	from, to *testBroker
	subs     []*Subscription
	want     map[string][]string // by subscription name, the messages that were pending at either broker
	consumed map[string][]string // by subscription name, the messages that were consumed at the new broker
}

func oneOf[T any](c *scenario, all ...T) T { return all[c.IntN(len(all))] }

func (c *scenario) run() {
	c.want, c.consumed = map[string][]string{}, map[string][]string{}
	c.fillOldBroker()
	c.prepareNewBroker()
	o := Options{From: c.from.Broker, To: c.to.Broker, asActiveMQ: true, AllowCopies: c.IntN(4) == 0}
	o.Takes = func(d string) bool { return strings.Contains(d, c.root) }
	for range c.IntN(4) {
		killed, step, n := o, oneOf(c, "sent", "committed"), oneOf(c, 1, 1, 2, 3, 5)
		if c.IntN(6) == 0 {
			only := "topic://" + oneOf(c, c.subs...).Topic
			killed.Takes = func(d string) bool { return d == only }
			c.t.Log("the next run moves only", only)
		}
		c.t.Log("kill after", step, n, runUntilKilled(c.t, killed, step, n))
		if s := oneOf(c, c.subs...); c.IntN(4) == 0 && c.created(s) {
			c.t.Log("the application of", s.Name, "consumes at the new broker")
			c.consumed[s.Name] = append(c.consumed[s.Name], c.peek(c.to, s, nil)...)
			c.peek(c.to, s, func() bool { return true })
		}
	}
	if c.finish(o) {
		return
	}
	if o.AllowCopies = true; !c.finish(o) {
		c.t.Error("stranded: a run with AllowCopies did not finish the move")
	}
}

// fillOldBroker creates the subscriptions at different points of a sequence of messages.
func (c *scenario) fillOldBroker() {
	sizes := oneOf(c, []int{1, 2}, []int{1, 2, 5}, []int{0, 1, 3, maxReadAhead + 10})
	skew, gaps, several := c.IntN(3) == 0, c.IntN(4) == 0, c.IntN(2) == 0
	sent := 0
	for _, i := range c.Perm(2 + c.IntN(4)) {
		s := &Subscription{Client: c.root, Name: fmt.Sprint("s", i), Topic: c.root + oneOf(c, "a", "a", "b", ">", "*"), Selector: oneOf(c, "", "", "", "k=0", "k=1")}
		c.subs = append(c.subs, s)
		c.peek(c.from, s, nil)
		c.t.Logf("subscribe %s to %s %s", s.Name, s.Topic, s.Selector)
		for range c.IntN(4) {
			to, n, priority, ahead := c.root+oneOf(c, "a", "b"), oneOf(c, sizes...), oneOf[byte](c, 4, 4, 9), int64(0)
			if several && c.IntN(3) == 0 {
				to = c.root + oneOf(c, "a,"+c.root+"b", "b,"+c.root+"a")
			}
			if skew {
				ahead = oneOf[int64](c, -900, 0, 900)
			}
			if c.IntN(150) == 0 {
				n = maxPrefetch + 100
			}
			c.t.Logf("send %d from %d to %s, priority %d, clock %+d", n, sent, to, priority, ahead)
			var all []*wire.Message
			for range n {
				m := text(topic(to), fmt.Sprint(sent), wire.Property{Name: "k", Value: int32(sent % 2)})
				m.Priority, m.Timestamp = priority, m.Timestamp+ahead
				all, sent = append(all, m), sent+1
			}
			c.from.send(all...)
		}
	}
	for _, s := range c.subs {
		c.want[s.Name] = c.peek(c.from, s, func() bool { return gaps && c.IntN(10) == 0 })
	}
}

// prepareNewBroker creates some of the subscriptions at the new broker, with or without a backlog.
func (c *scenario) prepareNewBroker() {
	if c.IntN(2) == 0 {
		return
	}
	existing := slices.DeleteFunc(slices.Clone(c.subs), func(*Subscription) bool { return c.IntN(2) == 0 })
	for _, s := range existing {
		c.peek(c.to, s, nil)
	}
	if c.IntN(2) == 0 {
		c.to.send(text(topic(c.root+oneOf(c, "a", "b")), "earlier", wire.Property{Name: "k", Value: int32(0)}))
	}
	for _, s := range existing {
		backlog := c.peek(c.to, s, nil)
		c.want[s.Name] = append(c.want[s.Name], backlog...)
		c.t.Logf("%s exists at the new broker with %q", s.Name, backlog)
	}
}

// peek returns the pending messages of a subscription, and creates the subscription if
// necessary. It acknowledges and omits a message if consume is set and returns true.
func (c *scenario) peek(b *testBroker, s *Subscription, consume func() bool) (all []string) {
	ctx, conn := testContext(c.t), b.client(s.Client)
	defer conn.disconnect()
	r, err := s.open(ctx, conn)
	for err == nil {
		var d *wire.MessageDispatch
		if d, err = r.pullOne(ctx); d == nil {
			break
		}
		if consume != nil && consume() {
			ack := r.newAck([]*wire.MessageDispatch{d}, nil)
			ack.AckType = wire.AckIndividual
			err = conn.Ask(ctx, ack)
			continue
		}
		var body []byte
		body, err = wire.DecodeText(d.Message.Content)
		all = append(all, string(body))
	}
	if err := cmp.Or(err, r.close(ctx)); err != nil {
		c.t.Fatal(err)
	}
	return all
}

// created reports whether the new broker has the subscription.
func (c *scenario) created(s *Subscription) bool {
	all, err := (&Options{From: c.to.Broker}).listDurables(testContext(c.t), &brokerState{})
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.ContainsFunc(all, func(k Subscription) bool { return k.Client == s.Client && k.Name == s.Name })
}

// finish runs the migration without an interruption, checks the messages of both brokers, and
// reports whether everything has moved.
func (c *scenario) finish(o Options) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	p, err := Run(ctx, o)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Logf("AllowCopies=%v leaves %v", o.AllowCopies, p.Left)
	for _, s := range c.subs {
		arrived := c.consumed[s.Name]
		if c.created(s) {
			arrived = slices.Concat(arrived, c.peek(c.to, s, nil))
		} else if len(p.Left) == 0 {
			c.t.Errorf("stranded: the new broker has no subscription %s", s.Name)
		}
		stayed := c.peek(c.from, s, nil)
		if lost := without(without(c.want[s.Name], arrived), stayed); len(lost) > 0 {
			c.t.Errorf("loss: %s has lost %q", s.Name, lost)
		}
		if extra := without(arrived, c.want[s.Name]); len(extra) > 0 && !o.AllowCopies {
			c.t.Errorf("duplicate: %s has the extra messages %q", s.Name, extra)
		}
		if len(stayed) > 0 && len(p.Left) == 0 {
			c.t.Errorf("stranded: %s still has %q at the old broker", s.Name, stayed)
		}
	}
	if len(p.Left) > 0 {
		return false
	}
	if records := c.to.drain(Records); len(records) > 0 {
		c.t.Errorf("records: %d are left", len(records))
	}
	return true
}

// without returns the elements of all that remain if each element of removed cancels one of them.
func without(all, removed []string) []string {
	count := map[string]int{}
	for _, s := range removed {
		count[s]++
	}
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool {
		count[s]--
		return count[s] >= 0
	})
}
