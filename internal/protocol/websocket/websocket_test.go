package websocket

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// open performs a handshake. It returns both ends of the connection and the negotiated subprotocol.
func open(t *testing.T, o Options, dialer ws.Dialer) (client net.Conn, server *Conn, protocol string) {
	t.Helper()
	client, raw := net.Pipe()
	t.Cleanup(func() { client.Close(); raw.Close() })
	type accepted struct {
		conn *Conn
		err  error
	}
	done := make(chan accepted, 1)
	go func() {
		c, err := Accept(raw, o)
		done <- accepted{c, err}
	}()
	_, hs, err := dialer.Upgrade(client, mustParse(t, "ws://node1:61614/"))
	a := <-done
	if err != nil || a.err != nil {
		t.Fatalf("handshake failed: %v, %v", err, a.err)
	}
	return client, a.conn, hs.Protocol
}

func TestSubprotocols(t *testing.T) {
	served := []string{"v12.stomp", "v11.stomp", "stomp"}
	for requested, want := range map[string]string{"": "", "stomp": "stomp", "stomp,v11.stomp,mqtt": "v11.stomp"} {
		var d ws.Dialer
		if requested != "" {
			d.Protocols = strings.Split(requested, ",")
		}
		if _, _, got := open(t, Options{Protocols: served}, d); got != want {
			t.Errorf("requested %q, got %q, want %q", requested, got, want)
		}
	}
}

// TestRefused sends unacceptable handshakes and checks the status and body of each response.
func TestRefused(t *testing.T) {
	const opening = "Host: node1:61614\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	for name, c := range map[string]struct {
		headers string
		status  int
		says    string
	}{
		"another subprotocol": {opening + "Sec-WebSocket-Protocol: soap\r\n", http.StatusBadRequest, `"soap" is not supported; supported subprotocols: stomp`},
		"a foreign page":      {opening + "Origin: https://elsewhere.example\r\n", http.StatusForbidden, "allowedOrigins"},
		"a local file":        {opening + "origin: null\r\n", http.StatusForbidden, "allowedOrigins"},
		"a plain request":     {"Host: node1:61614\r\n", http.StatusBadRequest, "Upgrade"},
	} {
		t.Run(name, func(t *testing.T) {
			resp := sendRefusedRequest(t, "GET / HTTP/1.1\r\n"+c.headers+"\r\n")
			body, _ := io.ReadAll(resp.Body)
			if resp.StatusCode != c.status || !strings.Contains(string(body), c.says) {
				t.Errorf("%s %s, want %d with %q", resp.Status, body, c.status, c.says)
			}
		})
	}
}

