package migrate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// storedCopies is a store of messages that keep their ids.
type storedCopies []*wire.Message

func (storedCopies) Close() {}

func (s storedCopies) Read(r content.Ref) (*wire.Message, error) {
	m := *s[r.Position]
	return &m, nil
}

// ActiveMQ is started again on a store that was already imported. A migration must refuse to move
// the imported messages a second time.
func TestMigrationRefusesImportedMessages(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	subscription := func(s *testBroker) string {
		left := s.client("app")
		defer left.disconnect()
		return strings.Join(s.texts(left, &wire.ConsumerInfo{Destination: topic("news"), SubscriptionName: "audit"}), " ")
	}
	subscription(from)
	sent := storedCopies{text(queue("orders"), "0"), text(topic("news"), "1"), text(queue("later"), "2", wire.Property{Name: propDelay, Value: time.Hour.Milliseconds()})}
	from.send(sent...)
	store := &content.Store{Reader: sent, Backlogs: []*content.Backlog{
		{Queue: "orders", Messages: []content.Ref{{Position: 0}}},
		{Client: "app", Name: "audit", Topic: "news", Messages: []content.Ref{{Position: 1}}}}}
	if err := from.client("").eachJob(testContext(t), func(j *job) {
		store.Jobs = append(store.Jobs, content.Job{ID: j.id, Next: time.Now().Add(time.Hour).UnixMilli(), Message: content.Ref{Position: 2}})
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}}); err != nil {
		t.Fatal(err)
	}
	from.fill(queue("new"), 1)

	refused := map[string]bool{}
	for _, left := range move(t, o).Left {
		if strings.Contains(left.Why, "quorate import") {
			refused[left.Place] = true
		}
	}
	if len(refused) != 3 {
		t.Errorf("refused: %v, want the queue, the subscription and the scheduled messages", refused)
	}
	for _, s := range []*testBroker{from, to} {
		jobs := 0
		if err := s.client("").eachJob(testContext(t), func(*job) { jobs++ }); err != nil {
			t.Fatal(err)
		}
		if q, sub := strings.Join(s.drain("orders"), " "), subscription(s); q != "0" || sub != "1" || jobs != 1 {
			t.Errorf("%s has %q in the queue, %q in the subscription and %d jobs", s.URL, q, sub, jobs)
		}
	}
	if got := to.drain("new"); len(got) != 1 {
		t.Errorf("the queue that was not imported has %q", got)
	}
}

func TestImportOfQueuesThatNoApplicationOwns(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{})
	var warnings []string
	results, err := Import(testContext(t), ImportOptions{To: to.Broker, Say: func(text string) { warnings = append(warnings, text) },
		Stores: []*content.Store{{Reader: listStore{text(recordQueue, "")}, Backlogs: []*content.Backlog{
			{Queue: Records, Messages: []content.Ref{{}}},
			{Queue: Waiting},
			{Queue: "Consumer.a.VirtualTopic.>"}}}}})
	if err != nil || !strings.Contains(results[0].Problem, "interrupted") || !results[1].Complete() || !results[2].Complete() {
		t.Fatalf("%v, %+v", err, results)
	}
	to.send(text(topic("VirtualTopic.t"), "1"))
	if got := to.drain("Consumer.a.VirtualTopic.>"); len(got) != 1 {
		t.Errorf("the wildcard queue has collected %q; warnings: %q", got, warnings)
	}
	if plan, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || plan.unmarked {
		t.Errorf("survey for a reverse migration: %v, %+v", err, plan)
	}
}

func TestImportOfWildcardQueues(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"Consumer.a.VirtualTopic.>": true, "orders.*": true, "a,b": false} {
		to := start(t, master.Config{})
		results, err := Import(testContext(t), ImportOptions{To: to.Broker, Say: func(string) {},
			Stores: []*content.Store{{Reader: listStore{text(queue(name), "1")}, Backlogs: []*content.Backlog{{Queue: name, Messages: []content.Ref{{}}}}}}})
		if err != nil || results[0].Complete() != want {
			t.Errorf("%s: %v, %+v", name, err, results)
		}
		if got := to.drain(name); (len(got) == 1) != want {
			t.Errorf("%s has %q", name, got)
		}
	}
}

