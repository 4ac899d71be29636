package migrate_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

// openRecorded opens a store that a real ActiveMQ has written, and starts an empty broker.
func openRecorded(t *testing.T, name string) (o migrate.ImportOptions, data, inventory string) {
	t.Helper()
	data, inventory = oldstore.Unpack(t, name)
	source, err := amqstore.Open(t.Context(), []string{data}, amqstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	for _, s := range source.Stores {
		if len(s.Damage) > 0 {
			t.Fatal(s.Damage)
		}
		for i, j := range s.Jobs {
			if j.Cron != "" { // its run was not yet owed when the inventory was recorded
				s.Jobs[i].Next = time.Now().Add(time.Hour).UnixMilli()
			}
		}
	}
	return migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: source.Stores}, data, inventory
}

// mustImport runs an import that must be complete, and returns its totals.
func mustImport(t *testing.T, o migrate.ImportOptions) (sum migrate.Imported) {
	t.Helper()
	results, err := migrate.Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if !r.Complete() {
			t.Errorf("%+v", r)
		}
		sum.Imported, sum.Before, sum.Outdated = sum.Imported+r.Imported, sum.Before+r.Before, sum.Outdated+r.Outdated
	}
	return sum
}

func TestImportEqualsActiveMQ(t *testing.T) {
	for _, name := range oldstore.Names(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, data, want := openRecorded(t, name)
			before := oldstore.Fingerprint(t, data)
			first := mustImport(t, o)
			oldstore.Compare(t, oldstore.Inventory(t, o.To.URL), want)

			// Everything is consumed now, and the branches have ended.
			if again := mustImport(t, o); again.Imported != 0 || again.Before != first.Imported {
				t.Errorf("the first run returned %+v, and the second %+v", first, again)
			}
			if left := oldstore.Inventory(t, o.To.URL); strings.Contains(left, "\n  ") || strings.Contains(left, "branch ") || strings.Count(left, "job ") != strings.Count(want, "job ") {
				t.Errorf("after the second run:\n%s", left)
			}
			if oldstore.Fingerprint(t, data) != before {
				t.Error("the old files have changed")
			}
		})
	}
}

func TestImportContinuesAfterEachStep(t *testing.T) {
	t.Parallel()
	o, _, want := openRecorded(t, "kahadb-6.1.8-stop")
	interrupted := errors.New("interrupted")
	for runs := 1; ; runs++ {
		_, err := migrate.Import(t.Context(), o.Interrupted(func(string) error { return interrupted }))
		if err == nil && runs > 10 {
			break
		}
		if !errors.Is(err, interrupted) || runs > 100 {
			t.Fatalf("run %d: %v", runs, err)
		}
	}
	oldstore.Compare(t, oldstore.Inventory(t, o.To.URL), want)
}

func TestImportKeepsTheTimesOfJobs(t *testing.T) {
	t.Parallel()
	const decades = 50 * 365 * 86_400_000 // the workload's delay and period
	for _, name := range []string{"kahadb-6.1.8-stop", "kahadb-5.15.3-kill"} {
		o, _, _ := openRecorded(t, name)
		o.To.URL = oldstore.Target(t, master.Config{Now: time.Now}) // the import computes the delays from the real time
		mustImport(t, o)
		c := oldstore.Connect(t, o.To.URL, "")
		var got []string
		for _, m := range c.Jobs() {
			all, err := wire.DecodeMap(m.Properties)
			if err != nil {
				t.Fatal(err)
			}
			p := map[string]any{}
			for _, one := range all {
				p[one.Name] = one.Value
			}
			due, _ := p["QuorateDue"].(int64)
			if late := due - m.Timestamp - decades; p["AMQ_SCHEDULED_CRON"] == nil && (late < 0 || late > 120_000) {
				t.Errorf("%s: job %s is due %d ms after its time", name, m.CorrelationID, late)
			}
			got = append(got, fmt.Sprint(p["AMQ_SCHEDULED_REPEAT"], p["AMQ_SCHEDULED_CRON"]))
		}
		c.Close()
		// The job with three repetitions was already delivered once, so two repetitions remain
		// after its next delivery.
		if slices.Sort(got); !slices.Equal(got, []string{"2 <nil>", "<nil> <nil>", "<nil> <nil>", "<nil>7 3 1 1 *"}) {
			t.Errorf("%s: repetitions and cron entries %q", name, got)
		}
	}
}

