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

// A listStore is a store whose positions are indexes into a list of messages.
type listStore []*wire.Message

func (listStore) Close() {}

func (s listStore) Read(r content.Ref) (*wire.Message, error) {
	m := *s[r.Position]
	if m.MessageID != nil {
		return &m, nil
	}
	m.MessageID = &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: r.Position + 1}
	return &m, nil
}

// ActiveMQ crashes during a migration and does not start again, so its store is imported instead.
// That store still contains the prepared XA branch of the migration's last batch.
func TestImportAfterAnInterruptedMigration(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"prepared", "sent"} {
		from, to, o := startBrokers(t)
		from.fill(queue("orders"), 1)
		if !runUntilKilled(t, o, step, 1) {
			t.Fatalf("the step %q was not reached", step)
		}
		own, _, err := from.client("").listPrepared(testContext(t))
		if err != nil || len(own) != 1 {
			t.Fatal(own, err)
		}
		orders := content.Target{Queue: "orders"}
		stores := []*content.Store{{Reader: listStore{text(queue("orders"), "0"), text(queue("orders"), "1")},
			Branches: []*content.Branch{{ID: *own[0], Acks: []content.Operation{{Target: orders}}}},
			Backlogs: []*content.Backlog{{Target: orders, Messages: []content.Ref{{Position: 1}}}}}}
		for range 2 {
			if results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: stores}); err != nil || !results[0].Complete() || !results[1].Complete() {
				t.Fatalf("after %q: %v, %+v", step, err, results)
			}
		}
		if got := strings.Join(to.drain("orders"), " "); got != "0 1" {
			t.Errorf("after %q the queue has %q", step, got)
		}
		if plan, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || len(plan.Left) > 0 {
			t.Errorf("after %q a reverse migration is blocked: %v, %+v", step, err, plan)
		}
	}
}

// importTwice imports a store twice, and checks that a rollback is possible afterwards.
func (s *testBroker) importTwice(store *content.Store) {
	s.t.Helper()
	for range 2 {
		if results, err := Import(testContext(s.t), ImportOptions{To: s.Broker, Stores: []*content.Store{store}}); err != nil || !results[0].Complete() {
			s.t.Fatalf("%v, %+v", err, results)
		}
	}
	if plan, err := Survey(testContext(s.t), Options{From: s.Broker}); err != nil || plan.unmarked {
		s.t.Errorf("a rollback would fail or replace ids: %v", err)
	}
}

func TestImportAfterAnInterruptedSubscription(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.pending("c", "s", "t")
	moved := text(topic("t"), "0")
	from.send(moved)
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("nothing was sent")
	}
	store := &content.Store{Reader: listStore{moved, text(topic("t"), "1")},
		Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t", Messages: []content.Ref{{}, {Position: 1}}}}}
	for _, b := range []*testBroker{to, start(t, master.Config{Name: "without a migration"})} {
		b.importTwice(store)
		b.expectPending("c", "s", "t", "0", "1")
	}
}

