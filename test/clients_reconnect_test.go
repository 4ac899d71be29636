package test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// resumeWithin is the time that a stream may need beyond its library's own delay.
const resumeWithin = 5 * time.Second

// A library is a row of the matrix.
type library struct {
	name    string
	program string // key of streamPrograms
	scheme  string
	kinds   string        // the library runs one stream of each kind
	delay   time.Duration // the longest wait of the library until it has tried every node
}

// libraries lacks the Java clients, whose reconnects test/disturb covers.
var libraries = []library{
	{"cpp", "c++", "tcp", "queue topic", time.Second},
	{"nms", "dotnet", "tcp", "queue topic", time.Second},
	{"proton", "python", "amqp", "queue topic", time.Second},
	{"rhea", "node", "amqp", "queue topic", time.Second},
	{"stomppy", "python", "stomp", "queue topic", time.Second},
	{"stompjs", "node", "ws", "queue topic", time.Second},
	{"paho", "python", "mqtt", "qos1 qos2", time.Second},
	{"mqttjs", "node", "mqtt", "qos1 qos2", time.Second},
	{"mqttjsws", "node", "ws", "qos1 qos2", time.Second},
	{"mosquitto", "python", "mqtt", "qos1 qos2", 6 * time.Second}, // Mosquitto rounds restart_timeout up to two seconds
}

// streamPrograms build the programs of clients/streams in dir, and return their command lines.
var streamPrograms = map[string]func(t *testing.T, dir string) []string{
	"python": func(*testing.T, string) []string { return []string{"/usr/bin/python3", "clients/streams/streams.py"} },
	"node": func(*testing.T, string) []string {
		return []string{"env", "NODE_PATH=clients/node/node_modules:../.cache/mqtt/node_modules", "node", "clients/streams/streams.js"}
	},
	"java": func(t *testing.T, _ string) []string {
		return jmsProgram(t.Context(), jmsClient(t, "6.4.1", "streams"), "JmsStreams").Args
	},
	"c++": func(t *testing.T, dir string) []string {
		return []string{compileCPP(t, "clients/streams/streams.cpp", dir)}
	},
	"dotnet": func(t *testing.T, dir string) []string {
		if os.Getenv("QUORATE_NMS") == "" {
			t.Skip("set QUORATE_NMS to a directory with Apache.NMS.ActiveMQ.dll and its dependencies")
		}
		build := exec.CommandContext(t.Context(), "dotnet", "build", "clients/streams", "--disable-build-servers", "--artifacts-path", dir)
		build.Env = append(os.Environ(), "DOTNET_CLI_TELEMETRY_OPTOUT=1", "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true", "DOTNET_GENERATE_ASPNET_CERTIFICATE=false")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("compile: %v\n%s", err, out)
		}
		return []string{"dotnet", filepath.Join(dir, "bin/Streams/debug/Streams.dll")}
	},
}

// Client libraries reconnect by themselves after each kind of outage, and receive every confirmed
// message in order. All libraries share one cluster.
func TestClientsReconnect(t *testing.T) {
	names := strings.Fields(os.Getenv("QUORATE_RECONNECT"))
	if len(names) == 0 {
		t.Skip("make test-reconnect runs this")
	}
	chosen, commands := buildLibraries(t, libraries, names)
	for _, mode := range []string{"master", "all"} {
		t.Run("clients="+mode, func(t *testing.T) {
			ctx := timeout(t, 15*time.Minute)
			m := startMatrix(ctx, t, mode == "all", nil)
			for _, l := range chosen {
				m.connect(ctx, l, commands[l.name])
			}
			m.streams.advance(ctx, 10)
			m.runFaults(ctx)
			m.streams.finish(ctx)
			// The OpenWire clients reject a redelivery of a message that they have processed.
			awaitNoMessages(ctx, t, m.Cluster, "queue://ActiveMQ.DLQ")
		})
	}
}

// buildLibraries returns the installed libraries with the given names, which may be "all", and their command lines.
func buildLibraries(t *testing.T, offered []library, names []string) ([]library, map[string][]string) {
	var chosen []library
	commands, dir := map[string][]string{}, t.TempDir()
	for _, l := range offered {
		if !slices.Contains(names, "all") && !slices.Contains(names, l.name) {
			continue
		}
		t.Run("build "+l.name, func(t *testing.T) {
			commands[l.name] = streamPrograms[l.program](t, dir)
			chosen = append(chosen, l)
		})
	}
	if len(chosen) == 0 {
		t.Fatalf("none of %q is an installed library: see clients/README.md", names)
	}
	return chosen, commands
}

// A matrix is a cluster with the streams of several libraries.
type matrix struct {
	*proc.Cluster
	t          *testing.T
	allClients bool
	addresses  map[string][]string // by scheme
	streams    *streamSet
	delays     map[string]time.Duration // by stream
}

