package platform

import (
	"io"
	"net"
	"testing"
)

func TestPeerClosed(t *testing.T) {
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, end := range map[string]func(client, server *net.TCPConn) error{
		"end of output": func(client, _ *net.TCPConn) error { return client.CloseWrite() },
		"local close":   func(_, server *net.TCPConn) error { return server.Close() },
		"reset": func(client, _ *net.TCPConn) error {
			if err := client.SetLinger(0); err != nil {
				return err
			}
			return client.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			must(t, err)
			defer l.Close()
			client, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
			must(t, err)
			defer client.Close()
			server, err := l.AcceptTCP()
			must(t, err)
			defer server.Close()
			raw, err := server.SyscallConn()
			must(t, err)
			_, err = client.Write([]byte("ab"))
			must(t, err)
			_, err = io.ReadFull(server, make([]byte, 1))
			must(t, err)
			if PeerClosed(raw) {
				t.Error("unread input counts as the end of the connection")
			}
			must(t, end(client, server))
			// Read calls its function after each event of the socket, and fails for a closed socket.
			if err := raw.Read(func(uintptr) bool { return PeerClosed(raw) }); !PeerClosed(raw) {
				t.Errorf("the end is not reported: %v", err)
			}
		})
	}
}
