package api_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console/api"
)

func (u *user) texts(path string) string {
	var page api.Messages
	u.call("GET", path, "", &page)
	var all []string
	for _, m := range page.Items {
		all = append(all, m.Body.Text)
	}
	return strings.Join(all, " ")
}

func TestTheAPIAcceptsWhatItReturns(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/a/messages", `{"body":{"map":{"n":{"short":1}}},"group":"g","properties":{"rate":2.0,"timeToLive":"soon"}}`)
	var first, second json.RawMessage
	u.call("GET", "/queues/a/messages/0-1-0", "", &first)
	u.want(200, "POST", "/queues/a/messages", string(first))
	u.call("GET", "/queues/a/messages/0-2-0", "", &second)
	if want := strings.Replace(string(first), "0-1-0", "0-2-0", 1); string(second) != want || !strings.Contains(want, `"rate":{"double":2}`) {
		t.Errorf("got  %s\nwant %s", second, want)
	}
}

func TestACutMessageIsRefused(t *testing.T) {
	u := newUser(t)
	u.Send(t, "a", strings.Repeat("x", 2000))
	for query, want := range map[string]int{"limit=1": 400, "whole=true": 200} {
		var page struct{ Items []json.RawMessage }
		u.call("GET", "/queues/a/messages?"+query, "", &page)
		u.want(want, "POST", "/queues/b/messages", string(page.Items[0]))
	}
}

func TestBatchStopsAtTheFirstBadMessageAndCanBeRepeated(t *testing.T) {
	u := newUser(t)
	const path, batch = "/queues/q/batch?producer=p&first=1", `[{"text":"a"},{"text":"b"},{"text":"c","priority":%d},{"text":"d"}]`
	var failure struct{ Done api.SentBatch }
	if code := u.call("POST", path, fmt.Sprintf(batch, 10), &failure); code != 400 || failure.Done.Sent != 2 {
		t.Errorf("status %d after %d messages", code, failure.Done.Sent)
	}
	u.Failover()
	u.want(200, "POST", path, fmt.Sprintf(batch, 9))
	if got := u.texts("/queues/q/messages"); got != "a b c d" {
		t.Errorf("the queue has %s", got)
	}
	u.want(400, "POST", "/queues/q/batch?producer=p", `[]`)
	u.want(400, "POST", "/queues/q/batch", "["+strings.Repeat("{},", api.MaxBatch)+"{}]")
	u.want(404, "POST", "/topics/ActiveMQ.Scheduler.Management/batch", `[{"properties":{"AMQ_SCHEDULER_ACTION":"REMOVEALL"}}]`)
}

func TestUpToExcludesLaterMessages(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/q/batch", `[{"text":"a"},{"text":"b","persistent":false},{"text":"c"}]`)
	var page api.Messages
	u.call("GET", "/queues/q/messages?limit=1", "", &page)
	u.want(200, "POST", "/queues/q/batch", `[{"text":"d","persistent":false},{"text":"e"}]`)
	if got := u.texts("/queues/q/messages?after=" + page.Next + "&upTo=" + page.UpTo); got != "b c" {
		t.Errorf("got %s", got)
	}
}
