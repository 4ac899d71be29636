package migrate

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

const yearlyCron = "0 0 29 2 *"

func TestImportKeepsOwedCronRuns(t *testing.T) {
	const hour = 3_600_000
	now := time.Now()
	at := func(hours int64) int64 { return now.UnixMilli() + hours*hour }
	for name, c := range map[string]struct {
		content.Job
		want string // for each run, the hours until it is due and its repetitions
	}{
		"overdue":           {content.Job{Next: at(-1), OnTime: true}, "0 0,"},
		"overdue series":    {content.Job{Next: at(-1), Period: 3 * hour, Repeat: 5, OnTime: true}, "2 5,"},
		"delayed first run": {content.Job{Next: at(1), Delay: 2 * hour}, "1 0,"},
		"delayed series":    {content.Job{Next: at(1), Period: 2 * hour, Repeat: 5}, "3 5,"},
		"running series":    {content.Job{Next: at(9), Period: hour, Repeat: 5, OnTime: true, Series: []content.Job{{Next: at(1), Period: hour, Repeat: 2}}}, "1 2,"},
		"future first run":  {content.Job{Next: at(3), Delay: 2 * hour}, ""},
		"future later run":  {content.Job{Next: at(1), Delay: 2 * hour, OnTime: true}, ""},
	} {
		c.ID, c.Cron = "j", yearlyCron
		to := start(t, master.Config{Now: func() time.Time { return now }})
		to.importTwice(&content.Store{Reader: listStore{text(queue("q"), "m")}, Jobs: []content.Job{c.Job}})
		got, crons := "", 0
		for _, j := range to.jobs() {
			if j.cron != "" {
				crons++
			} else {
				got += fmt.Sprintf("%d %d,", (j.due-at(0)+hour/2)/hour, j.remaining)
			}
		}
		if got != c.want || crons != 1 {
			t.Errorf("%s: %d cron jobs and the runs %q, want %q", name, crons, got, c.want)
		}
	}
}

// The broker has had the job since the first import, and has delivered the run itself.
func TestLaterImportOwesNoCronRun(t *testing.T) {
	to, m := start(t, master.Config{}), text(queue("q"), "m")
	for _, next := range []time.Duration{time.Hour, -time.Hour} {
		to.importTwice(&content.Store{Reader: listStore{m}, Jobs: []content.Job{{ID: "j", Cron: yearlyCron, Next: time.Now().Add(next).UnixMilli()}}})
	}
	if jobs, got := to.jobs(), to.drain("q"); len(jobs) != 1 || len(got) != 0 {
		t.Errorf("%d jobs, and the messages %q", len(jobs), got)
	}
}

// A salvaged store has the ledger of an import that created its subscription.
func TestSalvagedLedgerHidesNothing(t *testing.T) {
	sub := &content.Backlog{Client: "app", Name: "s", Topic: "t"}
	old := start(t, master.Config{})
	old.importTwice(&content.Store{Backlogs: []*content.Backlog{sub}})
	messages, ledger := listStore{text(topic("t"), "job")}, &content.Backlog{Queue: Ledger}
	for _, d := range old.consumeAll(old.client(""), &wire.ConsumerInfo{Destination: ledgerQueue}) {
		ledger.Messages = append(ledger.Messages, content.Ref{Position: int64(len(messages))})
		messages = append(messages, d.Message)
	}
	salvaged := func(jobs []content.Job, all ...*content.Backlog) *content.Store {
		return &content.Store{Format: "Quorate", Reader: messages, Backlogs: all, Jobs: jobs}
	}
	wantSubscription := func(to *testBroker) {
		t.Helper()
		if plan, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || len(plan.Subscriptions) != 1 {
			t.Errorf("the subscription is missing: %+v, %v", plan, err)
		}
	}

	to := start(t, master.Config{})
	app := to.client("app")
	if results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{salvaged(nil, ledger, sub)}}); err != nil || results[0].Complete() {
		t.Fatalf("while the application is connected: %+v, %v", results, err)
	}
	app.disconnect()
	to.importTwice(salvaged(nil, ledger, sub))
	wantSubscription(to)

	to = start(t, master.Config{})
	to.importTwice(salvaged(nil, ledger))
	to.importTwice(salvaged([]content.Job{{ID: "j", Next: time.Now().Add(time.Hour).UnixMilli()}}, ledger, sub))
	wantSubscription(to)
}

