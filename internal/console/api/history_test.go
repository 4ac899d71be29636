package api_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
	"github.com/quorate/quorate/internal/testkit/stuck"
)

// measured returns the points of each series that are not null.
func (u *user) measured(path string) map[string][]float64 {
	u.t.Helper()
	var h model.History
	if code := u.call("GET", path, "", &h); code != 200 || !h.Recorded {
		u.t.Fatalf("%s: status %d, %+v", path, code, h)
	}
	all := map[string][]float64{}
	for _, s := range h.Series {
		for _, p := range s.Points {
			if p != nil {
				all[s.Name+s.Label] = append(all[s.Name+s.Label], *p)
			}
		}
	}
	return all
}

// TestHistory samples a real broker across a purge, a reset of the statistics and a new term.
func TestHistory(t *testing.T) {
	u := newUser(t)
	now := time.Now().Truncate(time.Minute).Add(-time.Minute)
	sample := func() {
		now = now.Add(5 * time.Second)
		u.Model.SampleHistory(t.Context(), now, 5*time.Second)
	}
	orders := message.Destination{Kind: message.Queue, Name: "orders"}
	post := func(n int) {
		for range n {
			if _, err := u.Broker.Post(t.Context(), &message.Message{Destination: orders, Persistent: true, Timestamp: now.UnixMilli()}); err != nil {
				t.Fatal(err)
			}
		}
	}
	post(5)
	sample()
	post(1)
	u.Broker.ResetStatistics(orders)
	sample()
	u.Failover()
	sample()
	u.want(200, "POST", "/queues/orders/purge", "{}")
	sample()
	for _, path := range []string{"/queues/orders/history", "/cluster/history?range=10m"} {
		got := u.measured(path)
		for key, want := range map[string][]float64{
			"pending": {5, 6, 6, 0}, "enqueueRate": {1, 0.2, 0, 0}, "dequeueRate": {0, 0, 0, 1.2}, "exitRatepurged": {0, 0, 0, 1.2}, "oldestAge": {5, 10, 15, 0}, "consumers": {0, 0, 0, 0},
		} {
			if !slices.Equal(got[key], want) {
				t.Errorf("%s: %s is %v, want %v", path, key, got[key], want)
			}
		}
	}
	u.want(400, "GET", "/cluster/history?range=2h", "")
	u.want(404, "GET", "/queues/missing/history", "")
	u.Demote()
	u.want(503, "GET", "/queues/orders/history", "")
	if got := u.measured("/cluster/history?range=24h"); !slices.Equal(got["pending"], []float64{6}) || len(got["diskFreenode1:61619"]) != 1 {
		t.Errorf("the slave has %v", got)
	}
}

func TestHistoryCountsTopics(t *testing.T) {
	u := newUser(t)
	u.want(204, "POST", "/subscriptions", `{"client":"a","name":"all","topic":"prices"}`)
	u.want(204, "POST", "/subscriptions", `{"client":"b","name":"all","topic":"prices"}`)
	u.want(200, "POST", "/topics/prices/messages", `{}`)
	u.Model.SampleHistory(t.Context(), time.Now(), time.Second)
	if got := u.measured("/cluster/history"); !slices.Equal(got["pending"], []float64{2}) || !slices.Equal(got["enqueueRate"], []float64{1}) {
		t.Errorf("one message for two subscriptions: %v", got)
	}
}

func TestOldestMessageOfAnyKind(t *testing.T) {
	u := newUser(t)
	for _, persistent := range []bool{true, false} {
		to, sent := message.Destination{Kind: message.Queue, Name: fmt.Sprint(persistent)}, time.UnixMilli(1e12)
		for i, kind := range []bool{persistent, !persistent} {
			if _, err := u.Broker.Post(t.Context(), &message.Message{Destination: to, Persistent: kind, Timestamp: sent.UnixMilli() + int64(i)}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := u.Broker.Browse(t.Context(), to.Name, master.Question{}); err != nil { // waits for the shard
			t.Fatal(err)
		}
		if got, err := u.Broker.OldestMessage(t.Context(), to.Name); err != nil || !got.Sent.Equal(sent) {
			t.Errorf("persistent=%v: got %v, %v, want %v", persistent, got.Sent, err, sent)
		}
	}
}

func TestLastAcknowledgement(t *testing.T) {
	u := newUser(t)
	q := &stuck.Queue{TB: t, Station: u.Station, Name: "orders"}
	client := q.Connect("billing")
	q.Subscribe(client, broker.Spec{Prefetch: 1})
	u.Send(t, "orders", "1")
	d := <-client.Got
	var before, after []api.Consumer
	u.call("GET", "/queues/orders/consumers", "", &before)
	began, done := time.Now().Truncate(time.Millisecond), make(chan error, 1)
	d.Sub.Ack(d, false, nil, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	u.call("GET", "/queues/orders/consumers", "", &after)
	if !before[0].LastAck.IsZero() || after[0].LastAck.Before(began) || after[0].Client != "billing of orders" {
		t.Errorf("before: %+v; after: %+v", before, after)
	}
}

// BenchmarkHistorySample measures one sample of a broker with 100,000 queues that each have a
// pending message. The metric %core is the share of one processor at one sample in five seconds.
func BenchmarkHistorySample(b *testing.B) {
	s := station.New(b, master.Config{})
	header := (&message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Timestamp: 1}).AppendHeader(nil)
	apply := func(batch *store.Batch) store.Result {
		done := make(chan store.Result, 1)
		s.Store.Propose(batch, func(r store.Result, err error) {
			if err != nil {
				b.Error(err)
			}
			done <- r
		})
		return <-done
	}
	for i := range 100 {
		var create, fill store.Batch
		for j := range 1000 {
			create.CreateQueue(store.KindQueue, fmt.Sprintf("orders.%d.%d", i, j), nil)
		}
		for _, made := range apply(&create).Ops {
			fill.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: made.Queue}}, Header: header})
		}
		apply(&fill)
	}
	s.Failover() // loads the queues
	now := time.Now()
	for b.Loop() {
		now = now.Add(5 * time.Second)
		s.Model.SampleHistory(b.Context(), now, 5*time.Second)
	}
	b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/5, "%core")
	if h, err := s.Model.ClusterHistory(""); err != nil || h.TotalQueues != 100_000 {
		b.Fatalf("sampled %d queues: %v", h.TotalQueues, err)
	}
}
