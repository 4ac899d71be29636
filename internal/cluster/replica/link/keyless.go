package link

import (
	"crypto/tls"
	"fmt"
)

// A node before release 0.5 has no key. Without certificates it does not use TLS either, and with them it names no
// application protocol. It never gets a link or a stream. If it dials, the handshake continues only to send it the reason.

// UpgradeStep is the remedy for a node that is older than the previous release.
const UpgradeStep = "upgrade all nodes to release 0.5 first, or stop all nodes and upgrade them together"

var errKeyless = fmt.Errorf("%w: it runs a release before 0.5: %s", ErrProtocol, UpgradeStep)

// keyed reports whether both ends prove their keys in the handshake.
func (c *conn) keyed() bool {
	secure, ok := c.Conn.(*tls.Conn)
	return ok && secure.ConnectionState().NegotiatedProtocol != ""
}