// A numberedStore generates each message from its position.
type numberedStore struct{ to wire.Destination }

func (numberedStore) Close() {}

func (n numberedStore) Read(r content.Ref) (*wire.Message, error) {
	return &wire.Message{Kind: wire.TypeTextMessage, Destination: &n.to, Persistent: true, Priority: 4, CorrelationID: fmt.Sprint(r.Position),
		MessageID: &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: r.Position}}, nil
}

var (
	ordersQueue = wire.Destination{Kind: wire.TypeQueue, Name: "orders"}
	newsTopic   = wire.Destination{Kind: wire.TypeTopic, Name: "news"}
	audit       = content.Target{Client: "app", Name: "audit", Topic: "news"}
)

func refs(numbers ...int64) (all []content.Ref) {
	for _, n := range numbers {
		all = append(all, content.Ref{Position: n})
	}
	return all
}

// replica returns a LevelDB store with one log file from start to end. first identifies the file's
// first message.
func replica(start, end int64, first uint64, numbers ...int64) []*content.Store {
	return []*content.Store{{Dir: fmt.Sprint("replica", end), Reader: numberedStore{ordersQueue},
		Lineage:  &content.Lineage{End: end, Logs: []content.Log{{Start: start, End: end, First: first}}},
		Backlogs: []*content.Backlog{{Queue: "orders", Messages: refs(numbers...)}}}}
}

func drain(t *testing.T, url, client string, info wire.ConsumerInfo) string {
	t.Helper()
	c := oldstore.Connect(t, url, client)
	defer c.Close()
	var all []string
	for _, m := range c.Drain(&info, nil) {
		all = append(all, m.CorrelationID)
	}
	return strings.Join(all, " ")
}

func TestImportOfAnotherReplica(t *testing.T) {
	t.Parallel()
	to := migrate.Broker{URL: oldstore.Target(t, master.Config{})}
	written := func(checksum int64, stores []*content.Store) []*content.Store {
		stores[0].Lineage.Tail = []content.Mark{{1100, checksum}}
		return stores
	}
	unproven := replica(5000, 6000, 11, 31)
	unproven[0].Unproven = []string{"subscription audit"}
	for _, step := range []struct {
		name          string
		stores        []*content.Store
		merge         bool
		want, refusal string
	}{
		{name: "the first, with one message twice", stores: written(1, replica(1000, 2000, 7, 3, 4, 3)), want: "3 4 3"},
		{name: "an equal one", stores: replica(1000, 2000, 7, 3, 4, 3)},
		{name: "an older one", stores: written(1, replica(1000, 1500, 7, 2, 3))},
		{name: "a shorter one that diverges", stores: written(2, replica(1000, 1500, 7, 2, 3)), refusal: "diverges"},
		{name: "a newer one", stores: replica(1000, 2500, 7, 4, 5), want: "5"},
		{name: "one without a common log", stores: replica(0, 500, 8, 1), refusal: "cannot determine"},
		{name: "another cluster", stores: replica(1000, 1200, 9, 20), want: "20"},
		{name: "an older one with merge", stores: replica(1000, 1500, 7, 2, 3), merge: true, want: "2"},
		{name: "one that may lack messages", stores: unproven, merge: true, want: "31"},
		{name: "an older one that may have them", stores: replica(5000, 5500, 11, 30), refusal: "import is incomplete"},
	} {
		_, err := migrate.Import(t.Context(), migrate.ImportOptions{To: to, Stores: step.stores, Merge: step.merge})
		if (err != nil) != (step.refusal != "") || err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("%s: %v", step.name, err)
		}
		if got := drain(t, to.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != step.want {
			t.Errorf("%s: imported %q, want %q", step.name, got, step.want)
		}
	}
}

func TestImportLeavesSubscriptionsOfApplicationsAlone(t *testing.T) {
	t.Parallel()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})},
		Stores: []*content.Store{{Reader: numberedStore{newsTopic}, Backlogs: []*content.Backlog{{Target: audit, Messages: refs(1, 2)}}}}}
	refused := func(reason string) {
		t.Helper()
		if results, err := migrate.Import(t.Context(), o); err != nil || results[0].Complete() || !strings.Contains(results[0].Problem, reason) {
			t.Fatalf("%v, %+v; want %q", err, results, reason)
		}
	}
	app := oldstore.Connect(t, o.To.URL, "app")
	other := wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit", Selector: "JMSPriority = 4"}
	app.Drain(&other, nil)
	app.Publish(&newsTopic, 9, 10)
	refused("in use")
	app.Close()
	refused("another topic, selector")
	if got := drain(t, o.To.URL, "app", other); got != "9" {
		t.Errorf("the application's subscription has %q", got)
	}
	refused("another topic, selector") // even if it is empty, because the application would discard the imported messages
	drain(t, o.To.URL, "app", wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit"})
	mustImport(t, o)
	if got := drain(t, o.To.URL, "app", wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit"}); got != "1 2" {
		t.Errorf("the imported subscription has %q", got)
	}
}

