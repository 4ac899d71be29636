package cli

import (
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestActiveMQsOptions runs producer and consumer over OpenWire with ActiveMQ's option names.
func TestActiveMQsOptions(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) }) +
		"?wireFormat.maxInactivityDuration=60000" // a busy machine may delay the keep-alive frames

	output := must(t, "producer", "--brokerUrl", url, "--user", "system", "--password", "manager", "--destination", "queue://orders",
		"--messageCount", "3", "--parallelThreads", "2", "--message", "hello", "--sleep", "1")
	if !strings.Contains(output, "6 messages confirmed") {
		t.Error(output)
	}
	for _, mode := range []string{autoAcknowledge, transacted} {
		printed := must(t, "consumer", "--brokerUrl", "failover:("+url+")?randomize=false", "--destination", "queue://orders",
			"--messageCount", "3", "--ackMode", mode, "--batchSize", "2", "--bytesAsText", "true", "--print")
		if printed != "hello\nhello\nhello\n" {
			t.Errorf("%s: printed %q", mode, printed)
		}
	}

	must(t, "producer", "--brokerUrl", url, "--destination", "queue://batches", "--messageCount", "5", "--transactionBatchSize", "2",
		"--textMessageSize", "200", "--msgTTL", "60000", "--msgGroupID", "g", "--persistent", "false")
	c, err := client.Dial(t.Context(), url, client.Options{DialTimeout: time.Minute, HeartBeat: [2]time.Duration{-1, -1}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, err := c.Subscribe(t.Context(), client.Spec{Destination: "/queue/batches"})
	if err != nil {
		t.Fatal(err)
	}
	for _, sequence := range strings.Split("12345", "") {
		d, err := s.Receive(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if d.Header("sequence") != sequence || len(d.Body) != 200 || d.Header("JMSXGroupID") != "g" || len(d.Header("expires")) < 13 || d.Header("persistent") != "" {
			t.Errorf("message %s is %v with %d bytes", sequence, d.Headers, len(d.Body))
		}
	}
}

func TestMigrateNamesItsOwnFlagForTLS(t *testing.T) {
	dir, _ := serve(t, console.Status{Connectors: []console.Connector{{TLS: true, Speaks: []string{"tcp"}}}})
	if _, errs, code := quorate(t, "migrate", "tcp://127.0.0.1:0", "--data", dir); code != 1 || !strings.Contains(errs, "specify --to 'failover:(ssl://") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestUntrustedCertificateNamesTheOption(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	url := "failover:(ssl://" + server.Listener.Addr().String() + ")?startupMaxReconnectAttempts=2"
	for _, args := range [][]string{{"producer", "--broker-url", url}, {"migrate", url, "--dry-run"}} {
		if out, errs, code := quorate(t, args...); code != 1 || !strings.Contains(out, "nested.socket.trustStore=FILE") {
			t.Errorf("%s: exit code %d: %s%s", args[0], code, out, errs)
		}
	}
}

func TestQuietMigrationPrintsWarnings(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, solo.Foreign(conn), n.Broker, openwire.Options{}) // the command reports any error
	})
	const warning = "may not list all its queues"
	if out, errs, code := quorate(t, "migrate", url, "--dry-run", "-q"); code != 0 || !strings.Contains(errs, warning) || strings.Contains(out, warning) {
		t.Errorf("exit code %d\noutput: %s\nerrors: %s", code, out, errs)
	}
}

// An AMQP sender can reuse a message id, and pending messages can have the redelivered flag after a failover.
func TestConsumerPrintsMessagesWithOneID(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) })
	stored := &content.Store{Reader: redeliveries{"a", "b", "c"},
		Backlogs: []*content.Backlog{{Queue: "q", Messages: []content.Ref{{}, {Position: 1}, {Position: 2}}}}}
	if _, err := migrate.Import(t.Context(), migrate.ImportOptions{To: migrate.Broker{URL: url}, Stores: []*content.Store{stored}}); err != nil {
		t.Fatal(err)
	}
	if got := must(t, "consumer", "--broker-url", url, "--destination", "q", "--count", "3", "--ackMode", transacted, "--print", "--timeout", "30s"); got != "a\nb\nc\n" {
		t.Errorf("printed %q", got)
	}
}

// redeliveries reads its bodies as redelivered messages with one JMSMessageID.
type redeliveries []string

func (redeliveries) Close() {}

func (r redeliveries) Read(ref content.Ref) (*wire.Message, error) {
	return &wire.Message{Kind: wire.TypeBytesMessage, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Content: []byte(r[ref.Position]),
		MessageID:  &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:p"}, ProducerSequenceID: ref.Position + 1, TextView: "ID:order"},
		Persistent: true, RedeliveryCounter: 1}, nil
}

