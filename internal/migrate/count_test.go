package migrate

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/access"
)

func TestActiveMQHoldsFewBytes(t *testing.T) {
	const size = 300_000
	from, ctx := start(t, master.Config{}), testContext(t)
	from.pending("a", "s", "large")
	for range 20 {
		from.send(text(topic("large"), strings.Repeat("x", size)))
	}
	from.Broker = from.asActiveMQ("old")
	r, err := (&Subscription{Name: "s", Topic: "large"}).open(ctx, from.client("a"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.nextBatch(ctx); err != nil || r.info.PrefetchSize*size > heldBytes {
		t.Errorf("prefetch %d, error %v", r.info.PrefetchSize, err)
	}
}

func TestSurveyReportsFullMemory(t *testing.T) {
	from := start(t, master.Config{}).screenMessages(func(m *wire.Message) string {
		if m.Destination.Kind == wire.TypeTempQueue {
			return "javax.jms.ResourceAllocationException"
		}
		return ""
	})
	if p, err := Survey(testContext(t), Options{From: from}); err != nil || len(p.Left) != 1 {
		t.Errorf("plan %+v, error %v", p, err)
	}
}

func TestUnreadableQueueDoesNotStopTheOthers(t *testing.T) {
	users, all := access.NewUsers(), []string{"all"}
	users.Add("app", "pw", "all")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Topic, Pattern: ">", Read: all, Write: all, Admin: all},
		{Kind: access.Queue, Pattern: ">", Write: all, Admin: all},
		{Kind: access.Queue, Pattern: "open", Read: all},
		{Kind: access.Queue, Pattern: Records + ".>", Write: all},
	}}}
	from, to := start(t, master.Config{Name: "old", Access: func() *access.Guard { return guard }}), start(t, master.Config{Name: "new"})
	from.User, from.Password = "app", "pw"
	from.send(text(queue("closed"), "1"), text(queue("open"), "2"))
	o := Options{From: from.Broker, To: to.Broker}
	for _, command := range []func(context.Context, Options) (*Plan, error){Survey, Run} {
		p, err := command(testContext(t), o)
		if err != nil {
			t.Fatal(err)
		}
		if len(p.Left) != 1 || p.Left[0].Place != "queue://closed" || !strings.Contains(p.Left[0].Why, "not authorized") {
			t.Errorf("Plan.Left = %v, want only the unreadable queue", p.Left)
		}
	}
	if got := to.drain("open"); !slices.Equal(got, []string{"2"}) {
		t.Errorf("the readable queue has %q at the new broker", got)
	}
}
