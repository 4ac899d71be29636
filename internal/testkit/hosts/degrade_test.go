package hosts

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"
)

// transfer sends n random bytes over a connection and returns the elapsed time.
func transfer(t *testing.T, from, to net.Conn, n int) time.Duration {
	t.Helper()
	sent := make([]byte, n)
	_, _ = rand.Read(sent)
	start := time.Now()
	failed := make(chan error, 1)
	go func() { _, err := from.Write(sent); failed <- err }()
	got := make([]byte, n)
	if err := to.SetReadDeadline(start.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(to, got); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(sent, got) {
		t.Error("the received bytes differ from the sent bytes")
	}
	return time.Since(start)
}

// TestLines measures degraded links with real TCP. Only lower bounds on the durations are
// guaranteed, because a busy machine can add any delay.
func TestLines(t *testing.T) {
	h := New(t, 3)
	before, answer, _ := connected(t, h, 0, 1)

	f, err := h.Degrade(1, Line{Delay: 50 * time.Millisecond, Jitter: 20 * time.Millisecond, With: []int{0}})
	must(t, f, err)
	if _, _, took := connected(t, h, 0, 1); took < 100*time.Millisecond {
		t.Errorf("with a delay of 50 ms each way a connection took %v", took)
	}
	best := time.Minute
	for range 10 {
		_, _, took := connected(t, h, 2, 1)
		best = min(best, took)
	}
	if best > 90*time.Millisecond {
		t.Errorf("a host that the fault does not affect took %v to connect", best)
	}
	if took := transfer(t, before, answer, 10); took < 50*time.Millisecond {
		t.Errorf("10 bytes on a connection that predates the fault took %v", took)
	}

	g, err := h.Degrade(1, Line{Rate: 1 << 20})
	must(t, g, err)
	if took := transfer(t, before, answer, 1<<20); took < 900*time.Millisecond {
		t.Errorf("1 MiB at 1 MiB/s took %v", took)
	}
	if err := g.Heal(); err != nil {
		t.Fatal(err)
	}
	if took := transfer(t, answer, before, 10); took < 50*time.Millisecond {
		t.Errorf("with the older fault in force again 10 bytes took %v", took)
	}

	g, err = h.Degrade(1, Line{Loss: 0.2})
	must(t, g, err)
	if got := countDelivered(t, h, 50*time.Millisecond); got < 500 || got > 950 {
		t.Errorf("%d of 1000 packets arrived with 20 %% loss", got)
	}
	transfer(t, before, answer, 100_000)
	if err := h.HealAll(); err != nil {
		t.Fatal(err)
	}
	transfer(t, before, answer, 1<<20)
	if got := countDelivered(t, h, 10*time.Second); got != 1000 {
		t.Errorf("%d of 1000 packets arrived on a healthy link", got)
	}
}

// countDelivered sends 1000 datagrams from host 0 to host 1 and returns how many arrive. It sends
// them in batches of 50, so that no buffer overflows. After timeout, the rest of a batch counts as
// lost.
func countDelivered(t *testing.T, h *Net, timeout time.Duration) int {
	t.Helper()
	p := newUDPSockets(t, h, 0, 1)
	got := 0
	buf := make([]byte, 10)
	for range 20 {
		for range 50 {
			if _, err := p[0].WriteTo([]byte("x"), p[1].LocalAddr()); err != nil {
				t.Fatal(err)
			}
		}
		for n := 0; n < 50; n++ {
			if err := p[1].SetReadDeadline(time.Now().Add(timeout)); err != nil {
				t.Fatal(err)
			}
			if _, err := p[1].Read(buf); err != nil {
				break
			}
			got++
		}
	}
	return got
}