func TestImportOfAnIDReusedAfterInterruption(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.pending("c", "s", "t")
	first, second := text(topic("t"), "first"), text(topic("t"), "second")
	from.send(first)
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("nothing was sent")
	}
	second.MessageID = first.MessageID
	to.importTwice(&content.Store{Reader: listStore{first, second},
		Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t", Messages: []content.Ref{{}, {Position: 1}}}}})
	to.expectPending("c", "s", "t", "first", "second")
}

func (s *testBroker) jobs() (all []*job) {
	s.t.Helper()
	if err := s.client("").eachJob(testContext(s.t), func(j *job) { all = append(all, j) }); err != nil {
		s.t.Fatal(err)
	}
	return all
}

// schedulerStore returns the files of a broker that lists the jobs.
func schedulerStore(jobs ...*job) *content.Store {
	store, messages := &content.Store{Format: "scheduler"}, listStore{}
	for i, j := range jobs {
		m := *j.listed
		m.Destination, m.OriginalDestination = m.OriginalDestination, nil
		messages = append(messages, &m)
		store.Jobs = append(store.Jobs, content.Job{ID: j.id, Next: j.due, Message: content.Ref{Position: int64(i)}})
	}
	store.Reader = messages
	return store
}

// The files have another job with the id and the timestamp of a staged job. They are imported before or after it is scheduled.
func TestStagedJobIsMatchedByContent(t *testing.T) {
	t.Parallel()
	delay := wire.Property{Name: propDelay, Value: int64(hourMillis)}
	for name, other := range map[string]*wire.Message{
		"nothing":  text(queue("q"), "0", delay),
		"body":     text(queue("q"), "other", delay),
		"property": text(queue("q"), "0", delay, wire.Property{Name: "k", Value: "v"}),
		"delay":    text(queue("q"), "0", wire.Property{Name: propDelay, Value: int64(2 * hourMillis)}),
	} {
		for _, later := range []bool{false, true} {
			from, to, o := startBrokers(t)
			from.sendScheduled(1)
			j, want := from.jobs()[0], 2
			if j.listed.Content, j.listed.Properties = other.Content, other.Properties; name == "nothing" {
				want = 1
			}
			if runUntilKilled(t, o, "removed", 1); later {
				if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{schedulerStore()}}); err != nil {
					t.Fatal(err)
				}
			}
			if to.importTwice(schedulerStore(j)); len(to.jobs()) != want {
				t.Errorf("%s differs, later %t: %d jobs, want %d", name, later, len(to.jobs()), want)
			}
		}
	}
}

func TestSharedJobIDIsFlaggedAfterAnInterruption(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.sendScheduled(1)
	j := from.jobs()[0]
	runUntilKilled(t, o, "held", 1)
	if to.importTwice(schedulerStore(j, j)); len(to.jobs()) != 2 || to.flaggedJobs() != 2 {
		t.Errorf("%d jobs and %d flags, want 2 and 2", len(to.jobs()), to.flaggedJobs())
	}
}

func TestStagedJobsWaitForTheJobsOfTheirSource(t *testing.T) {
	t.Parallel()
	for _, salvaged := range []bool{false, true} {
		from, to, o := startBrokers(t)
		from.sendScheduled(3)
		runUntilKilled(t, o, "held", 1)
		if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{{Format: "KahaDB"}}}); err == nil {
			t.Error("an import without the scheduler store reports success")
		}
		files := schedulerStore(from.jobs()[:2]...)
		for i := 0; salvaged && i < len(files.Jobs); i++ {
			files.Format, files.Jobs[i].ID = "Quorate", strings.TrimPrefix(files.Jobs[i].ID, "ID:job-")+"-0a"
		}
		if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{files}, Merge: salvaged}); err != nil || len(to.jobs()) != 3 {
			t.Errorf("salvaged %t: %d jobs, want 3; %v", salvaged, len(to.jobs()), err)
		}
	}
}

func TestImportAfterInterruptedJobs(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"held", "removed"} {
		from, to, o := startBrokers(t)
		from.sendScheduled(3)
		all := from.jobs()
		if !runUntilKilled(t, o, step, 1) {
			t.Fatalf("the step %q was not reached", step)
		}
		left := len(from.jobs())
		t.Logf("after %q the old broker has %d jobs", step, left)
		store := schedulerStore(all[:min(left+1, len(all))]...) // the files can lack the last removal
		if to.importTwice(store); len(to.jobs()) != 3 {
			t.Errorf("after %q the broker has %d jobs, want 3", step, len(to.jobs()))
		}
	}
}

// ActiveMQ has replaced all journal files since the backup, so the two copies have none in common.
func TestImportOfAMuchOlderBackup(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{})
	copyAt := func(file int64) *content.Store {
		return &content.Store{Format: "KahaDB", Reader: listStore{text(queue("q"), "m")},
			Backlogs: []*content.Backlog{{Queue: "q", Messages: []content.Ref{{}}}},
			Journals: []*content.Lineage{{End: file + 1, Logs: []content.Log{{Start: file, End: file + 1, First: 1}}}}}
	}
	to.importTwice(copyAt(9))
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{copyAt(1)}}); err == nil || !strings.Contains(err.Error(), "may be an older copy") {
		t.Errorf("the backup is not refused: %v", err)
	}
}

