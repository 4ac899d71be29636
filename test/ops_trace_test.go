package test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	goamqp "github.com/Azure/go-amqp"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestTraceIDs sends a message over each protocol and consumes it over each protocol. A trace
// lookup must return the same trace for the producer's message id, for the id in `message list`,
// and for the id that the consumer sees.
func TestTraceIDs(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 2*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, OpenWire: true, AMQP: true})
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	n, address := c.Nodes[0], fmt.Sprintf("127.0.0.1:%d", ports[0])
	n.Args = append(n.Args, "--console", address)
	c.Start()
	c.Master(ctx)
	x := &tracer{t: t, ctx: ctx, url: "http://" + address}
	_, err = n.Log.Wait(ctx, 0, x.url) // the console's port is open
	x.must(err)
	stomp, openwire := x.dial("stomp://"+n.Stomp), x.dial("tcp://"+n.OpenWire)
	conn, err := goamqp.Dial(ctx, "amqp://"+n.AMQP, &goamqp.ConnOptions{SASLType: goamqp.SASLTypeAnonymous()})
	x.must(err)
	defer conn.Close()
	x.session, err = conn.NewSession(ctx, nil)
	x.must(err)

	// Each producer sends a message and returns the forms in which its application may write the
	// message id.
	producers := map[string]func(queue string) []string{
		"stomp":    func(q string) []string { return x.send(stomp, q) },
		"openwire": func(q string) []string { return x.send(openwire, q) },
		"http": func(q string) []string {
			return []string{x.http("POST", "/api/message/"+q+"?type=queue&persistent=true", nil).Get("messageID")}
		},
		"amqp-no-id":  func(q string) []string { return x.sendAMQP(q, nil) },
		"amqp-string": func(q string) []string { return x.sendAMQP(q, "a/b "+q, "a/b "+q, "ID:AMQP_NO_PREFIX:a/b "+q) },
		"amqp-prefix": func(q string) []string { return x.sendAMQP(q, "AMQP_UUID:"+q, "AMQP_UUID:"+q) },
		"amqp-ulong":  func(q string) []string { x.serial++; return x.sendAMQP(q, x.serial, fmt.Sprint(x.serial)) },
		"amqp-binary": func(q string) []string { return x.sendAMQP(q, []byte(q), fmt.Sprintf("%x", q)) },
		"amqp-uuid": func(q string) []string {
			x.serial++
			id := goamqp.UUID{0xab, byte(x.serial)}
			return x.sendAMQP(q, id, id.String(), strings.ToUpper(id.String()))
		},
	}
	consumers := map[string]func(queue string) string{
		"stomp":    func(q string) string { return x.receive(stomp, q) },
		"openwire": func(q string) string { return x.receive(openwire, q) },
		"http": func(q string) string {
			return x.http("GET", "/api/message/"+q+"?type=queue&readTimeout=60000", nil).Get("id")
		},
		"amqp": x.receiveAMQP,
	}
	for from, send := range producers {
		for to, receive := range consumers {
			queue := from + "." + to
			ids := send(queue)
			var listed api.Messages
			x.http("GET", "/api/v1/queues/"+queue+"/messages", &listed)
			if len(listed.Items) != 1 {
				t.Fatalf("%s has %d messages", queue, len(listed.Items))
			}
			ids = append(ids, listed.Items[0].ID)
			for _, id := range ids {
				if got := x.trace(id); len(got.Copies) != 1 || got.Copies[0].Destination != "queue://"+queue {
					t.Errorf("%s: the id %q finds the copies %+v", queue, id, got.Copies)
				}
			}
			if seen := receive(queue); queue != "amqp-no-id.amqp" { // that message arrives unchanged, without an id
				ids = append(ids, seen)
			}
			for _, id := range ids {
				if got := x.trace(id); !hasEvent(got, "enqueued", queue) || !hasEvent(got, "delivered", queue) {
					t.Errorf("%s: the id %q finds the events %+v", queue, id, got.Events)
				}
			}
		}
	}

	// The id that `message list` shows also selects the message for removal, and `message trace`
	// then reports that an operator removed the message.
	x.sendAMQP("removed", "order/17")
	if out, err := quorate(ctx, "message", "remove", "removed", "--id", "ID:order/17", "--data", n.Dir); err != nil || !strings.HasPrefix(out, "removed 1 message from removed\n") {
		t.Fatalf("message remove: %v: %s", err, out)
	}
	if out, err := quorate(ctx, "message", "trace", "order/17", "--data", n.Dir); err != nil || !strings.Contains(out, "removed: An operator") || !strings.Contains(out, "bin entry") {
		t.Errorf("message trace: %v: %s", err, out)
	}
}

