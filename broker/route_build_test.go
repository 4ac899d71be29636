package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/message"
)

func TestOverlappingNames(t *testing.T) {
	names := []string{"a", "ab", "*", ">"}
	for i := 0; len(names) < 50; i++ {
		if name := names[i]; name[len(name)-1] != '>' {
			names = append(names, name+".a", name+".ab", name+".*", name+".>")
		}
	}
	var index nameIndex
	for _, name := range names {
		index.add(name)
	}
	slices.Sort(names)
	for _, pattern := range names {
		want := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !reaches(pattern, name) })
		if got := slices.Sorted(index.overlapping(pattern)); !slices.Equal(got, want) {
			t.Errorf("%s reaches %v, want %v", pattern, got, want)
		}
	}
}

// The permission for one name is not enough to write to a wildcard, or to read its queue.
func TestWildcardNameNeedsPermissionForAllMatches(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p, root := c.Access().Permissions, []string{"root"}
		p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: ">", Read: root, Write: root, Admin: root})
	})
	user, root, all := r.login("rwa"), r.login("root"), queueNamed("*.a")
	wantKind(t, user.trySend(persistent(all, "0"), nil), KindSecurity)
	root.sends(all, 1, 1)
	user.subscribe(Spec{Destination: all})
	user.subscribe(Spec{Destination: queueNamed("t.a")})
	r.quiet()
	root.subscribe(Spec{Destination: queueNamed("t.a")})
	root.expect("1")
}

// The rules of a consumer queue respect the limits of their targets.
func TestForwardedCopyMeetsQueueLimit(t *testing.T) {
	consumer := queueNamed("Consumer.A.VirtualTopic.T")
	r := newRig(t, func(c *Config) {
		c.Destinations = []message.Destination{consumer}
		c.Virtual.Composites = []Composite{{Destination: consumer, ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("q")}}}}
		c.Policies.Default = &Entry{Policy: policyWith(func(p *Policy) { p.QueueMessages, p.ProducerFlowControl = 1, false })}
	})
	a := r.connect("")
	a.sends(topicNamed("VirtualTopic.T"), 1, 1)
	wantKind(t, a.trySend(persistent(topicNamed("VirtualTopic.T"), "2"), nil), KindResourceLimit)
}

// A consumer queue that the producer's list names reports the list, and not its virtual topic.
func TestListedConsumerQueueReportsTheList(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.Mirror = &Mirror{Prefix: "M."} })
	a, list := r.connect(""), topicNamed("VirtualTopic.T,queue://Consumer.A.VirtualTopic.T")
	a.sends(list, 1, 1)
	a.subscribe(Spec{Destination: queueNamed("Consumer.A.VirtualTopic.T")})
	if got := a.expect("1")[0].Original(); got != list {
		t.Errorf("the original destination is %s", got)
	}
}

func TestWildcardSendDoesNotBypassMirrors(t *testing.T) {
	mirror := func(c *Config) { c.Virtual.Mirror = &Mirror{Postfix: ".audit"} }
	a := newRig(t, mirror).connect("")
	a.subscribe(Spec{Destination: topicNamed("t.a.audit")})
	for _, to := range []string{"t.*", "q,t.>"} {
		a.sends(queueNamed(to), 1, 1)
		a.expect("1")
	}
	// t.>.audit would also reach topics that are no mirrors.
	user := newRig(t, func(c *Config) { withPermissions(c); mirror(c) }).login("rwa")
	wantKind(t, user.trySend(persistent(queueNamed("t.>"), "0"), nil), KindInvalidDestination)
	user.sends(queueNamed("t.*"), 1, 1)
}

// The mirror copy names the message's topic, and does not return to the queues of that topic.
func TestMirrorOfWildcardConsumerQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefix = "VirtualTopic.Mirror."
		r := newRig(t, func(c *Config) { c.Virtual.Mirror = &Mirror{Prefix: prefix} })
		a, audit, sibling := r.connect(""), r.connect(""), r.connect("")
		a.subscribe(Spec{Destination: queueNamed("Consumer.A.VirtualTopic.>")})
		a.subscribe(Spec{Destination: queueNamed("Consumer.B.VirtualTopic.>")})
		audit.subscribe(Spec{Destination: queueNamed("Consumer.Audit." + prefix + "Consumer.A.VirtualTopic.Secret.>")})
		sibling.subscribe(Spec{Destination: topicNamed(prefix + "Consumer.A.VirtualTopic.Public")})
		a.sends(topicNamed("VirtualTopic.Secret"), 1, 1)
		for _, d := range a.expect("1", "1") {
			if d.Original().Name != "VirtualTopic.Secret" {
				t.Errorf("the copy in %s comes from %s", d.Destination, d.Original())
			}
		}
		audit.expect("1")
		synctest.Wait()
		sibling.nothing(r)
	})
}

