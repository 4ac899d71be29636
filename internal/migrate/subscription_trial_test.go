package migrate

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// startWithUser starts a broker that sets JMSXUserID. All its test clients log in as user.
func startWithUser(t *testing.T, name, user string) *testBroker {
	n := solo.Start(t, master.Config{Name: name})
	return &testBroker{t, Broker{User: user, URL: "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, conn, keepsSenders{n.Broker}, openwire.Options{BrokerName: name, UserIDs: true}) // the client reports any error
	})}, n}
}

// keepsSenders lets the messages of a migration name its user, as in ActiveMQ. The master keeps a
// message's sender only on its own connections.
type keepsSenders struct{ broker.Broker }

func (b keepsSenders) Connect(info broker.ConnInfo, out broker.Outlet) (broker.FullConn, error) {
	info.Protocol = "broker"
	return b.Broker.Connect(info, out)
}

// The move replaces JMSXUserID, so a selector can have another result at the new broker.
func TestSelectorWithAnotherResultAtNewBroker(t *testing.T) {
	for _, c := range []struct {
		selector, user   string
		allowCopies      bool
		bystander        bool // the new broker has another subscription
		refusal          string
		pending, arrived []string // the messages of the subscription at the old and the new broker
	}{
		{selector: "JMSXUserID = 'alice'", user: "alice", arrived: []string{"1", "2"}},
		{selector: "JMSXUserID = 'alice'", user: "bob", refusal: "would reject", pending: []string{"1", "2"}},
		{selector: "JMSXUserID = 'alice'", user: "bob", allowCopies: true, refusal: "would reject", pending: []string{"1", "2"}},
		{selector: "JMSXUserID = 'alice'", user: "bob", allowCopies: true, bystander: true, refusal: "would reject", pending: []string{"1", "2"}},
		{selector: "JMSXUserID = 'bob' OR JMSType = 'first'", user: "bob", refusal: "would accept", arrived: []string{"1"}},
		{selector: "JMSXUserID = 'bob' OR JMSType = 'first'", user: "bob", allowCopies: true, arrived: []string{"1", "2"}},
		{selector: "JMSDestination = 'topic://t' AND JMSMessageID LIKE 'ID:application%'", user: "bob", arrived: []string{"1", "2"}},
	} {
		t.Run(fmt.Sprint(c.selector, " ", c.user, " ", c.allowCopies), func(t *testing.T) {
			from, to := startWithUser(t, "old", "alice"), startWithUser(t, "new", c.user)
			consume := func(b *testBroker) []string {
				conn := b.client("c")
				defer conn.disconnect()
				return b.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "selective", Selector: c.selector})
			}
			if c.bystander {
				to.pending("other", "s", "t")
			}
			consume(from)
			from.pending("c", "all", "t")
			first := text(topic("t"), "1")
			first.JMSType = "first"
			from.send(first, text(topic("t"), "2"))
			p := move(t, Options{From: from.Broker, To: to.Broker, asActiveMQ: true, AllowCopies: c.allowCopies})
			if (len(p.Left) > 0) != (c.refusal != "") || c.refusal != "" && !strings.Contains(p.Left[0].Why, c.refusal) {
				t.Errorf("Plan.Left = %v, want the refusal %q", p.Left, c.refusal)
			}
			if pending, arrived := consume(from), consume(to); !slices.Equal(pending, c.pending) || !slices.Equal(arrived, c.arrived) {
				t.Errorf("the old broker has %q and the new broker %q, want %q and %q", pending, arrived, c.pending, c.arrived)
			}
			if got := slices.Concat(to.pending("c", "all", "t"), from.pending("c", "all", "t")); !slices.Equal(got, []string{"1", "2"}) {
				t.Errorf("the subscription without a selector has %q", got)
			}
		})
	}
}

// ActiveMQ's producer flow control blocks a large transaction to a temporary topic. Here, the new
// broker refuses one instead.
func TestTrialUsesSmallTransactions(t *testing.T) {
	cfg := master.Config{Name: "new"}
	cfg.Limits.MessageSize, cfg.Limits.Transaction = 256<<10, 1<<20
	to := start(t, cfg)
	app, w := to.client(""), &writer{conn: to.client("")}
	var all []*wire.MessageDispatch
	var want []bool
	for i := range 200 {
		m := text(topic("t"), "", wire.Property{Name: "odd", Value: i%2 == 1}, wire.Property{Name: "padding", Value: strings.Repeat("x", 16<<10)})
		all, want = append(all, &wire.MessageDispatch{Message: app.assignID(m)}), append(want, i%2 == 1)
	}
	accepted, err := w.trial(testContext(t), []filter{newFilter(&Subscription{Selector: "odd"})}, all)
	if err != nil || !slices.Equal(accepted["odd"], want) {
		t.Errorf("trial = %v, %v, want every second message", accepted, err)
	}
}

// A selector that reaches a limit has no result here, so only the trial can tell whether there would be a copy.
func TestTrialDecidesForSelectorAtItsLimit(t *testing.T) {
	from, to, o := startBrokers(t)
	o.asActiveMQ = true
	consume := func(b *testBroker) []string {
		conn := b.client("c")
		defer conn.disconnect()
		return b.texts(conn, &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "selective", Selector: "REGEX('^a.*', p)"})
	}
	consume(from)
	from.pending("c", "all", "t")
	from.send(text(topic("t"), "1", wire.Property{Name: "p", Value: "a"}), text(topic("t"), "2", wire.Property{Name: "p", Value: strings.Repeat("b", 17_000)}))
	if left, got := move(t, o).Left, consume(to); len(left) > 0 || !slices.Equal(got, []string{"1"}) {
		t.Errorf("the subscription has %q; left: %v", got, left)
	}
	to.expectPending("c", "all", "t", "1", "2")
}
