package master

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
)

// Selectors see the delivery count and the redelivered flag.
func TestSelectDeliveryCount(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	a.subscribe(broker.Spec{Destination: q, Selector: "JMSXDeliveryCount = 1 AND NOT JMSRedelivered"})
	again := r.connect("")
	again.subscribe(broker.Spec{Destination: q, Selector: "JMSXDeliveryCount > 1"})
	a.sends(q, 1, 2)
	list := a.expect("1", "2")
	again.nothing(r)
	nack(list[0], false, nil, nil)
	if d := again.expect("1")[0]; !d.Redelivered || d.Count != 1 {
		t.Fatalf("redelivered %v, count %d", d.Redelivered, d.Count)
	}
	a.nothing(r)
}

// Selectors see the header fields. Fields that are not set are NULL.
func TestSelectHeaders(t *testing.T) {
	m := persistent(queueNamed("q"), "1").With("n", int32(3))
	m.ID, m.Type, m.GroupID, m.Timestamp = "ID:1", "kind", "g", 5
	for text, want := range map[string]bool{
		"JMSMessageID = 'ID:1' AND JMSType = 'kind' AND JMSXGroupID = 'g'": true,
		"JMSDestination = 'queue://q' AND JMSDeliveryMode = 'PERSISTENT'":  true,
		"JMSPriority = 4 AND JMSTimestamp = 5 AND JMSExpiration = 0":       true,
		"JMSCorrelationID IS NULL AND JMSReplyTo IS NULL AND n = 3":        true,
		"JMSXUserID IS NOT NULL": false,
		"JMSCorrelationID = 'c'": false,
	} {
		sel, err := parseSelector("test", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := selects(sel, m); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestDurableSelectsBySender(t *testing.T) {
	for _, c := range []struct {
		selector      string
		userIDs, want bool
	}{
		{"JMSXUserID = 'ann'", false, false},
		{"JMSXUserID = 'ann'", true, false},
		{"JMSXProducerTXID = 'TX:c:1'", false, true},
		{"JMSActiveMQBrokerPath NOT LIKE '%hub%'", false, true},
		{"(JMSActiveMQBrokerPath NOT LIKE '%hub%') AND (" + oneHop + ")", false, true},
		{"JMSActiveMQBrokerPath IS NULL", false, true},
		{"JMSActiveMQBrokerPath is not null", false, false},
	} {
		simulate(t, c.selector, func(t *testing.T) {
			r := newRig(t, func(cfg *Config) { cfg.UserIDs = c.userIDs })
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d", Selector: c.selector})
			m := persistent(topicNamed("t"), "1").With("JMSXUserID", "ann")
			m.Wire = &message.Wire{Transaction: message.Transaction{Owner: "c", Number: 1}}
			if a.send(m, nil); c.want {
				a.expect("1")
			}
			a.nothing(r)
		})
	}
}

// A string that is longer than maxSelected is NULL for selectors.
func TestSelectorsDoNotSeeVeryLongTexts(t *testing.T) {
	long := strings.Repeat("x", maxSelected+1)
	for _, c := range []struct {
		m    message.Message
		text string
	}{
		{message.Message{Properties: []message.Property{{Name: "p", Value: long}}}, "p IS NULL"},
		{message.Message{Properties: []message.Property{{Name: "p", Value: long[1:]}}}, "p LIKE '%x'"},
		{message.Message{CorrelationID: long}, "JMSCorrelationID IS NULL"},
		{message.Message{CorrelationID: long[1:]}, "JMSCorrelationID LIKE 'x%'"},
	} {
		sel, err := parseSelector("test", c.text)
		if err != nil {
			t.Fatal(err)
		}
		if !selects(sel, &c.m) {
			t.Errorf("%s does not match", c.text)
		}
	}
}

const cachedQueue = "Consumer.A.VirtualTopic.orders"

func cacheRig(t *testing.T, cache SelectorCache, more ...func(*Config)) *rig {
	return newRig(t, func(c *Config) {
		for _, change := range more {
			change(c)
		}
		v := policy.DefaultVirtualTopic()
		v.SelectorAware = true
		c.Virtual.Topics, c.SelectorCache = []policy.VirtualTopic{v}, cache
	})
}

// visit subscribes with each selector in turn, and disconnects.
func (r *rig) visit(queue string, selectors ...string) {
	for _, text := range selectors {
		c := r.connect("")
		c.subscribe(broker.Spec{Destination: queueNamed(queue), Selector: text})
		c.c.Close()
	}
}

// wantRegions publishes one message for each of three regions, and checks which of them the queue receives.
func (r *rig) wantRegions(queue string, want ...string) {
	r.t.Helper()
	c := r.connect("")
	defer c.c.Close()
	var got []string
	for _, region := range []string{"asia", "eu", "us"} {
		m := persistent(topicNamed("VirtualTopic.orders"), region)
		m.Properties = []message.Property{{Name: "region", Value: region}}
		depth := r.depth(queueNamed(queue))
		if c.send(m, nil); r.depth(queueNamed(queue)) > depth {
			got = append(got, region)
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%s received %v, want %v", queue, got, want)
	}
}

func TestSelectorCache(t *testing.T) {
	const eu, us, like = "region = 'eu'", "region = 'us'", "region LIKE 'a%'"
	on, single := SelectorCache{Enabled: true}, SelectorCache{Enabled: true, SingleSelector: true}
	for name, tc := range map[string]struct {
		cache     SelectorCache
		selectors []string
		want      []string
	}{
		"off":                      {SelectorCache{}, []string{eu}, nil},
		"one":                      {on, []string{eu}, []string{"eu"}},
		"changed":                  {on, []string{eu, us}, []string{"eu", "us"}},
		"no selector":              {on, []string{eu, ""}, []string{"asia", "eu", "us"}},
		"single":                   {single, []string{eu, us}, []string{"us"}},
		"single, then no selector": {single, []string{eu, ""}, []string{"eu"}},
		"single, only no selector": {single, []string{""}, []string{"asia", "eu", "us"}},
		"like":                     {on, []string{like}, []string{"asia"}},
		"like ignored":             {SelectorCache{Enabled: true, IgnoreWildcards: true}, []string{eu, like}, []string{"eu"}},
	} {
		for _, queue := range []string{cachedQueue, "Consumer.A.VirtualTopic.>"} {
			t.Run(name+"/"+queue, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := cacheRig(t, tc.cache)
					r.visit(queue, tc.selectors...)
					r.wantRegions(queue, tc.want...)
					synctest.Wait()
					r.failover()
					r.wantRegions(queue, tc.want...)
					advance(selectorGrace + time.Second)
					r.wantRegions(queue, tc.want...)
				})
			})
		}
	}
}

func TestWildcardConsumerAddsItsSelector(t *testing.T) {
	for _, pattern := range []string{"Consumer.*.VirtualTopic.orders", "Consumer.>,other", "Consumer.B.VirtualTopic.x,Consumer.*.VirtualTopic.orders"} {
		r := cacheRig(t, SelectorCache{Enabled: true, SingleSelector: true})
		r.visit(cachedQueue, "region = 'eu'")
		r.visit(pattern, "region = 'us'")
		r.failover()
		r.wantRegions(cachedQueue, "eu", "us")
	}
}

func TestSelectorOfConnectedConsumerBridgesFailoverWithoutCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := cacheRig(t, SelectorCache{})
		r.connect("").subscribe(broker.Spec{Destination: queueNamed(cachedQueue), Selector: "region = 'eu'"})
		r.failover()
		r.wantRegions(cachedQueue, "eu")
		advance(selectorGrace)
		r.wantRegions(cachedQueue)
		if n := r.storedRecords(); n != 0 {
			t.Fatalf("%d records are left", n)
		}
	})
}

func TestOperatorDeletesCachedSelectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx := cacheRig(t, SelectorCache{Enabled: true}), context.Background()
		r.visit(cachedQueue, "region = 'eu'", "")
		if list, err := r.b.CachedSelectors(ctx, cachedQueue); err != nil || !slices.Equal(list, []string{"TRUE", "region = 'eu'"}) {
			t.Fatalf("selectors %q, %v", list, err)
		}
		if n, err := r.b.DeleteCachedSelectors(ctx, cachedQueue, "TRUE"); n != 1 || err != nil {
			t.Fatalf("deleted %d, %v", n, err)
		}
		r.failover()
		r.wantRegions(cachedQueue, "eu")
		if err := r.b.Delete(ctx, cachedQueue); err != nil {
			t.Fatal(err)
		}
		r.visit(cachedQueue, "region = 'us'")
		r.wantRegions(cachedQueue, "us")
		if n := r.storedRecords(); n != 1 {
			t.Fatalf("%d records, want 1", n)
		}
	})
}

func TestFullSelectorCacheMatchesEverything(t *testing.T) {
	r := cacheRig(t, SelectorCache{Enabled: true})
	// Most selectors come from an earlier master, because each consumer costs a pass over the cache.
	const stored = maxQueueSelectors - 5
	r.visit(cachedQueue, "n = 0")
	earlier := r.b.current()
	earlier.registry.mu.RLock()
	id := earlier.registry.queues[cachedQueue].id
	earlier.registry.mu.RUnlock()
	for i := range stored {
		earlier.retained.state.set(id, fmt.Sprint(selectorPrefix, "n = ", i), selectorCached)
	}
	r.must(earlier.retained.state.sync("test"))
	r.failover()
	for i := stored; i < maxQueueSelectors+5; i++ {
		r.visit(cachedQueue, fmt.Sprint("n = ", i))
	}
	r.failover()
	r.wantRegions(cachedQueue, "asia", "eu", "us")
	if list, err := r.b.CachedSelectors(context.Background(), cachedQueue); err != nil || len(list) != maxQueueSelectors+1 {
		t.Fatalf("%d selectors, %v", len(list), err)
	}
}