// The rule for the consumer queue of one topic does not divert other topics from a wildcard queue.
func TestRuleOfConsumerQueueIgnoresOtherTopics(t *testing.T) {
	all := queueNamed("Consumer.A.VirtualTopic.>")
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []Composite{{Destination: queueNamed("Consumer.A.VirtualTopic.Public"), ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("public")}}}}
	})
	a := r.connect("")
	a.subscribe(Spec{Destination: all})
	a.sends(topicNamed("VirtualTopic.Secret"), 1, 1)
	a.sends(topicNamed("VirtualTopic.Public,VirtualTopic.Secret"), 2, 2)
	r.wantBodies("public", "2")
	r.wantBodies(all.Name, "1", "2")
}

// A suffix after ">" names a queue that neither collects copies nor feeds the original consumers.
func TestDeadLetterQueueOfWildcardQueueStaysApart(t *testing.T) {
	for _, c := range []struct {
		to         message.Destination
		from, dead string
	}{
		{topicNamed("VirtualTopic.T"), "Consumer.A.VirtualTopic.>", "Consumer.A.VirtualTopic.>.DLQ"},
		{queueNamed("orders.>"), "orders.*", "orders.>.DLQ"},
	} {
		t.Run(c.dead, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, withPolicy(func(p *Policy) {
					p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.QueueSuffix = DeadLetterIndividual, "", ".DLQ"
				}))
				a := r.connect("")
				a.subscribe(Spec{Destination: queueNamed(c.from)})
				a.sends(c.to, 1, 1)
				r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
				r.untilDepth(c.dead, func(n uint64) bool { return n == 1 })
				a.sends(c.to, 2, 2)
				a.expect("2")
				a.nothing(r)
				r.wantBodies(c.dead, "1")
			})
		})
	}
}

func TestWildcardSendDoesNotBypassPolicies(t *testing.T) {
	e := Entry{Kind: message.Queue, Pattern: "orders.eu.>", Interceptor: Interceptor{ForcePersistent: true},
		Policy: policyWith(func(p *Policy) { p.QueueMessages, p.Overflow, p.ProducerFlowControl = 1, OverflowDropOldest, false })}
	r := newRig(t, func(c *Config) { c.Policies.Entries = []Entry{e} })
	a, m := r.connect(""), persistent(queueNamed("orders.*"), "1")
	m.Persistent = false
	if err := a.trySend(m, nil); err != nil {
		t.Fatal(err)
	}
	wantKind(t, a.trySend(persistent(m.Destination, "2"), nil), KindResourceLimit)
	a.sends(queueNamed("orders.us.*"), 1, 2)
	a.subscribe(Spec{Destination: queueNamed("orders.eu")})
	if !a.expect("1")[0].Message.Persistent {
		t.Error("the message has bypassed the interceptor")
	}
}

func TestRefusedWildcardCannotBeScheduled(t *testing.T) {
	a := newRig(t, func(c *Config) { c.Virtual.Mirror = &Mirror{Postfix: "-audit"} }).connect("")
	wantKind(t, a.trySend(persistent(queueNamed("orders.*"), "0").With(propDelay, int64(60000)), nil), KindInvalidDestination)
}

// The permission for topics does not extend to queues that no virtual topic feeds.
func TestWildcardTopicReachesOnlyConsumerQueues(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Destinations = []message.Destination{queueNamed("hidden.for.t.virtual"), queueNamed("hidden.for.t.other")}
	})
	r.login("rwa").sends(topicNamed("t.*"), 1, 1)
	r.wantBodies("hidden.for.t.virtual", "1")
	r.wantBodies("hidden.for.t.other")
}

func TestDeadLettersOfWildcardQueueReachNoSibling(t *testing.T) {
	for _, named := range []func(string) message.Destination{topicNamed, queueNamed} {
		sibling := named("t.dead.hidden.public")
		t.Run(sibling.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					withPermissions(c)
					withPolicy(func(p *Policy) {
						p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.TopicForQueues = DeadLetterIndividual, "t.dead.", sibling.Kind.IsTopic()
					})(c)
					c.Virtual.Composites = []Composite{{Destination: queueNamed(sibling.Name), Forward: []Forward{{Destination: topicNamed(sibling.Name)}}}}
				})
				root, user := r.login("root"), r.login("rwa")
				user.subscribe(Spec{Destination: topicNamed(sibling.Name)})
				root.subscribe(Spec{Destination: named("t.dead.hidden.>")})
				root.subscribe(Spec{Destination: queueNamed("hidden.>")})
				root.sends(queueNamed("hidden.>"), 1, 1)
				r.settleAs(root.expect("1")[0], Outcome{Result: Poisoned})
				root.expect("1")
				user.nothing(r)
			})
		})
	}
}

