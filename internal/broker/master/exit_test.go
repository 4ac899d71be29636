package master

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// TestOneExit fails if code outside exit.go adds a message-removing operation to a store batch.
func TestOneExit(t *testing.T) {
	removing := []string{"Remove", "Move", "Shift", "PurgeQueue", "DeleteQueue", "DeleteIdle", "Bin"}
	allowed := map[string]string{
		"bin_removal.go create Bin":                           "creates an empty bin entry",
		"bin_removal.go findForJobs Bin":                      "creates an empty bin entry",
		"handover_import.go importState DeleteQueue":          "deletes the record of a handover",
		"bin_removal.go findForJobs DeleteIdle":               "deletes the empty queue that names a bin entry",
		"bin_jobs.go restoreJobs Remove":                      "restores a job from the bin",
		"bin_restore.go RestoreFromBin DeleteIdle":            "deletes an empty bin entry",
		"bin_retained.go discardRetained Bin":                 "keeps the retained message of a deleted topic",
		"bin_retained.go restoreRetained Shift":               "restores a retained message from the bin",
		"bin_retained.go restoreRetained DeleteIdle":          "deletes an empty bin entry",
		"bin.go Forget DeleteQueue":                           "an operator deletes a bin entry",
		"admin_erase_stored.go removeBinned Remove":           "an operator erases messages in the bin",
		"bin_retained.go erase Remove":                        "an operator erases a retained message",
		"bin_expiry.go expiry DeleteQueue":                    "a bin entry exceeds binTime or binLimit",
		"bin_expiry.go expiry DeleteIdle":                     "deletes an empty bin entry",
		"topic_retained.go remove Remove":                     "removes a replaced retained message or session state",
		"join_backfill.go flush DeleteQueue":                  "deletes the empty marker of a backfill",
		"join_marker.go unmark DeleteQueue":                   "deletes the empty marker of a backfill",
		"join_marker.go dropUnfinished DeleteQueue":           "deletes the copies for a subscription that was never confirmed",
		"format_level.go deleteUnreliableRecords DeleteQueue": "deletes an outdated handover record or the empty marker of a backfill",
		"session_notes.go logForget Remove":                   "removes session state",
		"queue_state.go fill Remove":                          "removes a redelivery delay or a cached selector",
		"send_skipped.go log Remove":                          "removes a record that only carried duplicate keys",
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	inExit := 0
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		function := ""
		ast.Inspect(file, func(n ast.Node) bool {
			if decl, ok := n.(*ast.FuncDecl); ok {
				function = decl.Name.Name
			}
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !slices.Contains(removing, method.Sel.Name) || isNotABatch(method.X) {
				return true
			}
			if name == "exit.go" {
				inExit++
			} else if allowed[name+" "+function+" "+method.Sel.Name] == "" {
				t.Errorf("%s calls %s: remove messages with an exit, which has a reason", name, method.Sel.Name)
			}
			return true
		})
	}
	if inExit < len(removing) {
		t.Errorf("found %d removals in exit.go, want at least %d", inExit, len(removing))
	}
}

// isNotABatch reports whether a receiver is known not to be a store.Batch, although it has a method
// with the same name.
func isNotABatch(receiver ast.Expr) bool {
	switch x := receiver.(type) {
	case *ast.Ident:
		return x.Name == "heap" || x.Name == "plan"
	case *ast.SelectorExpr:
		owner, isName := x.X.(*ast.Ident)
		isBrokerOfScope := isName && owner.Name == "s" && x.Sel.Name == "b"
		return x.Sel.Name == "Spill" || isBrokerOfScope
	}
	return false
}

type counted map[ledger.Reason]uint64

func countsOf(b ledger.Balance) counted {
	all := counted(maps.Collect(b.Exits()))
	maps.Insert(all, b.NotEnqueued())
	return all
}

// wantBalance waits until a destination has exactly these counts.
func (r *rig) wantBalance(d message.Destination, enqueued, pending uint64, want counted) {
	r.t.Helper()
	var b ledger.Balance
	for range 200 {
		r.quiet()
		s, _ := r.b.Destination(d)
		if b = s.Balance; b.Enqueued == enqueued && b.Pending == pending && maps.Equal(countsOf(b), want) {
			return
		}
	}
	r.t.Fatalf("%s: enqueued %d, pending %d, %v; want %d, %d, %v", d, b.Enqueued, b.Pending, countsOf(b), enqueued, pending, want)
}

