package jolokia_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/station"
)

const bean = "org.apache.activemq:type=Broker,brokerName=localhost"

// open returns a node and a function that sends a request to its Jolokia handler.
func open(t *testing.T) (*station.Station, func(line string) (status int, value any)) {
	return openWith(t, master.Config{Name: "localhost"})
}

func openWith(t *testing.T, cfg master.Config) (*station.Station, func(line string) (status int, value any)) {
	t.Helper()
	s := station.New(t, cfg)
	server := httptest.NewServer(s.As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler()))
	t.Cleanup(server.Close)
	return s, func(line string) (int, any) {
		t.Helper()
		var a struct {
			Status int
			Value  any
		}
		if err := json.Unmarshal(ask(t, server.URL+"/api/jolokia", line), &a); err != nil {
			t.Fatal(err)
		}
		return a.Status, a.Value
	}
}

// TestNetworks checks the MBeans of network connectors and of connected bridges.
func TestNetworks(t *testing.T) {
	s, ask := open(t)
	_, value := ask("/read/" + bean + ",connector=networkConnectors,*/Name,Password,PrefetchSize,RemoteAddress,EnqueueCounter")
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	const name = `"org.apache.activemq:brokerName=localhost,connector=networkConnectors,`
	if want := `{` + name + `networkBridge=tcp_//east_61616,networkConnectorName=east,type=Broker":{"EnqueueCounter":7,"RemoteAddress":"tcp://east:61616"},` +
		name + `networkConnectorName=east,type=Broker":{"Name":"east","Password":"*****","PrefetchSize":1000}}`; string(text) != want {
		t.Errorf("%s\nwant\n%s", text, want)
	}
	s.Demote()
	if _, value := ask("/search/" + bean + ",connector=networkConnectors,*"); len(value.([]any)) > 0 {
		t.Errorf("a slave has %v", value)
	}
}

// TestRemoveJobsByTime checks that a scheduled message can be removed by its displayed due time,
// and that a missing time removes nothing.
func TestRemoveJobsByTime(t *testing.T) {
	s, ask := open(t)
	const scheduler = bean + ",service=JobScheduler,name=JMS"
	_, err := s.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Timestamp: time.Now().UnixMilli(),
		Properties: []message.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: int64(time.Hour.Milliseconds())}}})
	if err != nil {
		t.Fatal(err)
	}
	_, next := ask("/read/" + scheduler + "/NextScheduleTime")
	for _, c := range []struct {
		operation string
		args      []any
		status    int
		left      float64
	}{
		{"removeAllJobsAtScheduledTime", []any{""}, 400, 1},
		{"removeAllJobs(java.lang.String,java.lang.String)", []any{next, nil}, 400, 1},
		{"removeAllJobsAtScheduledTime", []any{next}, 200, 0},
		{"removeJob", []any{"ID:gone"}, 200, 0},
	} {
		line, err := json.Marshal(map[string]any{"type": "exec", "mbean": scheduler, "operation": c.operation, "arguments": c.args})
		if err != nil {
			t.Fatal(err)
		}
		status, _ := ask(string(line))
		if _, left := ask("/read/" + scheduler + "/ScheduledMessageCount"); status != c.status || left != c.left {
			t.Errorf("%s%q: status %d, %v are left, want %d and %v", c.operation, c.args, status, left, c.status, c.left)
		}
	}
}

// TestBrowseSubscription browses the pending messages of a durable subscription.
func TestBrowseSubscription(t *testing.T) {
	s, ask := open(t)
	if err := s.Broker.CreateDurable(t.Context(), store.Subscription{Client: "app", Name: "sub", Topic: "news"}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Topic, Name: "news"}, Format: message.Text, Body: []byte("hello"), Persistent: true}); err != nil {
		t.Fatal(err)
	}
	_, value := ask("/exec/" + bean + ",destinationType=Topic,destinationName=news,endpoint=Consumer,clientId=app,consumerId=Durable(app_sub)/browse")
	if list, _ := value.([]any); len(list) != 1 || !strings.Contains(fmt.Sprint(list[0]), "Text:hello") {
		t.Errorf("got %v", value)
	}
}

