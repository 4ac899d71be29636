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

	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/sslcontext"
)

// handshakeTime is how long a server may take for TLS. A Java machine that has just started needs seconds.
// Where the first servers of five or seven hang, there has to be time for the others in an attempt.
const handshakeTime = 6 * time.Second

// secure puts TLS on a connection to a server.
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

// explain says why there is no TLS with a server.
func explainTLSError(err error) error {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS, errors.Is(err, io.EOF), platform.Is(err, syscall.ECONNRESET):
		return errors.New("it does not speak TLS: want the secureClientPort of ZooKeeper")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("it does not answer over TLS within %v", handshakeTime)
	case sslcontext.Alert(err) != nil:
		return explainAlert(err)
	}
	return fmt.Errorf("TLS: %w", err)
}

// refused says what a server's alert means. Others errors stay as they are.
func explainAlert(err error) error {
	if alert := sslcontext.Alert(err); alert != nil {
		return fmt.Errorf("it refuses this node's certificate (%w): its log says why", alert)
	}
	return err
}
