package stomp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A connection that the edge cannot restore ends in order: the sends that the edge holds arrive, and
// so do those that the client writes until it notices the disconnect.
func TestDismissedConnectionLosesNoSend(t *testing.T) {
	for name, headers := range map[string]string{
		"browser": "/queue/browsed\nbrowser:true", "temporary queue": "/temp-queue/replies", "non-durable subscription": "/topic/news",
	} {
		solo.Run(t, name, func(t *testing.T) {
			h := newTestServer(t, master.Limits{}, nil)
			if h.log.KeepClients(); !h.log.ThroughEdge() {
				t.Skip("only an edge holds requests")
			}
			c, reader := h.login(), h.login()
			send := func(i int) { c.send(fmt.Sprintf("SEND\ndestination:/queue/q\npersistent:%t\n\n%d^@", i%2 == 0, i)) }
			c.send("SUBSCRIBE\nid:1\ndestination:" + headers + "\n\n^@")
			if name != "browser" {
				c.send("SEND\npersistent:true\ndestination:" + headers + "\n\n^@")
			}
			send(0)
			synctest.Wait()
			h.log.EndTerm()
			send(1)
			send(2)
			synctest.Wait()
			h.log.BeginTerm()
			h.log.OpenGate()
			for _, err := c.read(); !errors.Is(err, io.EOF); _, err = c.read() {
				if err != nil {
					t.Fatal(err)
				}
			}
			send(3)
			reader.send("SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@")
			for i := range 4 {
				if got := string(reader.want("MESSAGE").Body); got != fmt.Sprint(i) {
					t.Fatalf("received %s, want %d", got, i)
				}
			}
		})
	}
}

// A slowWriter returns from a write only after the client has had time to react.
type slowWriter struct{ net.Conn }

func (c slowWriter) Write(b []byte) (int, error) {
	defer time.Sleep(time.Millisecond)
	return c.Conn.Write(b)
}

func TestAutomaticAcknowledgementPrecedesTheClose(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		h := newTestServer(t, master.Limits{}, nil)
		next := h.login()
		h.address = h.log.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, slowWriter{conn}, h.log.Clients(), h.opt) })
		c := h.login()
		const exchange = "SEND\ndestination:/queue/q\npersistent:true\n\n%s^@SUBSCRIBE\nid:1\ndestination:/queue/q\n\n^@"
		c.send(fmt.Sprintf(exchange, "first"))
		c.want("MESSAGE")
		c.Close()
		time.Sleep(time.Second)
		next.send(fmt.Sprintf(exchange, "second"))
		if got := string(next.want("MESSAGE").Body); got != "second" {
			t.Errorf("the next consumer received %q", got)
		}
	})
}
