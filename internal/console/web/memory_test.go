package web_test

import (
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A smallNode answers requests on its local socket, with the budget of a container of 256 MiB.
type smallNode struct {
	*station.Station
	memory *budget.Budget
}

func withSmallNode(t *testing.T, test func(*testing.T, smallNode)) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.NewOfSize(128<<20, 68<<20)
		memory.LimitMessages(8 << 20)
		n := smallNode{station.New(t, master.Config{Limits: master.Limits{Budget: memory}}), memory}
		n.Send(t, "q", "first")
		if test(t, n); memory.Used(budget.Management) != 0 || memory.Used(budget.Large) != 0 {
			t.Errorf("finished requests keep %d and %d bytes", memory.Used(budget.Management), memory.Used(budget.Large))
		}
	})
}

func (n smallNode) ask(line string, body io.Reader) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, body)
	r.Header.Set("Content-Type", "application/json")
	web.Local(n.Model).ServeHTTP(w, r)
	return w
}

func (n smallNode) want(t *testing.T, status int, text, line, body string) {
	t.Helper()
	if w := n.ask(line, strings.NewReader(body)); w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s: %d %.300s, want %d with %q", line, w.Code, w.Body, status, text)
	}
}

func batchOf(messages int, text string) string {
	return "[" + strings.Repeat(`{"text":"`+text+`"},`, messages-1) + `{"text":"` + text + `"}]`
}

func TestOnlySmallRequestsRunWithoutMemory(t *testing.T) {
	withSmallNode(t, func(t *testing.T, n smallNode) {
		clients := n.memory.Account(budget.Objects)
		clients.Force(n.memory.Size())
		defer clients.Give(n.memory.Size())
		n.want(t, 200, `"sent":1000`, "POST /api/v1/queues/q/batch", batchOf(1000, "a")) // it takes a turn
		for _, stage := range []budget.Stage{budget.Receive, budget.Browse, budget.Operate} {
			turn := n.memory.Hold(stage, nil)
			if err := turn.Resize(math.MaxInt); err != nil {
				t.Fatal(err)
			}
			defer turn.Release()
		}
		for line, body := range map[string]string{
			"POST /api/v1/queues/q/batch":       batchOf(1000, "a"),
			"POST /api/v1/queues/q/remove":      `{"selector":"` + strings.Repeat("a+", 5000) + `a=1"}`,
			"POST /api/jolokia":                 "[" + strings.Repeat(`{"type":"version"},`, 999) + "{}]",
			"GET /api/v1/queues/q/messages":     "",
			"GET /api/v1/queues/q/count":        "",
			"GET /api/v1/queues/q/dead-letters": "",
			"GET /api/v1/trace?id=a":            "",
			"GET /api/v1/scheduled":             "",
		} {
			n.want(t, 503, "68 MiB are used by objects", line, body)
		}
		n.want(t, 200, `"status":503`, "GET /api/jolokia/read/org.apache.activemq:destinationType=Queue,*", "")
		for _, line := range []string{"GET /api/v1/cluster", "GET /api/v1/overview", "GET /api/v1/destinations", "GET /api/v1/queues?limit=1000",
			"GET /api/v1/queues/q/why", "GET /api/v1/connections", "POST /api/v1/preview/queues/q/purge", "POST /api/v1/queues/q/purge"} {
			n.want(t, 200, "", line, "")
		}
	})
}

// Each upload pauses before its last byte.
func TestParallelUploadsStayWithinTheBudget(t *testing.T) {
	withSmallNode(t, func(t *testing.T, n smallNode) {
		body, proceed := batchOf(1000, strings.Repeat("a", 1000)), make(chan struct{})
		var uploads sync.WaitGroup
		for range 20 {
			in, out := io.Pipe()
			uploads.Go(func() {
				_, _ = io.WriteString(out, body[:len(body)-1]) // the response shows a failure
				<-proceed
				_, _ = io.WriteString(out, "]")
				out.Close()
			})
			uploads.Go(func() {
				defer in.Close()
				if w := n.ask("POST /api/v1/topics/t/batch", in); w.Code != 200 {
					t.Errorf("%d %s", w.Code, w.Body)
				}
			})
		}
		synctest.Wait()
		if used, size := n.memory.Used(budget.Management), n.memory.Size(); used < size/2 || used > size*4/5 {
			t.Errorf("the uploads hold %d of %d bytes", used, size)
		}
		close(proceed)
		uploads.Wait()
	})
}

func TestBatchIsCountedWhileItIsDecoded(t *testing.T) {
	withSmallNode(t, func(t *testing.T, n smallNode) {
		body := strings.NewReader(strings.TrimSuffix(batchOf(1001, "a"), "]") + strings.Repeat(`,"no message"`, 40_000) + "]")
		if w := n.ask("POST /api/v1/queues/q/batch", body); w.Code != 400 || !strings.Contains(w.Body.String(), "at most 1000") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		if body.Len() > 0 {
			t.Error("a client that is still sending would not get the refusal")
		}
	})
}

func TestAPIAcceptsTheLargestMessageAndNoMore(t *testing.T) {
	withSmallNode(t, func(t *testing.T, n smallNode) {
		largest := strings.Repeat("a", int(n.memory.LargestMessage()))
		n.want(t, 200, "", "POST /api/v1/topics/t/messages", `{"text":"`+largest+`"}`)
		n.want(t, 507, "the limit for one message", "POST /api/v1/topics/t/messages", `{"text":"a`+largest+`"}`)
		n.want(t, 507, "the limit for one message", "POST /api/v1/topics/t/batch", batchOf(1, "a"+largest))
	})
}

func TestFullConsoleAnswersAnOperator(t *testing.T) {
	s := open(t, true)
	s.Send(t, "q", "first")
	s.cfg.MaxConnections = 1
	s.listen(s.cfg)
	other := &http.Transport{} // keeps the only connection open
	defer other.CloseIdleConnections()
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodHead, s.url+"/api/v1/me", nil)
	r.SetBasicAuth("admin", "admins")
	resp, err := other.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	turn := s.Model.Budget.Hold(budget.Browse, nil)
	if err := turn.Resize(math.MaxInt); err != nil {
		t.Fatal(err)
	}
	defer turn.Release()
	for _, c := range []struct {
		request
		status int
	}{
		{request{path: "/api/v1/destinations"}, 200},
		{request{path: "/metrics"}, 200},
		{request{path: "/api/v1/queues/q/messages"}, 503},
		{request{path: "/api/message/q?type=queue"}, 503},
		{request{method: "POST", path: "/api/v1/queues/q/batch", body: batchOf(1, "a")}, 503},
		{request{method: "POST", path: "/api/v1/queues/q/purge", body: "{}"}, 200},
	} {
		c.user, c.contentType = "admin", "application/json"
		if status, body := s.do(c.request); status != c.status {
			t.Errorf("%s: %d %.200s, want %d", c.path, status, body, c.status)
		}
	}
}