// TestBlankSelector checks that a selector of spaces is refused, as in ActiveMQ. Treating it as no
// selector would remove every message.
func TestBlankSelector(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	if status, _ := ask("/exec/" + bean + ",destinationType=Queue,destinationName=orders/removeMatchingMessages(java.lang.String)/%20"); status != 400 {
		t.Errorf("status %d", status)
	}
	if _, n := ask("/read/" + bean + ",destinationType=Queue,destinationName=orders/QueueSize"); n != 1.0 {
		t.Errorf("%v messages are left", n)
	}
}

// TestPastExpiration checks that an expiration time in the past is ignored, as in ActiveMQ.
func TestPastExpiration(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	status, _ := ask(`{"type":"exec","mbean":"` + bean + `,destinationType=Queue,destinationName=orders","operation":"sendTextMessage(java.util.Map,java.lang.String)","arguments":[{"JMSExpiration":"60000"},"x"]}`)
	_, value := ask("/exec/" + bean + ",destinationType=Queue,destinationName=orders/browse()")
	if list, _ := value.([]any); status != 200 || len(list) != 2 || !strings.Contains(fmt.Sprint(list[1]), "JMSExpiration:0") {
		t.Errorf("status %d, %v", status, value)
	}
}

// TestWildcardPath checks that a path with * applies to each matching MBean, and omits the MBeans
// in which the path does not exist.
func TestWildcardPath(t *testing.T) {
	_, ask := open(t)
	_, value := ask("/read/java.lang:type=*/HeapMemoryUsage/*/*/used")
	all, _ := value.(map[string]any)
	memory, _ := all["java.lang:type=Memory"].(map[string]any)
	if used, _ := memory["HeapMemoryUsage"].(float64); len(all) != 1 || used <= 0 {
		t.Errorf("got %v", value)
	}
}

