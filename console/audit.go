package console

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os/user"
	"strconv"

	"github.com/quorate/quorate/internal/platform"
)

// A Change is what somebody has done to a node, or has tried to do.
type Change struct {
	User, Source string
	Do           string // purge, transfer, stop, …
	On           string // the queue, the job, the transaction or the node
	Err          error  // why it was not done
}

// A Witness is a node that is told who changes it.
type Witness interface{ Changed(Change) }

// changed tells the node what a request has done.
func (s *Server) audit(r *http.Request, do, on string, err error) {
	if w, ok := s.node.(Witness); ok {
		userName, source := peerIdentity(r.Context())
		w.Changed(Change{userName, source, do, on, err})
	}
}

type socketKey struct{}

// withSocket keeps the connection of a request, to find out whose it is.
func withSocket(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, c)
}

// whose returns the user at the other end of a request's socket, and where that is.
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
	}
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	return name, fmt.Sprintf("%s, process %d", socketSource, peer.PID)
}
