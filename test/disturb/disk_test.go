package disturb

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	flushTime  = 3 * time.Second
	fullTime   = 8 * time.Second
	storeLimit = 100 << 20 // KahaDB frees space in files of 32 MB
)

var smallStore = fmt.Sprintf(`<systemUsage><systemUsage><storeUsage><storeUsage limit="%d"/></storeUsage></systemUsage></systemUsage>`, storeLimit)

// delayFlush holds the master's next flush with strace, which releases it when it detaches.
func (s *scene) delayFlush() {
	ctx, detach := context.WithTimeout(s.ctx, time.Minute)
	defer detach()
	tracer := exec.CommandContext(ctx, "strace", "-f", "-p", strconv.Itoa(s.system.master(s.ctx).Pid()),
		"-e", "trace=fsync,fdatasync", "-e", "signal=none", "-e", "inject=fsync,fdatasync:delay_exit=60s")
	tracer.Cancel = func() error { return tracer.Process.Signal(syscall.SIGTERM) }
	output, err := tracer.StderrPipe()
	must(s.t, err)
	must(s.t, tracer.Start())
	defer func() {
		detach()
		_ = tracer.Wait() // it reports the signal
	}()
	var seen []string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if seen = append(seen, lines.Text()); strings.Contains(lines.Text(), "(DELAYED)") {
			s.holdFlush()
			return
		}
	}
	s.t.Fatalf("strace has delayed no flush:\n%s", strings.Join(seen, "\n"))
}

// holdFlush waits, and checks that the flush is one on which confirmations depend. A cluster may change its master instead.
func (s *scene) holdFlush() {
	began := time.Now()
	probe := &connection{nodes: s.counterpart.nodes}
	defer probe.close()
	ctx, cancel := context.WithTimeout(s.ctx, flushTime)
	defer cancel()
	if err := probe.send(ctx, "/queue/probe", []byte("probe")); err == nil && len(s.system.nodes) == 1 {
		s.t.Errorf("the broker has confirmed a message %v after its flush was delayed", time.Since(began))
	}
	<-ctx.Done()
}

// fillStore fills the store with another queue until the broker holds senders back, and empties that queue after a while.
func (s *scene) fillStore() {
	filler := &connection{nodes: s.counterpart.nodes, headers: []string{"heart-beat", wire.NoHeartBeats}}
	stored := 0
	for _, size := range []int{1 << 20, 16 << 10, 64} { // a smaller message may still fit
		stored += s.sendUntilHeld(filler, size, 2*storeLimit-stored)
	}
	if stored < storeLimit/2 {
		s.t.Fatalf("the broker has held a sender back after only %d bytes", stored)
	}
	s.hold(fullTime)
	must(s.t, filler.consume(s.ctx, 2*time.Second, func(*wire.Frame) {}, "destination", "/queue/filler", "activemq.prefetchSize", "8"))
	// ActiveMQ frees the space at its next cleanup, which can take 30 seconds.
	ctx, cancel := context.WithTimeout(s.ctx, startLimit)
	defer cancel()
	defer filler.close()
	must(s.t, filler.send(ctx, "/queue/probe", []byte("probe")))
}

// sendUntilHeld returns the bytes that the broker has confirmed, which must stay below the limit.
func (s *scene) sendUntilHeld(filler *connection, size, limit int) (stored int) {
	defer filler.close()
	for body := bytes.Repeat([]byte("x"), size); stored < limit; stored += size {
		ctx, cancel := context.WithTimeout(s.ctx, 3*time.Second)
		err := filler.send(ctx, "/queue/filler", body)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			return stored
		}
		must(s.t, err)
	}
	s.t.Fatal("the store has not become full")
	return stored
}