func TestImportOfJobs(t *testing.T) {
	t.Parallel()
	later := time.Now().Add(time.Hour).UnixMilli()
	store := &content.Store{Reader: listStore{text(queue("a"), "0"), text(queue("b"), "1"), text(queue("b"), "2"), text(queue("c"), "3")}}
	for i, id := range []string{"same", "same", "same", "other"} {
		store.Jobs = append(store.Jobs, content.Job{ID: id, Next: later + int64(i), Period: 1000, Message: content.Ref{Position: int64(i)}})
	}
	store.Jobs[0].Repeat = 100
	for _, c := range []struct {
		cfg     master.Config
		want    int
		problem string
	}{
		{master.Config{NoAdvisories: true}, 4, ""},
		{master.Config{NoAdvisories: true, NoScheduler: true}, 0, "schedulerSupport is off"},
		{master.Config{MaxRepeat: 10}, 3, "to queue://a"},
	} {
		to := start(t, c.cfg)
		for range 2 {
			results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}})
			if err != nil {
				t.Fatal(err)
			}
			if r := results[0]; r.Imported+r.Before != c.want || r.Complete() != (c.problem == "") || !strings.Contains(r.Problem, c.problem) {
				t.Errorf("got %+v, want %d and %q", r, c.want, c.problem)
			}
		}
		var jobs []string
		if err := to.client("").eachJob(testContext(t), func(j *job) { jobs = append(jobs, j.id) }); err != nil || len(jobs) != c.want {
			t.Errorf("the broker has the jobs %q, want %d: %v", jobs, c.want, err)
		}
	}
}

func TestJobsAreImportedAfterAllSubscriptions(t *testing.T) {
	jobs := &content.Store{Reader: listStore{text(topic("news"), "job", wire.Property{Name: propDelay, Value: int64(1)})}, Jobs: []content.Job{{ID: "a", Next: 1}}}
	main := &content.Store{Backlogs: []*content.Backlog{{Client: "app", Name: "s", Topic: "news"}}}
	to := start(t, master.Config{Name: "new"})
	app := to.client("app")
	for _, complete := range []bool{false, true} {
		results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{jobs, main}})
		if err != nil || len(results) != 2 || results[1].Place != "scheduled messages" || results[1].Complete() != complete {
			t.Fatalf("%+v, %v, want the jobs last, and complete=%v", results, err, complete)
		}
		app.disconnect()
	}
}

func TestImportKeepsThePathOfABridgeBacklog(t *testing.T) {
	to := start(t, master.Config{})
	m := text(topic("t"), "1")
	m.BrokerPath = []*wire.BrokerID{{Value: "east"}}
	store := &content.Store{Reader: listStore{m}, Backlogs: []*content.Backlog{
		{Client: "NC_west", Name: "NC-DS_west_t", Topic: "t", Messages: []content.Ref{{}}}}}
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}}); err != nil {
		t.Fatal(err)
	}
	got := to.consumeAll(to.client("NC_west"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "NC-DS_west_t"})
	if len(got) != 1 || len(got[0].Message.BrokerPath) != 1 || got[0].RedeliveryCounter == 0 {
		t.Errorf("the backlog is %+v, want one flagged message with its path", got)
	}
}

// An operator commits the branch that an interrupted import has prepared.
func TestBranchEndedBetweenTwoImports(t *testing.T) {
	to := start(t, master.Config{Name: "new"})
	xid := wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	o := ImportOptions{To: to.Broker, Stores: []*content.Store{{Reader: listStore{text(queue("q"), "m")},
		Branches: []*content.Branch{{ID: xid, Sends: []content.Operation{{Queue: "q"}}}}}}}
	for _, o.interrupt = range []func(string) error{func(string) error { return errKilled }, nil} {
		_, _ = Import(testContext(t), o)
		_ = to.client("").step(testContext(t), &xid, wire.CommitTwoPhase)
	}
	got := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("q")})
	if len(got) == 0 || len(got) > 1 && got[1].RedeliveryCounter == 0 {
		t.Errorf("the queue has %d messages, and no copy has the redelivered flag", len(got))
	}
}

