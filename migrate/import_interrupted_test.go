package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/wire"
)

// A listStore is a store whose positions are indexes into a list of messages.
type listStore []*wire.Message

func (listStore) Close() {}

func (s listStore) Read(r content.Ref) (*wire.Message, error) {
	m := *s[r.Position]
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

func TestImportOfJobs(t *testing.T) {
	t.Parallel()
	later := time.Now().Add(time.Hour).UnixMilli()
	store := &content.Store{Reader: listStore{text(queue("a"), "0"), text(queue("b"), "1"), text(queue("b"), "2"), text(queue("c"), "3")}}
	for i, id := range []string{"same", "same", "same", "other"} {
		store.Jobs = append(store.Jobs, content.Job{ID: id, Next: later + int64(i), Period: 1000, Message: content.Ref{Position: int64(i)}})
	}
	store.Jobs[0].Repeat = 100
	for _, c := range []struct {
		cfg     broker.Config
		want    int
		problem string
	}{
		{broker.Config{NoAdvisories: true}, 4, ""},
		{broker.Config{NoAdvisories: true, NoScheduler: true}, 0, "schedulerSupport is off"},
		{broker.Config{MaxRepeat: 10}, 3, "to queue://a"},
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
