package edge_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
)

// An application is a process whose listeners work concurrently. The message "poison" kills it.
type application struct {
	connections []string // the queues of each connection's listeners; a listener of "idle" never acknowledges
	prefetch    int
	work, fuse  time.Duration // the times until a good message is done, and until the poison kills

	mu   sync.Mutex
	done []string
}

var errKilled = errors.New("killed")

func (a *application) processed() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.done)
}

// live runs the process until it crashes, has finished, or has been running for an hour.
func (a *application) live(k *cluster, finished func() bool) (crashed bool) {
	ctx, end := context.WithCancelCause(context.Background())
	kill := func() { end(errKilled) }
	var threads sync.WaitGroup
	var conns []*client
	for i, queues := range a.connections {
		e := k.a
		if i%2 == 1 {
			e = k.b
		}
		c, inboxes := k.connect(e, ""), map[broker.Subscription]chan *broker.Delivery{}
		conns = append(conns, c)
		for name := range strings.FieldsSeq(queues) {
			inbox := make(chan *broker.Delivery, 1000)
			inboxes[c.subscribe(broker.Spec{Destination: queue(name), Prefetch: a.prefetch})] = inbox
			time.Sleep(time.Millisecond) // the earlier listeners get their messages first
			if name != "idle" {
				threads.Go(func() { a.listen(ctx, kill, inbox) })
			}
		}
		threads.Go(func() {
			for d := receive(ctx, c.got); d != nil; d = receive(ctx, c.got) {
				d.Written()
				inboxes[d.Sub] <- d
			}
		})
	}
	for start := time.Now(); time.Since(start) < time.Hour && ctx.Err() == nil && !finished(); {
		time.Sleep(20 * time.Millisecond)
	}
	end(nil)
	threads.Wait()
	for _, c := range slices.Backward(conns) {
		if crashed = errors.Is(context.Cause(ctx), errKilled); !crashed {
			c.SignOff()
		}
		c.Conn.Close()
		time.Sleep(100 * time.Millisecond) // the broker notices the losses one after the other
	}
	return crashed
}

func receive(ctx context.Context, from chan *broker.Delivery) *broker.Delivery {
	select {
	case d := <-from:
		return d
	case <-ctx.Done():
		return nil
	}
}

func (a *application) listen(ctx context.Context, kill func(), inbox chan *broker.Delivery) {
	for d := receive(ctx, inbox); d != nil; d = receive(ctx, inbox) {
		id, takes := d.Message.ID, a.work
		if id == "poison" {
			takes = a.fuse
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(takes):
		}
		if id == "poison" {
			kill()
			return
		}
		a.mu.Lock()
		d.Sub.Ack(d, false, nil, nil)
		a.done = append(a.done, id)
		a.mu.Unlock()
	}
}

func TestOnlyThePoisonMessageOfAProcessIsDeadLettered(t *testing.T) {
	const good, mostCrashes = 10, 11
	for _, shape := range [][]string{
		{"reports orders"}, {"orders reports"}, {"orders orders orders orders"}, {"idle orders"}, {"reports,orders"},
		{"reports", "orders"}, {"orders", "reports"}, {"orders", "orders", "orders", "orders"}, {"idle", "reports orders"},
	} {
		for _, prefetch := range []int{1, 100} {
			for pace, a := range map[string]*application{
				"quick":       {work: time.Second, fuse: 50 * time.Millisecond},
				"slow work":   {work: 20 * time.Second, fuse: 50 * time.Millisecond},
				"slow poison": {work: 20 * time.Second, fuse: 10 * time.Second},
			} {
				a.connections, a.prefetch = shape, prefetch
				t.Run(fmt.Sprintf("%s, prefetch %d, %s", strings.Join(shape, " + "), prefetch, pace), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						k := newCluster(t, master.Config{})
						p, others := k.connect(k.a, ""), "orders"
						if strings.Contains(fmt.Sprint(shape), "reports") {
							others = "reports"
						}
						p.send(nil, stored(queue("idle"), "unread"))
						for i := range good {
							if p.send(nil, stored(queue(others), fmt.Sprint("m", i))); i == 2 {
								p.send(nil, stored(queue("orders"), "poison"))
							}
						}
						p.consume("ActiveMQ.DLQ")
						want := good
						finished := func() bool { return a.processed() == want && len(p.got) > 0 }
						for crashes := 1; a.live(k, finished); crashes++ {
							if crashes == 1 && a.processed() == good { // the poison stays until it is in the way of another message
								p.send(nil, stored(queue("orders"), "later"))
								want++
							}
							if crashes > mostCrashes {
								t.Fatalf("the process has crashed %d times", crashes)
							}
						}
						if len(a.done) != want {
							t.Errorf("the process has consumed %v, want %d messages", a.done, want)
						}
						p.expect("poison")
						if synctest.Wait(); len(p.got) > 0 {
							t.Errorf("%s is a dead letter too", (<-p.got).Message.ID)
						}
					})
				})
			}
		}
	}
}

// Two lost connections without a poison message must not make concurrent listeners take turns for long.
func TestSearchWithoutAPoisonMessageEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		p := k.connect(k.a, "")
		for i := range 200 {
			p.send(nil, stored(q, fmt.Sprint(i)))
		}
		spec := broker.Spec{Destination: q, Prefetch: 200}
		for range 2 {
			c := k.connect(k.a, "")
			c.subscribe(spec)
			synctest.Wait()
			c.Conn.Close()
			synctest.Wait()
		}
		c, start := k.connect(k.a, ""), time.Now()
		c.subscribe(spec)
		for i := 0; len(c.got) <= 1; i++ {
			d := c.expect(fmt.Sprint(i))[0]
			time.Sleep(time.Second)
			c.ack(nil, d)
			synctest.Wait()
		}
		if took := time.Since(start); took < 2*time.Second || took > 40*time.Second {
			t.Errorf("the messages came one at a time for %v", took)
		}
	})
}
