package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"

	"github.com/gobwas/ws"
)

func mustParse(t *testing.T, s string) *url.URL {
	t.Helper()
	u, err := url.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// readFrame reads one frame from the server.
func readFrame(t *testing.T, client net.Conn) (ws.OpCode, string) {
	t.Helper()
	h, err := ws.ReadHeader(client)
	if err != nil || !h.Fin {
		t.Fatalf("got %+v, want a whole message: %v", h, err)
	}
	payload := make([]byte, h.Length)
	if _, err := io.ReadFull(client, payload); err != nil {
		t.Fatal(err)
	}
	return h.OpCode, string(payload)
}

// sendRefusedRequest sends a request that the server must reject, and returns the response.
func sendRefusedRequest(t *testing.T, request string) *http.Response {
	t.Helper()
	client, raw := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go func() {
		if _, err := Accept(raw, Options{Protocols: []string{"stomp"}}); !errors.Is(err, ErrRefused) {
			t.Errorf("not refused: %v", err)
		}
		raw.Close()
	}()
	go io.WriteString(client, request)
	resp, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// canned is a connection that returns fixed input and discards all output.
type canned struct {
	net.Conn
	input *bytes.Reader
}

func (c canned) Read(p []byte) (int, error) { return c.input.Read(p) }
func (canned) Write(p []byte) (int, error)  { return len(p), nil }
