package released

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/lab/orders"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// patience only ends a test that hangs. The slowest step takes a few seconds on an idle machine.
const patience = 5 * time.Minute

const policies = `<destinationPolicy><policyMap><policyEntries>
	<policyEntry queue="*.priorities" prioritizedMessages="true"/>
	<policyEntry queue="*.redelivered" initialRedeliveryDelay="1"/>
	<policyEntry queue="*.delayed" initialRedeliveryDelay="86400000"/>
	<policyEntry queue="*.rejected"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ."/></deadLetterStrategy></policyEntry>
</policyEntries></policyMap></destinationPolicy>`

const selectorCache = `<plugins><virtualSelectorCacheBrokerPlugin/></plugins>
<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
	<virtualTopic name="*.virtual" selectorAware="true"/>
</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`

// A node is a cluster of one node whose data comes from a release.
type node struct {
	*proc.Node
	cluster      *proc.Cluster
	release      string
	observations observations
	restored     bool          // its store comes from a backup
	damaged      bool          // its store has lost messages, so it logs errors
	clock        time.Duration // the offset of the node's clock from the real time
}

func newNode(t *testing.T, release, binary string) *node {
	return newCluster(t, release, binary, setupFor(release, binary, 1))
}

// setupFor returns the configuration that the features of a release need.
func setupFor(release, binary string, size int) proc.Setup {
	setup := proc.Setup{Nodes: size, OpenWire: true, Elements: policies, Lab: binary == "", LongTimeouts: binary == ""}
	if has(release, version02) {
		setup.AMQP, setup.MQTT = true, true
	}
	if has(release, version03) {
		setup.Elements += selectorCache
	}
	return setup
}

// newCluster returns the first node of a new cluster.
func newCluster(t *testing.T, release, binary string, setup proc.Setup) *node {
	t.Helper()
	c := proc.New(t, setup)
	for _, n := range c.Nodes {
		n.Binary = binary
	}
	return &node{Node: c.Nodes[0], cluster: c, release: release, observations: observations{Values: map[string]map[string]string{}}}
}

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

func storeOf(n *proc.Node) string { return filepath.Join(n.Dir, "leveldb") }

func (n *node) store() string { return storeOf(n.Node) }

func (n *node) start(t *testing.T) {
	t.Helper()
	mark := 0
	if n.Log != nil {
		mark = n.Log.Mark()
	}
	if n.Lab {
		// Bin entries expire and scheduled messages become due over time, so the current binary
		// runs with its clock set to the time of the recording.
		n.clock = time.Until(n.observations.Time)
		n.InitialClock = n.clock
	}
	n.cluster.Start()
	must(n.Log.Wait(deadline(t), mark, "Clients are accepted"))(t)
}

// awaitMembers waits until a master serves and all slaves have caught up. It makes n that master.
func (n *node) awaitMembers(t *testing.T) {
	ctx := deadline(t)
	n.Node = n.cluster.Master(ctx)
	for _, slave := range n.cluster.Others(n.Node) {
		n.cluster.Attached(ctx, slave, 0)
	}
}

func (n *node) stop(t *testing.T) {
	t.Helper()
	ok(t, n.Stop(deadline(t)))
	if line := n.Log.Find(0, "| ERROR |"); line != "" && !n.damaged {
		t.Errorf("the node logged an error: %s", line)
	}
}

// run starts the node, calls check, stops the node and verifies its store.
func (n *node) run(t *testing.T, check func(*testing.T, *node)) {
	n.start(t)
	check(t, n)
	n.stop(t)
	n.command(t, "store", "verify", n.store())
}

// dumpIndex returns the records of the stopped node's index as text.
func (n *node) dumpIndex(t *testing.T) string {
	t.Helper()
	return n.command(t, "store", "dump", "--index", n.store())
}

// command runs a command of the node's binary and returns its standard output.
func (n *node) command(t *testing.T, args ...string) string {
	t.Helper()
	return must(n.try(t, args...))(t)
}

// wantRefusal runs a command, which must fail and print the text.
func (n *node) wantRefusal(t *testing.T, text string, args ...string) {
	t.Helper()
	if _, err := n.try(t, args...); err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("quorate %s must fail with %q, got: %v", strings.Join(args, " "), text, err)
	}
}

// try is like command, but returns an error with the output if the command fails.
func (n *node) try(t *testing.T, args ...string) (string, error) {
	binary := n.Binary
	if binary == "" {
		binary = must(proc.LabBinary())(t)
	}
	cmd := exec.CommandContext(deadline(t), binary, args...)
	// Without this variable, "backup check" takes the lowest priority, and starves on a busy machine.
	cmd.Env = append(os.Environ(), orders.LongTimeouts+"=1")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("quorate %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), nil
}

// each runs a subtest for every feature of the node's release.
func (n *node) each(t *testing.T, place string, do func(feature, *scene)) {
	for _, f := range features {
		if has(n.release, f.since) {
			t.Run(place+"/"+f.name, func(t *testing.T) { do(f, n.scene(t, place)) })
		}
	}
}

// A scene is the context in which one copy of a feature is written or checked. Each feature has one
// copy in the store's index and one only in the log.
type scene struct {
	*testing.T
	node  *node
	place string // inIndex, inLog or inHandover
	ctx   context.Context
}

func (n *node) scene(t *testing.T, place string) *scene {
	return &scene{T: t, node: n, place: place, ctx: deadline(t)}
}

// name returns a name that is unique to this copy of the feature.
func (s *scene) name(name string) string { return s.place + "." + name }

func (s *scene) queue(name string) string { return "/queue/" + s.name(name) }

func (s *scene) topic(name string) string { return "/topic/" + s.name(name) }

// operator runs a command against the running node.
func (s *scene) operator(args ...string) string {
	s.Helper()
	return s.node.command(s.T, append(args, "--data", s.node.Dir)...)
}

// result runs a command against the running node, and decodes its JSON output.
func result[T any](s *scene, args ...string) (v T) {
	s.Helper()
	ok(s, json.Unmarshal([]byte(s.operator(append(args, "--json")...)), &v))
	return v
}

// list is result for a listing command.
func list[T any](s *scene, args ...string) []T {
	s.Helper()
	return result[[]T](s, args...)
}

func (s *scene) equal(label string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Fatalf("%s:\n got %.300s\nwant %.300s", label, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// observe records values that the recorded release generated, such as message ids.
func (s *scene) observe(key string, values map[string]string) {
	s.node.observations.Values[s.name(key)] = values
}

// observed returns the values that observe recorded.
func (s *scene) observed(key string) map[string]string {
	s.Helper()
	values := s.node.observations.Values[s.name(key)]
	if len(values) == 0 {
		s.Fatalf("the archive has no observation %q", s.name(key))
	}
	return values
}

// asObserved checks that values contains every value that observe recorded. A later release may add
// values.
func (s *scene) asObserved(key string, values map[string]string) {
	s.Helper()
	for name, want := range s.observed(key) {
		if got := values[name]; got != want {
			s.Errorf("%s: %s is %q, and was %q in the release", key, name, got, want)
		}
	}
}
