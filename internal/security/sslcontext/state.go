package sslcontext

import (
	"crypto/tls"
	"net"
)

// StateOf returns the TLS state of an accepted connection, including the verified client
// certificates. It returns nil if the connection does not use TLS or has no TLS method.
func StateOf(conn net.Conn) *tls.ConnectionState {
	if c, ok := conn.(interface{ TLS() *tls.ConnectionState }); ok {
		return c.TLS()
	}
	return nil
}
