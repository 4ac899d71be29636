package transport

import (
	"context"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/protocol/duplex"
)

// Conns returns the open connections, in no particular order.
func (s *Server) Conns() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.mu.conns))
}

// SetDismisser sets the function that Dismiss calls. The handler sets it after the login.
func (c *Conn) SetDismisser(d duplex.Dismisser) { c.dismisser.Store(&d) }

// Dismiss disconnects the client for a planned reason, so that no request is lost or duplicated. It
// blocks until the connection has ended, for about two seconds at most. A client that has not logged
// in is disconnected at once, unless it may be referred later.
func (c *Conn) Dismiss(ctx context.Context, d duplex.Departure) {
	if dismiss := c.dismisser.Load(); dismiss != nil {
		(*dismiss)(ctx, d)
	} else if !d.ReferLater {
		c.cancel()
		c.closeSocket()
	}
}
