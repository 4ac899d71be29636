package jolokia_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestCollidingNames checks that each queue has an MBean name of its own, which leads to that queue.
func TestCollidingNames(t *testing.T) {
	s, get := open(t)
	queues := []string{"a:b", "a_b", "a'b", "c:d", "e?f", "e&qe;f"}
	for _, name := range queues {
		s.Send(t, name, "text")
	}
	_, found := get(`{"type":"search","mbean":"org.apache.activemq:type=Broker,brokerName=*,destinationType=Queue,destinationName=*"}`)
	keys := map[any]string{}
	for _, mbean := range found.([]any) {
		_, name := get(fmt.Sprintf(`{"type":"read","mbean":%q,"attribute":"Name"}`, mbean))
		_, key, _ := strings.Cut(mbean.(string), "destinationName=")
		keys[name], _, _ = strings.Cut(key, ",")
	}
	if len(keys) != len(queues) || keys["a_b"] != "a_b" || keys["c:d"] != "c_d" || !strings.HasPrefix(keys["a:b"], "a_b~") {
		t.Errorf("the names are %v", keys)
	}
}

// BenchmarkRequestSize sends each kind of request in two sizes. The larger one should cost ten times as much.
func BenchmarkRequestSize(b *testing.B) {
	handler := station.New(b, master.Config{Name: "localhost"}).As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler())
	const memory = `{"type":"read","mbean":"java.lang:type=Memory"`
	for _, c := range []struct {
		name string
		size int
		body func(n int) string
	}{
		{"path", 90_000, func(n int) string { return memory + `,"path":"` + strings.Repeat("a", n) + `"}` }},
		{"keys", 9_000, func(n int) string {
			var keys strings.Builder
			for i := range n {
				fmt.Fprintf(&keys, "%x=1,", i)
			}
			return `{"type":"search","mbean":"a:` + keys.String() + `*"}`
		}},
		{"bulk", 99, func(n int) string { return "[" + strings.Repeat(`{"type":"version"},`, n) + "{}]" }},
	} {
		for _, n := range []int{c.size, 10 * c.size} {
			body := c.body(n)
			b.Run(fmt.Sprint(c.name, "/", n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/api/jolokia", strings.NewReader(body)))
				}
			})
		}
	}
}

func TestOperationRefusesNameOfTwoSubscriptions(t *testing.T) {
	_, get := open(t)
	const exec = `{"type":"exec","mbean":"org.apache.activemq:type=Broker,brokerName=localhost`
	const destroy = exec + `,destinationType=Topic,destinationName=t,endpoint=Consumer,clientId=a_b,consumerId=Durable(a_b_s)","operation":"destroy"}`
	get(exec + `","operation":"createDurableSubscriber","arguments":["a:b","s","t",null]}`)
	get(exec + `","operation":"createDurableSubscriber","arguments":["a_b","s","t",null]}`)
	if status, _ := get(destroy); status != 409 {
		t.Errorf("status %v for two subscriptions", status)
	}
	if status, _ := get(exec + `","operation":"destroyDurableSubscriber","arguments":["a:b","s"]}`); status != 200 {
		t.Errorf("status %v for the other subscription", status)
	}
	if status, _ := get(destroy); status != 200 {
		t.Errorf("status %v for one subscription", status)
	}
}

func TestStopRefusesNameOfTwoConnections(t *testing.T) {
	s, get := open(t)
	for i, id := range []string{"a:b", "a_b", "c:d"} {
		c, err := s.Broker.Connect(broker.ConnInfo{Protocol: "test", ClientID: id, Remote: fmt.Sprint("host", i)}, solo.Idle{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	want := func(status int, view, name string) {
		t.Helper()
		const stop = `{"type":"exec","operation":"stop","mbean":"%s,connector=clientConnectors,connectorName=test,connectionViewType=%s,connectionName=%s"}`
		if got, _ := get(fmt.Sprintf(stop, bean, view, name)); got != status {
			t.Errorf("%s: status %v, want %d", name, got, status)
		}
	}
	want(409, "clientId", "a_b")
	want(200, "clientId", "c_d")
	want(200, "remoteAddress", "tcp_//host1")
}
