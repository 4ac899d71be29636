package migrate_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

// An editedStore is a numberedStore whose messages a function modifies.
type editedStore struct {
	numberedStore
	edit func(position int64, m *wire.Message)
}

func (e editedStore) Read(r content.Ref) (*wire.Message, error) {
	m, err := e.numberedStore.Read(r)
	e.edit(r.Position, m)
	return m, err
}

// sizedStore returns a store whose queue has one message for each size in bytes.
func sizedStore(sizes ...int) []*content.Store {
	b := &content.Backlog{Queue: "orders"}
	for i := range sizes {
		b.Messages = append(b.Messages, content.Ref{Position: int64(i + 1)})
	}
	return []*content.Store{{Backlogs: []*content.Backlog{b}, Reader: editedStore{numberedStore{ordersQueue}, func(n int64, m *wire.Message) {
		m.Kind, m.Content = wire.TypeBytesMessage, make([]byte, sizes[n-1])
	}}}}
}

func TestImportBelowASmallTransactionLimit(t *testing.T) {
	t.Parallel()
	const size = 400 << 10
	var cfg master.Config
	cfg.Limits.MessageSize, cfg.Limits.Transaction = 512<<10, 1<<20
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: sizedStore(size, size, size, size, size)}
	mustImport(t, o)
	if again := mustImport(t, o); again.Before != 5 {
		t.Errorf("the second run returned %+v", again)
	}
	if got := drain(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "1 2 3 4 5" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportStopsAtAnOversizedMessage(t *testing.T) {
	t.Parallel()
	var cfg master.Config
	cfg.Limits.MessageSize = 64 << 10
	expectStopAtFourth(t, cfg, sizedStore(1, 1, 1, 128<<10, 1))
}

func TestImportStopsAtAnOversizedHeader(t *testing.T) {
	t.Parallel()
	for _, size := range []int{300 << 10, 8 << 20} {
		properties, err := wire.AppendMap(nil, []wire.Property{{Name: "p", Value: strings.Repeat("x", size)}})
		if err != nil {
			t.Fatal(err)
		}
		stores := sizedStore(1, 1, 1, 1, 1)
		stores[0].Reader = editedStore{numberedStore{ordersQueue}, func(n int64, m *wire.Message) {
			if n == 4 {
				m.Properties = properties
			}
		}}
		expectStopAtFourth(t, master.Config{}, stores)
	}
}

// expectStopAtFourth checks that two runs import the first three messages once, and name the fourth.
func expectStopAtFourth(t *testing.T, cfg master.Config, stores []*content.Store) {
	t.Helper()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: stores}
	for _, want := range []string{"1 2 3", ""} {
		results, err := migrate.Import(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if r := results[0]; r.Imported+r.Before != 3 || !strings.Contains(r.Problem, "ID:old:0:0:4") {
			t.Errorf("%+v", r)
		}
		if got := drain(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != want {
			t.Errorf("the queue has %q, want %q", got, want)
		}
	}
}

func TestImportNoticesALedgerWithoutItsOldestRecords(t *testing.T) {
	t.Parallel()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: sizedStore(1, 1)}
	o.Stores[0].Backlogs = append(o.Stores[0].Backlogs, &content.Backlog{Queue: "empty"})
	mustImport(t, o)

	// Remove all records from the ledger except the last one.
	ledger := &wire.Destination{Kind: wire.TypeQueue, Name: migrate.Ledger}
	c := oldstore.ConnectAsMigration(t, o.To.URL)
	removed := c.Drain(&wire.ConsumerInfo{Destination: ledger, Selector: fmt.Sprintf("place <> '%s'", o.Stores[0].Backlogs[1])}, nil)
	c.Close()
	if len(removed) == 0 {
		t.Fatal("the ledger is empty")
	}
	if _, err := migrate.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "oldest records") {
		t.Errorf("the import is not refused: %v", err)
	}
	if got := drain(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "1 2" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportNoticesRecordsRemovedDuringTheRun(t *testing.T) {
	t.Parallel()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: sizedStore(1)}
	_, err := migrate.Import(t.Context(), o.Interrupted(func(string) error {
		c := oldstore.ConnectAsMigration(t, o.To.URL)
		defer c.Close()
		c.Drain(&wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: migrate.Ledger}}, nil)
		return nil
	}))
	if !errors.Is(err, migrate.ErrLedgerLost) {
		t.Errorf("got %v, want %v", err, migrate.ErrLedgerLost)
	}
}

// A consumer of ">", such as a bridge that forwards all queues, must not receive the records in the
// import's ledger queue.
func TestWildcardConsumersSkipTheLedger(t *testing.T) {
	t.Parallel()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{})}, Stores: sizedStore(1, 1)}
	all := wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: ">"}}
	c := oldstore.Connect(t, o.To.URL, "")
	defer c.Close()
	if got := c.Drain(&all, func() { mustImport(t, o) }); len(got) != 2 {
		t.Errorf("a consumer that is older than the ledger received %d messages, want 2", len(got))
	}
	if got := c.Drain(&all, nil); len(got) != 0 {
		t.Errorf("a consumer that is newer than the ledger received %d messages, want 0", len(got))
	}
	if again := mustImport(t, o); again.Before != 2 {
		t.Errorf("the second run returned %+v", again)
	}
}

