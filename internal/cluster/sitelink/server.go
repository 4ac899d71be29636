// Package sitelink encrypts the HTTP connections between two sites, for consoles that have no certificate.
//
// A console's plain port also accepts TLS 1.3 with the node's key, which the first byte tells apart. The
// client pins the key at its first contact with the site, before it sends a request. Responses list the
// keys of the cluster, so the client follows changes of the members over a connection that it already trusts.
package sitelink

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

const (
	protocol        = "quorate-site" // the name for ALPN [RFC 7301]; it keeps browsers from being offered the node's key
	keysHeader      = "Quorate-Keys" // fingerprints, separated by spaces
	handshakeRecord = 0x16           // the first byte of TLS, with which no HTTP request starts
)

var errOtherProtocol = errors.New("the client uses HTTPS on a port for HTTP")

// A Server accepts connections of other sites on a port for plain HTTP.
type Server struct {
	Key *nodekey.Key
	// Members returns the keys that the node's cluster has pinned, or nil if the node's list may be out of date.
	Members func() []nodekey.Public
}

// Accept waits for the first byte of a connection, and performs the handshake if the client starts TLS.
// It returns the connection that carries HTTP. The caller limits the time by closing c.
func (s *Server) Accept(ctx context.Context, c net.Conn) (net.Conn, error) {
	peeked := &peekedConn{Conn: c, first: make([]byte, 1)}
	if _, err := io.ReadFull(c, peeked.first); err != nil {
		return nil, err
	}
	if peeked.first[0] != handshakeRecord {
		return peeked, nil
	}
	secure := tls.Server(peeked, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
		GetCertificate: s.certificate,
	})
	return siteConn{sslcontext.Conn{Conn: secure}}, secure.HandshakeContext(ctx)
}

func (s *Server) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if len(hello.SupportedProtos) != 1 || hello.SupportedProtos[0] != protocol {
		return nil, errOtherProtocol
	}
	return new(s.Key.Certificate()), nil
}

// Announce adds the cluster's keys to the header of a response, if Accept has encrypted the connection c.
func (s *Server) Announce(h http.Header, c net.Conn) {
	if _, ok := c.(siteConn); !ok {
		return
	}
	if members := s.Members(); len(members) > 0 {
		h.Set(keysHeader, formatKeys(members))
	}
}

// A siteConn is a connection from another site.
type siteConn struct{ sslcontext.Conn }

// A peekedConn returns the byte that was read ahead before all others.
type peekedConn struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}

func formatKeys(keys []nodekey.Public) string {
	words := make([]string, len(keys))
	for i, k := range keys {
		words[i] = k.String()
	}
	return strings.Join(words, " ")
}

func parseKeys(text string) ([]nodekey.Public, error) {
	var keys []nodekey.Public
	for word := range strings.FieldsSeq(text) {
		k, err := nodekey.Parse(word)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}
