package api_test

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

// wantTrace compares a trace with one line for each event and each stored copy.
func (u *user) wantTrace(id string, want ...string) api.Trace {
	u.t.Helper()
	var t api.Trace
	if code := u.call("GET", "/trace?id="+url.QueryEscape(id), "", &t); code != 200 {
		u.t.Fatalf("trace of %q: status %d", id, code)
	}
	var got []string
	for _, e := range t.Events {
		got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.Kind, e.Destination, e.Subscription, e.Reason)), " "))
	}
	for _, c := range t.Copies {
		got = append(got, strings.Join(strings.Fields(fmt.Sprintln("copy", c.Destination, c.Subscription, c.State)), " "))
	}
	if !slices.Equal(got, want) {
		u.t.Fatalf("trace of %q:\n%s\nwant:\n%s", id, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return t
}

func TestTrace(t *testing.T) {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}}), t}
	const id = "ID:a/../b?c=d&e #f%+\n"
	if _, err := u.Broker.Post(t.Context(), &message.Message{ID: id, Destination: message.Destination{Kind: message.Queue, Name: "a"}, Persistent: true}); err != nil {
		t.Fatal(err)
	}
	u.want(200, "POST", "/queues/a/move", `{"all":true,"to":"queue://b"}`)
	u.want(200, "POST", "/queues/b/purge", "")
	got := u.wantTrace(id, "enqueued queue://a", "left queue://a moved", "enqueued queue://b", "left queue://b purged", "copy queue://b bin")
	if e := got.Events[3]; e.Client == nil || e.Client.User != "ann" || e.Description != ledger.Purged.Description() {
		t.Errorf("the purge is %+v", e)
	}
	if e := got.Events[1]; e.Client == nil || e.Client.User != "ann" {
		t.Errorf("the move is %+v", e)
	}
	if got.Since == nil || !got.SearchComplete || got.Notes == nil {
		t.Errorf("got %+v", got)
	}

	u.Failover()
	u.want(200, "POST", "/bin/"+u.wantTrace(id, "enqueued queue://a", "left queue://a moved", "enqueued queue://b", "left queue://b purged", "copy queue://b bin").Copies[0].Bin+"/restore", "")

	var sent api.Sent
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"t"}`)
	u.call("POST", "/topics/t/messages", `{}`, &sent)
	if c := u.wantTrace(sent.ID, "published topic://t", "enqueued topic://t s", "copy topic://t s pending").Copies[0]; c.SubscriptionClient != "c" {
		t.Errorf("the copy is %+v", c)
	}
	u.call("POST", "/queues/a/messages", `{"properties":{"AMQ_SCHEDULED_DELAY":3600000}}`, &sent)
	if c := u.wantTrace(sent.ID, "scheduled queue://a", "copy queue://a scheduled").Copies[0]; c.Job == "" || c.Due == nil {
		t.Errorf("the copy is %+v", c)
	}
	if notes := u.wantTrace("ID:other").Notes; !strings.Contains(notes[0], "does not prove") {
		t.Errorf("the notes of an unknown id are %q", notes)
	}
	u.want(400, "GET", "/trace", "")
	u.Demote()
	u.want(503, "GET", "/trace?id=x", "")
}

// TestTraceNeedsTheRoleOfBrowsing checks the role for a trace, which reveals the names of
// destinations and clients.
func TestTraceNeedsTheRoleOfBrowsing(t *testing.T) {
	u := newUser(t)
	u.Send(t, "q", "x")
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"s","topic":"t"}`)
	for role, want := range map[model.Role]int{model.Nobody: 403, model.Monitor: 200} {
		for _, path := range []string{"/queues/q/messages", "/trace?id=x", "/subscription?client=c&name=s"} {
			w := httptest.NewRecorder()
			u.As(model.User{Name: "app", Role: role, Client: true, OfBroker: true}, api.Handler()).ServeHTTP(w, httptest.NewRequest("GET", "/api/v1"+path, nil))
			if w.Code != want {
				t.Errorf("%s as %s: status %d, want %d", path, role, w.Code, want)
			}
		}
	}
}
