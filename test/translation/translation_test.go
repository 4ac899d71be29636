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

	amqpserver "github.com/quorate/quorate/amqp"
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	mqttserver "github.com/quorate/quorate/mqtt"
	openwireserver "github.com/quorate/quorate/openwire"
	stompserver "github.com/quorate/quorate/stomp"
)

// recordings is where the answers of ActiveMQ are.
const recordings = "testdata/activemq.txt"

// TestRecorded sends each message to this broker. What clients of all protocols see has to be what they
// see of ActiveMQ, but for testdata/own.txt and the lines of differences.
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

// A difference is a line that only ActiveMQ (-) or only this broker (+) has.
type difference struct {
	line *regexp.Regexp
	why  string
	used bool
}

var differences = []*difference{
	{line: regexp.MustCompile(`^- (OpenWire JMSXUserID|STOMP JMSXUserID|AMQP user-id): `), why: "a client cannot say who it is"},
	{line: regexp.MustCompile(`^\+ STOMP JMSXGroup(ID|Seq): `), why: "STOMP clients see the group of a message"},
	{line: regexp.MustCompile(`^\+ AMQP annotation x-opt-jms-msg-type: `), why: "Qpid JMS cannot tell maps, streams and messages without a body by their sections"},
	{line: regexp.MustCompile(`^- STOMP redelivered: "true"`), why: "the broker counts deliveries itself, whatever a producer says"},
	{line: regexp.MustCompile(`^- STOMP null: "null"`), why: "a null is no text"},
}

// unchanged returns what an AMQP client sees of a message that another one sent: all of it, but for the header, which
// is as the recording has it.
func unchanged(m *wire.Message, recorded []string) []string {
	sent := *m
	sent.Header, sent.DeliveryAnnotations = nil, nil
	lines := views("AMQP\n" + printAMQP(&sent))["AMQP"]
	for _, line := range recorded {
		if strings.HasPrefix(line, "header ") {
			lines = append(lines, line)
		}
	}
	return lines
}

// record asks a real broker.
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

// exchange sends a message to a topic, and returns what its subscribers see.
func exchange(t *testing.T, protocols []protocol, c sent, topic string, wait time.Duration) string {
	t.Helper()
	next := make([]func(time.Duration) string, len(protocols))
	for i, p := range protocols {
		next[i] = p.subscribe(t, topic)
	}
	for _, p := range protocols {
		if p.name() == c.from {
			p.send(t, topic, c.message)
		}
	}
	var all strings.Builder
	for i, p := range protocols {
		all.WriteString(p.name() + "\n" + strings.ReplaceAll(next[i](wait), topic, "T"))
	}
	return all.String()
}

// serve starts a broker that speaks all protocols.
func serve(t *testing.T) []protocol {
	n := solo.Start(t, broker.Config{})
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

// sections reads a recording: for each message the lines that each protocol shows. Lines that begin with # are comments.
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

// views takes what exchange returns apart.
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

// unlike returns the lines that only one of two lists has, unless that is meant.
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

// meant reports whether a line is one of the differences, and notes that it is needed.
func expectedDifference(line string) bool {
	i := slices.IndexFunc(differences, func(d *difference) bool { return d.line.MatchString(line) })
	if i >= 0 {
		differences[i].used = true
	}
	return i >= 0
}
