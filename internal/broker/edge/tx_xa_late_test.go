package edge_test

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// As in ActiveMQ, a durable subscription receives the messages of a branch that was prepared before it existed. It gets
// each message once, whichever entry of the commit is the master's last.
func TestSubscriptionIsNewerThanThePrepare(t *testing.T) {
	for _, size := range []int{0, store.PartSize + 1} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			solo.InterruptEverywhere(t, master.Config{}, func(t *testing.T, n *solo.Interruption) { checkNewerSubscriptions(t, n, size) })
		})
	}
}

func checkNewerSubscriptions(t *testing.T, n *solo.Interruption, size int) {
	connect := func(id string) *client {
		c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: id})
		check(t, err)
		return c
	}
	subscriptions := []struct {
		topic, selector string
		want            []string
	}{
		{"t.a", "", []string{"1", "3"}}, // the only older one
		{"t.a", "", []string{"1", "3"}},
		{"t.*", "", []string{"1", "2", "3"}},
		{"t.a,t.b", "wanted IS NULL", []string{"1", "2"}},
	}
	subscribe := func(i int) (*client, broker.Subscription) {
		c, s := connect(fmt.Sprint(i)), subscriptions[i]
		return c, c.subscribe(broker.Spec{Destination: topic(s.topic), DurableName: "d", Selector: s.selector})
	}
	sender := connect("")
	for i := range subscriptions {
		c, s := subscribe(i)
		check(t, finish(t, s.Close))
		if c.Conn.Close(); i == 0 {
			first := stored(topic("t.a"), "1")
			first.Body = make([]byte, size)
			sender.send(sender.branch(), first, stored(topic("t.b"), "2"), stored(topic("t.a,t.b"), "3").With("wanted", false))
			check(t, finish(t, sender.prepare))
		}
	}
	commit := func(c *client) error {
		return finish(t, func(done func(error)) { c.CommitBranch(branchID, false, done) })
	}
	n.Interrupt(func() { _ = commit(sender) })
	check(t, commit(connect("")))
	n.Crash()
	sender = connect("")
	sender.send(nil, stored(topic("t.a"), "end"))
	for i, s := range subscriptions {
		c, _ := subscribe(i)
		for _, id := range append(s.want, "end") {
			d := await(t, c.got)
			if d.Message.ID != id || id == "1" && len(d.Message.Body) != size {
				t.Fatalf("subscription %d received %s with %d bytes, want %s", i, d.Message.ID, len(d.Message.Body), id)
			}
			d.Written()
		}
	}
}
