package test

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// datadogNames lists the metrics of Datadog's integrations activemq and activemq_xml for ActiveMQ
// Classic, without the prefix "activemq.". The suffix /s marks a rate.
const datadogNames = `broker.memory_pct broker.store_pct broker.temp_pct
	queue.avg_enqueue_time queue.min_enqueue_time queue.max_enqueue_time queue.consumer_count queue.producer_count queue.memory_pct queue.size
	queue.in_flight_count queue.dequeue_count/s queue.dispatch_count/s queue.enqueue_count/s queue.expired_count/s
	queue.count topic.count topic.size topic.consumer_count topic.enqueue_count topic.dequeue_count
	subscriber.count subscriber.pending_queue_size subscriber.dispatched_queue_size subscriber.enqueue_counter
	subscriber.dispatched_counter subscriber.dequeue_counter`

// A datadogSample is a value that Datadog's check submitted.
type datadogSample struct {
	Rate  bool
	Value float64
	Tags  []string
}

// TestDatadog runs Datadog's OpenMetrics check with deploy/monitoring/datadog.yaml against a slave
// and against the master, before and after a failover.
func TestDatadog(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 5*time.Minute)
	c, consoles := withConsoles(t, proc.Setup{})
	master := c.Master(ctx)
	options := patientOptions
	options.ClientID = "app"
	client, err := quorateclient.Dial(ctx, "failover:(stomp://"+strings.Join(c.Addrs(), ",stomp://")+")", options)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Subscribe(ctx, quorateclient.Spec{Destination: "/topic/news", Durable: "all"}); err != nil {
		t.Fatal(err)
	}
	send := func() {
		for _, to := range []string{"/queue/orders", "/topic/news"} {
			if err := client.Send(ctx, &quorateclient.Message{Destination: to, Persistent: true}); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(n *proc.Node) (metrics map[string][]datadogSample) {
		cmd := exec.CommandContext(ctx, filepath.Join(tools, "../datadog/bin/python"), "clients/datadog/check.py", "../deploy/monitoring/datadog.yaml", consoles[n], "admin", "admin")
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, &metrics)
		}
		if err != nil {
			t.Fatal(err)
		}
		return metrics
	}
	checkMaster := func(pending float64) {
		metrics := check(c.Master(ctx))
		for name := range strings.FieldsSeq(datadogNames) {
			name, rate := strings.CutSuffix("activemq."+name, "/s")
			if got := metrics[name]; len(got) == 0 || got[0].Rate != rate || !slices.Contains(got[0].Tags, "brokerName:ganinfo_mq") {
				t.Fatalf("%s is %+v", name, got)
			}
		}
		if got := metrics["activemq.queue.size"][0]; got.Value != pending || !slices.Contains(got.Tags, "destinationName:orders") {
			t.Errorf("the queue size is %+v, want %v", got, pending)
		}
		if got := metrics["activemq.subscriber.enqueue_counter"][0]; got.Value == 0 || !slices.Contains(got.Tags, "clientId:app") {
			t.Errorf("the subscription has %+v", got)
		}
	}
	send()
	checkMaster(1)
	if metrics := check(c.Others(master)[0]); metrics["activemq.queue.size"] != nil || metrics["activemq.node.ready"] == nil {
		t.Errorf("a slave has %+v", metrics)
	}
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	send()
	checkMaster(2)
}