func (r *rig) wantTotals(want counted) {
	r.t.Helper()
	r.quiet()
	if got := countsOf(r.b.Totals()); !maps.Equal(got, want) {
		r.t.Fatalf("totals %v, want %v", got, want)
	}
}

func (r *rig) wantInBin(messages uint64) {
	r.t.Helper()
	sum := uint64(0)
	for _, d := range r.b.InBin() {
		sum += d.Messages
	}
	if sum != messages {
		r.t.Fatalf("the bin has %d messages, want %d", sum, messages)
	}
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) settleAs(d *broker.Delivery, how broker.Outcome) {
	r.t.Helper()
	r.must(wait(r.t, func(done func(error)) { d.Sub.Settle(d.ID, d.ID, how, nil, done) }))
}

func withPolicy(change func(*policy.Policy)) func(*Config) {
	return func(c *Config) {
		withBin(c)
		c.Policies.Default = &policy.Entry{Policy: policyWith(change)}
	}
}

var sharedDLQ = queueNamed("ActiveMQ.DLQ")

func TestExitsOfConsumers(t *testing.T) {
	r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.MaxRedeliveries, p.DeadLetter.ProcessNonPersistent = 0, policy.KeepNone })), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 5)
	a.send(volatileMessage(q, "6"), nil)
	a.send(volatileMessage(q, "7"), nil)
	a.subscribe(broker.Spec{Destination: q})
	got := a.expect("1", "2", "3", "4", "5", "6", "7")
	for i, how := range []broker.Outcome{{}, {Skipped: true}, {Result: broker.Failed}, {Result: broker.Poisoned}, {Result: broker.Received}, {}, {Result: broker.Poisoned}} {
		r.settleAs(got[i], how)
	}
	r.wantBalance(q, 7, 1, counted{ledger.Acknowledged: 2, ledger.Skipped: 1, ledger.RedeliveryLimit: 1, ledger.Rejected: 1, ledger.FailedDiscarded: 1})
	r.wantBalance(sharedDLQ, 2, 2, counted{})
	r.b.ResetStatistics(message.Destination{})
	r.wantBalance(sharedDLQ, 2, 2, counted{})
	r.failover()
	r.wantBalance(q, 1, 1, counted{})
	if s, _ := r.b.Destination(q); s.Balance.Recovered != 1 {
		t.Errorf("%d messages were recovered, want 1", s.Balance.Recovered)
	}
}

func TestExitsOfPolicies(t *testing.T) {
	for name, c := range map[string]struct {
		kind          policy.DeadLetterKind
		expired, full ledger.Reason
	}{
		"shared":     {policy.DeadLetterShared, ledger.Expired, ledger.QueueFull},
		"discarding": {policy.DeadLetterDiscard, ledger.ExpiredDiscarded, ledger.QueueFullDiscarded},
	} {
		t.Run(name, func(t *testing.T) {
			r, q := newRig(t, withPolicy(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.QueueMessages, p.Overflow = c.kind, 2, policy.OverflowDropOldest
			})), queueNamed("q")
			a := r.connect("")
			a.sends(q, 1, 2)
			old := persistent(q, "3")
			old.Expiration = 1
			a.send(old, nil)
			r.wantBalance(q, 3, 2, counted{c.full: 1})
			a.subscribe(broker.Spec{Destination: q})
			r.wantBalance(q, 3, 1, counted{c.full: 1, c.expired: 1})
		})
	}
}

func TestExitsOfOperators(t *testing.T) {
	r, q := newRig(t, withBin), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 5)
	a.send(volatileMessage(q, "6"), nil)
	_, err := r.b.Move(t.Context(), "q", Selection{Most: 2}, queueNamed("other"))
	r.must(err)
	_, err = r.b.Remove(t.Context(), "q", Selection{ID: "ID:3"})
	r.must(err)
	a.send(volatileMessage(q, "7"), nil)
	a.subscribe(broker.Spec{Destination: q, Prefetch: 1})
	d := a.expect("4")[0]
	r.must(r.b.Purge(t.Context(), "q"))
	ack(t, d, false) // the purge has counted this message
	r.wantBalance(q, 7, 0, counted{ledger.Moved: 2, ledger.Removed: 1, ledger.Purged: 4})
	r.must(r.b.Delete(t.Context(), "other"))
	r.wantTotals(counted{ledger.Moved: 2, ledger.Removed: 1, ledger.Purged: 4, ledger.Deleted: 2})
	r.wantInBin(6)
}