func TestImportRefusesToOverflowADropOldestQueue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		messages, bytes int64
		problem         string
	}{{2, 0, "maxQueueMessages of 2"}, {0, 25_000, "maxQueueBytes of 25000"}, {3, 40_000, ""}} {
		p := policy.Default()
		p.Overflow, p.QueueMessages, p.QueueBytes = policy.OverflowDropOldest, c.messages, c.bytes
		cfg := master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: p}}}
		o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: sizedStore(10_000, 10_000, 10_000)}
		for range 3 { // the ledger outgrows the limit, which must not apply to it
			results, err := migrate.Import(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			if r := results[0]; r.Complete() != (c.problem == "") || !strings.Contains(r.Problem, c.problem) {
				t.Errorf("got %+v, want the problem %q", r, c.problem)
			}
		}
		if got := drain(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); (got == "1 2 3") != (c.problem == "") || got != "" && c.problem != "" {
			t.Errorf("with the problem %q the queue has %q", c.problem, got)
		}
	}
}

// An import that was interrupted while recreating an XA branch must not mistake another store's
// branch with the same XA id for its own.
func TestInterruptedImportOfBranchesWithEqualIDs(t *testing.T) {
	t.Parallel()
	to := migrate.Broker{URL: oldstore.Target(t, master.Config{})}
	id := wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	sending := func(number int64) migrate.ImportOptions {
		sends := []content.Operation{{Queue: "orders", Message: content.Ref{Position: number}}}
		return migrate.ImportOptions{To: to, Stores: []*content.Store{{Reader: numberedStore{ordersQueue}, Branches: []*content.Branch{{ID: id, Sends: sends}}}}}
	}
	manager := oldstore.Connect(t, to.URL, "")
	defer manager.Close()
	interrupted := errors.New("interrupted")
	if _, err := migrate.Import(t.Context(), sending(1).Interrupted(func(string) error { return interrupted })); !errors.Is(err, interrupted) {
		t.Fatal(err)
	}
	// The rollback leaves the same state as an interruption just before the prepare.
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &id, Step: wire.Rollback})
	mustImport(t, sending(2))
	if results, err := migrate.Import(t.Context(), sending(1)); err != nil || !strings.Contains(results[0].Problem, "another prepared branch") {
		t.Fatalf("while the second branch is prepared: %v, %+v", err, results)
	}
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &id, Step: wire.CommitTwoPhase})
	mustImport(t, sending(1))
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &id, Step: wire.CommitTwoPhase})
	if got := drain(t, to.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "2 1" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportOfBranchesWithEqualIDs(t *testing.T) {
	t.Parallel()
	to := migrate.Broker{URL: oldstore.Target(t, master.Config{})}
	id := wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	sending := func(number int64) migrate.ImportOptions {
		sends := []content.Operation{{Queue: "orders", Message: content.Ref{Position: number}}}
		return migrate.ImportOptions{To: to, Stores: []*content.Store{{Reader: numberedStore{ordersQueue}, Branches: []*content.Branch{{ID: id, Sends: sends}}}}}
	}
	manager := oldstore.Connect(t, to.URL, "")
	defer manager.Close()
	mustImport(t, sending(1))
	if results, err := migrate.Import(t.Context(), sending(2)); err != nil || !strings.Contains(results[0].Problem, "another prepared branch") {
		t.Fatalf("while the first branch is prepared: %v, %+v", err, results)
	}
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &id, Step: wire.CommitTwoPhase})
	mustImport(t, sending(2))
	manager.Must(&wire.TransactionInfo{ConnectionID: manager.ID(), TransactionID: &id, Step: wire.CommitTwoPhase})
	if again := mustImport(t, sending(1)); again.Before != 1 {
		t.Errorf("the second run of the first store returned %+v", again)
	}
	if got := drain(t, to.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "1 2" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportStopsAtAFullStore(t *testing.T) {
	t.Parallel()
	cfg := master.Config{Room: func() master.FreeSpace { return master.FreeSpace{Store: 1 << 20, Temp: 1 << 30} }}
	cfg.Limits.SendTimeout = time.Millisecond
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: sizedStore(4 << 20)}
	if _, err := migrate.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "raise its storeUsage") {
		t.Errorf("got %v, want an error that names storeUsage", err)
	}
}

func TestImportIntoSubscriptionsWithConditions(t *testing.T) {
	t.Parallel()
	target := audit
	target.Selector, target.NoLocal = "JMSXUserID = 'alice'", true
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, master.Config{UserIDs: true})}, Stores: []*content.Store{{
		Reader:   editedStore{numberedStore{newsTopic}, func(_ int64, m *wire.Message) { m.UserID, m.GroupID, m.GroupSequence = "alice", "g", -1 }},
		Backlogs: []*content.Backlog{{Target: target, Messages: refs(1, 2)}}}}}
	mustImport(t, o)
	if got := drain(t, o.To.URL, "app", wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit", Selector: target.Selector, NoLocal: true}); got != "1 2" {
		t.Errorf("the subscription has %q", got)
	}
}