// TestRoutesModel compares the broker with a simple model. It sends random messages to all kinds of
// destinations, with and without transactions, while it creates and deletes queues and durable
// subscriptions and triggers failovers.
func TestRoutesModel(t *testing.T) {
	m := &routeModel{
		t: t, rnd: rand.New(rand.NewPCG(seed.Of(t), 1)),
		queues: map[string][]routed{}, durables: map[string]*modelDurable{},
	}
	m.r = newRig(t, func(c *Config) {
		c.Virtual.Composites = []Composite{
			{Destination: queueNamed("both"), Forward: []Forward{{queueNamed("a"), ""}, {topicNamed("t.1"), ""}}, ForwardOnly: true},
			{Destination: queueNamed("odd"), Forward: []Forward{{queueNamed("b"), "odd"}}, ForwardOnly: true, Unmatched: true},
			{Destination: topicNamed("t.2"), Forward: []Forward{{queueNamed("a"), "odd"}}},
		}
	})
	m.begin()
	for range 300 {
		m.step()
	}
	m.check()
	m.drain()
}

// A routed is a pending message in the model.
type routed struct {
	body   string
	stored bool
}

type modelDurable struct {
	topic   string
	pending []routed
}

type modelSend struct {
	to  string
	odd bool
	m   routed
}

type routeModel struct {
	t   *testing.T
	rnd *rand.Rand
	r   *rig
	a   *client // the sender
	n   int

	queues   map[string][]routed
	durables map[string]*modelDurable // by client id
	tx       *Tx
	inTx     []modelSend
}

var (
	modelSends = []string{
		"a", "b", "both", "odd", "a,b", "b, a,b", "a,topic://t.1", "topic://t.1", "topic://t.2", "topic://t.2,queue://b",
		"topic://VirtualTopic.x", "topic://VirtualTopic.y.z", "Consumer.A.VirtualTopic.x", "Consumer.B.VirtualTopic.y.z", "odd,both",
	}
	modelTopics = []string{"t.1", "t.2", "t.*", ">", "VirtualTopic.x", "VirtualTopic.>"}
)

// begin connects the sender to the current master.
func (m *routeModel) begin() { m.a, m.tx, m.inTx = m.r.connect("sender"), nil, nil }

func (m *routeModel) step() {
	switch n := m.rnd.IntN(100); {
	case n < 55:
		m.send()
	case n < 65:
		m.endTx()
	case n < 75:
		m.deleteQueue()
	case n < 85:
		m.subscribe()
	case n < 89:
		m.unsubscribe()
	case n < 97:
		m.check()
	default:
		m.failover()
	}
}

func (m *routeModel) send() {
	m.n++
	s := modelSend{to: modelSends[m.rnd.IntN(len(modelSends))], odd: m.n%2 == 1, m: routed{fmt.Sprint(m.n), m.rnd.IntN(3) > 0}}
	d, err := message.ParseDestination(s.to)
	if err != nil || strings.Contains(s.to, ",") {
		if d = queueNamed(s.to); strings.HasPrefix(s.to, "topic:") {
			d.Kind = message.Topic
		}
	}
	msg := persistent(d, s.m.body)
	msg.Persistent = s.m.stored
	msg.Properties = []message.Property{{Name: "odd", Value: s.odd}}
	if m.rnd.IntN(3) > 0 {
		m.a.send(msg, nil)
		m.arrive(s)
		return
	}
	if m.tx == nil {
		if m.tx, err = m.a.c.Begin(); err != nil {
			m.t.Fatal(err)
		}
	}
	m.a.send(msg, m.tx)
	m.inTx = append(m.inTx, s)
	for _, name := range m.targets(s, map[string]bool{}) {
		m.create(name) // the send creates the queue, even before the commit
	}
}

func (m *routeModel) endTx() {
	if m.tx == nil {
		return
	}
	end := m.tx.Commit
	if m.rnd.IntN(3) == 0 {
		end, m.inTx = m.tx.Rollback, nil
	}
	if err := wait(m.t, end); err != nil {
		m.t.Fatal(err)
	}
	for _, s := range m.inTx {
		m.arrive(s)
	}
	m.tx, m.inTx = nil, nil
}

