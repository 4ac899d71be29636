package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

func TestPreviewsChangeNothing(t *testing.T) {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}}), t}
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"t"}`)
	for _, to := range []string{"queues/q", "queues/old", "topics/t"} {
		u.want(200, "POST", "/"+to+"/messages", `{}`)
	}
	u.want(200, "POST", "/queues/q/messages", `{"properties":{"AMQ_SCHEDULED_DELAY":36000000}}`)
	u.want(200, "DELETE", "/queues/old", "")
	var bin api.List[api.Discard]
	u.call("GET", "/bin", "", &bin)
	entry := "/bin/" + bin.Items[0].ID
	for range 2 {
		for _, r := range [][3]string{
			{"POST", "/queues/q/purge"}, {"DELETE", "/queues/q"}, {"POST", "/queues/q/remove", `{"all":true}`},
			{"POST", "/queues/q/move", `{"all":true,"to":"queue://old"}`}, {"POST", "/queues/q/copy", `{"all":true,"to":"topic://t"}`},
			{"DELETE", "/subscriptions?client=c&name=s"}, {"DELETE", "/scheduled/ID:job-1"}, {"POST", entry + "/restore"}, {"DELETE", entry},
		} {
			want := api.Preview{Expected: api.Change{Done: 1}, Permanent: r[1] == entry}
			if r[1] == "/queues/q/move" {
				want.Creates = "queue://old"
			}
			var got api.Preview
			if code := u.call(r[0], "/preview"+r[1], r[2], &got); code != 200 || got != want {
				t.Errorf("%s: %d %+v", r, code, got)
			}
		}
	}
	u.want(404, "GET", "/queues/old", "")
}

func TestRefusedAndIncompleteRequestsFail(t *testing.T) {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour, Bytes: 1}}), t}
	u.Send(t, "q", "1")
	var failure struct{ Done api.Change }
	if code := u.call("POST", "/queues/q/move", `{"all":true,"to":"topic://nobody"}`, &failure); code != 409 || failure.Done != (api.Change{Left: 1}) {
		t.Errorf("%d %+v", code, failure)
	}
	u.want(507, "POST", "/preview/queues/q/purge", "")
	u.want(507, "POST", "/queues/q/purge", "")
	u.want(200, "POST", "/queues/q/purge?force=true", "")
}

// TestUnknownInputDestroysNothing sends requests whose filter the route does not have.
func TestUnknownInputDestroysNothing(t *testing.T) {
	u := newUser(t)
	u.Send(t, "orders", "1")
	for _, r := range [][3]string{
		{"POST", "/purge", `{"selector":"a=1"}`},
		{"POST", "/purge?selector=a%3D1"},
		{"POST", "/purge?dryRun=true"},
		{"POST", "/remove?selector=a%3D1", `{"all":true}`},
		{"DELETE", "/groups?name=a"},
		{"DELETE", "/groups?group=a&group=b"},
		{"DELETE", "/selectors", `{"selector":"a=1"}`},
		{"DELETE", "?if-empty=true"},
	} {
		if code := u.call(r[0], "/queues/orders"+r[1], r[2], nil); code != 400 {
			t.Errorf("%q: status %d", r, code)
		}
		if q, _ := u.Broker.Destination(message.Destination{Kind: message.Queue, Name: "orders"}); q.Pending != 1 {
			t.Errorf("%q removed the message", r)
			u.Send(t, "orders", "1")
		}
	}
	for _, empty := range []string{"", "{ }\n", "null"} {
		u.want(200, "POST", "/queues/orders/purge?on=master&force=true", empty)
	}
}

func TestForceIsAudited(t *testing.T) {
	u := newUser(t)
	for _, force := range []string{"true", "false"} {
		for _, r := range [][3]string{
			{"POST", "/queues/q/purge"}, {"DELETE", "/queues/q"}, {"POST", "/queues/q/remove", `{"all":true}`}, {"DELETE", "/subscriptions"},
			{"DELETE", "/scheduled/1"}, {"POST", "/cluster/transfer", "{}"}, {"POST", "/configuration/reload"}, {"POST", "/site/promote", `{"force":` + force + "}"},
		} {
			before := len(u.Changes())
			u.call(r[0], r[1]+"?force="+force, r[2], nil)
			if got := u.Changes()[before:]; len(got) != 1 || strings.HasSuffix(got[0].On, "(forced)") != (force == "true") {
				t.Errorf("%s with force=%s: %+v", r, force, got)
			}
		}
	}
}