func TestHasLikeWildcard(t *testing.T) {
	for text, want := range map[string]bool{
		"a = '%'": false, "a LIKE 'x'": false, "a like 'x_'": true, "a LIKE 'it''s%'": true,
		`a LIKE 'x!%' ESCAPE '!'`: false, `a LIKE 'x!%%' ESCAPE '!'`: true, "a LIKE 'x' OR b LIKE '%'": true,
	} {
		if got := hasLikeWildcard(text); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

func TestFirstMessageReachesConfiguredVirtualQueues(t *testing.T) {
	const queues = 50
	r := newRig(t, func(c *Config) {
		for i := range queues {
			c.Destinations = append(c.Destinations, queueNamed(fmt.Sprintf("Consumer.%d.VirtualTopic.orders", i)))
		}
	})
	r.wantRegions(fmt.Sprintf("Consumer.%d.VirtualTopic.orders", queues-1), "asia", "eu", "us")
}

func TestDeadLetterTopicFeedsItsVirtualQueues(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
			p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, true, "VirtualTopic.DLQ."
		})}}
	})
	queues := []string{"Consumer.A.VirtualTopic.DLQ.q", "Consumer.B.VirtualTopic.DLQ.>"}
	for _, queue := range queues {
		r.visit(queue, "")
	}
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed("q")})
	c.send(persistent(queueNamed("q"), "x"), nil)
	rejectDelivery(t, c.expect("x")[0])
	for _, queue := range queues {
		c.subscribe(broker.Spec{Destination: queueNamed(queue)})
		c.expect("x")
	}
}

