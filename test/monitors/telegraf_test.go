// Package monitors tests a node and the dashboard with third-party monitoring tools. It is a
// separate module because these dependencies are large.
package monitors

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/influxdata/telegraf"
	"github.com/influxdata/telegraf/config"
	"github.com/influxdata/telegraf/plugins/inputs/activemq"
	"github.com/influxdata/telegraf/plugins/inputs/jolokia2_agent"
	"github.com/influxdata/toml"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// start runs a node with a message in the queue orders, and returns the URL of its console.
func start(t *testing.T) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	node := exec.CommandContext(ctx, bin, "console", "--data", t.TempDir(), "--console", at(0), "--stomp", at(1), "--openwire", at(2))
	node.Env = append(node.Environ(), proc.ConsoleLogin...)
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = node.Process.Kill()
		_ = node.Wait()
	})
	url := "http://" + at(0)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !sent(ctx, url) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal("the node did not accept a message")
		}
	}
	return url
}

// sent sends a message and reports whether the node accepted it.
func sent(ctx context.Context, url string) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/api/message/orders?type=queue", strings.NewReader("hello"))
	if err != nil {
		return false
	}
	r.SetBasicAuth("admin", "admin")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// An accumulator stores the metrics that a plug-in gathers.
type accumulator struct {
	telegraf.Accumulator // nil: the plug-ins do not call the other methods

	mu     sync.Mutex
	got    []string // metric, tags and fields as JSON
	errors []error
}

func (a *accumulator) AddFields(measurement string, fields map[string]any, tags map[string]string, _ ...time.Time) {
	text, err := json.Marshal([]any{measurement, tags, fields})
	if err != nil {
		a.AddError(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.got = append(a.got, string(text))
}

func (a *accumulator) AddError(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.errors = append(a.errors, err)
}

// check requires, for each list in want, a gathered metric that contains all strings of the list.
func (a *accumulator) check(t *testing.T, want ...[]string) {
	t.Helper()
	for _, err := range a.errors {
		t.Error(err)
	}
	for _, parts := range want {
		if !slices.ContainsFunc(a.got, func(line string) bool {
			return !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) })
		}) {
			t.Errorf("no metric contains %q:\n%s", parts, strings.Join(a.got, "\n"))
		}
	}
}

// TestActiveMQ runs the plug-in that reads the feeds of the web console.
func TestActiveMQ(t *testing.T) {
	p := activemq.ActiveMQ{URL: start(t), Username: "admin", Password: "admin", Webadmin: "admin"}
	if err := p.Init(); err != nil {
		t.Fatal(err)
	}
	var a accumulator
	if err := p.Gather(&a); err != nil {
		t.Fatal(err)
	}
	a.check(t, []string{`"activemq_queues"`, `"name":"orders"`, `"size":1`, `"enqueue_count":1`})
}

// TestJolokia runs the plug-in for Jolokia with the configuration for ActiveMQ that comes with it.
func TestJolokia(t *testing.T) {
	url := start(t)
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/influxdata/telegraf").Output()
	if err != nil {
		t.Fatal(err)
	}
	sample, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "plugins/inputs/jolokia2_agent/examples/activemq.conf"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Inputs struct {
			Agents []struct {
				jolokia2_agent.JolokiaAgent
				NamePrefix string `toml:"name_prefix"`
			} `toml:"jolokia2_agent"`
		}
	}
	if err := toml.Unmarshal(sample, &file); err != nil {
		t.Fatal(err)
	}
	p := &file.Inputs.Agents[0].JolokiaAgent
	p.URLs, p.ResponseTimeout = []string{url + "/api/jolokia"}, config.Duration(time.Minute)
	var a accumulator
	if err := p.Gather(&a); err != nil {
		t.Fatal(err)
	}
	a.check(t, []string{`"queue"`, `"destinationName":"orders"`, `"QueueSize":1`}, []string{`"broker"`, `"TotalMessageCount":1`, `"StorePercentUsage":0`},
		[]string{`"jvm_runtime"`, `"Uptime"`}, []string{`"jvm_memory"`, `"HeapMemoryUsageused"`}, []string{`"OperatingSystem"`, `"SystemLoadAverage"`},
		[]string{`"jvm_garbage_collector"`, `"CollectionCount"`}, []string{`"jvm_memory_pool"`, `"pool_name"`})
}
