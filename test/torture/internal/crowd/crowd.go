// Package crowd runs thousands of mostly idle clients. Half of them send a message at intervals,
// and the others consume. The package shares the machine with the cluster, so it uses few
// resources: one goroutine finds the master for all clients, and a connection costs one goroutine
// and a few kilobytes.
package crowd

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// Options configures a Crowd.
type Options struct {
	Addrs       []string // STOMP addresses of all nodes
	Connections int      // half are producers; each queue has equally many producers and consumers
	Queues      int
	Rate        float64 // total messages per second
}

const (
	maxLogins    = 256              // number of concurrent connection attempts
	loginTimeout = 10 * time.Second // allows for all clients logging in at once
)

// A Crowd is a set of clients that run until Stop is called.
type Crowd struct {
	o         Options
	history   *checker.History
	pulse     checker.Pulse
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	logins    chan struct{}
	connected atomic.Int64 // number of clients that are logged in and, if consumers, subscribed

	mu      sync.Mutex
	master  string        // empty while the master is unknown
	changed chan struct{} // closed when master or sending changes
	sending bool
}

// Start starts all clients.
func Start(ctx context.Context, o Options) *Crowd {
	c := &Crowd{o: o, logins: make(chan struct{}, maxLogins), changed: make(chan struct{}), sending: true}
	c.history = checker.Under(checker.Rules{Kind: "crowd", Pulse: &c.pulse})
	ctx, c.cancel = context.WithCancel(ctx)
	c.wg.Go(func() { c.findMaster(ctx) })
	for i := range o.Connections / 2 {
		queue := "/queue/crowd." + strconv.Itoa(i%o.Queues)
		c.wg.Go(func() { c.keepConnected(ctx, &producer{c: c, name: "p" + strconv.Itoa(i), queue: queue}) })
		c.wg.Go(func() { c.keepConnected(ctx, &consumer{c: c, queue: queue}) })
	}
	return c
}

// findMaster probes the nodes whenever the master is unknown.
func (c *Crowd) findMaster(ctx context.Context) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		master, changed := c.currentMaster()
		if master != "" {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		addr := c.o.Addrs[i%len(c.o.Addrs)]
		if nc, err := net.DialTimeout("tcp", addr, 200*time.Millisecond); err == nil {
			nc.Close()
			c.set(func() { c.master = addr })
		}
		<-tick.C
	}
}

func (c *Crowd) currentMaster() (master string, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.master, c.changed
}

func (c *Crowd) set(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	close(c.changed)
	c.changed = make(chan struct{})
}

// A client works on one connection until the connection breaks.
type client interface{ work(*wire.Conn, string) }

// keepConnected reconnects a client until ctx ends.
func (c *Crowd) keepConnected(ctx context.Context, cl client) {
	for ctx.Err() == nil {
		master, changed := c.currentMaster()
		if master == "" {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		c.logins <- struct{}{}
		conn, err := wire.DialIdle(master, loginTimeout)
		<-c.logins
		if err != nil {
			if now, _ := c.currentMaster(); now == master {
				c.set(func() { c.master = "" })
			}
			continue
		}
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		cl.work(conn, master)
		stop()
		conn.Close()
	}
}

// Back waits until every client is logged in.
func (c *Crowd) Back(ctx context.Context) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for c.connected.Load() < int64(c.o.Connections/2*2) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("only %d of %d clients have reconnected: %w", c.connected.Load(), c.o.Connections, ctx.Err())
		}
	}
	return nil
}

// Confirmed waits for n more confirmed sends.
func (c *Crowd) Confirmed(ctx context.Context, n int) error { return c.pulse.Wait(ctx, n) }

// Gap returns the longest time without a confirmed send within [from, to].
func (c *Crowd) Gap(from, to time.Time) time.Duration { return c.pulse.Gap(from, to) }

// Counts returns the numbers of sent, confirmed and received messages.
func (c *Crowd) Counts() (sent, confirmed, received int) { return c.history.Counts() }

// Jumped does nothing, because this traffic does not depend on the nodes' clocks.
func (c *Crowd) Jumped(time.Duration) {}

// Judge pauses the producers, waits until all confirmed messages have been received, and returns
// the violations.
func (c *Crowd) Judge(ctx context.Context) []string {
	c.set(func() { c.sending = false })
	defer c.set(func() { c.sending = true })
	var violations []string
	if err := c.Back(ctx); err != nil {
		violations = append(violations, err.Error())
	}
	c.settle(ctx)
	return append(violations, c.history.Verdict(false)...) // several consumers share a queue
}

// settle waits until the history stops changing and all confirmed messages have been received.
func (c *Crowd) settle(ctx context.Context) {
	for {
		changed, quiet := c.history.Changed(), time.After(2*time.Second)
		select {
		case <-changed:
		case <-quiet:
			if c.history.Drained() {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Stop disconnects all clients and waits for them.
func (c *Crowd) Stop() { c.cancel(); c.wg.Wait() }

// parseKey parses the message key at the start of a body.
func parseKey(body []byte) checker.Key {
	word, _, _ := strings.Cut(string(body), " ")
	name, seq, _ := strings.Cut(word, ":")
	n, err := strconv.Atoi(seq)
	if err != nil {
		return checker.Key{Producer: "unreadable " + word}
	}
	return checker.Key{Producer: name, Seq: n}
}