// Its client may have ended the subscription, which would then grow.
func TestSalvageCreatesNoOptionalTarget(t *testing.T) {
	for _, advisories := range []bool{true, false} {
		to := start(t, master.Config{NoAdvisories: !advisories})
		old := &content.Store{Format: "Quorate", After: 1, Backlogs: []*content.Backlog{
			{Client: "c", Name: "AT_LEAST_ONCE:t", Topic: "t", IfPresent: true},
			{Queue: "Consumer.c:AT_LEAST_ONCE.VirtualTopic.t", IfPresent: true},
		}}
		if results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{old}}); err != nil || len(results) == 0 {
			t.Fatalf("with advisories %t: %+v, %v", advisories, results, err)
		}
		for _, q := range to.node.Store.Queues() {
			if strings.Contains(q.Name, "AT_LEAST_ONCE") {
				t.Errorf("with advisories %t: the salvage has created %s", advisories, q.Name)
			}
		}
	}
}

// Another former node may have delivered the job.
func TestOverdueSalvagedJobIsFlagged(t *testing.T) {
	to := start(t, master.Config{})
	to.importTwice(&content.Store{Format: "Quorate", Reader: listStore{text(queue("q"), "m")}, Jobs: []content.Job{{ID: "j", Next: 1}}})
	for ctx := testContext(t); len(to.jobs()) > 0 && ctx.Err() == nil; {
		runtime.Gosched()
	}
	if got := to.consumeAll(to.client(""), &wire.ConsumerInfo{Destination: queue("q")}); len(got) != 1 || got[0].RedeliveryCounter == 0 {
		t.Errorf("got %+v, want one flagged message", got)
	}
}

// ActiveMQ stores a message to two topics twice for a subscription that matches both.
func TestImportFlagsASubscriptionsSecondCopy(t *testing.T) {
	sub := content.Target{Client: "app", Name: "s", Topic: "t.>"}
	first := text(topic("t.a"), "m")
	first.MessageID = &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: 1}
	second := *first
	second.Destination = topic("t.b")
	branch := &content.Branch{ID: wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"},
		Sends: []content.Operation{{Target: sub}, {Target: sub, Message: content.Ref{Position: 1}}}}
	for name, old := range map[string]*content.Store{
		"backlog": {Backlogs: []*content.Backlog{{Target: sub, Messages: []content.Ref{{}, {Position: 1}}}}},
		"branch":  {Backlogs: []*content.Backlog{{Target: sub}}, Branches: []*content.Branch{branch}},
	} {
		old.Reader = listStore{first, &second}
		to := start(t, master.Config{})
		to.importTwice(old)
		app := to.client("app")
		if old.Branches != nil {
			if err := app.step(testContext(t), &branch.ID, wire.CommitTwoPhase); err != nil {
				t.Fatal(err)
			}
		}
		got := to.consumeAll(app, &wire.ConsumerInfo{Destination: topic("t.>"), SubscriptionName: "s"})
		if len(got) != 2 || got[0].RedeliveryCounter != 0 || got[1].RedeliveryCounter == 0 {
			t.Errorf("%s: got %d copies, want two, of which only the second is flagged", name, len(got))
		}
	}
}

// ActiveMQ's files can keep copies of the messages that a migration has moved.
func TestImportFlagsTheBacklogOfAnExistingSubscription(t *testing.T) {
	for _, exists := range []bool{false, true} {
		m := text(topic("t"), "m")
		m.MessageID = &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:old"}, ProducerSequenceID: 1}
		old, to := subscriptionStore(m), start(t, master.Config{})
		client, subscription := to.client("c"), &wire.ConsumerInfo{Destination: topic(old.Backlogs[0].Topic), SubscriptionName: "s"}
		if exists {
			to.consumeAll(client, subscription)
		}
		client.Close()
		to.importTwice(old)
		if got := to.consumeAll(to.client("c"), subscription); len(got) != 1 || got[0].RedeliveryCounter > 0 != exists {
			t.Errorf("the subscription exists: %t; got %+v", exists, got)
		}
	}
}