// In ActiveMQ 5.15.3, the job id is the message id, which an AMQP sender can reuse. Each machine has its own scheduler.
func TestImportOfJobsWithAReusedMessageID(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{})
	o := ImportOptions{To: to.Broker}
	for i := range int64(2) {
		m := text(queue("later"), "reminder")
		m.MessageID = &wire.MessageID{TextView: "ID:order-7", ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: i + 1}
		m.Timestamp += i
		o.Stores = append(o.Stores, &content.Store{Reader: storedCopies{m}, Jobs: []content.Job{{ID: m.MessageID.String(), Next: time.Now().Add(time.Hour).UnixMilli()}}})
	}
	for range 2 {
		if _, err := Import(testContext(t), o); err != nil || len(to.jobs()) != 2 {
			t.Fatalf("the broker has %d of 2 jobs; %v", len(to.jobs()), err)
		}
	}
}

// The counter in a job id starts again with each start of ActiveMQ, and a failover: producer keeps its id.
func TestImportOfJobsWithAReusedCounter(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{})
	for i, m := range []struct {
		body string
		sent int64
	}{{"a", 1}, {"a", 2}, {"a", 0}, {"b", 0}} {
		stored := text(queue("later"), m.body)
		stored.Timestamp = m.sent
		to.importTwice(&content.Store{Reader: listStore{stored}, Jobs: []content.Job{{ID: "ID:host-1-2-3:1:1:1:1", Next: time.Now().Add(time.Hour).UnixMilli()}}})
		if n := len(to.jobs()); n != i+1 {
			t.Fatalf("the broker has %d of %d jobs", n, i+1)
		}
	}
}

// ActiveMQ runs again after an import, and delivers an imported job to its queue.
func TestDeliveryOfAnImportedJobIsFlagged(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	to.importTwice(&content.Store{Reader: listStore{text(queue("q"), "job")}, Jobs: []content.Job{{ID: "a", Next: time.Now().Add(time.Hour).UnixMilli()}}})
	id := wire.Property{Name: propJob, Value: "a"}
	to.importTwice(&content.Store{Reader: listStore{text(queue("q"), "plain"), text(queue("q"), "imported", id)},
		Backlogs: []*content.Backlog{{Queue: "q", Messages: []content.Ref{{}, {Position: 1}}}}})
	from.send(text(queue("q"), "migrated", id))
	move(t, o)
	var flags []bool
	for _, d := range to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("q")}) {
		flags = append(flags, d.RedeliveryCounter > 0)
	}
	if want := []bool{false, true, true}; !slices.Equal(flags, want) {
		t.Errorf("the redelivered flags are %v, want %v", flags, want)
	}
}

// ActiveMQ subscribes to the topic t.a for each of these filters.
func TestMQTTSubscriptionGetsItsWholeFilter(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]string{"t/a?/+": "t.a,t.a?.*", "t/a": "t.a"} {
		from, to, o := startBrokers(t)
		name := "EXACTLY_ONCE:" + filter
		from.pending("moved", name, "t.a")
		from.fill(topic("t.a"), 1)
		if left := move(t, o).Left; len(left) > 0 {
			t.Errorf("Plan.Left = %v", left)
		}
		to.expectPending("moved", name, want, "0")
		if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{{Reader: listStore{text(topic("t.a"), "1")},
			Backlogs: []*content.Backlog{{Client: "imported", Name: name, Topic: "t.a", Messages: []content.Ref{{}}}}}}}); err != nil {
			t.Fatal(err)
		}
		to.expectPending("imported", name, want, "1")
	}
}

func TestTopicThatActiveMQWouldTrimIsNotOpened(t *testing.T) {
	t.Parallel()
	from, _, o := startBrokers(t)
	o.From = from.asActiveMQ("old")
	from.pending("c", "s", "t ")
	if left := move(t, o).Left; len(left) != 1 || !strings.Contains(left[0].Why, "ends with a space") {
		t.Errorf("Plan.Left = %v", left)
	}
}

func TestMessagesOfApplicationsAreNoRecords(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{})
	for _, d := range []*wire.Destination{recordQueue, ledgerQueue} {
		to.send(&wire.Message{Kind: wire.TypeBytesMessage, Destination: d, Persistent: true, Content: []byte("stray")})
	}
	staged := &content.Store{Format: "Quorate", Reader: listStore{text(stagingQueue, "1")},
		Backlogs: []*content.Backlog{{Queue: Waiting, Messages: []content.Ref{{}}}}}
	if results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{staged}}); err != nil || !results[0].Complete() {
		t.Errorf("%v, %+v", err, results)
	}
}

func TestMessagesOfApplicationsAreNoInterruptedMigration(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	stray := text(stagingQueue, "stray")
	to.send(stray, text(recordQueue, "stray"))
	from.send(text(recordQueue, "stray"), text(stagingQueue, "stray"), text(queue("a"), "1"))
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker}); err != nil {
		t.Error(err)
	}
	if left := move(t, o).Left; len(left) != 1 || !strings.Contains(left[0].Why, stray.MessageID.String()) || len(to.drain("a")) != 1 {
		t.Errorf("Plan.Left = %v", left)
	}
}

