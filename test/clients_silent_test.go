package test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	leaveWithin = 10 * time.Second // from the master's last sign of life until a client has resumed
	clientPause = 20 * time.Second // the broker must keep the connection of a client that is stopped for this long
)

// silences are the faults after which a master closes none of its connections. Each returns the function that ends it.
var silences = map[string]func(net *hosts.Net, c *proc.Cluster, n *proc.Node) (end func() error, err error){
	"link cut": func(net *hosts.Net, c *proc.Cluster, n *proc.Node) (func() error, error) {
		fault, err := net.Isolate(hostIndexes(c, n)[0])
		return fault.Heal, err
	},
	"frozen": func(_ *hosts.Net, _ *proc.Cluster, n *proc.Node) (func() error, error) { // its kernel still accepts connections
		return n.Resume, n.Pause()
	},
}

// silenceMasters applies each of the silences to the master several times. It checks that each stream resumes
// within leaveWithin plus its delay, and logs the pauses.
func (m *matrix) silenceMasters(ctx context.Context, net *hosts.Net, times int) {
	for _, fault := range slices.Sorted(maps.Keys(silences)) {
		pauses := map[string][]time.Duration{}
		for range times {
			m.streams.advance(ctx, 10)
			end, err := silences[fault](net, m.Cluster, m.Master(ctx))
			if err != nil {
				m.t.Fatal(err)
			}
			for name, took := range m.streams.advance(ctx, 3) { // more than a stream has in flight
				pauses[name] = append(pauses[name], took.Round(100*time.Millisecond))
				if limit := leaveWithin + m.delays[name]; took > limit {
					m.t.Errorf("%s: %s resumed after %v, want at most %v", fault, name, took, limit)
				}
			}
			if err := end(); err != nil {
				m.t.Fatal(err)
			}
			m.awaitComplete(ctx)
		}
		for _, name := range slices.Sorted(maps.Keys(pauses)) {
			m.t.Logf("%s: %s resumed after %v", fault, name, slices.Sorted(slices.Values(pauses[name])))
		}
	}
}

// silentSuite returns the duration of the load, and skips the test outside its suite.
func silentSuite(t *testing.T) time.Duration {
	if os.Getenv("QUORATE_SILENT") == "" {
		t.Skip("make suite NAME=silent runs this")
	}
	d, err := time.ParseDuration(os.Getenv("QUORATE_SILENT"))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// javaLibraries run only here, for the time that they need to leave a silent master.
var javaLibraries = []library{
	{"spring", "java", "tcp", "queue topic", time.Second},
	{"qpid", "java", "amqp", "queue topic", time.Second},
}

// The libraries have the settings of the manual.
func TestSilentMasterAndLibraries(t *testing.T) {
	silentSuite(t)
	chosen, commands := buildLibraries(t, slices.Concat(javaLibraries, libraries), strings.Fields(os.Getenv("QUORATE_RECONNECT")))
	for _, mode := range []string{"master", "all"} {
		t.Run("clients="+mode, func(t *testing.T) {
			ctx, net := timeout(t, time.Duration(5+rounds(10))*time.Minute), hosts.New(t, 3)
			m := startMatrix(ctx, t, mode == "all", net.Hosts)
			for _, l := range chosen {
				m.connect(ctx, l, commands[l.name])
			}
			// These may try the silent node once more: Spring opens a new connection after a failed commit, and
			// Paho can report one lost connection twice, which skips a node.
			for _, name := range []string{"spring-queue", "spring-topic", "paho-qos1", "paho-qos2"} {
				m.delays[name] += 5 * time.Second
			}
			m.silenceMasters(ctx, net, rounds(10))
			m.streams.finish(ctx)
		})
	}
}

// An application that saturates the cluster, and is then stopped for a while, loses neither a message nor its connection.
func TestSilentClientUnderLoad(t *testing.T) {
	load := silentSuite(t)
	ctx := timeout(t, load+5*time.Minute)
	m := startMatrix(ctx, t, false, nil)
	var names []string
	for i := range 16 {
		names = append(names, fmt.Sprint("boot-", i))
	}
	url := "failover:(tcp://" + strings.Join(m.OpenWire(), ",tcp://") + ")?nested.connectionTimeout=2000" +
		"&nested.wireFormat.maxInactivityDurationInitalDelay=2000"
	m.streams.start(jmsProgram(ctx, jmsClient(t, "6.4.1", "boot"), append([]string{"BootStreams", url}, names...)...), names...)
	m.streams.advance(ctx, 10)
	app := m.streams.programs[0].cmd.Process
	for _, step := range []struct {
		name   string
		signal syscall.Signal
		length time.Duration
	}{{"the load", syscall.SIGCONT, load}, {"the stop", syscall.SIGSTOP, clientPause}} {
		if err := errors.Join(app.Signal(step.signal), timing.Sleep(ctx, step.length), app.Signal(syscall.SIGCONT)); err != nil {
			t.Fatal(err)
		}
		m.streams.advance(ctx, 150) // more than the application's backlog
		if n := m.streams.takeReconnects(); n > 0 {
			t.Errorf("%s caused %d needless reconnects", step.name, n)
		} else {
			t.Logf("%s of %v caused no reconnect", step.name, step.length)
		}
	}
	m.streams.finish(ctx)
	awaitNoMessages(ctx, t, m.Cluster)
}
