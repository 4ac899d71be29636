package disturb

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	flushTime  = 3 * time.Second
	fullTime   = 8 * time.Second
	storeLimit = 80 << 20 // KahaDB frees space in files of 32 MB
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
	probe := newConnection(s.counterpart.nodes)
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
	filler := newConnection(s.counterpart.nodes, "heart-beat", wire.NoHeartBeats)
	defer filler.close()
	log := s.system.master(s.ctx).Log
	full := func() bool { return log.Find(0, wording.StoreFull) != "" }
	for _, size := range []int{1 << 20, 16 << 10, 256} { // a smaller message may still fit
		s.sendUntilHeld(filler, size, full)
	}
	s.hold(fullTime)
	must(s.t, filler.consume(s.ctx, 3*time.Second, func(*wire.Frame) {}, "destination", "/queue/filler", "activemq.prefetchSize", "8"))
	// ActiveMQ frees the space at its next cleanup, which can take 30 seconds.
	ctx, cancel := context.WithTimeout(s.ctx, startLimit)
	defer cancel()
	must(s.t, filler.send(ctx, "/queue/probe", []byte("probe")))
}

// sendUntilHeld sends until a message gets no confirmation, and the broker has logged that its store is full.
func (s *scene) sendUntilHeld(filler *connection, size int, full func() bool) {
	defer filler.close()
	client, err := filler.open(s.ctx)
	must(s.t, err)
	body := make([]byte, size)
	rand.Read(body) // a store may compress anything else
	for range 2 * storeLimit >> 20 {
		ctx, cancel := context.WithTimeout(s.ctx, 2*time.Second)
		err := client.Do(ctx, "SEND", body, "destination", "/queue/filler", "persistent", "true")
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			must(s.t, err)
		} else if full() {
			return
		}
	}
	s.t.Fatalf("the store still accepts messages of %d bytes", size)
}