// The cached selectors of a deleted queue last as long as its messages in the bin.
func TestRestoreKeepsTheCachedSelectors(t *testing.T) {
	const name = "Consumer.A.VirtualTopic.T"
	for _, variant := range []string{"restored", "restored between failovers", "purged first", "expired"} {
		simulate(t, variant, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withBin(c)
				v := policy.DefaultVirtualTopic()
				v.SelectorAware = true
				c.Bin.Keep, c.Virtual.Topics, c.SelectorCache.Enabled = time.Minute, []policy.VirtualTopic{v}, true
			})
			pass := func(d time.Duration) {
				if strings.HasSuffix(variant, "failovers") {
					r.failover()
				}
				time.Sleep(d)
			}
			r.visit(name, "JMSPriority = 4")
			r.connect("").sends(topicNamed("VirtualTopic.T"), 1, 1)
			if variant == "purged first" {
				if err := r.b.Purge(t.Context(), name); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.b.Delete(t.Context(), name); err != nil {
				t.Fatal(err)
			}
			pass(3 * binPeriod)
			want := 0
			if variant == "expired" {
				pass(time.Minute)
			} else {
				r.restoreAll(Change{Done: 1})
				pass(0)
				r.connect("").sends(topicNamed("VirtualTopic.T"), 2, 2)
				r.wantBodies(name, "1", "2")
				want = 1
			}
			if got := r.b.current().retained.state.list(selectorPrefix); len(got) != want {
				t.Errorf("the stored selectors are %+v, want %d", got, want)
			}
		})
	}
}

func TestScheduledMessageIsKeptUntilASelectorIsKnown(t *testing.T) {
	for enabled, want := range map[bool]uint64{true: 1, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			r := cacheRig(t, SelectorCache{Enabled: enabled})
			c := r.connect("")
			c.sends(queueNamed(cachedQueue), 1, 1)
			c.send(persistent(topicNamed("VirtualTopic.orders"), "resent").With(propJob, "1"), nil)
			for range 2 { // the second message does not match the cached selector
				c.send(persistent(topicNamed("VirtualTopic.orders"), "job").With(propDelay, int64(1000)), nil)
				advance(2 * time.Second)
				if got := r.depth(queueNamed(cachedQueue)) - 1; got != want {
					t.Errorf("cache %v: the queue has %d scheduled messages, want %d", enabled, got, want)
				}
				r.visit(cachedQueue, "region = 'eu'")
			}
		})
	}
}

func TestImportedJobNeedsNoCachedSelector(t *testing.T) {
	for name, tc := range map[string]struct {
		conn   string
		cache  bool
		repeat int32
		want   uint64
	}{
		"once":        {broker.MigrationConnPrefix, true, 0, 1},
		"finite":      {broker.MigrationConnPrefix, true, 2, 3},
		"endless":     {broker.MigrationConnPrefix, true, -1, 2},
		"no cache":    {broker.MigrationConnPrefix, false, 0, 1},
		"application": {"ID:app", true, 0, 0},
	} {
		simulate(t, name, func(t *testing.T) {
			const period = 20 * time.Hour
			var skipped atomic.Int64
			r := cacheRig(t, SelectorCache{Enabled: tc.cache}, func(c *Config) {
				c.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
			})
			r.visit(cachedQueue, "region = 'eu'")
			c := r.connect("")
			var err error
			c.c, err = r.b.Connect(broker.ConnInfo{ID: tc.conn}, &client{t: t, closed: make(chan error, 1)})
			r.must(err)
			job := persistent(topicNamed("VirtualTopic.orders"), "job").With(propPeriod, period.Milliseconds()).With(propRepeat, tc.repeat)
			c.send(job.With(propOwner, int64(1<<62)), nil) // a sender cannot mark its job
			r.failover()
			for range 3 {
				skipped.Add(int64(period))
				advance(2 * jobWait)
			}
			if got := r.depth(queueNamed(cachedQueue)); got != tc.want {
				t.Errorf("the queue has %d messages, want %d", got, tc.want)
			}
		})
	}
}