// TestLongList checks that a streamed list response is complete, even within a bulk request.
func TestLongList(t *testing.T) {
	s, _ := open(t)
	const queues = 150
	for i := range queues {
		if err := s.Broker.Create(t.Context(), message.Destination{Kind: message.Queue, Name: fmt.Sprint("q", i)}); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(s.As(model.User{Name: "monitor", Role: model.Monitor}, jolokia.Handler()))
	defer server.Close()
	var answers []struct{ Value json.RawMessage }
	if err := json.Unmarshal(ask(t, server.URL+"/api/jolokia", `[{"type":"list"},{"type":"read","mbean":"`+bean+`","attribute":"BrokerName"}]`), &answers); err != nil {
		t.Fatal(err)
	}
	var domains map[string]map[string]struct{ Op map[string]any }
	if err := json.Unmarshal(answers[0].Value, &domains); err != nil {
		t.Fatal(err)
	}
	beans := domains["org.apache.activemq"]
	for i := range queues {
		if name := fmt.Sprintf("brokerName=localhost,destinationName=q%d,destinationType=Queue,type=Broker", i); beans[name].Op["purge"] == nil {
			t.Fatalf("%s has no purge", name)
		}
	}
	if string(answers[1].Value) != `"localhost"` {
		t.Errorf("the second response is %s", answers[1].Value)
	}
}

// TestPatternChangesNothing checks that exec refuses a pattern. Purging "*" must not purge an
// arbitrary queue.
func TestPatternChangesNothing(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	if status, _ := ask("/exec/" + bean + ",destinationType=Queue,destinationName=*/purge"); status != 404 {
		t.Errorf("status %d", status)
	}
	if _, n := ask("/read/" + bean + ",destinationType=Queue,destinationName=orders/QueueSize"); n != 1.0 {
		t.Errorf("%v messages are left", n)
	}
}

// TestRemoveDestinationInUse checks that removing a destination with consumers succeeds and leaves
// them subscribed, as in ActiveMQ. Removing a topic with a durable subscription must fail.
func TestRemoveDestinationInUse(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	c, err := s.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, d := range []message.Destination{{Kind: message.Queue, Name: "orders"}, {Kind: message.Topic, Name: "prices"}, {Kind: message.Topic, Name: "news"}} {
		if _, err := c.Subscribe(broker.Spec{Destination: d, Pull: d.Kind == message.Queue}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Broker.CreateDurable(t.Context(), store.Subscription{Client: "app", Name: "sub", Topic: "news"}); err != nil {
		t.Fatal(err)
	}
	for operation, want := range map[string]int{"removeQueue/orders": 200, "removeQueue/%20orders%20": 200, "removeTopic/prices": 200, "removeTopic/news": 409,
		"removeQueue/missing": 200, "removeTopic/queue:!/!/orders": 400, "addQueue/topic:!/!/t": 400, "removeQueue/d.*": 400, "removeQueue/d.1,d.2": 400, "removeTopic/d.%3E": 400} {
		if status, _ := ask("/exec/" + bean + "/" + operation); status != want {
			t.Errorf("%s: status %d, want %d", operation, status, want)
		}
	}
	for _, operation := range []string{"addQueue", "removeQueue"} {
		ask("/exec/" + bean + "/" + operation + "/queue:!/!/z")
		if _, exists := s.Broker.Destination(message.Destination{Kind: message.Queue, Name: "z"}); exists != (operation == "addQueue") {
			t.Errorf("after %s with a prefix, the queue exists: %t", operation, exists)
		}
	}
	_, value := ask("/read/" + bean + ",destinationType=Queue,destinationName=orders/QueueSize,EnqueueCount,ConsumerCount")
	if fmt.Sprint(value) != "map[ConsumerCount:1 EnqueueCount:0 QueueSize:0]" {
		t.Errorf("the queue has %v", value)
	}
}

func TestRemoveByAnUnconvertedNameFails(t *testing.T) {
	_, ask := openWith(t, master.Config{Name: "localhost", Virtual: policy.Virtual{PathSeparators: "/"}})
	ask("/exec/" + bean + "/addQueue/a!/b")
	if status, _ := ask("/exec/" + bean + "/removeQueue/a!/b"); status != 400 {
		t.Errorf("status %d, although the queue a.b remains", status)
	}
}

// TestSubscribeAgain checks that creating a durable subscription is idempotent for every spelling
// of the topic.
func TestSubscribeAgain(t *testing.T) {
	_, ask := open(t)
	for _, topic := range []string{"news", " news", "topic://news"} {
		line, err := json.Marshal(map[string]any{"type": "exec", "mbean": bean, "operation": "createDurableSubscriber", "arguments": []any{"app", "sub", topic, nil}})
		if err != nil {
			t.Fatal(err)
		}
		status, made := ask(string(line))
		if status != 200 || !strings.Contains(fmt.Sprint(made), "destinationName=news,") {
			t.Errorf("%q: status %d, %v", topic, status, made)
		}
	}
}

// TestMoveToSameQueue checks that moving or copying messages to their own queue does nothing, as in
// ActiveMQ.
func TestMoveToSameQueue(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	for _, operation := range []string{"copyMatchingMessagesTo", "moveMatchingMessagesTo"} {
		status, n := ask(`{"type":"exec","mbean":"` + bean + `,destinationType=Queue,destinationName=orders","operation":"` + operation + `(java.lang.String,java.lang.String)","arguments":["","orders"]}`)
		if status != 200 || n != 0.0 {
			t.Errorf("%s: status %d, %v", operation, status, n)
		}
	}
	if _, n := ask("/read/" + bean + ",destinationType=Queue,destinationName=orders/QueueSize"); n != 1.0 {
		t.Errorf("the queue has %v messages, want 1", n)
	}
}

// TestTemporaryQueueIsNotItsNamesake checks that the MBean of a temporary queue, whose name a client
// chooses, does not change the queue of the same name.
func TestTemporaryQueueIsNotItsNamesake(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "orders", "hello")
	c, err := s.Broker.Connect(broker.ConnInfo{Protocol: "openwire"}, solo.Idle{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.TempDestination(message.TempQueue, "orders"); err != nil {
		t.Fatal(err)
	}
	for _, operation := range []string{"purge", "resume", "pause", "removeMessageGroup/a", "removeAllMessageGroups", "retryMessages"} {
		if status, _ := ask("/exec/" + bean + ",destinationType=TempQueue,destinationName=orders/" + operation); status != 409 {
			t.Errorf("%s: status %d", operation, status)
		}
	}
	if _, got := ask("/read/" + bean + ",destinationType=Queue,destinationName=orders/QueueSize,Paused"); fmt.Sprint(got) != "map[Paused:false QueueSize:1]" {
		t.Errorf("the queue has %v", got)
	}
}

// A script with an unset variable must not remove all messages.
func TestNullLimitIsRefused(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "q", "text")
	const queue = bean + ",destinationType=Queue,destinationName=q"
	for _, limit := range []string{`null`, `"[null]"`} {
		if status, removed := ask(`{"type":"exec","mbean":"` + queue + `","operation":"removeMatchingMessages","arguments":["",` + limit + `]}`); status != 400 {
			t.Errorf("%s: status %d, removed %v", limit, status, removed)
		}
	}
}

func TestPathEndsWithEscapedSlash(t *testing.T) {
	s, ask := open(t)
	for text, want := range map[string]string{"a!/": "a/", "b!//": "b/", "c!!/": "c!", "d/": "d"} {
		ask("/exec/" + bean + "/addQueue/" + text)
		if _, exists := s.Broker.Destination(message.Destination{Kind: message.Queue, Name: want}); !exists {
			t.Errorf("%s has not created the queue %s", text, want)
		}
	}
}

func TestRemoveAllJobsRemovesAllOrNone(t *testing.T) {
	for jobs, wantLeft := range map[int]int{2: 0, 5: 5} {
		s := station.New(t, master.Config{Name: "localhost", Bin: master.Bin{Keep: time.Hour, Bytes: 30_000}})
		server := httptest.NewServer(s.As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler()))
		defer server.Close()
		for range jobs {
			m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Body: make([]byte, 10_000)}
			if _, err := s.Broker.Post(t.Context(), m.With("AMQ_SCHEDULED_DELAY", time.Hour.Milliseconds())); err != nil {
				t.Fatal(err)
			}
		}
		got := string(ask(t, server.URL+"/api/jolokia", "/exec/"+bean+",service=JobScheduler,name=JMS/removeAllJobs()"))
		if left := int(s.Broker.Usage().Jobs); left != wantLeft || strings.Contains(got, `"status":200`) != (left == 0) {
			t.Errorf("%d of %d jobs are left, want %d: %s", left, jobs, wantLeft, got)
		}
	}
}

// The list of all jobs takes memory, so the refusal must not depend on it.
func TestRemoveAllJobsChecksTheRoleFirst(t *testing.T) {
	s, _ := open(t)
	server := httptest.NewServer(s.As(model.User{Name: "monitor", Role: model.Monitor}, jolokia.Handler()))
	defer server.Close()
	if got := ask(t, server.URL+"/api/jolokia", "/exec/"+bean+",service=JobScheduler,name=JMS/removeAllJobs()"); !strings.Contains(string(got), `"status":403`) {
		t.Errorf("got %s, want a refusal", got)
	}
}

func TestBulkRequestAnswersAllAfterItsLoginLapses(t *testing.T) {
	handler := station.New(t, master.Config{Name: "localhost"}).As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler())
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	ctx = (&webaccess.Request{Recheck: func() error { cancel(model.ErrForbidden); return model.ErrForbidden }}).Into(ctx)
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/api/jolokia", strings.NewReader(`[{"type":"version"},{"type":"version"}]`)))
	if got := w.Body.String(); strings.Count(got, `"status":403`) != 2 {
		t.Errorf("got %s, want two refusals", got)
	}
}
