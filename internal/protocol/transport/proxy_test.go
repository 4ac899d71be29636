package transport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

const (
	proxyV1 = "PROXY TCP4 192.0.2.7 192.0.2.1 4711 61616\r\n"
	proxyV2 = "\r\n\r\n\x00\r\nQUIT\n"
	inet4   = "\xc0\x00\x02\x07\xc0\x00\x02\x01\x12\x67\xf0\xb0"
)

// proxyHeaders maps headers that follow HAProxy's specification to the expected client address or
// part of the expected error.
var proxyHeaders = map[string]string{
	proxyV1: "192.0.2.7:4711",
	"PROXY TCP6 2001:db8::7 2001:db8::1 4711 61616\r\n": "[2001:db8::7]:4711",
	"PROXY UNKNOWN\r\n":                                    "<nil>",
	proxyV2 + "\x21\x11\x00\x0c" + inet4:                   "192.0.2.7:4711",
	proxyV2 + "\x21\x11\x00\x10" + inet4 + "\xea\x00\x01x": "192.0.2.7:4711",
	proxyV2 + "\x21\x21\x00\x24\x20\x01\x0d\xb8" + strings.Repeat("\x00", 28) + "\x12\x67\xf0\xb0": "[2001:db8::]:4711",
	proxyV2 + "\x20\x00\x00\x00":                 "<nil>",
	proxyV2 + "\x20\x11\x00\x0c" + inet4:         "<nil>",
	proxyV2 + "\x31\x11\x00\x0c" + inet4:         "malformed",
	proxyV2 + "\x21\x11\x00\x04abcd":             "malformed",
	proxyV2 + "\x21\x11\xff\xff":                 "announces 65535 bytes",
	"PROXY TCP4 192.0.2.7 192.0.2.1 99999 1\r\n": "malformed",
	"PROXY " + strings.Repeat("x", 101):          "longer than 107",
	"PO":                                         "does not start with",
	"C":                                          "does not start with",
}

// TestProxyHeaders: a header may arrive in pieces, and the bytes after it stay unread.
func TestProxyHeaders(t *testing.T) {
	for in, want := range proxyHeaders {
		r := strings.NewReader(in + "rest")
		header, err := readProxyHeader(iotest.OneByteReader(r))
		var client *net.TCPAddr
		if err == nil {
			client, err = proxyClient(header)
		}
		got := client.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || r.Len() != len("rest") {
			t.Errorf("%q: got %s with %d bytes left, want %s", in, got, r.Len(), want)
		}
	}
}

func FuzzProxyHeader(f *testing.F) {
	for in := range proxyHeaders {
		f.Add([]byte(in))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		header, err := readProxyHeader(bytes.NewReader(in))
		if !bytes.HasPrefix(in, header) || len(header) > proxyV2Fixed+proxyV2Max {
			t.Fatalf("read %q", header)
		}
		if err == nil {
			if client, _ := proxyClient(header); client != nil && !client.AddrPort().IsValid() {
				t.Errorf("the client is %v", client)
			}
		}
	})
}

// TestTrustedProxies checks that only a trusted proxy can set the client address, and that a
// stalled header does not delay other connections.
func TestTrustedProxies(t *testing.T) {
	s := New(Config{Bind: "127.0.0.1:0", Proxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}, LoginTimeout: time.Hour,
		Handler: func(_ context.Context, c net.Conn) {
			rest, _ := io.ReadAll(c)
			fmt.Fprintf(c, "%s %s", ipOf(c.RemoteAddr()), rest)
		}})
	at, err := s.Listen()
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- s.Serve(context.Background()) }()
	defer func() { s.Close(); <-served }()
	send := func(from, text string) net.Conn {
		c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", at.String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		fmt.Fprint(c, text)
		return c
	}
	send("127.0.0.2", "PROXY TC")
	for _, c := range []struct{ from, text, want string }{
		{"127.0.0.2", proxyV1 + "hello", "192.0.2.7 hello"},
		{"127.0.0.2", proxyV1 + proxyV1, "192.0.2.7 " + proxyV1},
		{"127.0.0.2", proxyV2 + "\x20\x00\x00\x00hello", "127.0.0.2 hello"},
		{"127.0.0.2", "hello", ""},
		{"127.0.0.3", "hello", "127.0.0.3 hello"},
		{"127.0.0.3", proxyV1, "127.0.0.3 " + proxyV1},
	} {
		conn := send(c.from, c.text)
		_ = closeWrite(conn)
		if got, _ := io.ReadAll(conn); string(got) != c.want { // a refusal may reset the connection
			t.Errorf("%q from %s: got %q, want %q", c.text, c.from, got, c.want)
		}
	}
}

// remoteProxy is a connection from a load balancer on another machine.
type remoteProxy struct {
	net.Conn
	io.Reader
}

func (p remoteProxy) Read(b []byte) (int, error) { return p.Reader.Read(b) }
func (remoteProxy) RemoteAddr() net.Addr         { return &net.TCPAddr{IP: net.ParseIP("192.0.2.1"), Port: 1} }

// TestLoopbackClientOfARemoteProxy: a client on the load balancer's machine is not local to the node.
func TestLoopbackClientOfARemoteProxy(t *testing.T) {
	c := &Conn{Conn: remoteProxy{Reader: strings.NewReader("PROXY TCP4 127.0.0.1 127.0.0.1 4711 8161\r\n")},
		server: New(Config{Proxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})}
	if c.expectProxy(); c.proxy == nil || !c.readProxy() || c.RemoteAddr().String() != "192.0.2.1:1" {
		t.Errorf("the client is %v, want the proxy's address", c.RemoteAddr())
	}
}