func hasEvent(t api.Trace, kind, queue string) bool {
	return slices.ContainsFunc(t.Events, func(e api.TraceEvent) bool { return e.Kind == kind && e.Destination == "queue://"+queue })
}

// A tracer holds the clients that TestTraceIDs uses.
type tracer struct {
	t       *testing.T
	ctx     context.Context
	url     string
	session *goamqp.Session
	serial  uint64
}

func (x *tracer) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *tracer) dial(address string) *quorateclient.Client {
	c, err := quorateclient.Dial(x.ctx, address, patientOptions)
	x.must(err)
	x.t.Cleanup(func() { c.Close() })
	return c
}

// http sends a request to the console's port, and decodes the answer into out unless out is nil.
func (x *tracer) http(method, path string, out any) http.Header {
	x.t.Helper()
	r, err := http.NewRequestWithContext(x.ctx, method, x.url+path, nil)
	x.must(err)
	r.SetBasicAuth("admin", "admin")
	resp, err := http.DefaultClient.Do(r)
	x.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if x.must(err); resp.StatusCode != http.StatusOK {
		x.t.Fatalf("%s %s: %s: %s", method, path, resp.Status, body)
	}
	if out != nil {
		x.must(json.Unmarshal(body, out))
	}
	return resp.Header
}

func (x *tracer) trace(id string) (t api.Trace) {
	x.t.Helper()
	x.http("GET", "/api/v1/trace?id="+url.QueryEscape(id), &t)
	return t
}

// send sends a message. It returns no ids, because package client does not expose the message id to
// a producer.
func (x *tracer) send(c *quorateclient.Client, queue string) []string {
	x.must(c.Send(x.ctx, &quorateclient.Message{Destination: "/queue/" + queue, Persistent: true, Body: []byte("x")}))
	return nil
}

func (x *tracer) receive(c *quorateclient.Client, queue string) string {
	s, err := c.Subscribe(x.ctx, quorateclient.Spec{Destination: "/queue/" + queue})
	x.must(err)
	d, err := s.Receive(x.ctx)
	x.must(err)
	x.must(d.Ack(x.ctx))
	return d.Header("message-id")
}

// sendAMQP sends a message with an id, and returns the spellings of that id.
func (x *tracer) sendAMQP(queue string, id any, spellings ...string) []string {
	s, err := x.session.NewSender(x.ctx, queue, nil)
	x.must(err)
	x.must(s.Send(x.ctx, &goamqp.Message{Header: &goamqp.MessageHeader{Durable: true}, Properties: &goamqp.MessageProperties{MessageID: id}, Value: "x"}, nil))
	return spellings
}

func (x *tracer) receiveAMQP(queue string) string {
	r, err := x.session.NewReceiver(x.ctx, queue, nil)
	x.must(err)
	m, err := r.Receive(x.ctx, nil)
	x.must(err)
	x.must(r.AcceptMessage(x.ctx, m))
	if m.Properties == nil || m.Properties.MessageID == nil {
		return ""
	}
	if binary, ok := m.Properties.MessageID.([]byte); ok {
		return fmt.Sprintf("%x", binary)
	}
	return fmt.Sprint(m.Properties.MessageID)
}
