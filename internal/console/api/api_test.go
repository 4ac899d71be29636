package api_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A user sends requests to the API in a test.
type user struct {
	*station.Station
	t *testing.T
}

// call sends a request as an administrator, decodes the response into out, and returns the status
// code.
func (u *user) call(method, path, body string, out any) int {
	u.t.Helper()
	r := httptest.NewRequest(method, "/api/v1"+path, strings.NewReader(body))
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	w := httptest.NewRecorder()
	u.As(model.User{Name: "ann", Source: "10.0.0.1:1", Role: model.Admin}, api.Handler()).ServeHTTP(w, r)
	if out != nil {
		if err := json.Unmarshal(w.Body.Bytes(), out); err != nil {
			u.t.Fatalf("%s %s: %d %s: %v", method, path, w.Code, w.Body, err)
		}
	}
	return w.Code
}

func (u *user) want(code int, method, path, body string) {
	u.t.Helper()
	var p api.Problem
	if got := u.call(method, path, body, nil); got != code {
		u.call(method, path, body, &p)
		u.t.Errorf("%s %s %s: %d, want %d (%s)", method, path, body, got, code, p.Error)
	}
}

func newUser(t *testing.T) *user { return &user{station.New(t, master.Config{}), t} }

// TestDestinations creates, searches, sorts, pages and deletes destinations.
func TestDestinations(t *testing.T) {
	u := newUser(t)
	for i := range 5 {
		u.want(204, "POST", "/queues", fmt.Sprintf(`{"name":"orders/%d"}`, i))
	}
	u.want(204, "POST", "/queues", `{"name":" bills "}`) // a pasted name with surrounding spaces
	u.want(200, "GET", "/queues/bills", "")
	u.want(400, "DELETE", "/queues/bills/groups?group=", "")
	u.Send(t, "orders/3", "x")
	var l api.List[api.Destination]
	if u.call("GET", "/queues?search=ORDERS&sort=-messages&offset=0&limit=2", "", &l); l.Total != 5 || len(l.Items) != 2 || l.Items[0].Name != "orders/3" || l.Items[1].Name != "orders/0" {
		t.Errorf("got %+v", l)
	}
	var d api.Destination
	if code := u.call("GET", "/queues/"+url.PathEscape("orders/3"), "", &d); code != 200 || d.Messages != 1 || d.Oldest == nil {
		t.Errorf("%d %+v", code, d)
	}
	u.want(200, "DELETE", "/queues/"+url.PathEscape("orders/3"), "")
	u.want(404, "GET", "/queues/"+url.PathEscape("orders/3"), "")
	u.want(404, "DELETE", "/queues/nothing", "")
	u.want(400, "GET", "/queues?sort=colour", "")
	u.want(400, "GET", "/queues?limit=5000", "")
	u.want(400, "POST", "/queues", `{"nam":"x"}`)
	u.want(404, "GET", "/nothing", "")
}

// TestMessages sends, browses, moves and removes messages. It checks that an invalid selection does
// not select the whole queue.
func TestMessages(t *testing.T) {
	u := newUser(t)
	for i := range 5 {
		u.want(200, "POST", "/queues/a/messages", fmt.Sprintf(`{"text":"<b>%d</b>","type":"t%d","properties":{"n":%d}}`, i, i%2, i))
	}
	var page api.Messages
	u.call("GET", "/queues/a/messages?limit=2&selector="+url.QueryEscape("n > 0"), "", &page)
	if len(page.Items) != 2 || page.Items[0].Body.Text != "<b>1</b>" || page.Next == "" {
		t.Fatalf("got %+v", page)
	}
	var count api.Count
	if u.call("GET", "/queues/a/count?selector="+url.QueryEscape("JMSType = 't1'"), "", &count); count.Messages != 2 {
		t.Errorf("counted %+v", count)
	}
	u.want(400, "POST", "/queues/a/remove", `{}`)
	u.want(400, "POST", "/queues/a/remove", `{"all":true,"id":"x"}`)
	u.want(400, "POST", "/queues/a/remove", `{"selector":"n ="}`)
	u.want(400, "POST", "/queues/a/remove", `{"selector":" "}`)
	u.want(400, "POST", "/queues/a/messages", `{"properties":{"JMSDeliveryMode":"persistant"}}`)
	u.want(400, "POST", "/queues/a/move", `{"all":true}`)
	var c api.Change
	if u.call("POST", "/queues/a/move", `{"selector":"JMSType = 't1'","to":"queue://b"}`, &c); c.Done != 2 {
		t.Errorf("moved %+v", c)
	}
	if u.call("POST", "/queues/a/remove", fmt.Sprintf(`{"places":[%q]}`, page.Items[1].Place), &c); c.Done != 1 {
		t.Errorf("removed %+v", c)
	}
	var m api.Message
	if code := u.call("GET", "/queues/b/messages/0-1-0", "", &m); code != 200 || m.Original != "queue://a" || m.Properties.Get("n") != int32(1) {
		t.Errorf("%d %+v", code, m)
	}
	changes := u.Changes()
	if last := changes[len(changes)-1]; last.User != "ann" || last.Source != "10.0.0.1:1" || last.Do != "remove messages" || !strings.HasPrefix(last.On, "queue://a") {
		t.Errorf("the audit log has %+v", last)
	}
}

