package console

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A singleConnListener is a listener that accepts one connection.
type singleConnListener struct {
	conns chan net.Conn
	once  sync.Once
}

func (s *singleConnListener) Accept() (net.Conn, error) {
	if c, ok := <-s.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (s *singleConnListener) Close() error {
	s.once.Do(func() { close(s.conns) })
	return nil
}

func (s *singleConnListener) Addr() net.Addr { return &net.UnixAddr{} }

// TestLongRequest checks that the server does not cancel a long-running request.
func TestLongRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientEnd, serverEnd := net.Pipe()
		ln := &singleConnListener{conns: make(chan net.Conn, 1)}
		ln.conns <- serverEnd
		s := New(&fakeNode{}, slog.New(slog.DiscardHandler))
		s.Mount("/api/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-time.After(time.Hour):
			case <-r.Context().Done():
				w.WriteHeader(http.StatusGone)
			}
		}))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx, ln) }()
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node/api/v1/copies", nil)
		if err == nil {
			err = req.Write(clientEnd)
		}
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(clientEnd), req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("the request was canceled: %s", resp.Status)
		}
		clientEnd.Close()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// The node closes the audit log and the store when Run has returned.
func TestRunWaitsForCanceledRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientEnd, serverEnd := net.Pipe()
		ln := &singleConnListener{conns: make(chan net.Conn, 1)}
		ln.conns <- serverEnd
		ctx, stop := context.WithCancel(t.Context())
		s, audited := New(&fakeNode{}, slog.New(slog.DiscardHandler)), make(chan bool, 1)
		s.Mount("/api/", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			stop()
			<-r.Context().Done()
			time.Sleep(time.Millisecond)
			audited <- true
		}))
		go clientEnd.Write([]byte("POST /api/ HTTP/1.1\r\nHost: node\r\n\r\n"))
		if err := s.Run(ctx, ln); err != nil || len(audited) == 0 {
			t.Errorf("Run has returned %v with %d finished requests, want 1", err, len(audited))
		}
		<-audited
	})
}
