package transport

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
)

func prefixes(networks ...string) (all []netip.Prefix) {
	for _, n := range networks {
		all = append(all, netip.MustParsePrefix(n))
	}
	return all
}

func dialFrom(t *testing.T, s *Server, ip string) net.Conn {
	t.Helper()
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestAddressLists(t *testing.T) {
	s := serve(t, Config{
		Allow: prefixes("127.0.0.0/30", "192.0.2.0/24"), Deny: prefixes("127.0.0.3/32", "192.0.2.9/32"), Proxies: prefixes("127.0.0.2/32", "127.0.0.8/32"),
		Handler: func(_ context.Context, c net.Conn) { fmt.Fprint(c, "served") },
	})
	via := func(client string) string { return "PROXY TCP4 " + client + " 192.0.2.1 4711 61616\r\n" }
	for _, c := range []struct {
		from, header string
		served       bool
	}{
		{"127.0.0.1", "", true},
		{"127.0.0.3", "", false}, // in both lists
		{"127.0.0.4", "", false},
		{"127.0.0.4", via("192.0.2.7"), false}, // not a trusted proxy
		{"127.0.0.8", via("192.0.2.7"), true},
		{"127.0.0.8", "PROXY UNKNOWN\r\n", false},
		{"127.0.0.2", "PROXY UNKNOWN\r\n", true},
		{"127.0.0.2", via("192.0.2.9"), false},
		{"127.0.0.2", via("198.51.100.1"), false},
		{"127.0.0.2", "PROXY TCP6 2001:db8::7 2001:db8::1 4711 61616\r\n", false},
	} {
		conn := dialFrom(t, s, c.from)
		fmt.Fprint(conn, c.header)
		if got, _ := io.ReadAll(conn); (string(got) == "served") != c.served { // a refusal may reset the connection
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestDeniedClientEvictsNobody(t *testing.T) {
	s := serve(t, Config{Handler: echo, MaxConnections: 1, Deny: prefixes("127.0.0.2/32")})
	halfOpen := dial(t, s)
	awaitConnections(t, s, 1, 1)
	expectClosed(t, dialFrom(t, s, "127.0.0.2"))
	roundTrip(t, halfOpen)
}
