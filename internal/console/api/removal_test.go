package api_test

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A request that takes messages away counts them, and names the entries of the bin that bring all of them back.
func TestRemovalsNameTheirEntries(t *testing.T) {
	queue, topic := message.Destination{Kind: message.Queue, Name: "q"}, message.Destination{Kind: message.Topic, Name: "t"}
	for name, c := range map[string]struct {
		to                 message.Destination
		method, path, body string
	}{
		"purge":               {queue, "POST", "/queues/q/purge", ""},
		"remove":              {queue, "POST", "/queues/q/remove", `{"all":true}`},
		"delete queue":        {queue, "DELETE", "/queues/q", ""},
		"delete subscription": {topic, "DELETE", "/subscriptions?client=c&name=s", ""},
	} {
		for _, keep := range []time.Duration{time.Hour, 0} {
			u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: keep}}), t}
			u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"t"}`)
			for _, persistent := range []bool{true, false, true} {
				if _, err := u.Broker.Post(t.Context(), &message.Message{Destination: c.to, Persistent: persistent}); err != nil {
					t.Fatal(err)
				}
			}
			var r api.Removal
			if code := u.call(c.method, c.path, c.body, &r); code != 200 || r.Done != 3 || r.Permanent != (keep == 0) {
				t.Errorf("%s, bin for %v: status %d, %+v", name, keep, code, r)
			}
			restored := 0
			for _, id := range r.Bin {
				var back api.Change
				u.call("POST", "/bin/"+id+"/restore", "", &back)
				restored += back.Done
			}
			if keep > 0 && restored != 3 || keep == 0 && len(r.Bin) > 0 {
				t.Errorf("%s, bin for %v: %d messages came back from the entries %v", name, keep, restored, r.Bin)
			}
		}
	}
}

// A program that forces a request only because the bin is full can keep the history.
func TestForceEndsTheHistoryUnlessItIsKept(t *testing.T) {
	u := &user{station.New(t, master.Config{}), t}
	u.Send(t, "q", "text")
	u.Consume(t, "q", 1)
	for _, c := range []struct {
		path string
		left int
	}{{"/preview/queues/q/purge?force=true", 1}, {"/queues/q/purge?force=true&keepHistory=true", 1}, {"/queues/q/purge?force=true", 0}} {
		var consumed api.Messages
		u.want(200, "POST", c.path, "")
		if code := u.call("GET", "/queues/q/consumed", "", &consumed); code != 200 || len(consumed.Items) != c.left {
			t.Errorf("after %s: status %d, %+v", c.path, code, consumed)
		}
	}
}