// A connection breaks while the import replays a prepared branch.
func TestImportRepeatsAnInterruptedBranch(t *testing.T) {
	to := start(t, master.Config{Name: "new"})
	w, x := content.Target{Queue: "w"}, wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	store := &content.Store{Reader: &cuttingStore{listStore: listStore{text(queue("w"), "acked"), text(queue("w"), "sent")}, cut: to.node.Cut},
		Branches: []*content.Branch{{ID: x, Acks: []content.Operation{{Target: w}}, Sends: []content.Operation{{Target: w, Message: content.Ref{Position: 1}}}}}}
	results, err := Import(testContext(t), ImportOptions{To: Broker{URL: "failover:(" + to.URL + ")"}, Stores: []*content.Store{store}})
	if err != nil {
		t.Fatal(err)
	}
	if !results[0].Complete() {
		t.Errorf("%s; an application can receive %q", results[0].Problem, to.drain("w"))
	}
}

// A cuttingStore breaks the connections when the replay reads the message that the branch sends.
type cuttingStore struct {
	listStore
	cut   func()
	reads int
}

func (s *cuttingStore) Read(r content.Ref) (*wire.Message, error) {
	if r.Position == 1 {
		if s.reads++; s.reads == 2 {
			s.cut()
		}
	}
	return s.listStore.Read(r)
}

// ackAndSend returns a store with a branch that acknowledges a message of the queue w, and sends one to a subscription.
func ackAndSend(x wire.XATransactionID) []*content.Store {
	return []*content.Store{{Reader: listStore{text(queue("w"), "acked"), text(topic("t"), "sent")},
		Branches: []*content.Branch{{ID: x, Acks: []content.Operation{{Queue: "w"}},
			Sends: []content.Operation{{Client: "app", Name: "s", Topic: "t", Message: content.Ref{Position: 1}}}}}}}
}

// Each import that cannot complete a branch rolls its acknowledgement back. No consumer has failed.
func TestRefusedBranchCountsNoFailedDelivery(t *testing.T) {
	to, x := start(t, master.Config{Name: "new"}), wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	o := ImportOptions{To: to.Broker, Stores: ackAndSend(x)}
	app := to.client("app")
	for range 7 {
		if results, err := Import(testContext(t), o); err != nil || results[0].Complete() {
			t.Fatal(results, err)
		}
	}
	app.disconnect()
	if results, err := Import(testContext(t), o); err != nil || !results[0].Complete() {
		t.Fatalf("%+v, %v; dead letters: %q", results[0], err, to.drain("ActiveMQ.DLQ"))
	}
	if err := to.client("").step(testContext(t), &x, wire.Rollback); err != nil {
		t.Fatal(err)
	}
	got := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("w")})
	if len(got) != 1 {
		t.Fatalf("the queue has %d messages", len(got))
	}
	if n := got[0].RedeliveryCounter; n > 2 {
		t.Errorf("the redelivery count is %d; above 6, a Java client rejects the message unread", n)
	}
}

