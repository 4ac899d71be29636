package translation

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	amqpserver "github.com/quorate/quorate/internal/protocol/amqp"
	mqttserver "github.com/quorate/quorate/internal/protocol/mqtt"
	openwireserver "github.com/quorate/quorate/internal/protocol/openwire"
	stompserver "github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// recordings is the file with the messages that ActiveMQ delivered.
const recordings = "testdata/activemq.txt"

// TestRecorded sends each test message to Quorate. Clients of all protocols must receive the same
// message as they did from ActiveMQ, except for the entries in testdata/own.txt and in the variable
// differences.
func TestRecorded(t *testing.T) {
	if *recording {
		record(t)
		return
	}
	want, own := sections(t, recordings), sections(t, "testdata/own.txt")
	protocols := serve(t)
	for i, c := range cases() {
		name := c.from + " " + c.name
		t.Run(name, func(t *testing.T) {
			expected := want[name]
			if m, ok := c.message.(*wire.Message); ok {
				expected["AMQP"] = unchanged(m, expected["AMQP"])
			}
			maps.Copy(expected, own[name])
			got := views(exchange(t, protocols, c, fmt.Sprintf("T%d", i), patience))
			for protocol, lines := range got {
				if diff := diffLines(protocol, expected[protocol], lines); len(diff) > 0 {
					t.Errorf("ActiveMQ - and this broker +:\n%s", strings.Join(diff, "\n"))
				}
			}
		})
	}
	for _, d := range differences {
		if !d.used {
			t.Errorf("no message shows the difference %v (%s)", d.line, d.why)
		}
	}
}

// A difference is an expected line that appears only in the output for ActiveMQ (-) or only in the
// output for Quorate (+).
type difference struct {
	line *regexp.Regexp
	why  string
	used bool
}

var differences = []*difference{
	{line: regexp.MustCompile(`^- (OpenWire JMSXUserID|STOMP JMSXUserID|AMQP user-id): `), why: "a client cannot choose its user id"},
	{line: regexp.MustCompile(`^\+ STOMP JMSXGroup(ID|Seq): `), why: "STOMP clients see the group of a message"},
	{line: regexp.MustCompile(`^\+ AMQP annotation x-opt-jms-msg-type: `), why: "Qpid JMS cannot distinguish maps, streams and messages without a body by their sections"},
	{line: regexp.MustCompile(`^- STOMP redelivered: "true"`), why: "the broker counts deliveries itself and ignores the producer's count"},
	{line: regexp.MustCompile(`^- STOMP null: "null"`), why: "a null value is not a string"},
}

// unchanged returns the expected view of an AMQP message for an AMQP consumer: the sent message,
// with the header and the type of the reply address from the recording.
func unchanged(m *wire.Message, recorded []string) []string {
	sent := *m
	sent.Header, sent.DeliveryAnnotations = nil, nil
	lines := views("AMQP\n" + printAMQP(&sent))["AMQP"]
	for _, line := range recorded {
		if strings.HasPrefix(line, "header ") || strings.HasPrefix(line, "annotation x-opt-jms-reply-to:") {
			lines = append(lines, line)
		}
	}
	return lines
}

// record writes the recordings with a real ActiveMQ.
func record(t *testing.T) {
	protocols := startActiveMQ(t)
	recordClients(t, string(protocols[2].(amqp)))
	var all strings.Builder
	for i, c := range cases() {
		fmt.Fprintf(&all, "== %s %s\n%s", c.from, c.name, exchange(t, protocols, c, fmt.Sprintf("T%d", i), 3*time.Second))
	}
	if err := os.WriteFile(recordings, []byte(all.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// exchange sends a message to a topic and returns the formatted message for the subscriber of each
// protocol.
func exchange(t *testing.T, protocols []protocol, c sent, topic string, wait time.Duration) string {
	t.Helper()
	receive := subscribeAll(t, protocols, topic)
	sendWith(t, protocols, c, topic)
	return receive(wait)
}

// subscribeAll subscribes with each protocol. The result formats the next message of each subscriber.
func subscribeAll(t *testing.T, protocols []protocol, topic string) func(time.Duration) string {
	next := make([]func(time.Duration) string, len(protocols))
	for i, p := range protocols {
		next[i] = p.subscribe(t, topic)
	}
	return func(wait time.Duration) string {
		var all strings.Builder
		for i, p := range protocols {
			all.WriteString(p.name() + "\n" + strings.ReplaceAll(next[i](wait), topic, "T"))
		}
		return all.String()
	}
}

func sendWith(t *testing.T, protocols []protocol, c sent, topic string) {
	for _, p := range protocols {
		if p.name() == c.from {
			p.send(t, topic, c.message)
		}
	}
}

// serve starts a broker with connectors for all protocols.
func serve(t *testing.T) []protocol { return connectors(solo.Start(t, master.Config{})) }

func connectors(n *solo.Node) []protocol {
	return []protocol{
		openwire(n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = openwireserver.Serve(ctx, conn, n.Broker, openwireserver.Options{})
		})),
		stomp(n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = stompserver.Serve(ctx, conn, n.Broker, stompserver.Options{})
		})),
		amqp(n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = amqpserver.Serve(ctx, conn, n.Broker, amqpserver.Options{})
		})),
		mqtt(n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = mqttserver.Serve(ctx, conn, n.Broker, mqttserver.Options{})
		})),
	}
}

// sections reads a recording. It returns the lines of each formatted message, keyed by message and
// then by protocol. Lines that begin with # are comments.
func sections(t *testing.T, file string) map[string]map[string][]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]map[string][]string)
	for part := range strings.SplitSeq("\n"+string(text), "\n== ") {
		name, body, _ := strings.Cut(part, "\n")
		all[name] = views(body)
	}
	return all
}

// views splits the result of exchange into lines by protocol.
func views(text string) map[string][]string {
	all := make(map[string][]string)
	protocol := ""
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if shown, ok := strings.CutPrefix(line, "  "); ok {
			all[protocol] = append(all[protocol], shown)
		} else if !strings.HasPrefix(line, "#") {
			protocol = line
		}
	}
	return all
}

// diffLines returns the lines that occur in only one of two lists, except for the expected
// differences.
func diffLines(protocol string, want, got []string) []string {
	var diff []string
	note := func(sign string, lines, others []string) {
		for _, line := range lines {
			if slices.Contains(others, line) {
				continue
			}
			line = sign + " " + protocol + " " + line
			if !expectedDifference(line) {
				diff = append(diff, line)
			}
		}
	}
	note("-", want, got)
	note("+", got, want)
	return diff
}

// expectedDifference reports whether a line matches an entry of differences, and marks the entry as
// used.
func expectedDifference(line string) bool {
	i := slices.IndexFunc(differences, func(d *difference) bool { return d.line.MatchString(line) })
	if i >= 0 {
		differences[i].used = true
	}
	return i >= 0
}
