package replica

import (
	"context"
	"net"
)

// A StreamHandler serves a connection that the member with the given name has opened with
// OpenStream. The connection is closed when the handler returns, and when the node stops. Run waits
// for the handler.
type StreamHandler func(member string, conn net.Conn)

// OpenStream opens a separate connection to a peer whose replication connections are up. The
// connection has the same authentication and encryption as those, and no deadline. A peer that has
// failed, or has no handler for kind in Config.Streams, closes it. So do all earlier releases.
func (n *Node) OpenStream(ctx context.Context, to ID, kind string) (net.Conn, error) {
	return n.mesh.Open(ctx, to, kind)
}
