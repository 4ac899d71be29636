package api_test

import (
	"encoding/json"
	"testing"
)

// TestBalances reads the balance of a queue, a topic and a durable subscription from each
// route that shows one.
func TestBalances(t *testing.T) {
	u := newUser(t)
	for range 3 {
		u.Send(t, "q", "x")
	}
	u.want(200, "POST", "/queues/q/move", `{"all":true,"most":1,"to":"queue://r"}`)
	u.want(200, "POST", "/queues/q/remove", `{"all":true,"most":1}`)
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"red","topic":"t","selector":"color = 'red'"}`)
	u.want(200, "POST", "/topics/t/messages", `{"properties":{"color":"red"}}`)
	u.want(200, "POST", "/topics/t/messages", `{"properties":{"color":"blue"}}`)
	const (
		queue        = `{"enqueued":3,"recovered":0,"pending":1,"exits":{"moved":1,"removed":1},"notEnqueued":{},"unaccounted":0}`
		topic        = `{"enqueued":1,"recovered":0,"pending":1,"exits":{},"notEnqueued":{"no_subscription":1},"unaccounted":0}`
		subscription = `{"enqueued":1,"recovered":0,"pending":1,"exits":{},"notEnqueued":{},"unaccounted":0}`
	)
	type item struct {
		Name, Subscription string
		Balance            json.RawMessage
	}
	for path, want := range map[string]string{"/queues/q": queue, "/topics/t": topic} {
		var got item
		if u.call("GET", path, "", &got); string(got.Balance) != want {
			t.Errorf("%s: got %s, want %s", path, got.Balance, want)
		}
	}
	for path, want := range map[string]string{"/queues?search=q": queue, "/topics?search=t*": topic, "/subscriptions": subscription} {
		var got struct{ Items []item }
		if u.call("GET", path, "", &got); len(got.Items) != 1 || string(got.Items[0].Balance) != want {
			t.Errorf("%s: got %s, want %s", path, got.Items, want)
		}
	}
	var overview struct{ Totals json.RawMessage }
	if u.call("GET", "/overview", "", &overview); string(overview.Totals) != `{"exits":{"moved":1,"removed":1},"notEnqueued":{"no_subscription":1}}` {
		t.Errorf("/overview: got %s", overview.Totals)
	}
	var all []item
	u.call("GET", "/destinations", "", &all)
	got := map[string]string{}
	for _, d := range all {
		got[d.Name+d.Subscription] = string(d.Balance)
	}
	if got["queue://q"] != queue || got["topic://t"] != topic || got["topic://tred"] != subscription {
		t.Errorf("/destinations: got %v", got)
	}
}