// create adds a queue to the model unless it exists.
func (m *routeModel) create(target string) {
	if name, ok := strings.CutPrefix(target, "queue "); ok && m.queues[name] == nil {
		m.queues[name] = []routed{}
	}
}

// arrive adds a message to its targets in the model.
func (m *routeModel) arrive(s modelSend) {
	for _, target := range m.targets(s, map[string]bool{}) {
		m.create(target)
		kind, name, _ := strings.Cut(target, " ")
		switch {
		case kind == "queue":
			m.queues[name] = append(m.queues[name], s.m)
		case kind == "durable":
			m.durables[name].pending = append(m.durables[name].pending, s.m)
		}
	}
}

// targets returns the distinct targets of a message, as "queue NAME" or "durable CLIENT".
func (m *routeModel) targets(s modelSend, seen map[string]bool) (all []string) {
	add := func(target string) {
		if !seen[target] {
			seen[target] = true
			all = append(all, target)
		}
	}
	kind := "queue"
	for i, one := range strings.Split(s.to, ",") {
		name, topic := strings.CutPrefix(strings.TrimSpace(one), "topic://")
		name, queue := strings.CutPrefix(name, "queue://")
		if i == 0 && topic {
			kind = "topic"
		}
		topic = topic || kind == "topic" && !queue
		further := func(to string) { all = append(all, m.targets(modelSend{to, s.odd, s.m}, seen)...) }
		switch {
		case name == "both" && !topic:
			further("a")
			further("topic://t.1")
		case name == "odd" && !topic && s.odd:
			further("b")
		case !topic:
			add("queue " + name)
		default:
			if name == "t.2" && s.odd {
				further("a")
			}
			for client, d := range m.durables {
				if Match(d.topic, name) {
					add("durable " + client)
				}
			}
			for q := range m.queues {
				if strings.HasPrefix(q, "Consumer.") && strings.HasSuffix(q, "."+name) {
					add("queue " + q)
				}
			}
		}
	}
	return all
}

func (m *routeModel) deleteQueue() {
	name := []string{"a", "b", "odd", "Consumer.A.VirtualTopic.x", "Consumer.B.VirtualTopic.y.z"}[m.rnd.IntN(5)]
	exists := m.exists(name)
	if err := m.r.b.Delete(m.t.Context(), name); (err == nil) != exists {
		m.t.Fatalf("delete %s: %v, exists: %v", name, err, exists)
	}
	delete(m.queues, name)
}

// exists reports whether a queue exists. It also asks the broker, because the model omits queues
// that a filter has created without forwarding a message to them.
func (m *routeModel) exists(name string) bool {
	is := func(s DestinationStats) bool { return s.Destination == queueNamed(name) }
	return m.queues[name] != nil || slices.ContainsFunc(m.r.b.Destinations(), is)
}

func (m *routeModel) subscribe() {
	id := fmt.Sprint("d", m.rnd.IntN(4))
	if m.durables[id] == nil {
		m.durables[id] = &modelDurable{topic: modelTopics[m.rnd.IntN(len(modelTopics))]}
	}
	m.take(id, 2)
}

// take consumes from a durable subscription.
func (m *routeModel) take(id string, maximum int) {
	d := m.durables[id]
	c := m.r.connect(id)
	m.consume(c, Spec{Destination: topicNamed(d.topic), DurableName: "n"}, &d.pending, maximum)
}

// consume receives some messages, checks that they are the oldest pending ones, and disconnects.
func (m *routeModel) consume(c *client, spec Spec, pending *[]routed, maximum int) {
	m.t.Helper()
	sub := c.subscribe(spec)
	n := min(maximum, len(*pending))
	for i := range n {
		d := await(m.t, c.got)
		if want := (*pending)[i].body; bodyOf(d) != want {
			m.t.Fatalf("%v: got %q, want %q of %v", spec, bodyOf(d), want, *pending)
		}
		ack(m.t, d, false)
	}
	*pending = (*pending)[n:]
	if err := wait(m.t, sub.Close); err != nil { // an orderly close, so the remaining messages do not count as failed
		m.t.Fatal(err)
	}
	c.c.Close()
	m.r.quiet()
}

