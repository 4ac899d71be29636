package solo

import (
	"bytes"
	"net"
)

// Foreign returns a connection on which an OpenWire server announces another provider than Quorate.
// Bridges and the migrate command then treat the server as an ActiveMQ.
func Foreign(conn net.Conn) net.Conn { return &foreign{Conn: conn} }

type foreign struct {
	net.Conn
	announced bool
}

func (f *foreign) Write(b []byte) (int, error) {
	if !f.announced {
		f.announced, b = true, bytes.Replace(b, []byte("Quorate"), []byte("Foreign"), 1)
	}
	return f.Conn.Write(b)
}
