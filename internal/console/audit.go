package console

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os/user"
	"strconv"

	"github.com/quorate/quorate/internal/base/platform"
)

// A Change is an audit record: an operation that a user performed or attempted on a node.
type Change struct {
	User, Source string
	Do           string // purge, transfer, stop, …
	On           string // the target: a queue, scheduled message, transaction or node
	Result       string // what the operation did, if On does not say it
	Err          error  // why the operation failed; nil on success
}

// A Witness is a node that receives audit records.
type Witness interface{ Changed(Change) }

// audit reports the outcome of a request to the node, if the node is a Witness.
func (s *Server) audit(r *http.Request, c Change) {
	if w, ok := s.node.(Witness); ok {
		c.User, c.Source = Caller(r.Context())
		w.Changed(c)
	}
}

type socketKey struct{}

// withSocket stores the connection in the context, so that peerIdentity can identify the caller.
func withSocket(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, c)
}

// peerIdentity returns the user and the process at the other end of a request's socket connection.
func peerIdentity(ctx context.Context) (name, source string) {
	const socketSource = "local socket"
	conn, _ := ctx.Value(socketKey{}).(net.Conn)
	peer, err := platform.PeerOf(conn)
	if err != nil {
		return "unknown", socketSource
	}
	name = "unknown"
	if peer.UID >= 0 {
		name = strconv.Itoa(peer.UID)
	} else if u, err := user.Current(); err == nil { // on Windows, no other user can connect
		name = u.Uid
	}
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	return name, fmt.Sprintf("%s, process %d", socketSource, peer.PID)
}