// The id is rollback-only when the import replays the branch, so importBranch repeats the replay.
func TestTornBranchImportsItsAcknowledgedMessageOnce(t *testing.T) {
	for _, target := range []content.Target{{Queue: "w"}, {Client: "app", Name: "s", Topic: "t"}} {
		t.Run(target.String(), func(t *testing.T) {
			to := start(t, master.Config{Name: "new"})
			x := wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
			acked, info := text(queue("w"), "acked"), &wire.ConsumerInfo{Destination: queue("w")}
			if target.Queue == "" {
				acked, info = text(topic("t"), "acked"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}
			}
			lost := to.client("lost") // leaves the same mark as an edge that reports the branch to a new master
			if err := lost.step(testContext(t), &x, wire.Begin); err != nil {
				t.Fatal(err)
			}
			lost.disconnect()
			to.client("lost").disconnect()
			store := &content.Store{Reader: listStore{acked, text(queue("out"), "sent")},
				Branches: []*content.Branch{{ID: x, Acks: []content.Operation{{Target: target}},
					Sends: []content.Operation{{Queue: "out", Message: content.Ref{Position: 1}}}}}}
			results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}})
			if err != nil || !results[0].Complete() {
				t.Fatalf("%+v, %v", results[0], err)
			}
			if err := to.client("").step(testContext(t), &x, wire.CommitTwoPhase); err != nil {
				t.Fatal(err)
			}
			for _, d := range to.consumeAll(to.client("app"), info) {
				t.Errorf("the consumed message %s is delivered again, with the redelivery count %d", d.Message.MessageID, d.RedeliveryCounter)
			}
			if got := to.drain("out"); len(got) != 1 {
				t.Errorf("the branch has sent %q", got)
			}
		})
	}
}

// The first import is refused because an application is connected. The second must complete the branch.
func TestRepeatedBranchInAPriorityQueue(t *testing.T) {
	t.Parallel()
	p := policy.Default()
	p.Prioritized = true
	to := start(t, master.Config{Name: "new", Policies: policy.Set{Entries: []policy.Entry{{Pattern: "w", Policy: p}}}})
	high := text(queue("w"), "high")
	high.Priority = 9
	stores := ackAndSend(wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"})
	stores[0].Reader = append(stores[0].Reader.(listStore), high)
	b := stores[0].Branches[0]
	b.Acks = append(b.Acks, content.Operation{Queue: "w", Message: content.Ref{Position: 2}})
	importAfterARefusal(t, to, stores)
}

func importAfterARefusal(t *testing.T, to *testBroker, stores []*content.Store) {
	o := ImportOptions{To: to.Broker, Stores: stores}
	app := to.client("app")
	if results, err := Import(testContext(t), o); err != nil || results[0].Complete() {
		t.Fatal(results, err)
	}
	app.disconnect()
	if results, err := Import(testContext(t), o); err != nil || !results[0].Complete() {
		t.Fatalf("%+v, %v; an application can receive %q", results[0], err, to.drain("w"))
	}
}

// An AMQP sender has given two messages one JMSMessageID. A branch has acknowledged one of them.
func TestBranchAcknowledgesItsOwnMessage(t *testing.T) {
	t.Parallel()
	to := start(t, master.Config{Name: "new"})
	var all listStore
	for i, body := range []string{"consumed", "pending"} {
		m := text(queue("w"), body)
		m.MessageID = &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: int64(i + 1), TextView: "ID:order-7"}
		all = append(all, m)
	}
	w, x := content.Target{Queue: "w"}, wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	importAfterARefusal(t, to, []*content.Store{{Reader: append(all, text(topic("t"), "event")),
		Branches: []*content.Branch{{ID: x, Acks: []content.Operation{
			{Client: "app", Name: "s", Topic: "t", Message: content.Ref{Position: 2}}, {Target: w}}}},
		Backlogs: []*content.Backlog{{Target: w, Messages: []content.Ref{{Position: 1}}}}}})
	if err := to.client("").step(testContext(t), &x, wire.CommitTwoPhase); err != nil {
		t.Fatal(err)
	}
	if got := to.drain("w"); !slices.Equal(got, []string{"pending"}) {
		t.Errorf("the queue has %q, want the pending message", got)
	}
}

// LevelDB's dead letter queue holds the copies of a virtual topic's message under one id. A branch has some of them.
func TestImportOfAnIDInABranchAndItsQueue(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"application", "prepared", "sent"} {
		from, to, o := startBrokers(t)
		q, x := content.Target{Queue: "q"}, wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
		b := &content.Branch{ID: x, Acks: []content.Operation{{Target: q}}}
		if step != "application" {
			from.fill(queue("q"), 1) // a second message could miss the first batch
			runUntilKilled(t, o, step, 1)
			own, _, err := from.client("").listPrepared(testContext(t))
			if err != nil || len(own) != 1 {
				t.Fatal(own, err)
			}
			b.ID, b.Acks = *own[0], append(b.Acks, b.Acks...)
		}
		to.importTwice(&content.Store{Reader: listStore{text(queue("q"), "m")}, Branches: []*content.Branch{b},
			Backlogs: []*content.Backlog{{Target: q, Messages: []content.Ref{{}}}}})
		want := map[string]string{"application": "m", "prepared": "m m m", "sent": "0 m"}[step]
		if got := strings.Join(to.drain("q"), " "); got != want {
			t.Errorf("%s: the queue has %q, want %q", step, got, want)
		}
	}
}

