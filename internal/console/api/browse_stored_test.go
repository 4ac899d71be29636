package api_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/station"
)

func userWithBin(t *testing.T) *user {
	return &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}}), t}
}

// bodies reads a list of messages in pages of two. path ends with ? or &.
func (u *user) bodies(path string) string {
	u.t.Helper()
	var all []string
	for after := ""; ; {
		var raw json.RawMessage
		var page struct {
			Next  string
			Items []struct{ Body struct{ Text string } }
		}
		code := u.call("GET", path+"limit=2&after="+url.QueryEscape(after), "", &raw)
		if err := json.Unmarshal(raw, &page); code != 200 || err != nil || strings.Contains(string(raw), "Quorate") {
			u.t.Fatalf("%s: %d %s: %v", path, code, raw, err)
		}
		for _, m := range page.Items {
			all = append(all, m.Body.Text)
		}
		if after = page.Next; after == "" {
			return strings.Join(all, "")
		}
	}
}

func (u *user) bin() []api.Discard {
	var l api.List[api.Discard]
	u.call("GET", "/bin", "", &l)
	return l.Items
}

// In each mix, a capital letter is a persistent message.
func TestOneEntryKeepsTheOrder(t *testing.T) {
	for how, request := range map[string][2]string{"purged": {"POST", "/queues/q/purge"}, "deleted": {"DELETE", "/queues/q"}} {
		for _, mix := range []string{"aBcdEFg", "AbC", "abc", "ABC"} {
			u := userWithBin(t)
			for _, body := range mix {
				u.want(200, "POST", "/queues/q/messages", fmt.Sprintf(`{"text":"%c","persistent":%t}`, body, body < 'a'))
			}
			var r api.Removal
			u.call(request[0], request[1], "", &r)
			u.Failover()
			bin := u.bin()
			if len(bin) != 1 || bin[0].How != how || int(bin[0].Messages) != len(mix) || fmt.Sprint(r.Bin) != "["+bin[0].ID+"]" {
				t.Fatalf("%s %s: the result is %+v, and the bin has %+v", how, mix, r, bin)
			}
			shown := u.bodies("/bin/" + bin[0].ID + "/messages?")
			u.want(200, "POST", "/bin/"+bin[0].ID+"/restore", "")
			if restored := u.bodies("/queues/q/messages?"); shown != mix || restored != mix || len(u.bin()) > 0 {
				t.Errorf("%s %s: the bin shows %s, restores %s, and keeps %+v", how, mix, shown, restored, u.bin())
			}
		}
	}
}

func TestDeletingAnEntryDeletesAllItsParts(t *testing.T) {
	u := userWithBin(t)
	u.want(200, "POST", "/queues/q/batch", `[{"persistent":false},{}]`)
	u.want(200, "POST", "/queues/q/purge", "")
	var r api.Removal
	if u.call("DELETE", "/bin/"+u.bin()[0].ID, "", &r); r.Done != 2 || len(u.bin()) > 0 {
		t.Errorf("%+v, and the bin keeps %+v", r, u.bin())
	}
}

func TestOnlyAScriptsRemovalsShareAnEntry(t *testing.T) {
	u := userWithBin(t)
	for range 25 {
		u.Send(t, "q", "x")
		u.want(200, "POST", "/queues/q/remove", `{"all":true}`)
	}
	if bin := u.bin(); len(bin) != 21 || bin[0].Messages != 5 {
		t.Errorf("%d entries, of which the newest is %+v", len(bin), bin[0])
	}
}

func TestScheduledMessagesAreNotDeliveredByMistake(t *testing.T) {
	u := userWithBin(t)
	for i, queue := range []string{"a", "b", "a", "a"} {
		u.want(200, "POST", "/queues/"+queue+"/messages", fmt.Sprintf(`{"text":"%d","properties":{"AMQ_SCHEDULED_DELAY":%d}}`, i, 3600000+i))
	}
	for query, want := range map[string]string{"": "0123", "destination=queue://a&": "023", "destination=topic://a&": "", "destination=b&": "1", "text=2&": "2"} {
		if got := u.bodies("/scheduled/messages?" + query); got != want {
			t.Errorf("%s finds %q, want %q", query, got, want)
		}
	}
	var first struct{ Items []struct{ Place string } }
	u.call("GET", "/scheduled/messages", "", &first)
	job := url.PathEscape(first.Items[0].Place)
	u.want(200, "GET", "/scheduled/messages/"+job, "")
	u.want(400, "PUT", "/scheduled/"+job, `{"at":"2020-01-01T00:00:00Z"}`)

	u.want(200, "DELETE", "/scheduled/"+job, "")
	if e := u.bin()[0]; e.Destination != "scheduled messages" || e.Role != "admin" || u.bodies("/bin/"+e.ID+"/messages?") != "0" {
		t.Errorf("%+v", e)
	}
}

func TestMistakenNames(t *testing.T) {
	u := newUser(t)
	u.Send(t, "orders", "1")
	u.want(400, "POST", "/queues/orders/move", `{"all":true,"to":"queue://orders.>"}`)
	u.want(400, "POST", "/queues/orders/copy", `{"all":true,"to":"topic://prices.*"}`)
	u.want(400, "POST", "/queues/orders/copy", `{"all":true,"to":"/queue/orders"}`)
	u.want(400, "POST", "/subscriptions", `{"client":"c","name":" ","topic":"t"}`)
	u.want(400, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"queue://orders"}`)
	for _, operation := range []string{"move", "copy"} {
		var p api.Preview
		if u.call("POST", "/preview/queues/orders/"+operation, `{"all":true,"to":"queue://ordres"}`, &p); p.Creates != "queue://ordres" {
			t.Errorf("%s: %+v", operation, p)
		}
	}
}
