package zookeeper

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestRetryForever checks that the delay grows to its limit while sessions fail immediately, and
// that the attempts never stop. A long-lived session resets the delay.
func TestRetryForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		broken := errors.New("no server")
		var at []time.Duration
		start, losses := time.Now(), 0
		retryForever(ctx, func(ctx context.Context) error {
			at = append(at, time.Since(start))
			switch len(at) {
			case 40:
				<-time.After(time.Hour)
			case 43:
				cancel()
			}
			return broken
		}, func(err error) {
			losses++
			if !errors.Is(err, broken) {
				t.Errorf("lost with %v", err)
			}
		})
		var pauses []time.Duration
		for i := 1; i < len(at); i++ {
			pauses = append(pauses, at[i]-at[i-1])
		}
		ms := time.Millisecond
		if want := []time.Duration{100 * ms, 200 * ms, 400 * ms, 800 * ms, 1600 * ms, sessionBackoff.Max, sessionBackoff.Max}; !slices.Equal(pauses[:7], want) {
			t.Errorf("the first pauses are %v", pauses[:7])
		}
		if want := []time.Duration{time.Hour + sessionBackoff.Min, 2 * sessionBackoff.Min, 4 * sessionBackoff.Min}; !slices.Equal(pauses[39:], want) {
			t.Errorf("the pauses after a session are %v", pauses[39:])
		}
		if len(at) != 43 || losses != 42 {
			t.Errorf("%d attempts, %d losses", len(at), losses)
		}
	})
}

// TestConnectTimesOut connects to a closed port. The attempt and its goroutines must end within the
// timeout.
func TestConnectTimesOut(t *testing.T) {
	t.Parallel()
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	closed := fmt.Sprint("127.0.0.1:", ports[0])
	e := ensemble{servers: []string{closed}, timeout: 2 * time.Second, log: slog.New(slog.DiscardHandler)}
	s, err := e.connect(t.Context(), connectTimeout)
	if s != nil || !errors.Is(err, errUnreachable) || !strings.Contains(err.Error(), closed+": connect: connection refused") {
		t.Errorf("session %v, error %v", s, err)
	}
	if e.contact.at.Load() != 0 {
		t.Error("a contact was recorded although no server responded")
	}
}

// TestRejoin checks the delays that keep two nodes with the same ID from removing each other in a
// tight loop.
func TestRejoin(t *testing.T) {
	var r rejoin
	now, pauses := time.Minute, []time.Duration{}
	for range 8 {
		p := r.removed(now)
		pauses = append(pauses, p)
		now += p + 10*time.Millisecond
	}
	s := time.Second
	if want := []time.Duration{0, s, 2 * s, 4 * s, 8 * s, 16 * s, 30 * s, 30 * s}; !slices.Equal(pauses, want) {
		t.Errorf("pauses %v", pauses)
	}
	if p := r.removed(now + time.Hour); p != 0 {
		t.Errorf("an hour later the pause is %v", p)
	}
}

// TestRecoveryLines checks that the driver logs ActiveMQ's recovery lines at the same points as
// ActiveMQ.
func TestRecoveryLines(t *testing.T) {
	var b bytes.Buffer
	r := reconnectLog{log: slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key != slog.MessageKey {
			return slog.Attr{}
		}
		return a
	}})), servers: []string{"zk1:2181"}}
	r.try()
	r.connected()
	r.lost(errExpired)
	for range 2 {
		r.try()
		r.lost(errUnreachable)
	}
	r.try()
	r.connected()
	want := `msg="Connected to ZooKeeper at zk1:2181"
msg="Expiration detected: trying to restart..."
msg="Entering recovery mode"
msg="Recovery mode: trying to reconnect to zookeeper [1]"
msg="Recovery mode: trying to reconnect to zookeeper [2]"
msg="Exiting recovery mode."
msg="Connected to ZooKeeper at zk1:2181"
`
	if got := strings.TrimSpace(b.String()) + "\n"; got != want {
		t.Errorf("lines:\n%s\nwant:\n%s", got, want)
	}
}
