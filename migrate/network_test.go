package migrate

import (
	"testing"

	"github.com/quorate/quorate/broker"
)

func TestRollbackOfABridgeSubscription(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		target, client, name string
		created              string
		left                 int // the subscription and the job
	}{
		{"old", "NC_hub_inbound_old", "NC-DS_old_t", "NC-DS_old_t", 0},
		{"old", "NC_hub_inbound_old", "NC-DS_old_@c4d3657542ff9331_@h2_t", "NC-DS_old_t", 0},
		{"old", "NC_eu_hub_inbound", "NC-DS_eu_hub_@c4d36575_t", "NC-DS_eu_hub_t", 0},
		{"old", "NC_old_inbound_old", "NC-DS_old_t", "NC-DS_old_t", 0},
		{"old", "NC_hub_inbound_former", "NC-DS_former_t", "", 2},
		{"new", "NC_hub_inbound_old", "NC-DS_old_t", "", 2},
		{"new", "NC_new_inbound_old", "NC-DS_old_t", "", 0},
	} {
		from, to := start(t, broker.Config{Name: "old"}), start(t, broker.Config{Name: c.target})
		from.pending("c", "s", "t")
		from.send(text(topic("t"), "forwarded"), scheduledOrder(topic("t")))
		from.pending(c.client, c.name, "t")
		if left := move(t, Options{From: from.Broker, To: to.asActiveMQ(c.target)}).Left; len(left) != c.left {
			t.Errorf("%+v: left %v", c, left)
		}
		if to.send(text(topic("t"), "later")); c.created != "" {
			to.expectPending(c.client, c.created, "t", "later")
		} else {
			to.expectPending(c.client, c.name, "t")
		}
	}
}

func TestIncomingBridgeKeepsARollbackIncomplete(t *testing.T) {
	t.Parallel()
	for client, want := range map[string]int{"NC_hub_outbound": 1, "NC_hub_inbound_duplex_old": 1, "NC_hub_inbound_old": 0} {
		from, to, o := startBrokers(t)
		o.To = to.asActiveMQ("old")
		from.client(client)
		if left := move(t, o).Left; len(left) != want {
			t.Errorf("%s: left %v", client, left)
		}
		o.Takes = func(d string) bool { return d == "queue://q" }
		if left := move(t, o).Left; len(left) > 0 {
			t.Errorf("%s: a partial move has left %v", client, left)
		}
	}
}