func (m *routeModel) unsubscribe() {
	for id := range m.durables {
		c := m.r.connect(id)
		if err := wait(m.t, func(done func(error)) { c.c.RemoveDurable(id, "n", done) }); err != nil {
			m.t.Fatal(err)
		}
		c.c.Close()
		delete(m.durables, id)
		return
	}
}

// failover starts a new master, and drops the non-persistent messages from the model.
func (m *routeModel) failover() {
	m.r.failover()
	volatile := func(x routed) bool { return !x.stored }
	for name, q := range m.queues {
		m.queues[name] = slices.DeleteFunc(q, volatile)
	}
	for _, d := range m.durables {
		d.pending = slices.DeleteFunc(d.pending, volatile)
	}
	m.begin()
}

// check compares the queue depths with the model.
func (m *routeModel) check() {
	m.t.Helper()
	m.r.quiet()
	for name, q := range m.queues {
		if n := m.r.depth(queueNamed(name)); n != uint64(len(q)) {
			m.t.Fatalf("%d messages in %s, want %v", n, name, q)
		}
	}
	if n := m.r.b.Usage().InFlight; n != 0 {
		m.t.Fatalf("%d bytes are in flight", n)
	}
}

// drain consumes all messages and checks their order.
func (m *routeModel) drain() {
	for name := range m.queues {
		q := m.queues[name]
		m.consume(m.r.connect(""), Spec{Destination: queueNamed(name)}, &q, len(q))
		m.queues[name] = q
	}
	for id := range m.durables {
		m.take(id, len(m.durables[id].pending))
	}
	m.check()
}

// TestRoutes runs the routing scenarios in testdata/routes. The commands are:
//
//	composite DESTINATION [only] [unmatched] TARGET[selector] …
//	virtual NAME prefix=P postfix=P [aware]      mirror prefix=P postfix=P
//	subscribe WHO DESTINATION [durable=NAME] [selector=…] [nolocal] [prefetch=N]
//	unsubscribe WHO DESTINATION    failover
//	send [WHO] DESTINATION BODY [volatile] [name=value …]
//	got WHO      ack WHO      consume WHO      count WHO      depth DESTINATION
//
// Write spaces in a selector as "_". Run with -rewrite to regenerate the expected output, and
// review the diff.
func TestRoutes(t *testing.T) {
	datadriven.Walk(t, "testdata/routes", func(t *testing.T, path string) {
		s := &routeScenario{t: t, clients: map[string]*client{}, subs: map[string]*Subscription{}, held: map[string][]*Delivery{}}
		s.virtual.Topics = nil
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			first := d.Cmd
			for _, a := range d.CmdArgs {
				first += " " + a.String()
			}
			for line := range strings.Lines(first + "\n" + d.Input) {
				if words := strings.Fields(line); len(words) > 0 {
					s.run(&out, words)
				}
			}
			if out.Len() == 0 {
				return "nothing\n"
			}
			return out.String()
		})
	})
}

type routeScenario struct {
	t       *testing.T
	virtual Virtual
	r       *rig
	clients map[string]*client
	subs    map[string]*Subscription
	held    map[string][]*Delivery
}

func (s *routeScenario) rig() *rig {
	if s.r == nil {
		s.r = newRig(s.t, func(c *Config) { c.Virtual = s.virtual })
	}
	return s.r
}

func (s *routeScenario) client(name string) *client {
	c := s.clients[name]
	if c == nil {
		c = s.rig().connect(name)
		s.clients[name] = c
	}
	return c
}

// options splits the arguments of a command into plain words and name=value options.
func options(words []string) (plain []string, opts map[string]string) {
	opts = map[string]string{}
	for _, w := range words {
		k, v, ok := strings.Cut(w, "=")
		if ok && !strings.Contains(k, "[") && !strings.Contains(k, "(") {
			opts[k] = strings.ReplaceAll(v, "_", " ")
		} else {
			plain = append(plain, w)
		}
	}
	return plain, opts
}

