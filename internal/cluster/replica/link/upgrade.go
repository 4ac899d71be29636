package link

import (
	"bytes"
	"errors"
)

// This file serves a cluster that still has nodes of release 0.5. Such a node dials again without TLS if its TLS
// handshake is cut short, and must not be taken for a keyless node then. Delete the file together with its call in exchange.

// hasTLS begins the nonce that release 0.5 sends on a connection without TLS.
const hasTLS = "HAS-TLS!"

var errDowngrade = errors.New("both nodes support TLS, but its handshake did not get through")

// checkNonce is applied to the nonce that this node receives on c.
func checkNonce(c *conn, nonce []byte) error {
	if !c.keyed() && bytes.HasPrefix(nonce, []byte(hasTLS)) {
		return errDowngrade
	}
	return nil
}
