package web

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/station"
)

// pipeTo connects to a new console, whose queue "full" blocks a send. It writes each text after the server has handled the
// previous one. The channel is closed when the server has closed the connection.
func pipeTo(t *testing.T, texts ...string) (net.Conn, chan struct{}) {
	var cfg master.Config
	cfg.Policies.Default = &policy.Entry{Policy: policy.Default()}
	cfg.Policies.Default.Policy.QueueMessages = 1
	st := station.New(t, cfg)
	st.Send(t, "full", "text")
	users := access.NewUsers()
	users.Add("a", "b", "admin")
	realm := &access.Guard{Login: users}
	s := New(Config{Model: st.Model, Scheme: "http", Realm: func() *access.Guard { return realm }, Logger: slog.New(slog.DiscardHandler)})
	client, server := net.Pipe()
	stopped, closed := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() { <-stopped })
	go func() { defer close(stopped); s.Run(t.Context()) }()
	go func() { defer close(closed); s.Serve(t.Context(), server) }()
	pending := make(chan string, len(texts))
	defer close(pending)
	go func() {
		for text := range pending {
			fmt.Fprint(client, text)
		}
	}()
	for _, text := range texts {
		pending <- text
		synctest.Wait()
	}
	return client, closed
}

const (
	pipedHeader  = " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic YTpi\r\n" // a:b
	pipedReceive = "GET /api/message/q?type=queue" + pipedHeader + "\r\n"
)

// A receive that outlasted its client would consume the next message, and a blocked send would occupy a connection.
func TestWaitingRequestEndsWithItsClient(t *testing.T) {
	const send = "GET /api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=full/sendTextMessage(java.lang.String)/text" + pipedHeader
	for name, texts := range map[string][]string{
		"stray byte":          {pipedReceive, "\n"},
		"several stray bytes": {pipedReceive, "\r", "\n", "\r\n"},
		"further requests":    {pipedReceive, strings.Repeat(pipedReceive, 100)},
		"Jolokia with a body": {send + "Content-Length: 2\r\n\r\n{}"},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, closed := pipeTo(t, texts...)
			if client.SetReadDeadline(time.Now().Add(time.Millisecond)) == nil {
				if response, _ := io.ReadAll(client); len(response) > 0 {
					t.Errorf("%s: the request has not waited: %s", name, response)
				}
			}
			client.Close()
			select {
			case <-closed:
			case <-time.After(abandonDelay + time.Second):
				t.Errorf("%s: the request still waits", name)
			}
		})
	}
}

// Only the size of the header is limited. By default, Go also limits the number of its lines.
func TestManyShortHeadersAreAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request := strings.TrimSuffix(pipedReceive, "\r\n") + strings.Repeat("a:\r\n", 5000) + "\r\n"
		client, _ := pipeTo(t, request, "")
		if response, err := io.ReadAll(client); !strings.HasPrefix(string(response), "HTTP/1.1 204") {
			t.Errorf("got %.40q and %v", response, err)
		}
	})
}

func TestPipelinedRequestsAreAnswered(t *testing.T) {
	padded := strings.TrimSuffix(pipedReceive, "\r\n") + "X-Padding: " + strings.Repeat("x", 1000) + "\r\n\r\n"
	for _, count := range []int{1, maxReadAhead/len(padded) + 20} {
		synctest.Test(t, func(t *testing.T) {
			client, _ := pipeTo(t, pipedReceive, strings.Repeat(padded, count))
			if response, err := io.ReadAll(client); strings.Count(string(response), "HTTP/1.1 204") != 1+count {
				t.Errorf("%d further requests: got %d responses and %v", count, strings.Count(string(response), "HTTP/1.1"), err)
			}
		})
	}
}