func TestImportWarnsThatLevelDBLacksNoLocal(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]bool{"LevelDB": true, "KahaDB": false, "old KahaDB": true} {
		s := &content.Store{Format: format, OldSubscriptions: format == "old KahaDB", Reader: listStore{text(topic("t"), "1")},
			Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t", Messages: []content.Ref{{}}}}}
		said := ""
		_, err := Import(testContext(t), ImportOptions{To: start(t, master.Config{}).Broker, Stores: []*content.Store{s}, Say: func(text string) { said += text }})
		if err != nil || strings.Contains(said, "noLocal") != want {
			t.Errorf("%s: %v, warnings %q", format, err, said)
		}
	}
}

// A composite queue may lead to the subscription.
func TestSalvagedJobWaitsOnlyForAChangedSubscription(t *testing.T) {
	for current, waits := range map[string]bool{"t": false, "other": true} {
		to := start(t, master.Config{})
		to.pending("c", "s", current)
		to.client("c")
		store := &content.Store{Format: "Quorate", Reader: listStore{text(queue("q"), "0")}, Jobs: []content.Job{{ID: "j"}},
			Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t"}}}
		for _, merge := range []bool{false, true} {
			all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}, Merge: merge})
			if err != nil {
				t.Fatal(err)
			}
			if !all[0].Complete() || all[1].Complete() != (merge || !waits) {
				t.Errorf("topic %s, merge %v: %+v, %+v", current, merge, all[0], all[1])
			}
		}
	}
}

func TestImportedJobWaitsIfItCouldMissARecipient(t *testing.T) {
	for name, target := range map[string]content.Target{
		"connected consumer":   {Queue: "q"},
		"selector of the user": {Client: "c", Name: "s", Topic: "t", Selector: "JMSXUserID = 'ann'"},
		"selector of the mode": {Client: "c", Name: "s", Topic: "t", Selector: "JMSDeliveryMode = 'NON_PERSISTENT'"},
	} {
		to := start(t, master.Config{Virtual: policy.Virtual{Composites: []policy.Composite{forwarding("q", "", "t")}}})
		if target.Queue != "" {
			to.consume(target.Queue, "JMSXUserID = 'ann'")
		}
		m := text(queue("q"), "0")
		m.UserID, m.Persistent = "ann", false
		stores := []*content.Store{{Backlogs: []*content.Backlog{{Target: target}}}, {Reader: listStore{m}, Jobs: []content.Job{{ID: "j"}}}}
		for run, merge := range []bool{false, true, false} {
			all, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: stores, Merge: merge})
			if err != nil {
				t.Fatal(err)
			}
			if all[1].Complete() != (run > 0) {
				t.Errorf("%s, merge %v: %+v", name, merge, all[1])
			}
		}
	}
}

// A migration consumes without a selector, and an import selects the messages of an XA branch.
func TestSelectorCacheIgnoresTheCommands(t *testing.T) {
	const name, own = "Consumer.A.VirtualTopic.t", "region = 'eu'"
	cfg := master.Config{Name: "old", SelectorCache: master.SelectorCache{Enabled: true}}
	cfg.Virtual.Topics = []policy.VirtualTopic{policy.DefaultVirtualTopic()}
	cfg.Virtual.Topics[0].SelectorAware = true
	b := start(t, cfg)
	b.consumeAll(b.client(""), &wire.ConsumerInfo{Destination: queue(name), Selector: own})
	move(t, Options{From: b.Broker, To: start(t, master.Config{Name: "new"}).Broker})
	stores := ackAndSend(wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"})
	stores[0].Branches[0].Acks[0].Queue = name
	b.importTwice(stores[0])
	if got, err := b.node.Broker.CachedSelectors(t.Context(), name); err != nil || len(got) != 1 || got[0] != own {
		t.Errorf("the cache has %q, %v", got, err)
	}
}

// An application must not receive the messages that prepared branches have consumed.
func TestBranchesPrecedeApplications(t *testing.T) {
	for _, name := range []string{"exclusive", "no priorities", "group", "long selector"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := policy.Default()
			p.UseConsumerPriority = name != "no priorities"
			to, ctx := start(t, master.Config{Name: "new", Policies: policy.Set{Default: &policy.Entry{Policy: p}}}), testContext(t)
			app, err := to.client("").subscribe(ctx, &wire.ConsumerInfo{Destination: queue("w"), PrefetchSize: 9, Exclusive: name == "exclusive"})
			if err != nil {
				t.Fatal(err)
			}
			all := storedCopies{text(queue("w"), "0"), text(queue("w"), "1")}
			store := &content.Store{Reader: all}
			for i, id := range []string{"a", "b"} {
				all[i].GroupID, all[i].CorrelationID = "g", id
				if app.conn.assignID(all[i]); name == "long selector" {
					all[i].MessageID.TextView = strings.Repeat(id, maxBranchSelector)
				}
				store.Branches = append(store.Branches, &content.Branch{ID: wire.XATransactionID{FormatID: 1, GlobalTransactionID: id},
					Acks: []content.Operation{{Queue: "w", Message: content.Ref{Position: int64(i)}}}})
			}
			to.importTwice(store)
			for i, outcome := range []wire.TransactionStep{wire.CommitTwoPhase, wire.Rollback} {
				if err := app.conn.step(ctx, &store.Branches[i].ID, outcome); err != nil {
					t.Fatal(err)
				}
			}
			if d, err := app.next(ctx); err != nil || d.Message.CorrelationID != "b" {
				t.Errorf("the application received %+v, %v", d, err)
			}
		})
	}
}

