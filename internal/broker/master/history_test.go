package master

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

func (r *rig) wantHistory(q history.Query, want ...string) {
	r.t.Helper()
	r.quiet()
	q.Bodies = true
	page, err := r.b.History(r.t.Context(), q)
	var got []string
	for _, m := range page.Messages {
		got = append(got, string(m.Message.Body)+" "+m.Sender.ClientID+" "+m.Consumer.ClientID)
	}
	if err != nil || !page.Done || page.Gap != nil || !slices.Equal(got, want) {
		r.t.Fatalf("got %q with the gap %v and the error %v, want %q", got, page.Gap, err, want)
	}
}

func TestHistoryHasWhatConsumersAcknowledged(t *testing.T) {
	r, q, topic := newRig(t, nil), queueNamed("q"), topicNamed("t")
	p, c := r.connect("p"), r.connect("c")
	p.sends(q, 1, 3)
	c.subscribe(broker.Spec{Destination: q})
	got := c.expect("1", "2", "3")
	ack(t, got[2], false)
	r.settleAs(got[1], broker.Outcome{Result: broker.Poisoned})
	ack(t, got[0], false)
	c.subscribe(broker.Spec{Destination: topic, DurableName: "s"})
	p.sends(topic, 4, 4)
	ack(t, c.expect("4")[0], false)
	r.quiet()
	r.failover()
	r.wantHistory(history.Query{Queue: "q"}, "3 p c", "1 p c")
	r.wantHistory(history.Query{Queue: "q", Selector: "JMSMessageID = 'ID:1'"}, "1 p c")
	r.wantHistory(history.Query{Client: "c", Subscription: "s"}, "4 p c")
	for _, invalid := range []history.Query{{Queue: "q", Selector: "a ="}, {Subscription: retainedStoreName}} {
		if _, err := r.b.History(t.Context(), invalid); broker.KindOf(err) != broker.KindInvalidArgument {
			t.Errorf("%+v: %v", invalid, err)
		}
	}
}

func TestExcludedMessagesStayExcluded(t *testing.T) {
	r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.NoHistory = true })), queueNamed("q")
	a := r.connect("a")
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: q})
	ack(t, a.expect("1")[0], false)
	if _, err := r.b.History(t.Context(), history.Query{Queue: "q"}); broker.KindOf(err) != broker.KindInvalidArgument {
		t.Errorf("got %v", err)
	}
	r.quiet()
	withPolicy(func(*policy.Policy) {})(&r.cfg)
	r.failover()
	if page, err := r.b.History(t.Context(), history.Query{Queue: "q"}); err != nil || page.Gap == nil || page.Gap.Messages != 1 {
		t.Errorf("got %+v, %v", page, err)
	}
	r.wantEvents("ID:1")
}

// The log has the numbers of the reasons, so new ones come last.
func TestLoggedReasonsKeepTheirNumbers(t *testing.T) {
	if ledger.Acknowledged != store.ReasonConsumed || ledger.Moved != 11 || ledger.SpillLost != 22 || ledger.OfflineSubscriber != 31 {
		t.Error("a reason has changed its number")
	}
}