// TestNamesAsShown checks that "queue://orders", the form that users copy from the console, names
// the queue "orders". No consumer would find messages in a queue with the literal name.
func TestNamesAsShown(t *testing.T) {
	u := newUser(t)
	u.Send(t, "a", "x")
	for _, to := range []string{"queue://queue://b", "queue:// queue://b "} {
		var c api.Change
		if u.call("POST", "/queues/a/copy", fmt.Sprintf(`{"all":true,"to":%q}`, to), &c); c.Done != 1 {
			t.Errorf("copied %+v", c)
		}
	}
	u.want(204, "POST", "/queues", `{"name":"queue://c"}`)
	u.want(204, "POST", "/subscriptions", `{"client":"ann","name":"all","topic":"topic://news"}`)
	u.want(200, "GET", "/topics/news", "")
	var l api.List[api.Destination]
	if u.call("GET", "/queues", "", &l); l.Total != 3 || l.Items[1].Name != "b" || l.Items[1].Messages != 2 || l.Items[2].Name != "c" {
		t.Errorf("got %+v", l)
	}
	u.Send(t, "queue://b", "x") // a client created a queue with this literal name
	u.want(200, "POST", "/queues/a/copy", `{"all":true,"to":"queue://queue://b"}`)
	var d api.Destination
	if u.call("GET", "/queues/"+url.PathEscape("queue://b"), "", &d); d.Messages != 2 {
		t.Errorf("got %+v", d)
	}
}

// TestOddNames checks that any queue can be addressed by the name that the list shows for it.
func TestOddNames(t *testing.T) {
	u := newUser(t)
	names := []string{"a b", `"a'b"`, "100%", "a/b/../c", "K\xf6\xe4ln", "K\xf6ln", "Köln", "Кёльн\n", "a?b=c#d;e+f&g", "\\", strings.Repeat("ж", 1000)}
	for _, name := range names {
		u.Send(t, name, "x")
	}
	var l api.List[api.Destination]
	if u.call("GET", "/queues", "", &l); l.Total != len(names) {
		t.Fatalf("got %+v", l)
	}
	for _, d := range l.Items {
		path := "/queues/" + url.PathEscape(d.Name)
		for _, look := range []string{"", "/why", "/messages", "/consumers", "/producers"} {
			u.want(200, "GET", path+look, "")
		}
		u.want(200, "POST", path+"/purge", "")
		u.want(200, "DELETE", path, "")
	}
	if u.call("GET", "/queues", "", &l); l.Total != 0 {
		t.Errorf("%+v are left", l.Items)
	}
}

// TestPartialCopy checks that a failed copy reports how many messages it copied, because repeating
// it would duplicate them.
func TestPartialCopy(t *testing.T) {
	u := newUser(t)
	u.Send(t, "a", "x")
	u.want(200, "POST", "/queues/a/messages", fmt.Sprintf(`{"properties":{"long":%q}}`, strings.Repeat("x", store.MaxHeader-store.MaxName)))
	var p api.Problem
	if code := u.call("POST", "/queues/a/copy", fmt.Sprintf(`{"all":true,"to":"queue://%s"}`, strings.Repeat("b", store.MaxName)), &p); code == 200 || !strings.Contains(p.Error, "messages processed before the error: 1") {
		t.Errorf("%d %s", code, p.Error)
	}
	u.want(400, "POST", "/queues/a/copy", `{"all":true,"to":"queue://a"}`)
}