func (s *routeScenario) dest(text string) message.Destination {
	d, err := message.ParseDestination(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *routeScenario) run(out *strings.Builder, words []string) {
	plain, opts := options(words[1:])
	switch words[0] {
	case "composite":
		s.composite(plain)
	case "virtual":
		v := VirtualTopic{Name: plain[0], Prefix: opts["prefix"], Postfix: opts["postfix"], SelectorAware: slices.Contains(plain, "aware")}
		s.virtual.Topics = append(s.virtual.Topics, v)
	case "mirror":
		s.virtual.Mirror = &Mirror{Prefix: opts["prefix"], Postfix: opts["postfix"]}
	case "subscribe":
		s.subscribe(out, plain, opts)
	case "unsubscribe":
		key := plain[0] + " " + plain[1]
		if err := wait(s.t, s.subs[key].Close); err != nil {
			fmt.Fprintln(out, err)
		}
	case "send":
		s.send(out, plain, opts)
	case "failover":
		s.rig().failover()
		clear(s.clients)
	case "got", "ack":
		s.got(out, plain[0], words[0] == "ack")
	case "consume":
		s.got(new(strings.Builder), plain[0], true)
	case "count":
		s.rig().quiet()
		fmt.Fprintf(out, "%d for %s\n", len(s.client(plain[0]).got), plain[0])
	case "depth":
		s.rig().quiet()
		fmt.Fprintf(out, "%s: %d\n", plain[0], s.rig().depth(s.dest(plain[0])))
	default:
		s.t.Fatalf("unknown verb %q", words[0])
	}
}

func (s *routeScenario) composite(plain []string) {
	c := Composite{Destination: s.dest(plain[0])}
	for _, w := range plain[1:] {
		switch w {
		case "only":
			c.ForwardOnly = true
		case "unmatched":
			c.Unmatched = true
		default:
			name, sel, _ := strings.Cut(strings.TrimSuffix(w, "]"), "[")
			c.Forward = append(c.Forward, Forward{s.dest(name), strings.ReplaceAll(sel, "_", " ")})
		}
	}
	s.virtual.Composites = append(s.virtual.Composites, c)
}

func (s *routeScenario) subscribe(out *strings.Builder, plain []string, opts map[string]string) {
	spec := Spec{Destination: s.dest(plain[1]), DurableName: opts["durable"], Selector: opts["selector"], NoLocal: slices.Contains(plain, "nolocal")}
	if p := opts["prefetch"]; p != "" {
		_, _ = fmt.Sscan(p, &spec.Prefetch)
	}
	sub, err := s.client(plain[0]).c.Subscribe(spec)
	if err != nil {
		fmt.Fprintln(out, err)
		return
	}
	s.subs[plain[0]+" "+plain[1]] = sub
}

func (s *routeScenario) send(out *strings.Builder, plain []string, opts map[string]string) {
	who := "sender"
	if len(plain) > 2 && plain[2] != "volatile" {
		who, plain = plain[0], plain[1:]
	}
	m := persistent(s.dest(plain[0]), plain[1])
	m.Persistent = !slices.Contains(plain, "volatile")
	for k, v := range opts {
		m.Properties = append(m.Properties, message.Property{Name: k, Value: v})
	}
	if err := s.client(who).trySend(m, nil); err != nil {
		fmt.Fprintln(out, err)
	}
}

// got prints a client's new deliveries, sorted by destination and then in delivery order. With
// acknowledge, it also acknowledges all deliveries that the client holds.
func (s *routeScenario) got(out *strings.Builder, who string, acknowledge bool) {
	s.rig().quiet()
	s.rig().quiet()
	var list []*Delivery
	for got := s.client(who).got; len(got) > 0; {
		list = append(list, <-got)
	}
	s.held[who] = append(s.held[who], list...)
	slices.SortStableFunc(list, func(a, b *Delivery) int {
		return strings.Compare(a.Destination.String(), b.Destination.String())
	})
	for _, d := range list {
		fmt.Fprintf(out, "%s at %s", d.Message.Body, d.Destination)
		if o := d.Original(); !o.IsZero() {
			fmt.Fprintf(out, ", sent to %s", o)
		}
		if d.Redelivered {
			fmt.Fprint(out, ", redelivered")
		}
		fmt.Fprintln(out)
	}
	if acknowledge {
		for _, d := range s.held[who] {
			ack(s.t, d, false)
		}
		s.held[who] = nil
	}
}

func TestAdvisoryCountsWhatItKeeps(t *testing.T) {
	a := newRig(t, withPolicy(func(p *Policy) { p.Advise.Delivery = true })).connect("")
	a.subscribe(Spec{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.>")})
	if err := a.trySend(persistent(queueNamed("q"), "body").With("large", make([]byte, 10000)), nil); err != nil {
		t.Fatal(err)
	}
	if m := a.expect("")[0].Message; m.Size() < 10000 || m.Attached.(*Event).Message.Body != nil {
		t.Errorf("the advisory counts %d bytes, and keeps the body %q", m.Size(), m.Attached.(*Event).Message.Body)
	}
}

// withFilter forwards the selected messages of t.in to the queue t.out.
func withFilter(c *Config, selector string) {
	c.Virtual.Composites = []Composite{{Destination: queueNamed("t.in"), ForwardOnly: true, Forward: []Forward{{queueNamed("t.all"), ""}, {queueNamed("t.out"), selector}}}}
}

func TestFilterOfMissingTargetSeesForcedPersistence(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withFilter(c, "JMSDeliveryMode = 'PERSISTENT'")
		c.Policies.Default = &Entry{Policy: DefaultPolicy(), Interceptor: Interceptor{ForcePersistent: true}}
	})
	r.connect("").send(volatileMessage(queueNamed("t.in"), "1"), nil)
	r.wantBodies("t.out", "1")
}

func TestScheduledSendCreatesOnlySelectedTargets(t *testing.T) {
	r := newRig(t, func(c *Config) { withFilter(c, "urgent") })
	for _, urgent := range []bool{false, true} {
		r.connect("").send(persistent(queueNamed("t.in"), "1").With(propDelay, int64(3600000)).With("urgent", urgent), nil)
		if _, exists := r.b.Destination(queueNamed("t.out")); exists != urgent {
			t.Errorf("urgent: %v, the target exists: %v", urgent, exists)
		}
	}
}

func TestFilteredTargetNeedsAdminOnlyIfSelected(t *testing.T) {
	plain := persistent(queueNamed("t.in"), "1")
	for name, m := range map[string]*message.Message{"direct": plain, "scheduled": plain.With(propDelay, int64(1000))} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				withFilter(c, "urgent")
			})
			root, writer := r.login("root"), r.login("w")
			root.send(m, nil)
			writer.send(m, nil)
			wantKind(t, writer.trySend(m.With("urgent", true), nil), KindSecurity)
			advance(time.Minute)
			if _, exists := r.b.Destination(queueNamed("t.out")); exists {
				t.Error("the unselected target exists")
			}
			root.send(m.With("urgent", true), nil)
			writer.send(m.With("urgent", true), nil)
			advance(time.Minute)
			r.wantBodies("t.all", "1", "1", "1", "1")
			r.wantBodies("t.out", "1", "1")
		})
	}
}

