package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// A StreamHandler serves a connection that the member with the given name has opened with
// OpenStream. The connection is closed when the handler returns, and when the node stops. Run waits
// for the handler.
type StreamHandler func(member string, conn net.Conn)

// OpenStream opens a separate connection to a peer whose replication connections are up. The
// connection has the same authentication and encryption as those, and no deadline. A peer that has
// failed, or has no handler for kind in Config.Streams, closes it.
func (n *Node) OpenStream(ctx context.Context, to ID, kind string) (net.Conn, error) {
	return n.mesh.Open(ctx, to, kind)
}

// ErrNotServed means that a peer has closed a stream without reading the request; see OpenStream.
var ErrNotServed = errors.New("the node has failed or does not know the request")

// Call sends one request to the handler that a peer has made with Serve, and returns the answer.
// Both have a checksum, and must be smaller than 16 MiB. The peer may take any time to answer.
func (n *Node) Call(ctx context.Context, to ID, kind string, request []byte) ([]byte, error) {
	conn, err := n.OpenStream(ctx, to, kind)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := stream{conn}
	answer, err := s.receive()
	if errors.Is(err, io.EOF) {
		return nil, ErrNotServed
	}
	if err == nil {
		err = s.send(request)
	}
	for err == nil && len(answer) == 0 {
		answer, err = s.receive()
	}
	switch {
	case err != nil:
		return nil, cmp.Or(ctx.Err(), err)
	case answer[0] != 0:
		return nil, errors.New(string(answer[1:]))
	}
	return answer[1:], nil
}

// Serve returns the handler for Call. The context of f is canceled if the caller is gone.
//
// The handler sends an empty record at once and then periodically. The last record is 0 and the
// answer, or 1 and an error.
func Serve(f func(ctx context.Context, member string, request []byte) ([]byte, error)) StreamHandler {
	return func(member string, conn net.Conn) {
		s := stream{conn}
		if s.send(nil) != nil {
			return
		}
		request, err := s.receive()
		if err != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		done := make(chan []byte)
		go func() {
			if answer, err := f(ctx, member, request); err != nil {
				done <- append([]byte{1}, err.Error()...)
			} else {
				done <- append([]byte{0}, answer...)
			}
		}()
		for {
			select {
			case record := <-done:
				_ = s.send(record) // the caller reports a broken connection
				return
			case <-time.After(time.Second):
				if s.send(nil) != nil {
					cancel()
				}
			}
		}
	}
}