func TestImportedJobKeepsItsOwner(t *testing.T) {
	m := &message.Message{Properties: []message.Property{{Name: propOwner, Value: "name"}, {Name: propOwner, Value: "record"}}}
	simulate(t, "login", func(t *testing.T) {
		ms := cacheRig(t, SelectorCache{}).connect("a").subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"}).storedMailbox().shard.master
		ms.scheduler.markImported(m, schedule.Plan{})
		if name, record := jobOwner(m); name != "name" || record != "record" {
			t.Errorf("the owner is %q with the record %q", name, record)
		}
	})
}

const (
	oneHop  = message.BrokerPath + " IS NULL"
	twoHops = oneHop + " OR " + message.BrokerPath + " NOT LIKE '%,%'"
)

// visitAsBridge is visit for a network subscription.
func (r *rig) visitAsBridge(text string) {
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: queueNamed(cachedQueue), Selector: text, Via: "[b]"})
	c.c.Close()
}

func TestSelectorOfBridgeHasGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := cacheRig(t, SelectorCache{})
		r.visitAsBridge("(region = 'eu') AND (" + oneHop + ")")
		r.wantRegions(cachedQueue, "eu")
		r.failover()
		r.wantRegions(cachedQueue, "eu")
		advance(selectorGrace)
		r.wantRegions(cachedQueue)
	})
}

func TestSelectorOfBridgeOutlastsReconnectDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage, maxReconnectDelay = time.Minute, 30 * time.Second
		r := cacheRig(t, SelectorCache{})
		r.visitAsBridge("(region = 'eu') AND (" + oneHop + ")")
		r.failover()
		advance(outage + maxReconnectDelay)
		r.wantRegions(cachedQueue, "eu")
		advance(time.Minute)
		r.wantRegions(cachedQueue)
	})
}

func TestSelectorCacheJudgesWithoutHopFilters(t *testing.T) {
	const eu, convert = "region = 'eu'", "convert_string_expressions:"
	and := func(a, b string) string { return "(" + a + ") AND (" + b + ")" }
	for name, tc := range map[string]struct {
		local, bridge           string
		keepsLocal, keepsBridge bool
	}{
		"conduit":            {eu, oneHop, true, true},
		"conduit, two hops":  {eu, twoHops, true, true},
		"no hops":            {eu, "FALSE", true, true},
		"two filters":        {eu, and(twoHops, twoHops), true, true},
		"same selector":      {convert + eu, convert + and(and(eu, twoHops), oneHop), true, true},
		"final comment":      {eu + " -- x", and(eu+" -- x\n", oneHop), true, true},
		"changed selector":   {eu, and("region = 'us'", twoHops), false, true},
		"wildcard selector":  {eu, and("region LIKE 'a%'", twoHops), true, false},
		"filter in a string": {eu, "region = ') AND (TRUE)'", false, true},
	} {
		simulate(t, name, func(t *testing.T) {
			r := cacheRig(t, SelectorCache{Enabled: true, SingleSelector: true, IgnoreWildcards: true})
			r.visit(cachedQueue, tc.local)
			r.visitAsBridge(tc.bridge)
			if tc.keepsLocal {
				r.visit(cachedQueue, tc.local) // does not evict the bridge's selector
			}
			advance(2 * selectorGrace)
			got, err := r.b.CachedSelectors(context.Background(), cachedQueue)
			if err != nil || slices.Contains(got, tc.bridge) != tc.keepsBridge {
				t.Errorf("after the local consumer: %q, %v", got, err)
			}
			r.visitAsBridge(tc.bridge)
			got, err = r.b.CachedSelectors(context.Background(), cachedQueue)
			if err != nil || slices.Contains(got, tc.local) != tc.keepsLocal {
				t.Errorf("after the bridge: %q, %v", got, err)
			}
		})
	}
}
