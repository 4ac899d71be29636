// Package oldstore supports the tests of quorate import. It lists the messages that a broker
// delivers, and packs and unpacks stores that real ActiveMQ brokers have written.
package oldstore

import (
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate"
)

// A Client is an OpenWire connection that works with ActiveMQ and Quorate alike.
type Client struct {
	*peer.Peer
	t      testing.TB
	inbox  chan *wire.MessageDispatch
	number int64 // the last number given to a consumer or message
}

// Connect logs in at tcp://host:port.
func Connect(t testing.TB, url, clientID string) *Client {
	t.Helper()
	return connect(t, url, wire.ConnectionInfo{ClientID: clientID})
}

// ConnectAsMigration opens a connection that may consume Quorate's internal queues.
func ConnectAsMigration(t testing.TB, url string) *Client {
	t.Helper()
	return connect(t, url, wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "ID:quorate-migrate-test"}})
}

func connect(t testing.TB, url string, login wire.ConnectionInfo) *Client {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	c := &Client{t: t, inbox: make(chan *wire.MessageDispatch, 16)}
	c.Peer, err = peer.Open(t.Context(), conn, peer.Options{Login: login, Handle: func(d wire.Data) {
		if d, ok := d.(*wire.MessageDispatch); ok {
			c.inbox <- d
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	c.Must(&wire.ProducerInfo{ProducerID: c.Producer(1)})
	return c
}

// Must sends a command and returns the response. It fails the test on an error.
func (c *Client) Must(command wire.Command) wire.Data {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	answer, err := c.Answer(ctx, command)
	if err != nil {
		c.t.Fatalf("%T: %v", command, err)
	}
	return answer
}

// Drain consumes all messages of a consumer. start, if set, runs when the consumer is open.
func (c *Client) Drain(info *wire.ConsumerInfo, start func()) (all []*wire.Message) {
	c.t.Helper()
	c.number++
	info.ConsumerID, info.DispatchAsync = c.Consumer(c.number), true
	if c.Must(info); start != nil {
		start()
	}
	timeout := int64(-1) // do not wait
	if c.Offered().ProviderName != "Quorate" {
		timeout = 500 // ActiveMQ loads messages in the background
	}
	for {
		d := c.pull(info, timeout)
		if d.Message == nil {
			c.Must(&wire.RemoveInfo{ObjectID: info.ConsumerID})
			return all
		}
		all = append(all, d.Message)
		check(c.t, c.Send(acknowledgement(d), nil))
	}
}

// Jobs returns the scheduled messages.
func (c *Client) Jobs() []*wire.Message {
	c.t.Helper()
	reply := &wire.Destination{Kind: wire.TypeTempQueue, Name: fmt.Sprintf("%s:%d", c.ID().Value, c.number+1)}
	c.Must(&wire.DestinationInfo{ConnectionID: c.ID(), Destination: reply})
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: "AMQ_SCHEDULER_ACTION", Value: "BROWSE"}, {Name: "QuorateDue", Value: true}})
	if err != nil {
		c.t.Fatal(err)
	}
	return c.Drain(&wire.ConsumerInfo{Destination: reply}, func() {
		c.Must(&wire.Message{Kind: wire.TypeMessage, ProducerID: c.Producer(1), MessageID: &wire.MessageID{ProducerID: c.Producer(1), ProducerSequenceID: c.number},
			Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Scheduler.Management"}, ReplyTo: reply, Properties: properties})
	})
}

// Inventory consumes all messages of a broker, and returns one line for each destination, message,
// job and XA branch. It commits the branch whose global id is "commit" and rolls the others back.
func Inventory(t testing.TB, url string) string {
	t.Helper()
	return RestartedInventory(t, url, func() string { return url })
}

// RestartedInventory is Inventory with a restart after the branches have ended. restart returns the new URL.
func RestartedInventory(t testing.TB, url string, restart func() string) string {
	t.Helper()
	c := Connect(t, url, "")
	defer func() { c.Close() }()
	var out strings.Builder
	var lines []string
	for _, m := range c.Jobs() {
		lines = append(lines, fmt.Sprintf("job %s for %s, body %08x\n", m.CorrelationID, m.OriginalDestination.Name, crc32.ChecksumIEEE(m.Content)))
	}
	branches := c.Must(&wire.TransactionInfo{ConnectionID: c.ID(), Step: wire.Recover}).(*wire.DataArrayResponse).Data
	for _, d := range branches {
		x := d.(*wire.XATransactionID)
		lines = append(lines, fmt.Sprintf("branch %d %q %q\n", x.FormatID, x.GlobalTransactionID, x.BranchQualifier))
	}
	slices.Sort(lines)
	out.WriteString(strings.Join(lines, ""))
	c.drainAll(&out, url, func(string) bool { return true })
	for _, d := range branches {
		x, step := d.(*wire.XATransactionID), wire.TransactionStep(wire.Rollback)
		if x.GlobalTransactionID == "commit" {
			step = wire.CommitTwoPhase
		}
		c.Must(&wire.TransactionInfo{ConnectionID: c.ID(), TransactionID: x, Step: step})
	}
	if len(branches) > 0 {
		out.WriteString("after the branches have ended\n")
		c.Close()
		url = restart()
		c = Connect(t, url, "")
		c.drainAll(&out, url, func(name string) bool { return strings.HasPrefix(name, "xa.") || name == "ledger" })
	}
	return out.String()
}

func (c *Client) drainAll(out *strings.Builder, url string, wanted func(name string) bool) {
	c.t.Helper()
	plan, err := migrate.Survey(c.t.Context(), migrate.Options{From: migrate.Broker{URL: url}})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, q := range plan.Queues {
		if wanted(q.Name) {
			fmt.Fprintf(out, "queue %s\n", q.Name)
			describe(out, false, c.Drain(&wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: q.Name}}, nil))
		}
	}
	for _, s := range plan.Subscriptions {
		if !wanted(s.Topic) {
			continue
		}
		fmt.Fprintf(out, "subscription %q of %q to %s, selector %q\n", s.Name, s.Client, s.Topic, s.Selector)
		owner := Connect(c.t, url, s.Client)
		all := owner.Drain(&wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}, SubscriptionName: s.Name, Selector: s.Selector, NoLocal: s.NoLocal}, nil)
		owner.Close()
		describe(out, strings.ContainsAny(s.Topic, "*>"), all)
	}
}