// A Java consumer would dead-letter the second delivery of one identity.
func TestImportedCronRepetitionsDiffer(t *testing.T) {
	to := start(t, master.Config{Now: time.Now})
	to.importTwice(&content.Store{Reader: listStore{text(queue("q"), "m")}, Jobs: []content.Job{{ID: "ID:h-1-2-3:1"}, {ID: "ID:h-1-2-3:2"}}})
	r, err := to.client("").subscribe(testContext(t), &wire.ConsumerInfo{Destination: queue("q"), PrefetchSize: 2})
	var got [2]*wire.MessageDispatch
	for i := 0; i < len(got) && err == nil; i++ {
		got[i], err = r.next(testContext(t))
	}
	if err != nil || messageKey(got[0]) == messageKey(got[1]) {
		t.Errorf("the deliveries have one identity, or are missing: %v", err)
	}
}

// The new broker fails for good while jobs move, and its store is salvaged into the old broker.
func TestSalvageOfAMigrationTarget(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"held", "removed"} {
		for _, interrupted := range []bool{false, true} {
			from, to, o := startBrokers(t)
			from.sendScheduled(3)
			runUntilKilled(t, o, step, 1)
			salvage := ImportOptions{To: from.Broker, Stores: to.takeMigration(), Merge: true}
			if interrupted {
				_, _ = Import(testContext(t), salvage.Interrupted(func(string) error { return errKilled }))
			}
			for range 2 {
				if _, err := Import(testContext(t), salvage); err != nil || len(from.jobs()) != 3 || len(from.drain(Waiting)) > 0 {
					t.Errorf("after %q, interrupted %t: %d jobs, want 3 and none staged; %v", step, interrupted, len(from.jobs()), err)
				}
			}
		}
	}
}

// takeMigration consumes the records and staged jobs, and returns them as a salvaged store.
func (s *testBroker) takeMigration() []*content.Store {
	s.client(clientID).disconnect() // waits until the killed run has released its messages
	store, messages := &content.Store{Format: "Quorate"}, listStore{}
	for _, name := range []string{Records, Waiting} {
		b := &content.Backlog{Queue: name}
		for _, d := range s.consumeAll(nil, &wire.ConsumerInfo{Destination: queue(name)}) {
			b.Messages, messages = append(b.Messages, content.Ref{Position: int64(len(messages))}), append(messages, d.Message)
		}
		store.Backlogs, store.Reader = append(store.Backlogs, b), messages
	}
	return []*content.Store{store}
}

func (s *testBroker) flaggedJobs() int {
	return len(slices.DeleteFunc(s.jobs(), func(j *job) bool { return j.listed.RedeliveryCounter == 0 }))
}

// A salvaged store has the record of a job that has left the old broker, and lacks the record of one that has not.
func TestOutdatedRecordsLoseNoJob(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"migrate", "import", "merge"} {
		from, lost, o := startBrokers(t)
		from.sendScheduled(3)
		runUntilKilled(t, o, "held", 1)
		if err := from.client("").sendJobRequest(testContext(t), "REMOVE", from.jobs()[2]); err != nil {
			t.Fatal(err)
		}
		to := start(t, master.Config{Name: "new"})
		salvage := ImportOptions{To: to.Broker, Stores: lost.takeMigration()}
		records := salvage.Stores[0].Backlogs[0]
		records.Messages = records.Messages[:2] // the latest job is staged first
		for range 10 {                          // exceeds the redelivery limit
			if _, err := Import(testContext(t), salvage); err == nil || !strings.Contains(err.Error(), "quorate migrate") {
				t.Fatalf("the salvage does not name the next command: %v", err)
			}
		}
		flagged := 1
		switch o.To = to.Broker; next {
		case "migrate":
			move(t, o)
		case "import":
			files := schedulerStore(from.jobs()...)
			if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{files}}); err != nil {
				t.Fatal(err)
			}
		case "merge":
			salvage.Merge, flagged = true, 3
		}
		if _, err := Import(testContext(t), salvage); err != nil || len(to.jobs()) != 3 || to.flaggedJobs() != flagged {
			t.Errorf("%s: %d jobs and %d flags, want 3 and %d; %v", next, len(to.jobs()), to.flaggedJobs(), flagged, err)
		}
		to.expectNoRecords()
	}
}

