package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/quorate/quorate/tcp"
)

// secure returns what a client encrypts with, nil if it does not.
func tlsConfig(t *Target, o *Options) (*tls.Config, error) {
	if !t.Secure {
		return nil, nil
	}
	cfg := &tls.Config{}
	if o.TLS != nil {
		cfg = o.TLS.Clone()
	}
	cfg.DynamicRecordSizingDisabled = true
	return cfg, t.Stores.Apply(cfg)
}

// names remembers where the names of addresses led to.
var sharedDialer tcp.Dialer

// Connect opens a connection to one of the addresses of a Target, over TLS if that says so, for
// programs that hold the conversation themselves. base is as Options.TLS; the files for TLS are
// read each time.
func Connect(ctx context.Context, t *Target, address string, base *tls.Config) (net.Conn, error) {
	cfg, err := tlsConfig(t, &Options{TLS: base})
	if err != nil {
		return nil, err
	}
	conn, err := sharedDialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return startTLS(ctx, conn, cfg, address)
}

// encrypt begins to speak TLS on a connection, unless cfg is nil. It closes one on which that
// does not work.
func startTLS(ctx context.Context, conn net.Conn, cfg *tls.Config, address string) (net.Conn, error) {
	if cfg == nil {
		return conn, nil
	}
	cfg = cfg.Clone()
	if cfg.ServerName == "" {
		cfg.ServerName, _, _ = net.SplitHostPort(address)
	}
	secured := tls.Client(conn, cfg)
	err := secured.HandshakeContext(ctx)
	if err == nil {
		return secured, nil
	}
	conn.Close()
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return nil, errors.New("the broker does not speak TLS at this port")
	}
	return nil, fmt.Errorf("TLS: %w", err)
}
