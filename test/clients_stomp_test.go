package test

import (
	"bufio"
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/foreign"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// An event is one line of JSON that a program in test/clients prints.
type event struct {
	Event       string   `json:"event"`
	Key         string   `json:"key"`
	Keys        []string `json:"keys"`
	Redelivered bool     `json:"redelivered"`
	Reason      string   `json:"reason"`
}

// TestForeignClients runs each third-party STOMP client. The client sends while the master is
// killed, receives the messages, and commits and aborts transactions.
func TestForeignClients(t *testing.T) {
	t.Parallel()
	count := shortOrLong(90, 300)
	for name, argv := range foreign.Clients(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := timeout(t, 4*time.Minute)
			c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
			queue := "/queue/" + strings.ToLower(strings.ReplaceAll(name, "::", "-"))
			master := startComplete(ctx, t, c)
			sent := runClient(ctx, t, c, argv, "send", queue, count, name, 5, func(n int) {
				if n == count/3 {
					kill(t, master)
				}
			})
			confirmed := map[string]bool{}
			for _, e := range sent {
				if e.Event == "confirmed" {
					confirmed[e.Key] = true
				}
			}
			if len(confirmed) != count {
				t.Fatalf("%d of %d sends were confirmed", len(confirmed), count)
			}
			c.Start(master)
			received := map[string]bool{}
			for _, e := range runClient(ctx, t, c, argv, "receive", queue, count, name, 0, nil) {
				if e.Event == "received" {
					received[e.Key] = true
				}
			}
			for key := range confirmed {
				if !received[key] {
					t.Errorf("%s was confirmed and not received", key)
				}
			}
			transactions(ctx, t, c, argv, queue+".tx", name)
			routed(ctx, t, c, argv, strings.TrimPrefix(queue, "/queue/"), name)
		})
	}
}

// transactions commits one transaction and aborts another.
func transactions(ctx context.Context, t *testing.T, c *proc.Cluster, argv []string, queue, name string) {
	t.Helper()
	for _, e := range runClient(ctx, t, c, argv, "tx", queue, 5, name, 0, nil) {
		if e.Event == "committed" && len(e.Keys) != 5 {
			t.Errorf("committed %v", e.Keys)
		}
	}
	for _, e := range runClient(ctx, t, c, argv, "receive", queue, 5, name, 0, nil) {
		if e.Event == "received" && !strings.HasPrefix(e.Key, name+"-c-") {
			t.Errorf("%s was not committed", e.Key)
		}
	}
}

// routed sends grouped messages with a property to a composite of a queue and a virtual topic. It
// consumes the copies with selectors and with wildcards.
func routed(ctx context.Context, t *testing.T, c *proc.Cluster, argv []string, base, name string) {
	t.Helper()
	const n = 20
	consumers := "/queue/Consumer.F.VirtualTopic." + base
	runClient(ctx, t, c, argv, "send", consumers, 1, name+"-first", 0, nil) // creates the queue
	for _, kind := range []string{"red", "blue"} {
		argv := withEnv(argv, "STOMP_HEADERS", `{"kind":"`+kind+`","JMSXGroupID":"`+kind+`"}`)
		runClient(ctx, t, c, argv, "send", "/queue/all."+base+".1,/topic/VirtualTopic."+base, n, name+"-"+kind, 0, nil)
	}
	for _, take := range []struct{ from, headers, prefix string }{
		{consumers, `{"selector":"kind = 'blue' AND JMSXGroupID LIKE 'b%'"}`, name + "-blue-"},
		{consumers, `{"selector":"kind IS NOT NULL"}`, name + "-red-"},
		{"/queue/all." + base + ".*", `{"selector":"kind IN ('red')"}`, name + "-red-"},
		{"/queue/all." + base + ".>", `{"activemq.exclusive":"true"}`, name + "-blue-"},
	} {
		argv := withEnv(argv, "STOMP_HEADERS", take.headers)
		next := 0
		for _, e := range runClient(ctx, t, c, argv, "receive", take.from, n, name, 0, nil) {
			if e.Event != "received" {
				continue
			}
			if want := take.prefix + strconv.Itoa(next); e.Key != want {
				t.Fatalf("%s with %s delivered %s, want %s", take.from, take.headers, e.Key, want)
			}
			next++
		}
	}
}

// withEnv returns a command line that runs argv with an additional environment variable.
func withEnv(argv []string, name, value string) []string {
	return append([]string{"env", name + "=" + value}, argv...)
}

// runClient runs a client to completion and returns the events that it printed. If progress is not
// nil, it is called with the number of confirmations so far.
func runClient(ctx context.Context, t *testing.T, c *proc.Cluster, argv []string, verb, queue string, count int, name string, pause int, progress func(int)) []event {
	t.Helper()
	args := append(slices.Clone(argv), verb, strings.Join(c.Addrs(), ","), queue, strconv.Itoa(count), name)
	if pause > 0 {
		args = append(args, strconv.Itoa(pause))
	}
	return runProgram(ctx, t, args, progress)
}

// runProgram is like runClient but takes the complete command line.
func runProgram(ctx context.Context, t *testing.T, argv []string, progress func(int)) []event {
	t.Helper()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var events []event
	confirmed := 0
	for s := bufio.NewScanner(out); s.Scan(); {
		var e event
		if err := json.Unmarshal(s.Bytes(), &e); err != nil {
			t.Fatalf("%s printed %q: %v", cmd, s.Text(), err)
		}
		events = append(events, e)
		if e.Event == "confirmed" {
			confirmed++
			if progress != nil {
				progress(confirmed)
			}
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%v\n%s", cmd, err, events[max(0, len(events)-3):], stderr.String())
	}
	return events
}

func kill(t *testing.T, n *proc.Node) {
	t.Helper()
	if err := n.Kill(); err != nil {
		t.Error(err)
	}
}

// TestWebSocket uses STOMP over WebSocket, as a browser does. The node is killed and restarted
// while the client sends, and the client reconnects.
func TestWebSocket(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, time.Minute)
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + strconv.Itoa(ports[0])
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, Elements: `<transportConnectors><transportConnector name="ws" uri="ws://` + address + `"/></transportConnectors>`})
	c.Start()
	argv := foreign.Clients(t)["stompjs"]
	if argv == nil {
		t.Skip("make deps installs the client")
	}
	argv = withEnv(argv, "STOMP_URL", "ws://"+address)
	confirmed := 0
	runClient(ctx, t, c, argv, "send", "/queue/pages", 50, "page", 2, func(n int) {
		if confirmed = n; n == 20 {
			kill(t, c.Nodes[0])
			c.Start()
		}
	})
	if confirmed != 50 {
		t.Errorf("%d of 50 sends were confirmed", confirmed)
	}
	received := map[string]bool{}
	for _, e := range runClient(ctx, t, c, argv, "receive", "/queue/pages", 50, "page", 0, nil) {
		if e.Event == "received" {
			received[e.Key] = true
		}
	}
	if len(received) != 50 {
		t.Errorf("received %d of 50 messages", len(received))
	}
}
