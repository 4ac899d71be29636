package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/station"
)

func TestProblemsHaveACodeAndAField(t *testing.T) {
	u := newUser(t)
	u.Send(t, "a", "x")
	u.want(204, "POST", "/subscriptions", `{"client":"c","name":"n","topic":"t"}`)
	for _, c := range []struct {
		method, path, body string
		status             int
		code, field        string
	}{
		{"GET", "/unknown", "", 404, "noRoute", ""},
		{"GET", "/queues?limit=many", "", 400, "invalidRequest", "limit"},
		{"GET", "/queues/a/messages?selector=1%2B", "", 400, "invalidSelector", "selector"},
		{"GET", "/messages?selector=1%2B", "", 400, "invalidSelector", "selector"},
		{"GET", "/messages?queues=selector", "", 404, "notFound", "queues"},
		{"POST", "/queues/a/messages", `{"priority":12}`, 400, "invalidRequest", "priority"},
		{"POST", "/queues/a/messages", `{"properties":{"priority":{"int":"x"}}}`, 400, "invalidRequest", "properties"},
		{"POST", "/queues/a/batch", `[{"persistent":"x"}]`, 400, "invalidRequest", "persistent"},
		{"POST", "/queues/a/move", `{"all":true,"to":"queue://a"}`, 400, "invalidRequest", "to"},
		{"POST", "/queues/a/move", `{"all":true,"to":"queue://b","most":"all"}`, 400, "invalidRequest", "most"},
		{"POST", "/queues/missing/move", `{"all":true,"to":"queue://a"}`, 404, "invalidDestination", ""},
		{"POST", "/queues/a/retry", `{"all":true}`, 409, "incomplete", ""},
		{"POST", "/subscriptions", `{"client":"c","name":"n","topic":"t"}`, 409, "inUse", "name"},
		{"POST", "/subscriptions", `{"client":"c","name":"m","topic":"queue://name"}`, 400, "invalidRequest", "topic"},
	} {
		var p api.Problem
		if status := u.call(c.method, c.path, c.body, &p); status != c.status || p.Code != c.code || p.Field != c.field || p.Forcible {
			t.Errorf("%s %s %s: %d %+v, want %d with the code %q and the field %q", c.method, c.path, c.body, status, p, c.status, c.code, c.field)
		}
	}
}

func TestProblemSaysWhetherForceHelps(t *testing.T) {
	u := newUserWithSmallBin(t)
	var p api.Problem
	if u.call("POST", "/queues/a/purge", "", &p); p.Code != "resourceLimit" || !p.Forcible {
		t.Fatalf("a purge that the bin cannot keep: %+v", p)
	}
	if p.Detail == "" || strings.Contains(p.Detail, "--force") {
		t.Errorf("the detail %q is not the error without the advice", p.Detail)
	}
	var preview api.Preview
	if u.call("POST", "/preview/queues/a/purge?force=true", "", &preview); !preview.Permanent || preview.Loss == "" {
		t.Errorf("the preview does not say why the messages are lost: %+v", preview)
	}
	u.want(200, "POST", "/queues/a/purge?force=true", "")
}

// During a rolling upgrade, a slave of release 0.5 serves its own console, which finds these words in the errors of the
// new master. Delete this test after the next release.
func TestErrorsKeepTheWordsOfTheLastRelease(t *testing.T) {
	u := newUserWithSmallBin(t)
	for _, c := range []struct{ path, body, beginning, part string }{
		{"/unknown", "", "no route for", ""},
		{"/queues/a/retry", `{"all":true}`, "the operation is incomplete", ", 1 skipped"},
		{"/queues/a/purge", "", "", "the bin"},
		{"/queues/a/purge", "", "", "; --force (force=true in the API)"},
	} {
		var p api.Problem
		if u.call("POST", c.path, c.body, &p); !strings.HasPrefix(p.Error, c.beginning) || !strings.Contains(p.Error, c.part) {
			t.Errorf("%s: the error %q must begin with %q and contain %q", c.path, p.Error, c.beginning, c.part)
		}
	}
}

// newUserWithSmallBin returns the user of a broker whose bin cannot keep the message in the queue "a".
func newUserWithSmallBin(t *testing.T) *user {
	u := &user{station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour, Bytes: 1}}), t}
	u.Send(t, "a", "x")
	return u
}
