package transport

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func refusal(reason string) []byte { return []byte("no: " + reason) }

// expectRejection reads the server's rejection from c and checks that it contains reason.
func expectRejection(t *testing.T, c net.Conn, reason string) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if reply, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(reply), "no: ") || !strings.Contains(string(reply), reason) {
		t.Fatalf("the client received %q, %v; want %q", reply, err, reason)
	}
}

// TestSharedConnectionLimit reaches a shared limit with connections to two ports.
func TestSharedConnectionLimit(t *testing.T) {
	room := NewConnLimit(2, 32, "there are 2 places")
	a := serve(t, Config{Handler: echo, Refusal: refusal, Room: room})
	b := serve(t, Config{Handler: echo, Refusal: refusal, Room: room})
	first, unauthenticated := dial(t, a), dial(t, b)
	roundTrip(t, first)
	awaitConnections(t, b, 1, 1)

	// A connection that has not logged in is evicted, even for a client of another port.
	second := dial(t, a)
	roundTrip(t, second)
	expectRejection(t, unauthenticated, "there are 2 places")

	// A client can read the rejection even if it has already sent data.
	for range 10 {
		third := dial(t, b)
		if _, err := third.Write(make([]byte, 8<<10)); err != nil {
			t.Fatal(err)
		}
		expectRejection(t, third, "there are 2 places")
	}
	roundTrip(t, first)
	roundTrip(t, second)

	first.Close()
	awaitConnections(t, a, 1, 0)
	roundTrip(t, dial(t, b))
}

// TestRejectedClientsThatStayConnected uses rejected clients that neither read nor close. They may
// delay other clients only briefly.
func TestRejectedClientsThatStayConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Handler: echo, MaxConnections: 1, Refusal: refusal, Room: NewConnLimit(0, 2, "")})
		defer s.Close()
		in, began := dialPipe(t, s), time.Now()
		roundTrip(t, in)
		for range 6 {
			dialPipe(t, s)
			synctest.Wait()
			s.waitForRejections()
		}
		expectRejection(t, dialPipe(t, s), "at most 1 connections at a time (maximumConnections)")
		if waited := time.Since(began); waited >= rejectTimeout {
			t.Errorf("the last client has waited for %v", waited)
		}
		roundTrip(t, in)
	})
}

// A failingListener fails the first calls of Accept.
type failingListener struct {
	net.Listener
	failures int
	accepts  int
	done     chan struct{}
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.accepts++; l.accepts <= l.failures {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	<-l.done
	return nil, net.ErrClosed
}

func (l *failingListener) Close() error { close(l.done); return nil }

// TestWithoutDescriptors simulates five minutes without free file descriptors. The server must
// retry once per second and log once per minute.
func TestWithoutDescriptors(t *testing.T) {
	var out bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		l := &failingListener{failures: 300, done: make(chan struct{})}
		s := New(Config{Name: "stomp", Logger: slog.New(slog.NewTextHandler(&out, nil)), KeepAlive: -1})
		s.mu.listener = &pausable{socket: l, replaced: make(chan struct{})}
		ended := make(chan error, 1)
		go func() {
			ended <- s.accept(l)
			s.acceptFailures.close()
		}()
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if l.accepts < 200 || l.accepts > 310 {
			t.Errorf("%d accepts in five minutes", l.accepts)
		}
		s.Close()
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
		synctest.Wait()
	})
	if lines := strings.Count(out.String(), "too many open files"); lines < 5 || lines > 6 {
		t.Errorf("%d lines:\n%s", lines, out.String())
	}
}

// TestLimitedLog checks the counts in the summary lines.
func TestLimitedLog(t *testing.T) {
	var out bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		limiter := newLimitedLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}})), 1)
		for range 100 {
			limiter.add("full", "remote", "x")
		}
		time.Sleep(3 * time.Minute)
		limiter.add("full again")
		limiter.add("full again")
		limiter.close()
	})
	const want = "msg=full times=1 remote=x\nmsg=full times=99 remote=x\nmsg=\"full again\" times=1\nmsg=\"full again\" times=1\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