// The scheduler routes with the broker's permissions, and changes the message before it does.
func TestScheduledSendCreatesNoForbiddenTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withFilter(c, "scheduledJobId IS NOT NULL AND JMSDeliveryMode = 'PERSISTENT'")
			c.Policies.Default = &Entry{Policy: DefaultPolicy(), Interceptor: Interceptor{ForcePersistent: true}}
		})
		r.login("root").send(persistent(queueNamed("t.in"), "1"), nil)
		r.login("w").send(volatileMessage(queueNamed("t.in"), "2").With(propDelay, int64(1000)), nil)
		advance(time.Minute)
		if _, exists := r.b.Destination(queueNamed("t.out")); exists {
			t.Error("the target exists")
		}
		r.wantBodies("t.all", "1")
	})
}

func TestDeadLettersCreateOnlySelectedTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Virtual.Composites = []Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []Forward{
				{queueNamed("all"), ""}, {queueNamed("two"), "n = '2'"}, {queueNamed("four"), "n = '4'"}, {queueNamed("none"), "n = '9'"},
			}}}
		})
		a, bodies := r.connect(""), []string{"1", "2", "3", "4", "5"}
		for _, n := range bodies {
			a.send(persistent(queueNamed("q"), n).With("n", n), nil)
		}
		a.subscribe(Spec{Destination: queueNamed("q")})
		all := a.expect(bodies...)
		resume := r.log.pause() // all letters wait for the targets of the first one
		for _, d := range all {
			d.Sub.Settle(d.ID, d.ID, Outcome{Result: Poisoned}, nil, func(error) {})
		}
		synctest.Wait()
		resume()
		advance(time.Second)
		r.wantBodies("all", bodies...)
		r.wantBodies("two", "2")
		r.wantBodies("four", "4")
		if _, exists := r.b.Destination(queueNamed("none")); exists {
			t.Error("the unselected target exists")
		}
	})
}

