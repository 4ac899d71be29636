package solo

import (
	"net"
	"sync/atomic"
)

// A stream is the master's end of a relay stream. It can lose the data of either direction.
type stream struct {
	net.Conn
	lossy atomic.Bool
	deaf  atomic.Bool
}

func newStream(c net.Conn) *stream { return &stream{Conn: c} }

func (s *stream) Write(p []byte) (int, error) {
	if s.lossy.Load() {
		return len(p), nil
	}
	return s.Conn.Write(p)
}

func (s *stream) Read(p []byte) (int, error) {
	for {
		if n, err := s.Conn.Read(p); err != nil || !s.deaf.Load() {
			return n, err
		}
	}
}