// A page whose host is that of its request is refused only if a stranger's web site could have that host.
func TestDNSRebinding(t *testing.T) {
	const browser = "User-Agent: Mozilla/5.0"
	for _, c := range []struct {
		origin, local, headers string
		want                   bool
	}{
		{"http://stranger.example", "10.0.0.1", browser, false},
		{"http://stranger.example.", "127.0.0.1", browser, false},
		{"http://stranger.example", "127.0.0.1", "", false},
		{"http://10.0.0.1.stranger.example", "10.0.0.1", browser, false},
		{"http://alias.example", "10.0.0.1", "", true},
		{"http://alias.example", "127.0.0.1", browser + "\nX-Forwarded-For: 10.0.0.2", true},
		{"https://alias.example", "10.0.0.1", browser, true},
		{"http://listed.example", "10.0.0.1", browser, true},
		{"http://Node1.example", "10.0.0.1", browser, true},
		{"http://localhost", "127.0.0.1", browser, true},
		{"http://mq.shop.svc", "10.0.0.1", browser, true},
		{"http://10.0.0.1", "10.0.0.1", browser, true},
		{"http://[::1]", "::1", browser, true},
	} {
		_, host, _ := strings.Cut(c.origin, "//")
		o := Options{Origins: []string{"listed.example"}, Names: func(netip.Addr) []string { return []string{"node1.example."} }}
		h := handshake{o: o, host: host + ":61614", origin: c.origin, local: netip.MustParseAddr(c.local)}
		for line := range strings.Lines(c.headers) {
			name, value, _ := strings.Cut(line, ": ")
			if err := h.header([]byte(name), []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		if got := h.originAllowed(); got != c.want {
			t.Errorf("%+v: allowed is %v", c, got)
		}
	}
}

func TestOrigins(t *testing.T) {
	for _, c := range []struct {
		allowed []string
		origin  string
		want    bool
	}{
		{nil, "", true},
		{nil, "http://node1:8161", true},
		{nil, "http://NODE1", true},
		{nil, "http://node10", false},
		{nil, "null", false},
		{[]string{"*"}, "null", true},
		{[]string{"https://shop.example/"}, "https://shop.example", true},
		{[]string{"https://shop.example"}, "http://shop.example", false},
		{[]string{"shop.example"}, "http://shop.example:81", true},
		{[]string{"shop.example"}, "http://shop.example.org", false},
	} {
		h := handshake{o: Options{Origins: c.allowed}, host: "node1:61614", origin: c.origin}
		if got := h.originAllowed(); got != c.want {
			t.Errorf("%q with %q allowed: %v", c.origin, c.allowed, got)
		}
	}
}

// TestMessages sends a fragmented message with a ping between the fragments, and receives text and
// binary messages.
func TestMessages(t *testing.T) {
	client, server, _ := open(t, Options{}, ws.Dialer{})
	big := strings.Repeat("0123456789", 1000)
	go func() {
		for _, f := range []ws.Frame{
			ws.NewFrame(ws.OpText, false, []byte("first ")),
			ws.NewPingFrame([]byte("there?")),
			ws.NewFrame(ws.OpContinuation, true, []byte("second ")),
			ws.NewBinaryFrame(nil),
			ws.NewBinaryFrame([]byte(big)),
		} {
			_ = ws.WriteFrame(client, ws.MaskFrame(f))
		}
	}()
	got := make(chan []byte, 1)
	go func() {
		b := make([]byte, len("first second ")+len(big))
		_, _ = io.ReadFull(server, b)
		got <- b
	}()
	if op, payload := readFrame(t, client); op != ws.OpPong || payload != "there?" {
		t.Fatalf("the ping is answered with %v %q", op, payload)
	}
	if b := <-got; string(b) != "first second "+big {
		t.Errorf("read %.40q...", b)
	}
	for payload, op := range map[string]ws.OpCode{"Grüße": ws.OpText, "\xff\x00": ws.OpBinary, big: ws.OpText} {
		go server.Write([]byte(payload))
		if b, how, err := wsutil.ReadServerData(client); err != nil || how != op || string(b) != payload {
			t.Errorf("%.10q arrives as %v %.10q, %v", payload, how, b, err)
		}
	}
}

// TestCloseHandshake closes the connection from each side. Both sides must see a Close frame and
// then end of file.
func TestCloseHandshake(t *testing.T) {
	t.Run("client", func(t *testing.T) {
		client, server, _ := open(t, Options{}, ws.Dialer{})
		go ws.WriteFrame(client, ws.MaskFrame(ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusGoingAway, "bye"))))
		end := make(chan error, 1)
		go func() { _, err := server.Read(make([]byte, 1)); end <- err }()
		if op, _ := readFrame(t, client); op != ws.OpClose {
			t.Errorf("the Close frame was answered with %v", op)
		}
		if err := <-end; err != io.EOF {
			t.Errorf("read after close: %v", err)
		}
		if _, err := server.Write([]byte("late")); err != errClosed {
			t.Errorf("write after close: %v", err)
		}
	})
	t.Run("server", func(t *testing.T) {
		client, server, _ := open(t, Options{}, ws.Dialer{})
		go server.CloseWrite()
		if op, _ := readFrame(t, client); op != ws.OpClose {
			t.Fatalf("CloseWrite sent %v", op)
		}
		go func() {
			_ = ws.WriteFrame(client, ws.MaskFrame(ws.NewPingFrame(nil)))
			_ = ws.WriteFrame(client, ws.MaskFrame(ws.NewTextFrame([]byte("last words"))))
			_ = ws.WriteFrame(client, ws.MaskFrame(ws.NewCloseFrame(nil)))
		}()
		if b, err := io.ReadAll(server); err != nil || string(b) != "last words" {
			t.Errorf("read %q, %v", b, err)
		}
	})
}

// FuzzRead supplies arbitrary input after the handshake. Reading must terminate and must not return
// more bytes than were sent.
func FuzzRead(f *testing.F) {
	for _, frame := range []ws.Frame{ws.NewTextFrame([]byte("text")), ws.NewPingFrame(nil), ws.NewCloseFrame(nil)} {
		f.Add(ws.MustCompileFrame(ws.MaskFrame(frame)))
		f.Add(ws.MustCompileFrame(frame))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		c := newConn(canned{input: bytes.NewReader(sent)}, "")
		if got, _ := io.ReadAll(c); len(got) > len(sent) {
			t.Errorf("%d bytes out of %d", len(got), len(sent))
		}
	})
}