func TestStagedJobsWaitForAChangedSubscription(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.send(text(topic("t"), "job", wire.Property{Name: propDelay, Value: int64(hourMillis)}))
	runUntilKilled(t, o, "removed", 1)
	from.pending("c", "s", "t")
	to.pending("c", "s", "other")
	files := &content.Store{Format: "scheduler", Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t"}}}
	if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{files}}); err == nil {
		t.Error("the import reports success")
	}
	if left := move(t, o).Left; len(left) == 0 || len(to.jobs()) > 0 || len(to.drain(Waiting)) != 1 {
		t.Errorf("the job has left the staging queue; left: %v", left)
	}
}

// The committed job has the same number at both brokers, which also have the same name.
func TestSalvageKeepsTheMissedRunOfACommittedJob(t *testing.T) {
	now := time.Now()
	from, to := start(t, master.Config{Name: "b"}), start(t, master.Config{Name: "b", Now: func() time.Time { return now }})
	staged := text(stagingQueue, "job", wire.Property{Name: propJob, Value: "ID:job-1"}, wire.Property{Name: propCron, Value: yearlyCron},
		wire.Property{Name: propDue, Value: now.UnixMilli() - hourMillis}, wire.Property{Name: propFrom, Value: from.client("").String()})
	staged.OriginalDestination = queue("q")
	to.sendOn(to.clientWithPrefix(connectionIDPrefix, ""), staged) // as an earlier run has done
	if !runUntilKilled(t, Options{From: from.Broker, To: to.Broker}, "scheduled", 1) || !strings.HasPrefix(to.jobs()[0].id, "ID:job-1-") {
		t.Fatal("the numbers differ, or the run was not interrupted")
	}
	_, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{{Format: "Quorate"}}, Merge: true})
	if err != nil || len(to.jobs()) != 2 || to.flaggedJobs() != 1 {
		t.Errorf("got %d jobs, want the flagged run and the cron job; %v", len(to.jobs()), err)
	}
	to.expectNoRecords()
}

func TestSalvageIntoTheOldBrokerKeepsOneCronJob(t *testing.T) {
	from, to := startInZone(t, "old", 0), startInZone(t, "new", 0)
	from.send(text(queue("q"), "job", wire.Property{Name: propCron, Value: yearlyCron}))
	if !runUntilKilled(t, Options{From: from.Broker, To: to.Broker}, "held", 1) {
		t.Fatal("the run was not interrupted")
	}
	if _, err := Import(testContext(t), ImportOptions{To: from.Broker, Stores: to.takeMigration(), Merge: true}); err != nil || len(from.jobs()) != 1 {
		t.Errorf("got %d jobs; %v", len(from.jobs()), err)
	}
	from.expectNoRecords()
}

func TestSalvageReportsAPreparedBatch(t *testing.T) {
	from, to, o := startBrokers(t)
	from.fill(queue("q"), 1)
	runUntilKilled(t, o, "prepared", 1)
	warnings := ""
	_, err := Import(testContext(t), ImportOptions{To: from.Broker, Stores: to.takeMigration(), Say: func(s string) { warnings += s }})
	if err != nil || !strings.Contains(warnings, "transaction 1366650738:") {
		t.Errorf("got %q, %v", warnings, err)
	}
}
