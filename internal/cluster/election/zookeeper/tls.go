package zookeeper

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// handshakeTime limits the TLS handshake with a ZooKeeper server. It must be long enough for a JVM
// that has just started, which needs several seconds. It must also be short enough that one
// connection attempt still reaches the remaining servers if the first servers in an ensemble of
// five or seven hang.
const handshakeTime = 6 * time.Second

// startTLS performs the TLS handshake on a connection to a server.
func (e *ensemble) startTLS(ctx context.Context, raw net.Conn, address string) (net.Conn, error) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	host, _, _ := net.SplitHostPort(address)
	if e.anyHost {
		host = ""
	}
	err := raw.SetDeadline(time.Now().Add(handshakeTime))
	var c net.Conn
	if err == nil {
		c, err = sslcontext.Dial(raw, e.tls, host)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err != nil {
		raw.Close()
		return nil, explainTLSError(err)
	}
	return c, nil
}

// explainTLSError turns a handshake error into a message for the operator.
func explainTLSError(err error) error {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS, errors.Is(err, io.EOF), platform.Is(err, syscall.ECONNRESET):
		return errors.New("the port does not use TLS: connect to ZooKeeper's secureClientPort")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the server did not complete the TLS handshake within %v", handshakeTime)
	case sslcontext.Alert(err) != nil:
		return explainAlert(err)
	}
	return fmt.Errorf("TLS: %w", err)
}

// explainAlert turns a TLS alert from a server into a message for the operator. It returns other
// errors unchanged.
func explainAlert(err error) error {
	if alert := sslcontext.Alert(err); alert != nil {
		return fmt.Errorf("the server rejected this node's certificate (%w): see the ZooKeeper log for the reason", alert)
	}
	return err
}
