package bridge

import (
	"errors"
	"math"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A stallingConn stops reading after stalled is set, until resume is closed.
type stallingConn struct {
	net.Conn
	stalled atomic.Bool
	resume  chan struct{}
}

func (c *stallingConn) Read(b []byte) (int, error) {
	if c.stalled.Load() {
		<-c.resume
	}
	return c.Conn.Read(b)
}

func pending(b *master.Broker) (n int) {
	for _, d := range b.Destinations() {
		if d.Destination == queue("q") {
			n += int(d.Enqueued - d.Dequeued)
		}
	}
	return n
}

// A large message occupies the budget until the target has read it. A stalled target must yield that
// memory, and the next flow forwards the message when it gets its turn.
func TestLargeMessageUsesBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, memory := newPair(t), budget.New(1)
		p.network.near.Budget = memory
		plain := func(c net.Conn) net.Conn { return c }
		terms := &Terms{Prefetch: 10, MessageTTL: 1, ConsumerTTL: 1, StaticOnly: true, Static: []message.Destination{queue("q")}}
		target := &stallingConn{resume: make(chan struct{})}
		f := p.flow(terms, func(c net.Conn) net.Conn { target.Conn = c; return target })
		synctest.Wait()
		target.stalled.Store(true)
		c := p.open(p.near, plain, openwire.Options{BrokerName: "near"}, nil)
		defer c.Close()
		if err := c.Ask(t.Context(), &wire.Message{Kind: wire.TypeBytesMessage, Destination: new(protocolDestination(queue("q"))), Content: make([]byte, 2*budget.FreeInput),
			ProducerID: c.Producer(1), MessageID: &wire.MessageID{ProducerID: c.Producer(1), ProducerSequenceID: 1}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		other := memory.Hold(budget.Forward, nil)
		if err := other.Resize(math.MaxInt); err != nil || !errors.Is(f.to.Err(), budget.ErrStalled) {
			t.Errorf("other work got its memory with %v, and the stalled target has the error %v", err, f.to.Err())
		}
		f.close()
		close(target.resume)

		defer p.flow(terms, plain).close()
		synctest.Wait()
		if pending(p.far) != 0 {
			t.Error("the message was forwarded without memory")
		}
		other.Release()
		synctest.Wait()
		if near, far := pending(p.near), pending(p.far); near != 0 || far != 1 {
			t.Errorf("the source has %d messages and the target %d, want 0 and 1", near, far)
		}
	})
}

// A restore of the target can orphan the backlogs of any number of subscriptions, whose topics can have long names.
func TestMemoryForOrphansIsBounded(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this")
	}
	const subscriptions, backlog, limit = 40, 20_000, 48 << 20
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	c, demands := &dedup{keep: minDedupHistory}, make([]demand, subscriptions)
	before := heap()
	for i := range demands {
		for n := range backlog {
			id := &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:c", Value: int64(i)}, ProducerSequenceID: int64(n)}
			topic := &wire.Destination{Kind: wire.TypeTopic, Name: strings.Repeat("t", 50)}
			c.finish(&transfer{demand: &demands[i], id: id, dest: topic, registered: true, undelivered: errNoSubscriber}, true)
		}
	}
	if used := heap() - before; used > limit {
		t.Errorf("the bridge keeps %d MiB for %d orphans", used>>20, subscriptions*backlog)
	}
	runtime.KeepAlive(c)
	runtime.KeepAlive(demands)
}

// The messages of a queue wait for the connection that carries them, and not for another connector's.
func TestQueueWaitsForItsOwnConnector(t *testing.T) {
	const messages = 12
	names := []string{"older", "newer"}
	for stalled := range names {
		t.Run(names[stalled], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, target, flows := newPair(t), &stallingConn{resume: make(chan struct{})}, make([]*flow, len(names))
				for i, name := range names {
					terms := &Terms{Prefetch: messages, MessageTTL: 1, ConsumerTTL: 1, StaticOnly: true, Static: []message.Destination{queue(name)}}
					flows[i] = p.flow(terms, func(c net.Conn) net.Conn {
						if i != stalled {
							return c
						}
						target.Conn = c
						return target
					})
					defer flows[i].close()
				}
				synctest.Wait()
				target.stalled.Store(true)
				defer close(target.resume)
				for _, name := range names {
					for range messages {
						if _, err := p.near.Post(t.Context(), &message.Message{Destination: queue(name), Format: message.Bytes, Body: make([]byte, budget.FreeInput/2)}); err != nil {
							t.Fatal(err)
						}
						synctest.Wait()
					}
				}
				if _, buffered, _ := flows[stalled].progress(); buffered > messages/2 {
					t.Errorf("the stalled connector holds %d of %d messages in memory", buffered, messages)
				}
				if forwarded, _, _ := flows[1-stalled].progress(); forwarded != messages {
					t.Errorf("the other connector has forwarded %d of %d messages", forwarded, messages)
				}
			})
		})
	}
}