// A stored message cannot move to a queue that is only in memory.
func TestMoveToTemporaryQueueKeepsTheMessage(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("")
	temp, err := a.c.TempDestination(message.TempQueue, "")
	r.must(err)
	a.sends(q, 1, 1)
	if c, err := r.b.Move(t.Context(), "q", Selection{}, temp); err != nil || c != (Change{Left: 1}) {
		t.Fatalf("moved %+v, %v; want one message left", c, err)
	}
	a.subscribe(broker.Spec{Destination: q})
	a.expect("1")
}

func TestQueueThatAClientDeletesGoesToTheBin(t *testing.T) {
	r := newRig(t, withBin)
	a := r.connect("")
	r.must(r.b.Create(t.Context(), queueNamed("empty")))
	r.must(wait(t, func(done func(error)) { a.c.Delete(queueNamed("empty"), done) }))
	if entries := r.st.InBin(); len(entries) > 0 {
		t.Errorf("deleting an empty queue left %+v in the bin", entries)
	}
	a.sends(queueNamed("q"), 1, 2)
	r.must(wait(t, func(done func(error)) { a.c.Delete(queueNamed("q"), done) }))
	r.wantTotals(counted{ledger.Deleted: 2})
	r.restoreAll(Change{Done: 2})
	r.wantBodies("q", "1", "2")
}

func TestExitsOfSubscriptions(t *testing.T) {
	r, topic := newRig(t, withPolicy(func(p *policy.Policy) { p.PendingLimit = 1 })), topicNamed("t")
	a := r.connect("a")
	a.sends(topic, 0, 0)
	for _, name := range []string{"replaced", "unsubscribed"} {
		r.must(wait(t, a.subscribe(broker.Spec{Destination: topic, DurableName: name}).Close))
	}
	live := a.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
	a.sends(topic, 1, 3)
	r.wantBalance(topic, 9, 8, counted{ledger.NoSubscription: 1, ledger.SlowSubscriber: 1})
	r.must(wait(t, live.Close))
	r.must(wait(t, func(done func(error)) { a.c.RemoveDurable("a", "unsubscribed", done) }))
	a.subscribe(broker.Spec{Destination: topic, DurableName: "replaced", Selector: "color = 'red'"})
	r.wantBalance(topic, 9, 0, counted{ledger.NoSubscription: 1, ledger.SlowSubscriber: 1, ledger.SubscriberClosed: 2, ledger.Unsubscribed: 3, ledger.SubscriptionReplaced: 3})
	r.wantInBin(3)
}

func TestNotEnqueued(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("filter"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("red"), Selector: "color = 'red'"}}}}
	})
	a, q, topic := r.connect(""), queueNamed("q"), topicNamed("t")
	for range 2 {
		r.must(wait(t, func(done func(error)) {
			r.must(a.c.Send(broker.Producer{ID: "once"}, persistent(q, "1"), nil, done))
		}))
	}
	r.wantBalance(q, 1, 1, counted{ledger.Duplicate: 1})
	for range 8 { // on several shards
		a.subscribe(broker.Spec{Destination: topic, Selector: "color = 'blue'"})
	}
	a.subscribe(broker.Spec{Destination: topic, Selector: "color = 'red'"})
	a.send(persistent(topic, "red").With("color", "red"), nil)
	a.send(persistent(topic, "green").With("color", "green"), nil)
	r.wantBalance(topic, 1, 1, counted{ledger.NoSubscription: 1})
	a.send(persistent(queueNamed("filter"), "green"), nil)
	r.wantTotals(counted{ledger.Duplicate: 1, ledger.NoSubscription: 1, ledger.NoRoute: 1})
}

// A dead letter that a consumer rejects stays in its queue, and does not block the other messages.
func TestRejectedDeadLetterStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withBin)
		a := r.connect("")
		a.sends(sharedDLQ, 1, 2)
		s := a.subscribe(broker.Spec{Destination: sharedDLQ, Prefetch: 1, Exclusive: true})
		r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		ack(t, a.expect("2")[0], false)
		a.nothing(r)
		r.wantBalance(sharedDLQ, 2, 1, counted{ledger.Acknowledged: 1})

		time.Sleep(holdTime)
		d := a.expect("1")[0]
		if !d.Redelivered {
			t.Error("the message lacks the redelivered flag")
		}
		r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
		r.must(wait(t, s.Close))
		began := time.Now()
		a.subscribe(broker.Spec{Destination: sharedDLQ})
		r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the next consumer waited %v", waited)
		}
		r.quiet()
		r.must(r.b.Purge(t.Context(), sharedDLQ.Name))
		time.Sleep(2 * holdTime)
		a.nothing(r)
		r.restoreAll(Change{Done: 1})
	})
}

