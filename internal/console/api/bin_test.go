package api_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestBin checks that an operator can restore purged messages, and that only an administrator can
// restore or permanently delete a deleted queue.
func TestBin(t *testing.T) {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}}), t}
	u.Send(t, "orders", "1")
	u.Send(t, "bills", "2")
	u.want(200, "POST", "/queues/orders/purge", "")
	u.want(200, "DELETE", "/queues/bills", "")
	var l api.List[api.Discard]
	u.call("GET", "/bin", "", &l)
	slices.SortFunc(l.Items, func(a, b api.Discard) int { return strings.Compare(a.How, b.How) }) // both entries may have the same timestamp
	if l.Total != 2 || l.Items[0].How != "deleted" || l.Items[1].How != "purged" || l.Items[1].User != "ann" || l.Items[1].Messages != 1 {
		t.Fatalf("%+v", l)
	}
	bills, orders := l.Items[0].ID, l.Items[1].ID
	operator := u.Model.With(model.User{Name: "bob", Role: model.Operator})
	if _, err := operator.RestoreFromBin(t.Context(), bills); model.Status(err) != 403 {
		t.Errorf("restoring a deleted queue as operator: got %v, want status 403", err)
	}
	if err := operator.Forget(t.Context(), bills); model.Status(err) != 403 {
		t.Errorf("permanently deleting a queue as operator: got %v, want status 403", err)
	}
	if c, err := operator.RestoreFromBin(t.Context(), orders); c.Done != 1 || err != nil {
		t.Errorf("%+v, %v", c, err)
	}
	u.want(404, "POST", "/bin/"+orders+"/restore", "")
	u.want(404, "POST", "/bin/x/restore", "")
	u.want(200, "DELETE", "/bin/"+bills, "")
	u.want(404, "POST", "/bin/"+bills+"/restore", "")
	done := map[string]int{}
	for _, c := range u.Changes() {
		if c.Err == nil {
			done[c.Do]++
		}
	}
	if done["bring back"] != 1 || done["empty the bin"] != 1 || done["purge"] != 1 || done["delete"] != 1 {
		t.Errorf("audited operations: %v", done)
	}
}

// The non-persistent messages of a deleted subscription count as deleted like the others, even if the subscription exists again.
func TestOnlyAnAdminRestoresADeletedSubscription(t *testing.T) {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}}), t}
	subscribe := func() { u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"news"}`) }
	subscribe()
	if _, err := u.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Topic, Name: "news"}}); err != nil {
		t.Fatal(err)
	}
	u.want(200, "DELETE", "/subscriptions?client=c&name=s", "")
	var l api.List[api.Discard]
	if u.call("GET", "/bin", "", &l); l.Total != 1 {
		t.Fatalf("%+v", l)
	}
	operator := u.Model.With(model.User{Name: "bob", Role: model.Operator})
	if _, err := operator.RestoreFromBin(t.Context(), l.Items[0].ID); model.Status(err) != 403 {
		t.Fatalf("without the subscription: got %v, want status 403", err)
	}
	subscribe()
	if _, err := operator.RestoreFromBin(t.Context(), l.Items[0].ID); model.Status(err) != 403 {
		t.Errorf("with the subscription: got %v, want status 403", err)
	}
	u.want(200, "POST", "/bin/"+l.Items[0].ID+"/restore", "")
}
