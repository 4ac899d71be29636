package link

import (
	"bytes"
	"errors"
)

// A node of release 0.4 has no key. Without certificates it does not use TLS either, and with them it
// names no application protocol. Its Proof has no key, so Handler.Admit can refuse it.

// unencrypted is the mode of a connection to such a node without certificates.
const unencrypted mode = ""

var (
	errKeyless     = errors.New("the peer runs release 0.4")
	errClosedOnTLS = errors.New("the peer closed the connection at the start of the TLS handshake")
	errDowngrade   = errors.New("both nodes support TLS, but its handshake did not get through")
)

// mayLackTLS reports whether an attempt in mode byKey has failed as it does with an earlier release.
func mayLackTLS(err error) bool {
	return errors.Is(err, errKeyless) || errors.Is(err, errClosedOnTLS)
}

// hasTLS begins the nonce on an unencrypted connection. Two nodes that both send it refuse each other,
// so that nobody can make them fall back by disturbing the TLS handshake.
const hasTLS = "HAS-TLS!"

// markNonce is applied to the nonce that this node sends on c.
func markNonce(c *conn, nonce []byte) {
	if c.mode == unencrypted {
		copy(nonce, hasTLS)
	}
}

// checkNonce is applied to the nonce that this node receives on c.
func checkNonce(c *conn, nonce []byte) error {
	if c.mode == unencrypted && bytes.HasPrefix(nonce, []byte(hasTLS)) {
		return errDowngrade
	}
	return nil
}