// ActiveMQ 5.18.3 delivers the same messages, with the wildcard as their destination.
func TestLaterSubscriberRecoversWildcardSends(t *testing.T) {
	for name, want := range map[string][]string{
		"t.a.new": {"t.a.*"}, "t.a.old": {"t.a.*", "t.a.old"}, "t.*.new": {"t.a.*"}, "t.b": nil, "t.a.x.y": nil,
		"t.a.x,t.a.y": {"t.a.*"}, "t.a.x,t.*.y": {"t.a.*"}, "t.*.y,t.a.x": {"t.a.*"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *Policy) { p.Recovery = RecoverCount }))
			for _, to := range []string{"t.a.*", "t.a.old"} {
				r.connect("").send(persistent(topicNamed(to), to), nil)
			}
			synctest.Wait()
			for _, durable := range []string{"", "d"} {
				late := r.connect(durable)
				late.subscribe(Spec{Destination: topicNamed(name), DurableName: durable, Retroactive: true})
				synctest.Wait()
				var got []string
				for len(late.got) > 0 {
					to, _ := (<-late.got).Addresses()
					got = append(got, to.Name)
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("durable name %q: got %v, want %v", durable, got, want)
				}
			}
			plain := r.connect("")
			plain.subscribe(Spec{Destination: topicNamed(name)})
			plain.nothing(r)
		})
	}
}

func TestRetainedWildcardSendReachesReadersOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "t.a", Read: []string{"a"}})
		})
		want := func(user, name string, bodies ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			c := r.login(user).c
			defer c.Close()
			if all := c.Retained(topicNamed(name)); all != nil {
				for m, err := range all {
					if err != nil {
						t.Fatal(err)
					}
					got = append(got, string(m.Body))
				}
			}
			if !slices.Equal(got, bodies) {
				t.Errorf("%s reads %v from %s, want %v", user, got, name, bodies)
			}
		}
		root := r.login("root")
		root.sendRetained("t.*", "all", 0)
		root.sendRetained("t.a", "one", 0)
		r.failover()
		want("a", "t.a", "all", "one")
		want("r", "t.*", "all", "one")
		want("r", "t.b", "all")
		want("r", "t.b.c")
		want("w", "t.a")
		r.login("root").sendRetained("t.*", "", 0)
		want("a", "t.a", "one")
	})
}

// ActiveMQ adds up the consumers of all matching topics, including inactive durable subscriptions.
func TestConsumerCountOfManyTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		for i := range 101 {
			a.send(volatileMessage(topicNamed(fmt.Sprint("t.", i)), ""), nil)
		}
		r.watch("Consumer.Topic.other")
		s := r.connect("").subscribe(Spec{Destination: topicNamed("t.*")})
		for _, step := range []struct {
			durable, topic string
			want           int
		}{{"x", "t.1", 102}, {"y", "t.>", 203}, {"z", "t.2,*.2", 204}, {"x", "t.new", 206}, {"y", "u", 104}} {
			if err := wait(t, a.subscribe(Spec{Destination: topicNamed(step.topic), DurableName: step.durable}).Close); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); s.consumerCount() != step.want {
				t.Errorf("after %v, the count is %d", step, s.consumerCount())
			}
		}
	})
}

// The subscription waits for its queue while a message to a new wildcard arrives through its first topic.
func TestWildcardSendDuringSubscribeArrivesOnce(t *testing.T) {
	for _, last := range []string{"t.b.x", "t.b.*"} {
		simulate(t, last, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *Policy) { p.Recovery = RecoverCount }))
			a, late := r.connect(""), r.connect("")
			synctest.Wait()
			resume := r.log.pause()
			go late.subscribe(Spec{Destination: topicNamed("t.a.x,queue://q," + last), Retroactive: true})
			synctest.Wait()
			a.send(volatileMessage(topicNamed("t.*.x"), "1"), nil)
			resume()
			late.wantSettled("1")
		})
	}
}

// An operator's retry would create the target for the sender.
func TestForgedOriginSelectsNoForbiddenTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withFilter(c, "urgent")
			c.Virtual.Composites[0].Destination = topicNamed("t.in")
		})
		root := r.login("root")
		root.send(persistent(topicNamed("t.in"), "1"), nil)
		root.subscribe(Spec{Destination: queueNamed("t.dead")})
		m := persistent(queueNamed("t.dead"), "2").With("urgent", true)
		m.Original = topicNamed("t.in")
		r.login("w").send(m, nil)
		if got := root.expect("2")[0].Message.Original; !got.IsZero() {
			t.Errorf("the original destination is %v", got)
		}
	})
}

func TestScheduledSendListsNoForbiddenComposite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.Destinations = []message.Destination{queueNamed("hidden.there")}
		})
		r.login("w").send(persistent(queueNamed("in.there"), "1").With(propDelay, int64(1000)), nil)
		r.failover()
		advance(time.Minute)
		r.wantBodies("hidden.there", "1")
		if _, exists := r.b.Destination(queueNamed("in.there")); exists {
			t.Error("the composite queue exists, although its sender may not create it")
		}
	})
}
