package migrate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/oldstore"
	"github.com/quorate/quorate/migrate"
	"github.com/quorate/quorate/openwire/wire"
)

// edited is a numbered store whose messages a function changes.
type edited struct {
	numbered
	edit func(position int64, m *wire.Message)
}

func (e edited) Read(r content.Ref) (*wire.Message, error) {
	m, err := e.numbered.Read(r)
	e.edit(r.Position, m)
	return m, err
}

// sized returns a store whose queue has a message for each size in bytes.
func sized(sizes ...int) []*content.Store {
	b := &content.Backlog{Target: content.Target{Queue: "orders"}}
	for i := range sizes {
		b.Messages = append(b.Messages, content.Ref{Position: int64(i + 1)})
	}
	return []*content.Store{{Backlogs: []*content.Backlog{b}, Reader: edited{numbered{ordersQueue}, func(n int64, m *wire.Message) {
		m.Kind, m.Content = wire.TypeBytesMessage, make([]byte, sizes[n-1])
	}}}}
}

func TestImportBelowASmallTransactionLimit(t *testing.T) {
	t.Parallel()
	const size = 400 << 10
	var cfg broker.Config
	cfg.Limits.MessageSize, cfg.Limits.Transaction = 512<<10, 1<<20
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: sized(size, size, size, size, size)}
	imports(t, o)
	if again := imports(t, o); again.Before != 5 {
		t.Errorf("the second run has %+v", again)
	}
	if got := drained(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "1 2 3 4 5" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportStopsAtAnOversizedMessage(t *testing.T) {
	t.Parallel()
	var cfg broker.Config
	cfg.Limits.MessageSize = 64 << 10
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, cfg)}, Stores: sized(1, 1, 1, 128<<10, 1)}
	for _, want := range []string{"1 2 3", ""} {
		results, err := migrate.Import(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if r := results[0]; r.Imported+r.Before != 3 || !strings.Contains(r.Problem, "ID:old:0:0:4") {
			t.Errorf("%+v", r)
		}
		if got := drained(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != want {
			t.Errorf("the queue has %q, want %q", got, want)
		}
	}
}

func TestImportNoticesALedgerWithoutItsOldestRecords(t *testing.T) {
	t.Parallel()
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, broker.Config{})}, Stores: sized(1, 1)}
	o.Stores[0].Backlogs = append(o.Stores[0].Backlogs, &content.Backlog{Target: content.Target{Queue: "empty"}})
	imports(t, o)

	// The ledger keeps only its last record, as it would with overflow="dropOldest".
	ledger := &wire.Destination{Kind: wire.TypeQueue, Name: migrate.Ledger}
	c := oldstore.Connect(t, o.To.URL, "")
	removed := c.Drain(&wire.ConsumerInfo{Destination: ledger, Selector: fmt.Sprintf("place <> '%s'", o.Stores[0].Backlogs[1])}, nil)
	c.Close()
	if len(removed) == 0 {
		t.Fatal("the ledger is empty")
	}
	if _, err := migrate.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "oldest records") {
		t.Errorf("the import is not refused: %v", err)
	}
	if got := drained(t, o.To.URL, "", wire.ConsumerInfo{Destination: &ordersQueue}); got != "1 2" {
		t.Errorf("the queue has %q", got)
	}
}

func TestImportIntoSubscriptionsWithConditions(t *testing.T) {
	t.Parallel()
	target := audit
	target.Selector, target.NoLocal = "JMSXUserID = 'alice'", true
	o := migrate.ImportOptions{To: migrate.Broker{URL: oldstore.Target(t, broker.Config{UserIDs: true})}, Stores: []*content.Store{{
		Reader:   edited{numbered{newsTopic}, func(_ int64, m *wire.Message) { m.UserID, m.GroupID, m.GroupSequence = "alice", "g", -1 }},
		Backlogs: []*content.Backlog{{Target: target, Messages: refs(1, 2)}}}}}
	imports(t, o)
	if got := drained(t, o.To.URL, "app", wire.ConsumerInfo{Destination: &newsTopic, SubscriptionName: "audit", Selector: target.Selector, NoLocal: true}); got != "1 2" {
		t.Errorf("the subscription has %q", got)
	}
}