// startMatrix starts a cluster on the given hosts, or without them on the loopback address.
func startMatrix(ctx context.Context, t *testing.T, allClients bool, hosts []proc.Host) *matrix {
	c := proc.New(t, proc.Setup{Nodes: 3, Hosts: hosts, OpenWire: true, AMQP: true, MQTT: true, AllClients: allClients,
		Elements: `<transportConnectors><transportConnector name="ws" uri="ws://${WEBSOCKET}"/></transportConnectors>`})
	m := &matrix{Cluster: c, t: t, allClients: allClients, streams: newStreamSet(t), delays: map[string]time.Duration{},
		addresses: map[string][]string{"tcp": c.OpenWire(), "amqp": c.AMQP(), "mqtt": c.MQTT(), "stomp": c.Addrs()}}
	m.streams.reconnects = true
	for _, n := range c.Nodes {
		host, _, _ := strings.Cut(n.Link, ":")
		address := fmt.Sprint(host, ":", m.freePort())
		n.Env, m.addresses["ws"] = append(n.Env, "WEBSOCKET="+address), append(m.addresses["ws"], address)
	}
	c.Start()
	m.awaitComplete(ctx)
	return m
}

func (m *matrix) freePort() int {
	ports, err := proc.Ports(1)
	if err != nil {
		m.t.Fatal(err)
	}
	return ports[0]
}

func (m *matrix) awaitComplete(ctx context.Context) {
	if waitAllReady(ctx, m.t, m.Cluster); m.allClients {
		m.Accepting(ctx)
	}
}

// connect starts the streams of a library. Its producers and consumers prefer different nodes.
func (m *matrix) connect(ctx context.Context, l library, argv []string) {
	nodes := m.addresses[l.scheme]
	if l.name == "mosquitto" {
		nodes = []string{m.startMosquitto(ctx)}
	}
	var names []string
	for kind := range strings.FieldsSeq(l.kinds) {
		names = append(names, l.name+"-"+kind)
		m.delays[l.name+"-"+kind] = l.delay
	}
	lists := []string{strings.Join(nodes, ","), strings.Join(slices.Concat(nodes[1:], nodes[:1]), ",")}
	cmd := exec.CommandContext(ctx, argv[0], slices.Concat(argv[1:], lists, names)...)
	cmd.Stderr = os.Stderr
	m.streams.start(cmd, names...)
}

// startMosquitto starts a Mosquitto with bridges to the cluster, and returns its address.
func (m *matrix) startMosquitto(ctx context.Context) string {
	conf, err := os.ReadFile("clients/streams/mosquitto.conf")
	if err != nil {
		m.t.Fatal(err)
	}
	port, file := m.freePort(), filepath.Join(m.t.TempDir(), "mosquitto.conf")
	bridges := regexp.MustCompile(`(?m)^addresses .*`).ReplaceAllString(string(conf), "addresses "+strings.Join(m.MQTT(), " "))
	if err := os.WriteFile(file, fmt.Appendf(nil, "listener %d 127.0.0.1\n%s", port, bridges), 0o644); err != nil {
		m.t.Fatal(err)
	}
	startProgram(m.t, exec.CommandContext(ctx, "/usr/sbin/mosquitto", "-c", file), func(string) {})
	eventually(ctx, m.t, "the bridge has subscribed", func() error {
		out, err := quorate(ctx, "subscription", "list", "--data", m.Master(ctx).Dir)
		if err == nil && !strings.Contains(out, ".down") {
			err = fmt.Errorf("the subscriptions are:\n%s", out)
		}
		return err
	})
	return fmt.Sprint("127.0.0.1:", port)
}

func (m *matrix) runFaults(ctx context.Context) {
	kill(m.t, m.Master(ctx))
	m.resume(ctx, "a killed master")

	master := m.Master(ctx)
	if err := succeeds(ctx, "cluster", "transfer", m.Others(master)[0].Link, "--data", master.Dir); err != nil {
		m.t.Fatal(err)
	}
	m.resume(ctx, "a transfer")

	for _, n := range m.Nodes { // one of them is the client's own node
		kill(m.t, n)
		m.resume(ctx, "the death of "+n.Name)
	}

	// When the nodes end one after another, a client can lose a connection that it is still restoring.
	// The .NET client can then stall for 30 seconds, as it does with ActiveMQ.
	for _, kind := range []string{"queue", "topic"} {
		m.delays["nms-"+kind] += 30 * time.Second
	}
	for _, n := range m.Nodes {
		if err := n.Stop(ctx); err != nil {
			m.t.Fatal(err)
		}
	}
	m.Start()
	m.resume(ctx, "a restart of all nodes")

	for _, n := range m.Nodes {
		kill(m.t, n)
	}
	m.Start()
	m.resume(ctx, "the death of all nodes")
}

// resume checks how soon the streams continue once there is a master. Then it starts the dead nodes.
func (m *matrix) resume(ctx context.Context, fault string) {
	m.Master(ctx)
	m.t.Logf("after %s:", fault)
	took := m.streams.advance(ctx, 3) // more than a stream has in flight
	var row []string
	for _, name := range slices.Sorted(maps.Keys(took)) {
		row = append(row, fmt.Sprintf("%s %.1fs", name, took[name].Seconds()))
		if limit := m.delays[name] + resumeWithin; took[name] > limit {
			m.t.Errorf("%s resumed %v after %s, want at most %v", name, took[name], fault, limit)
		}
	}
	m.t.Log(strings.Join(row, ", "))
	for _, n := range m.Nodes {
		if !n.Running() {
			m.Start(n)
		}
	}
	m.awaitComplete(ctx)
}