func TestDeadLetterTopicWithoutSubscriberUsesTheBin(t *testing.T) {
	r, q := newRig(t, withPolicy(func(p *policy.Policy) {
		p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, true
	})), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: q})
	r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
	r.wantBalance(q, 1, 0, counted{ledger.DeadLetterTopic: 1})
	r.restoreAll(Change{Done: 1})
	a.expect("1")
}

// logLines collects the lines of a logger.
type logLines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logLines) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

func TestExitLogIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines logLines
		r, q := newRig(t, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&lines, nil)) }), queueNamed("q")
		a := r.connect("")
		a.sends(q, 1, 4)
		a.subscribe(broker.Spec{Destination: q})
		got := a.expect("1", "2", "3", "4")
		ack(t, got[0], false)
		for _, d := range got[1:] {
			r.settleAs(d, broker.Outcome{Result: broker.Poisoned})
		}
		r.wantBalance(q, 4, 0, counted{ledger.Acknowledged: 1, ledger.Rejected: 3})
		if lines.count("destination=queue://q reason=rejected messages=1 id=ID:2") != 1 || lines.count("reason=") != 1 {
			t.Fatalf("the log has:\n%s", &lines.text)
		}
		time.Sleep(3 * ledger.LogPeriod)
		if lines.count("reason=rejected messages=2") != 1 || lines.count("reason=") != 2 {
			t.Fatalf("the log has:\n%s", &lines.text)
		}
	})
}

// A removal that bypasses exit.go is not counted, so the audit reports a difference in the queue's
// message balance and logs it.
func TestAuditFindsAnUncountedRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines logLines
		r, q := newRig(t, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&lines, nil)) }), queueNamed("q")
		r.connect("").sends(q, 1, 3)
		box, err := r.b.current().registry.lookupQueue("test", "q")
		r.must(err)
		_, err = r.b.current().proposeAndWait(t.Context(), "test", (&exit{box: box, reason: ledger.Purged}).batch(), nil)
		r.must(err)
		time.Sleep(5 * auditPeriod)
		if lines.count("balance is wrong") != 1 || lines.count("unaccounted=3") != 1 {
			t.Fatalf("the log has:\n%s", &lines.text)
		}
		box.ledger.Add(ledger.Purged, 3) // the rig checks the balance at the end
	})
}

func TestUnroutableScheduledMessageIsDeadLettered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "few.>", Policy: policyWith(func(p *policy.Policy) { p.MaxDestinations, p.DeadLetter.ProcessNonPersistent = 1, policy.KeepNone })}}
		})
		a := r.connect("")
		a.send(persistent(queueNamed("few.late"), "1").With(propDelay, int64(1000)), nil)
		a.send(volatileMessage(queueNamed("few.late"), "2").With(propDelay, int64(1000)), nil)
		if err := wait(t, func(done func(error)) { a.c.Delete(queueNamed("few.late"), done) }); err != nil {
			t.Fatal(err)
		}
		a.sends(queueNamed("few.first"), 1, 1)
		w := r.watch("MessageDLQd.>")
		time.Sleep(2 * time.Second)
		w.expectAdvisories("MessageDLQd.Queue.few.late orignalMessageId=ID:1")
		w.nothing(r) // the non-persistent message is discarded
		r.wantTotals(counted{ledger.Unroutable: 2})
		r.wantBalance(sharedDLQ, 1, 1, counted{})
		if m := r.take(sharedDLQ); string(m.Body) != "1" || m.Original != queueNamed("few.late") || !isDeadLetter(m) {
			t.Errorf("the dead letter is %+v", m)
		}
	})
}

func TestFirstPartOfAListDiscardsNoScheduledMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "metrics.>", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard })}}
		})
		for _, list := range []message.Destination{{Kind: message.TempQueue, Name: "gone,queue://orders"}, queueNamed("metrics.cpu,orders")} {
			if letter := r.b.current().deadLetters.unroutableLetter(persistent(list, "1"), broker.ErrUnknown); letter == nil || !retryable(letter) {
				t.Errorf("the dead letter for %s is %+v", list, letter)
			}
		}
	})
}
