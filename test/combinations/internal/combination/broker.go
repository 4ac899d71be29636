package combination

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A broker is a Quorate node, a Quorate cluster or an ActiveMQ.
type broker interface {
	// addrs returns the addresses to which clients connect now. It may be called concurrently.
	addrs() []string
	start(ctx context.Context, elements string) error
	// restart performs the event "restart", "crash" or "failover". It returns when the broker
	// accepts clients again.
	restart(ctx context.Context, event string) error
	// pending returns the queues, subscriptions and schedulers that hold messages, with their counts.
	// The key of a queue is "queue://NAME".
	pending(ctx context.Context) (map[string]int, error)
	stop()
}

// A portPool reuses the ports of finished scenarios, because a long search would otherwise run out
// of ports.
type portPool struct {
	mu   sync.Mutex
	free []string
}

func (p *portPool) take(n int) ([]string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) < n {
		ports, err := proc.Ports(n)
		if err != nil {
			return nil, err
		}
		for _, port := range ports {
			p.free = append(p.free, fmt.Sprint("127.0.0.1:", port))
		}
	}
	addrs := p.free[:n:n]
	p.free = p.free[n:]
	return addrs, nil
}

func (p *portPool) release(addrs []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, addrs...)
}

// retry calls f until it succeeds or the context ends, and returns its last error.
func retry(ctx context.Context, f func() error) error {
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		err := f()
		if err == nil || timing.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