// serveBothProtocols returns the URL for each scheme of the traffic commands.
func serveBothProtocols(n *solo.Node) map[string]string {
	return map[string]string{
		"tcp":   "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) }),
		"stomp": "stomp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = stomp.Serve(ctx, c, n.Broker, stomp.Options{}) }),
	}
}

func TestConsumerTakesNothingByMistake(t *testing.T) {
	n := solo.Start(t, master.Config{})
	for scheme, url := range serveBothProtocols(n) {
		object := message.Message{Format: message.Object, Encoding: message.OpenWire, Body: []byte("\xac\xed\x00\x05t\x00\x01a")}
		for name, c := range map[string]struct {
			m     message.Message
			flags string
			code  int
		}{
			"object":     {object, "--print --count=1", 0},
			"blob":       {message.Message{Wire: &message.Wire{Blob: true, BlobURL: "blob:1"}}, "--print --count=1", 1},
			"unprinted":  {object, "--count=1", 0},
			"emptyText":  {message.Message{Format: message.Text, Body: []byte{}}, "--print --count=1", 0},
			"emptyBytes": {message.Message{Format: message.Bytes}, "--print --count=1", 0},
			"nullText":   {message.Message{Format: message.Text}, "--print --count=1", 0},
			"noBody":     {message.Message{}, "--print --count=1", 0},
			"selector":   {object, "--count=1 --selector=", 0},
			"none":       {object, "--messageCount=0 --timeout=2s", 2},
		} {
			c.m.Destination, c.m.Persistent = message.Destination{Kind: message.Queue, Name: scheme + name}, true
			if _, err := n.Broker.Post(t.Context(), &c.m); err != nil {
				t.Fatal(err)
			}
			out, errs, code := quorate(t, append([]string{"consumer", "--broker-url", url, "--destination", scheme + name}, strings.Fields(c.flags)...)...)
			if printed := code == 0 && strings.Contains(c.flags, "--print"); printed && out != string(c.m.Body)+"\n" {
				t.Errorf("%s %s: printed %q, want the body %q", scheme, name, out, c.m.Body)
			}
			if d, _ := n.Broker.Destination(c.m.Destination); code != c.code || c.code != 0 && d.Pending != 1 {
				t.Errorf("%s %s: exit code %d, %d messages left: %s", scheme, name, code, d.Pending, errs)
			}
		}
	}
}

func TestConsumerKeepsTheSubscriptionOfAnApplication(t *testing.T) {
	n := solo.Start(t, master.Config{})
	for scheme, url := range serveBothProtocols(n) {
		const refusal = `the selector "JMSPriority < 9"`
		for name, c := range map[string]struct {
			priority uint8
			flags    []string
			want     string
		}{
			"none":     {4, nil, refusal},
			"empty":    {9, nil, refusal},
			"selector": {4, []string{"--selector=JMSPriority < 8"}, refusal},
			"topic":    {4, []string{"--selector=JMSPriority < 9", "--destination=topic://other"}, refusal},
			"same":     {4, []string{"--selector=JMSPriority < 9"}, "1 messages received"},
		} {
			topic := message.Destination{Kind: message.Topic, Name: scheme + name}
			if err := n.Broker.CreateDurable(t.Context(), store.Subscription{Client: topic.Name, Name: "s", Topic: topic.Name, Selector: "JMSPriority < 9"}); err != nil {
				t.Fatal(err)
			}
			if _, err := n.Broker.Post(t.Context(), &message.Message{Destination: topic, Persistent: true, Priority: c.priority}); err != nil {
				t.Fatal(err)
			}
			args := []string{"consumer", "--broker-url", url, "--destination", topic.String(), "--durable=s", "--client-id", topic.Name, "--count=1", "--timeout=20s"}
			if out, errs, code := quorate(t, append(args, c.flags...)...); (code != 0) != (c.want == refusal) || !strings.Contains(out+errs, c.want) {
				t.Errorf("%s %s: exit code %d: %s%s", scheme, name, code, out, errs)
			}
		}
	}
}

func TestEmptyPayloadFile(t *testing.T) {
	m, err := (&producer{traffic: &traffic{}, size: 3, payloadURL: os.DevNull}).message()
	if err != nil || len(m.Body) != 0 || !m.Text {
		t.Errorf("got %+v, %v; want an empty text", m, err)
	}
}

func TestPayloadInAnotherEncodingIsSentAsBytes(t *testing.T) {
	m, err := (&producer{traffic: &traffic{}, text: "caf\xe9"}).message()
	if err != nil || string(m.Body) != "caf\xe9" || m.Text {
		t.Errorf("got %+v, %v; want unchanged bytes", m, err)
	}
}

