package zookeeper

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// connectResponse returns a server's first response: version, timeout, session ID, password and
// read-only flag.
func connectResponse(version uint32) []byte {
	b := binary.BigEndian.AppendUint32(nil, 37)
	b = binary.BigEndian.AppendUint32(b, version)
	b = binary.BigEndian.AppendUint32(b, 4000)
	b = binary.BigEndian.AppendUint64(b, 0x100001234)
	b = binary.BigEndian.AppendUint32(b, 16)
	return append(b, make([]byte, 17)...)
}

// TestNonZooKeeperServers connects to other kinds of servers. Their data must not reach the client
// library or count as contact with ZooKeeper.
func TestNonZooKeeperServers(t *testing.T) {
	openWire := append([]byte{0, 0, 0, 240, 1}, "ActiveMQ"...)
	for name, c := range map[string]struct {
		says  []byte
		holds bool // keeps the connection open
		want  string
	}{
		"a web server":                        {says: []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), want: errNotZooKeeper.Error()},
		"a web server that waits":             {says: []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), holds: true, want: errNotZooKeeper.Error()},
		"a port that requires TLS":            {says: []byte{0x15, 3, 1, 0, 2, 2, 70}, want: errNotZooKeeper.Error()},
		"ActiveMQ":                            {says: append(openWire, make([]byte, 231)...), holds: true, want: errNotZooKeeper.Error()},
		"a response that is too short":        {says: []byte{0, 0, 0, 4, 0, 0, 0, 0}, want: errNotZooKeeper.Error()},
		"an incomplete response":              {says: connectResponse(0)[:20], holds: true, want: "no response within 2s"},
		"a silent server":                     {holds: true, want: "no response within 2s"},
		"a server that closes":                {want: "closed the connection"},
		"a password longer than the response": {says: append(connectResponse(0)[:20], 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0), want: errNotZooKeeper.Error()},
		"ZooKeeper of another version":        {says: connectResponse(1), want: errNotZooKeeper.Error()},
		"ZooKeeper, then end of file":         {says: connectResponse(0)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				go func() {
					_, _ = far.Write(c.says)
					if !c.holds {
						far.Close()
					}
				}()
				var alive lastContact
				var failed error
				conn := &checkedConn{Conn: near, contact: &alive, limit: 2 * time.Second, failed: func(err error) { failed = err }}
				if err := conn.SetReadDeadline(time.Time{}); err != nil { // as the library does
					t.Fatal(err)
				}
				got, err := io.ReadAll(conn)
				near.Close()
				far.Close()
				if c.want == "" {
					if err != nil || failed != nil || !bytes.Equal(got, c.says) || alive.at.Load() == 0 {
						t.Errorf("got %x, %v, %v", got, err, failed)
					}
					return
				}
				if len(got) > 0 || alive.at.Load() != 0 {
					t.Errorf("the library reads %d bytes", len(got))
				}
				if err == nil || !errors.Is(failed, err) || !strings.Contains(err.Error(), c.want) {
					t.Errorf("error %v, callback got %v, want %q", err, failed, c.want)
				}
			})
		})
	}
}
