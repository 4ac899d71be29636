package endpoint

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// TLSConfig returns the TLS configuration for an address, or nil if the target does not use TLS. It applies the URL's
// options to a copy of base, which may be nil.
func (t *Target) TLSConfig(address string, base *tls.Config) (*tls.Config, error) {
	if !t.Secure {
		return nil, nil
	}
	cfg := &tls.Config{}
	if base != nil {
		cfg = base.Clone()
	}
	cfg.DynamicRecordSizingDisabled = true
	return cfg, t.storesOf(address).Apply(cfg)
}

// sharedDialer caches resolved host names across calls of Connect.
var sharedDialer tcp.Dialer

// Connect opens a raw connection to address, one of the addresses of t, with TLS if t.Secure is
// set. It is for programs that implement the protocol themselves. base has the same meaning as
// in TLSConfig. The key store and trust store files are read on every call.
func Connect(ctx context.Context, t *Target, address string, base *tls.Config) (net.Conn, error) {
	cfg, err := t.TLSConfig(address, base)
	if err != nil {
		return nil, err
	}
	conn, err := sharedDialer.DialContext(ctx, "tcp", address)
	if err == nil {
		conn, err = t.storesOf(address).Watched(conn, cfg)
	}
	if err != nil {
		return nil, err
	}
	return StartTLS(ctx, conn, cfg, address)
}

// StartTLS runs the TLS handshake on conn, unless cfg is nil. It closes conn if the handshake
// fails.
func StartTLS(ctx context.Context, conn net.Conn, cfg *tls.Config, address string) (net.Conn, error) {
	if cfg == nil {
		return conn, nil
	}
	host, _, _ := net.SplitHostPort(address)
	secured := tls.Client(conn, sslcontext.ForHost(cfg, host))
	err := secured.HandshakeContext(ctx)
	if err == nil {
		return secured, nil
	}
	conn.Close()
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return nil, errors.New("the broker does not use TLS on this port")
	}
	return nil, fmt.Errorf("TLS: %w", err)
}