func TestProducerGivesUpARefusedBatch(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "failover:(stomp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = stomp.Serve(ctx, c, n.Broker, stomp.Options{}) }) + ")"
	output, code := runHere(t, "producer", "--brokerUrl", url, "--destination", "/remote-temp-queue/gone,/queue/a",
		"--count", "2", "--transactionBatchSize", "2", "--sleep", "100")
	if code != 1 {
		t.Errorf("exit code %d: %s", code, output)
	}
}

func TestTransactedAcknowledgementDoesNotAwaitAReconnect(t *testing.T) {
	n := solo.Start(t, master.Config{})
	var logins atomic.Int32
	address := n.Serve(func(ctx context.Context, c net.Conn) {
		if logins.Add(1) > 1 {
			c.Close()
			return
		}
		_ = openwire.Serve(ctx, c, n.Broker, openwire.Options{})
	})
	lost := make(chan struct{})
	c, err := client.Dial(t.Context(), "failover:(tcp://"+address+")", client.Options{DialTimeout: time.Minute, Changed: func(e client.Event) {
		if e.Err != nil {
			close(lost)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	n.Cut()
	<-lost
	acks := &ackTracker{confirmed: new(atomic.Uint64), unconfirmed: new(atomic.Uint64), batch: 1, client: c}
	if acks.ack(&client.Delivery{}); acks.wait() != 1 {
		t.Error("the acknowledgement counts as confirmed")
	}
}

func TestBatchFromTwoConnectionsCommitsItsCurrentPart(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "failover:(tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) }) + ")"
	c, err := client.Dial(t.Context(), url, client.Options{DialTimeout: time.Minute, HeartBeat: [2]time.Duration{-1, -1}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	acks := &ackTracker{confirmed: new(atomic.Uint64), unconfirmed: new(atomic.Uint64), batch: 2, client: c}
	for i, queue := range []string{"/queue/a", "/queue/b"} {
		if i > 0 {
			n.Cut()
		}
		sent := c.Send(t.Context(), &client.Message{Destination: queue, Persistent: true})
		sub, err := c.Subscribe(t.Context(), client.Spec{Destination: queue})
		if err := errors.Join(sent, err); err != nil {
			t.Fatal(err)
		}
		d, err := sub.Receive(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		acks.ack(d)
	}
	acks.wait()
	if acks.assumeConfirmed(); acks.confirmed.Load() != 1 || acks.unconfirmed.Load() != 1 {
		t.Errorf("%d confirmed and %d unconfirmed, want one each", acks.confirmed.Load(), acks.unconfirmed.Load())
	}
}

func TestConsumerBatchExceedsThePrefetchOfAPolicy(t *testing.T) {
	p := policy.Default()
	p.QueuePrefetch = 10
	n := solo.Start(t, master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: p}}})
	url := "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) })
	must(t, "producer", "--brokerUrl", url, "--count", "20")
	output := must(t, "consumer", "--brokerUrl", url, "--count", "20", "--ackMode", transacted, "--batchSize", "20", "--prefetch", "1000", "--timeout", "20s")
	if !strings.Contains(output, "20 messages received") {
		t.Error(output)
	}
}

func TestConsumerBatchExceedsDefaultPrefetch(t *testing.T) {
	n := solo.Start(t, master.Config{})
	url := "tcp://" + n.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, n.Broker, openwire.Options{}) })
	for _, mode := range []string{clientAcknowledge, transacted} {
		output := must(t, "producer", "--brokerUrl", url, "--destination", mode, "--count", "1002", "--transactionBatchSize", "1002")
		_, summary, _ := strings.Cut(output, "1002 messages confirmed") // progress lines may precede it
		if !strings.Contains(summary, "longest gap") || strings.Contains(summary, "longest gap 0s") {
			t.Errorf("a transaction does not count as a gap: %s", output)
		}
		output = must(t, "consumer", "--brokerUrl", url, "--destination", mode, "--count", "1002", "--ackMode", mode, "--batchSize", "1001", "--timeout", "20s", "--quiet")
		if !strings.Contains(output, "1002 messages received") {
			t.Errorf("%s: %s", mode, output)
		}
	}
}

func TestRetryNamesARefusedLogin(t *testing.T) {
	var out strings.Builder
	(&traffic{out: &out}).reportRetry(errors.Join(errors.New("a: connection refused"), &client.ServerError{Message: "wrong password"}))
	if !strings.Contains(out.String(), "the broker refused the login") {
		t.Error(out.String())
	}
}