// describe writes one line for each message. It includes the destination only for a wildcard
// subscription, because ActiveMQ's LevelDB store records the first copy's destination for all
// copies of a message that was sent to several destinations.
func describe(out *strings.Builder, wildcard bool, all []*wire.Message) {
	if wildcard { // ActiveMQ has no order across topics
		slices.SortStableFunc(all, func(a, b *wire.Message) int { return strings.Compare(a.Destination.Name, b.Destination.Name) })
	}
	for _, m := range all {
		properties, _ := wire.DecodeMap(m.Properties) // a failure shows as a difference
		slices.SortFunc(properties, func(a, b wire.Property) int { return strings.Compare(a.Name, b.Name) })
		topic := ""
		if wildcard {
			topic = " to " + m.Destination.Name
		}
		fmt.Fprintf(out, "  %s %s%s, kind %d, priority %d, sent %d, expires %d, type %q, reply %v, %v, body %08x\n", m.CorrelationID, m.MessageID, topic,
			m.Kind, m.Priority, m.Timestamp, m.Expiration, m.JMSType, m.ReplyTo, properties, crc32.ChecksumIEEE(m.Content))
	}
}

// Compare fails the test if two inventories differ, and shows the lines that only one has.
func Compare(t testing.TB, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the inventories differ in content or order\nonly Quorate:\n%s\nonly ActiveMQ:\n%s", surplus(got, want), surplus(want, got))
		a, b, same := qualify(got), qualify(want), 0
		for same < min(len(a), len(b)) && a[same] == b[same] {
			same++
		}
		excerpt := func(lines []string) string { return strings.Join(lines[same:min(same+10, len(lines))], "\n") }
		t.Errorf("from the first difference, in line %d\nQuorate:\n%s\nActiveMQ:\n%s", same+1, excerpt(a), excerpt(b))
	}
}

// surplus returns up to 20 lines that occur more often in inventory a than in inventory b. Each
// line is prefixed with the heading of its section.
func surplus(a, b string) string {
	counts := map[string]int{}
	for _, line := range qualify(b) {
		counts[line]++
	}
	var lines []string
	for _, line := range qualify(a) {
		if counts[line]--; counts[line] < 0 && len(lines) < 20 {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

func qualify(inventory string) (lines []string) {
	phase, section := "", ""
	for line := range strings.SplitSeq(inventory, "\n") {
		if strings.HasPrefix(line, "after ") {
			phase = "later: "
		}
		if !strings.HasPrefix(line, " ") {
			section, line = line, ""
		}
		lines = append(lines, phase+section+line)
	}
	return lines
}
