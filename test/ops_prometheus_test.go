package test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// monitoringTools returns the directory of the tools that scripts/monitors.sh installs.
func monitoringTools(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("QUORATE_MONITORS")
	if dir == "" {
		t.Skip("make suite NAME=monitoring runs this: it needs tools that make deps does not install")
	}
	return dir
}

// TestPrometheus scrapes a cluster with a real Prometheus, configured as in deploy/monitoring.
// Every dashboard query must return data, and every alert rule must be evaluated.
func TestPrometheus(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true})
	ports, err := proc.Ports(4)
	if err != nil {
		t.Fatal(err)
	}
	targets := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		targets[i] = fmt.Sprintf("127.0.0.1:%d", ports[i])
		n.Args = append(n.Args, "--console", targets[i])
	}
	c.Start()
	c.Master(ctx)
	traffic(ctx, t, c)

	p := prometheus{t: t, url: fmt.Sprintf("http://127.0.0.1:%d", ports[3])}
	p.start(ctx, tools, targets)
	left := dashboard(t)
	p.until(ctx, "queries without a result", func() (bool, string) {
		left = slices.DeleteFunc(left, func(q string) bool {
			var answer struct {
				Data struct{ Result []any }
			}
			p.get(ctx, "/api/v1/query?query="+url.QueryEscape(q), &answer)
			return len(answer.Data.Result) > 0
		})
		return len(left) == 0, strings.Join(left, "\n")
	})
	p.until(ctx, "all alerts are evaluated", func() (bool, string) {
		var answer struct {
			Data struct {
				Groups []struct {
					Rules []struct{ Name, Health, State string }
				}
			}
		}
		text := p.get(ctx, "/api/v1/rules", &answer)
		n := 0
		for _, g := range answer.Data.Groups {
			for _, r := range g.Rules {
				if r.Health != "ok" {
					return false, text
				}
				n++
			}
		}
		return n > 15, text
	})
}

// traffic sends until the test ends: to queues with and without a consumer, to topics with and
// without a durable subscription, and to a queue whose consumer rejects every message.
func traffic(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	options := patientOptions
	options.ClientID = "monitored"
	client, err := quorateclient.Dial(ctx, "failover:(stomp://"+strings.Join(c.Addrs(), ",stomp://")+")", options)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		_ = client.Close()
		running.Wait()
	})
	consume := func(spec quorateclient.Spec, settle func(*quorateclient.Delivery, context.Context) error) {
		sub, err := client.Subscribe(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			for {
				d, err := sub.Receive(ctx)
				if err != nil || settle(d, ctx) != nil {
					return
				}
			}
		})
	}
	consume(quorateclient.Spec{Destination: "/queue/orders"}, (*quorateclient.Delivery).Ack)
	consume(quorateclient.Spec{Destination: "/topic/prices", Durable: "prices"}, (*quorateclient.Delivery).Ack)
	consume(quorateclient.Spec{Destination: "/queue/rejected"}, (*quorateclient.Delivery).Nack)
	running.Go(func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			to := [...]string{"/queue/orders", "/queue/forgotten", "/topic/prices", "/topic/forgotten", "/queue/rejected"}[i%5]
			if err := client.Send(ctx, &quorateclient.Message{Destination: to, Persistent: true, Body: []byte("hello")}); err != nil {
				return
			}
			<-pace.C
		}
	})
}

// A prometheus is a running Prometheus server.
type prometheus struct {
	t   *testing.T
	url string
}

// start runs Prometheus with the sample configuration, changed to scrape these targets at a shorter
// interval.
func (p *prometheus) start(ctx context.Context, tools string, targets []string) {
	p.t.Helper()
	dir := p.t.TempDir()
	sample, err := os.ReadFile("../deploy/monitoring/prometheus.yml")
	if err != nil {
		p.t.Fatal(err)
	}
	rules, err := filepath.Abs("../deploy/monitoring/alerts.yml")
	if err != nil {
		p.t.Fatal(err)
	}
	cfg := strings.NewReplacer("scrape_interval: 15s", "scrape_interval: 1s\n  evaluation_interval: 1s", "- alerts.yml", "- "+rules, "username: monitor", "username: admin",
		"password_file: /etc/prometheus/quorate.password", "password: admin", "node1:8161, node2:8161, node3:8161", strings.Join(targets, ", ")).Replace(string(sample))
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, []byte(cfg), 0o600); err != nil {
		p.t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, filepath.Join(tools, "prometheus"), "--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+strings.TrimPrefix(p.url, "http://"))
	startDaemon(p.t, cmd, filepath.Join(dir, "log"))
}

// get decodes the JSON response for path and also returns it as text.
func (p *prometheus) get(ctx context.Context, path string, into any) string {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+path, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error() // the port is not open yet
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func (p *prometheus) until(ctx context.Context, label string, cond func() (bool, string)) {
	p.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		held, text := cond()
		if held {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			p.t.Fatalf("%s: %s", label, text)
		}
	}
}

// dashboard returns the queries of the dashboard, with values for its variables.
func dashboard(t *testing.T) (all []string) {
	t.Helper()
	data, err := os.ReadFile("../deploy/monitoring/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(data, &board); err != nil {
		t.Fatal(err)
	}
	values := strings.NewReplacer("$broker", "ganinfo_mq", "$queue", ".*", "$__rate_interval", "30s")
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			all = append(all, values.Replace(q.Expr))
		}
	}
	if len(all) < 30 {
		t.Fatalf("the dashboard has %d queries only", len(all))
	}
	return all
}