// A producerStore is a numberedStore whose messages come from the given connection.
type producerStore struct {
	numberedStore
	connection string
}

func (p producerStore) Read(r content.Ref) (*wire.Message, error) {
	m, err := p.numberedStore.Read(r)
	m.MessageID.ProducerID.ConnectionID = p.connection
	return m, err
}

func TestImportOfABranchThatAcknowledges(t *testing.T) {
	t.Parallel()
	const many = 40
	producer := "ID:" + strings.Repeat("x", migrate.MaxBranchSelector/many) // the ids are too long for a selector
	for _, c := range []struct {
		target content.Target
		from   wire.ConsumerInfo
		acks   int64
	}{
		{audit, wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit"}, 2},
		{content.Target{Queue: "orders"}, wire.ConsumerInfo{Destination: &ordersQueue}, many},
	} {
		b := &content.Branch{ID: wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}}
		var want []string
		for n := range c.acks {
			b.Acks, want = append(b.Acks, content.Operation{Target: c.target, Message: content.Ref{Position: n + 1}}), append(want, fmt.Sprint(n+1))
		}
		o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: []*content.Store{{Reader: producerStore{numberedStore{*c.from.Destination}, producer},
			Branches: []*content.Branch{b}, Backlogs: []*content.Backlog{{Target: c.target, Messages: refs(5000)}}}}}
		mustImport(t, o)
		if got := drain(t, o.To.URL, "app", c.from); got != "5000" {
			t.Errorf("%s has %.40q while the branch is prepared", c.target, got)
		}
		manager := oldstore.Connect(t, o.To.URL, "")
		manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &b.ID, Step: wire.Rollback})
		manager.Close()
		if got := drain(t, o.To.URL, "app", c.from); got != strings.Join(want, " ") {
			t.Errorf("%s has %.40q after the rollback", c.target, got)
		}
	}
}

// The first copy of the store is damaged, and lacks a message of the branch.
func TestImportReportsMessagesThatAnImportedBranchLacks(t *testing.T) {
	t.Parallel()
	for problem, interrupted := range map[string]error{"ID:old": nil, "another prepared branch": errors.New("interrupted")} {
		b := &content.Branch{ID: wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}}
		o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})},
			Stores: []*content.Store{{Reader: numberedStore{ordersQueue}, Branches: []*content.Branch{b}}}}
		b.Sends = []content.Operation{{Queue: "orders", Message: content.Ref{Position: 1}}}
		if _, err := migrate.Import(t.Context(), o.Interrupted(func(string) error { return interrupted })); !errors.Is(err, interrupted) {
			t.Fatal(err)
		}
		b.Sends = append(b.Sends, content.Operation{Queue: "orders", Message: content.Ref{Position: 2}})
		if results, err := migrate.Import(t.Context(), o); err != nil || !strings.Contains(results[0].Problem, problem) {
			t.Errorf("%+v, %v; want %q", results[0], err, problem)
		}
	}
}

// ActiveMQ has selected the message, and Quorate's evaluation would not.
func TestImportOfABranchThatHasReceivedARejectedMessage(t *testing.T) {
	t.Parallel()
	target := audit
	target.Selector = "1 / 0 > 1"
	b := &content.Branch{ID: wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}, Acks: []content.Operation{{Target: target, Message: content.Ref{Position: 1}}}}
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: []*content.Store{{Reader: numberedStore{newsTopic}, Branches: []*content.Branch{b}}}}
	if err := o.Stores[0].Verify(t.Context(), true, false); err != nil {
		t.Fatal(err)
	}
	mustImport(t, o)
	manager := oldstore.Connect(t, o.To.URL, "")
	defer manager.Close()
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &b.ID, Step: wire.Rollback})
	if got := drain(t, o.To.URL, "app", wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit", Selector: target.Selector}); got != "1" {
		t.Errorf("the subscription has %q after the rollback", got)
	}
}