// TestWhy checks the diagnosis of a stalled queue.
func TestWhy(t *testing.T) {
	u := newUser(t)
	why := func(want ...string) {
		t.Helper()
		var got []model.Reason
		u.call("GET", "/queues/q/why", "", &got)
		codes := make([]string, len(got))
		for i, r := range got {
			codes[i] = r.Code
		}
		if strings.Join(codes, " ") != strings.Join(want, " ") {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
	u.want(204, "POST", "/queues", `{"name":"q"}`)
	why("empty")
	u.Send(t, "q", "1")
	u.Send(t, "q", "2")
	why("noConsumer")
	u.want(204, "POST", "/queues/q/pause", "")
	why("paused", "noConsumer")
	u.want(204, "POST", "/queues/q/resume", "")
	got := make(outlet, 10)
	c, err := u.Broker.Connect(broker.ConnInfo{Protocol: "test", ClientID: "bob", Remote: "10.0.0.2:1"}, got)
	if err != nil {
		t.Fatal(err)
	}
	q := message.Destination{Kind: message.Queue, Name: "q"}
	other, err := c.Subscribe(broker.Spec{Destination: q, Selector: "colour = 'red'"})
	if err != nil {
		t.Fatal(err)
	}
	why("selector")
	other.Close(nil)
	if _, err := c.Subscribe(broker.Spec{Destination: q, Prefetch: 1}); err != nil {
		t.Fatal(err)
	}
	<-got
	why("held")
}

type outlet chan *broker.Delivery

func (o outlet) Deliver(d *broker.Delivery) {
	d.Written()
	o <- d
}
func (o outlet) Close(error) {}

// TestDocument checks that the OpenAPI document defines every type that it refers to.
func TestDocument(t *testing.T) {
	u := newUser(t)
	var doc struct {
		OpenAPI    string
		Paths      map[string]any
		Components struct{ Schemas map[string]any }
	}
	u.call("GET", "/openapi.json", "", &doc)
	raw, _ := json.Marshal(doc.Paths)
	for _, part := range strings.Split(string(raw), "#/components/schemas/")[1:] {
		if name, _, _ := strings.Cut(part, `"`); doc.Components.Schemas[name] == nil {
			t.Errorf("%s is not described", name)
		}
	}
	if doc.OpenAPI != "3.1.0" || len(doc.Paths) < 25 {
		t.Errorf("OpenAPI %s with %d paths", doc.OpenAPI, len(doc.Paths))
	}
}

// TestClientNumbers checks that an integer property stays an integer, which a scheduling delay
// requires. It also checks that an out-of-range timestamp does not break the response.
func TestClientNumbers(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/q/messages", `{"text":"later","properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
	var jobs []console.Job
	if u.call("GET", "/scheduled", "", &jobs); len(jobs) != 1 {
		t.Errorf("got %d scheduled messages, want 1", len(jobs))
	}
	m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Timestamp: math.MaxInt64, Expiration: math.MaxInt64}
	if _, err := u.Broker.Post(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	var page api.Messages
	if u.call("GET", "/queues/q/messages", "", &page); len(page.Items) != 1 || page.Items[0].Expires == nil || page.Items[0].Expires.UTC().Year() != 9999 {
		t.Errorf("got %+v", page)
	}
	var d api.Destination
	if u.call("GET", "/queues/q", "", &d); d.Oldest == nil {
		t.Errorf("got %+v", d)
	}
	var queues api.List[api.Destination]
	if u.call("GET", "/queues?oldest=true", "", &queues); len(queues.Items) != 1 || queues.Items[0].Oldest == nil {
		t.Errorf("got %+v", queues)
	}
}

func TestChangesRefuseInputThatTheyWouldIgnore(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/q/messages", `{"text":"a"}`+"\n")
	u.want(400, "POST", "/queues/q/messages", `{"text":"b"}`+"\n"+`{"text":"c"}`)
	u.want(400, "POST", "/queues/q/messages?text=d", `{}`)
	u.want(400, "POST", "/queues/q/remove", `{"all":true},"most":1}`)
	u.want(400, "POST", "/queues/q/purge", `{}{"selector":"a = 1"}`)
	u.want(400, "POST", "/cluster/drain?node=other", `{}`)
	u.want(400, "POST", "/configuration/reload?dryRun=true", "")
}

// Callers may rely on this name.
func TestPropertyTimeToLiveSetsTheExpiry(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/q/messages", `{"properties":{"timeToLive":3600000}}`)
	var got api.Messages
	if u.call("GET", "/queues/q/messages", "", &got); len(got.Items) != 1 || got.Items[0].Expires == nil || len(got.Items[0].Properties) != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestDisplayedNameSelectsNoOtherQueue(t *testing.T) {
	u := newUser(t)
	u.Send(t, "caf\xe8", "a")
	u.Send(t, "caf\xe9", "b")
	u.want(404, "POST", "/queues/caf%EF%BF%BD/purge", "")
	u.Send(t, "caf\uFFFD", "c")
	u.want(200, "DELETE", "/queues/caf%EF%BF%BD", "")
	u.want(200, "GET", "/queues/caf%E8", "")
}

func TestNullLeavesAHeaderUnset(t *testing.T) {
	u := newUser(t)
	u.want(200, "POST", "/queues/q/messages", `{"properties":{"JMSXGroupID":null,"JMSReplyTo":null}}`)
	var got api.Messages
	if u.call("GET", "/queues/q/messages", "", &got); len(got.Items) != 1 || got.Items[0].Group+got.Items[0].ReplyTo != "" {
		t.Errorf("got %+v", got)
	}
}
