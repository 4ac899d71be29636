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

func refusal(why string) []byte { return []byte("no: " + why) }

// refused waits until the server has told c that there is no place for it.
func refused(t *testing.T, c net.Conn, why string) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if said, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(said), "no: ") || !strings.Contains(string(said), why) {
		t.Fatalf("the client was told %q, %v; want %q", said, err, why)
	}
}

// TestRoomOfTwoServers fills a room from two ports.
func TestRoomOfTwoServers(t *testing.T) {
	room := NewRoom(2, 4, "there are 2 places")
	a := serve(t, Config{Handler: echo, Refusal: refusal, Room: room})
	b := serve(t, Config{Handler: echo, Refusal: refusal, Room: room})
	first, stranger := dial(t, a), dial(t, b)
	say(t, first)
	for {
		if _, half := b.Connections(); half == 1 {
			break
		}
	}

	// Whoever did not log in makes room, also for the client of another port.
	second := dial(t, a)
	say(t, second)
	refused(t, stranger, "there are 2 places")

	// What a client has sent already does not keep it from reading why.
	for range 10 {
		third := dial(t, b)
		if _, err := third.Write(make([]byte, 8<<10)); err != nil {
			t.Fatal(err)
		}
		refused(t, third, "there are 2 places")
	}
	say(t, first)
	say(t, second)

	first.Close()
	for {
		if open, _ := a.Connections(); open == 1 {
			break
		}
	}
	say(t, dial(t, b))
}

// TestRefusedWhoStay has clients that neither read nor close when they are turned away.
// They hold up others for a moment, not for good.
func TestRefusedWhoStay(t *testing.T) {
	s := serve(t, Config{Handler: echo, MaxConnections: 1, Refusal: refusal, Room: NewRoom(0, 2, "")})
	in := dial(t, s)
	say(t, in)
	for range 6 {
		dial(t, s)
	}
	refused(t, dial(t, s), "at most 1 connections at a time (maximumConnections)")
	say(t, in)
}

// A faulty listener fails the first accepts.
type faulty struct {
	net.Listener
	failures int
	accepts  int
	done     chan struct{}
}

func (l *faulty) Accept() (net.Conn, error) {
	if l.accepts++; l.accepts <= l.failures {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	<-l.done
	return nil, net.ErrClosed
}

func (l *faulty) Close() error { close(l.done); return nil }

// TestWithoutDescriptors has no descriptor left for five minutes: the server tries again
// once a second, and tells it once a minute.
func TestWithoutDescriptors(t *testing.T) {
	var out bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		l := &faulty{failures: 300, done: make(chan struct{})}
		s := New(Config{Name: "stomp", Logger: slog.New(slog.NewTextHandler(&out, nil)), KeepAlive: -1})
		s.mu.listener = l
		ended := make(chan error, 1)
		go func() {
			ended <- s.accept(l)
			s.failed.close()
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

// TestTally counts what happens between two lines.
func TestTally(t *testing.T) {
	var out bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		tally := tally{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}}))}
		for range 100 {
			tally.add("full", "remote", "x")
		}
		time.Sleep(3 * time.Minute)
		tally.add("full again")
		tally.add("full again")
		tally.close()
	})
	const want = "msg=full times=1 remote=x\nmsg=full times=99 remote=x\nmsg=\"full again\" times=1\nmsg=\"full again\" times=1\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