func TestImportOfABridgeToTheTarget(t *testing.T) {
	t.Parallel()
	// kept is the number of imported bridge subscriptions, without and with a backlog.
	for client, kept := range map[string][2]int{"NC_new_inbound_old": {0, 0}, "n_new_inbound": {0, 0}, "NC_hub_inbound_new": {1, 1}, "NC_new_inbound_new": {1, 0}, "NC_dr_new_inbound_old": {1, 0}} {
		for n := range 2 {
			to := start(t, master.Config{Name: "new"})
			to.pending("c", "s", "t")
			s := &content.Store{Reader: listStore{text(topic("t"), "1")}, Backlogs: []*content.Backlog{
				{Client: client, Name: "NC-DS_new_t", Topic: "t", Messages: make([]content.Ref, n)},
				{Client: "c", Name: "s", Topic: "t", Messages: []content.Ref{{}}}}}
			results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{s}})
			if err != nil {
				t.Fatal(err)
			}
			all, err := (&Options{From: to.Broker}).listDurables(testContext(t), &brokerState{})
			if err != nil || len(all) != 1+kept[n] || results[0].Complete() != (n <= kept[n]) {
				t.Errorf("%s: %+v, subscriptions %v, %v", client, results[0], all, err)
			}
			if got := to.consumeAll(to.client("c"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}); len(got) != 1 || got[0].RedeliveryCounter == 0 {
				t.Errorf("%s: got %v, want one flagged message", client, got)
			}
			if results, err = Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{s}, Merge: true}); err != nil || !results[0].Complete() {
				t.Errorf("%s with Merge: %+v, %v", client, results, err)
			}
		}
	}
}

func TestSurveyWarnsOfLevelDB(t *testing.T) {
	t.Parallel()
	from := start(t, master.Config{})
	for _, subscribed := range []bool{false, true} {
		if subscribed {
			from.pending("c", "s", "t")
		}
		said := ""
		o := Options{Say: func(text string) { said += text }, From: from.editReplies(func(d wire.Data) []wire.Data { return []wire.Data{d} })}
		if _, err := Survey(testContext(t), o); err != nil || strings.Contains(said, levelDBAdvice) != subscribed {
			t.Errorf("subscribed %v: the survey has printed %q: %v", subscribed, said, err)
		}
	}
}

func TestRefusedBranchImportsNothing(t *testing.T) {
	t.Parallel()
	received := content.Operation{Queue: "in"}
	for name, refused := range map[string]content.Operation{
		"bridge":    {Target: content.Target{Client: "NC_new_inbound_old", Name: "NC-DS_old_t", Topic: "t"}},
		"redefined": {Target: content.Target{Client: "c", Name: "s", Topic: "t"}},
		"too large": {Target: content.Target{Queue: "out"}, Message: content.Ref{Position: 1}},
	} {
		for _, b := range []*content.Branch{
			{Acks: []content.Operation{received}, Sends: []content.Operation{refused}},
			{Acks: []content.Operation{received, refused}},
		} {
			to := start(t, master.Config{Name: "new", Limits: master.Limits{MessageSize: 50_000}})
			to.pending("c", "s", "other")
			b.ID = wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g"}
			s := &content.Store{Reader: listStore{text(queue("in"), "0"), text(queue("out"), strings.Repeat("x", 100_000))}, Branches: []*content.Branch{b}}
			results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{s}})
			if got := to.drain("in"); err != nil || results[0].Complete() || len(got) > 0 {
				t.Errorf("%s, %d sends: the queue has %q; %+v, %v", name, len(b.Sends), got, results[0], err)
			}
		}
	}
}
