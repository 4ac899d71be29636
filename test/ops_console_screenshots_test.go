package test

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/window"
)

// TestScreenshots takes the screenshots in docs/monitoring.md. It runs in real time, because the
// charts need ten minutes of history with a failover and a consumer that stops.
func TestScreenshots(t *testing.T) {
	dir := os.Getenv("QUORATE_SCREENSHOTS")
	if dir == "" {
		t.Skip("make record NAME=screenshots runs this")
	}
	c, consoles := withConsoles(t, proc.Setup{LongTimeouts: true})
	ctx := timeout(t, 15*time.Minute)
	master := c.Master(ctx)
	before := startShop(ctx, t, master.OpenWire)
	before.trade(0, 60)
	before.close()
	if out, err := quorate(ctx, "cluster", "transfer", "--data", master.Dir); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	master = c.Master(ctx)
	after := startShop(ctx, t, master.OpenWire)
	after.trade(60, 420)
	after.stalled.Store(true)
	after.trade(420, 570)
	var trading sync.WaitGroup
	trading.Go(func() { after.trade(570, 595) })
	defer after.close()
	defer trading.Wait()

	page := window.Open(ctx, t)
	for _, shot := range []struct {
		file, view, theme, ready string
		height                   int64
	}{
		{"console-cluster.png", "#/cluster", "light", ".spark polyline[points*=' ']", 815},
		{"console-queue.png", "#/queues/orders", "dark", ".spark polyline[points*=' ']", 1130},
		{"console-dead-letters.png", "#/queues/ActiveMQ.DLQ", "light", "main:has(.spark polyline[points*=' ']) .dead-letters td", 570},
	} {
		page.Look(shot.theme, 1180, shot.height)
		page.Visit(consoles[master], shot.view)
		page.Until(`document.querySelector(%s) && document.querySelector(".chart canvas") && performance.now() > 4500`, shot.ready) // rates need two refreshes
		picture := page.Get(chromedp.CaptureScreenshot())
		if err := os.WriteFile(filepath.Join(dir, shot.file), picture, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// A shop is a client that sends to three queues and consumes from them. It rejects some messages.
type shop struct {
	ctx     context.Context
	t       *testing.T
	peer    atomic.Pointer[peer.Peer]
	sent    int64
	stalled atomic.Bool // the consumer of "orders" has stopped acknowledging
}

var shopQueues = []string{"orders", "invoices", "shipping"}

func startShop(ctx context.Context, t *testing.T, address string) *shop {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{ctx: ctx, t: t}
	p, err := peer.Open(ctx, conn, peer.Options{Login: wire.ConnectionInfo{ClientID: "warehouse"}, Handle: s.consume})
	if err != nil {
		t.Fatal(err)
	}
	s.peer.Store(p)
	for i, queue := range shopQueues {
		if err := p.Ask(ctx, &wire.ConsumerInfo{ConsumerID: p.Consumer(int64(i + 1)), Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}, PrefetchSize: 100}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *shop) close() { s.peer.Load().Close() }

// trade sends messages at a varying rate, for the seconds from first to last of the recording.
func (s *shop) trade(first, last int) {
	p, tick := s.peer.Load(), time.NewTicker(time.Second)
	defer tick.Stop()
	for second := first; second < last; second++ {
		<-tick.C
		for i := range int(90 + 25*math.Sin(float64(second)/17) + 10*math.Sin(float64(second)/5)) {
			s.sent++
			if err := p.Ask(s.ctx, &wire.Message{
				Kind: wire.TypeMessage, ProducerID: p.Producer(1), MessageID: &wire.MessageID{ProducerID: p.Producer(1), ProducerSequenceID: s.sent},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: shopQueues[i%len(shopQueues)]}, Persistent: true, Timestamp: time.Now().UnixMilli(),
			}); err != nil {
				s.t.Error(err)
				return
			}
		}
	}
}

func (s *shop) consume(data wire.Data) {
	d, ok := data.(*wire.MessageDispatch)
	if !ok || d.Message == nil || d.Destination.Name == "orders" && s.stalled.Load() {
		return
	}
	id := d.Message.MessageID
	ack := &wire.MessageAck{Destination: d.Destination, ConsumerID: d.ConsumerID, AckType: wire.AckIndividual, FirstMessageID: id, LastMessageID: id, MessageCount: 1}
	if ack.PoisonCause = shopFailure(d.Destination.Name, id.ProducerSequenceID); ack.PoisonCause != nil {
		ack.AckType = wire.AckPoison
	}
	_ = s.peer.Load().Send(ack, nil) // if the connection has closed, the message is redelivered
}

// shopFailure returns the reason to reject the nth message, or nil.
func shopFailure(queue string, n int64) *wire.Throwable {
	switch {
	case queue == "invoices" && n%13 == 0:
		return &wire.Throwable{Class: "java.sql.SQLTimeoutException", Message: fmt.Sprintf("invoice %d is locked", n)}
	case queue == "shipping" && n%101 == 0:
		return &wire.Throwable{Class: "com.example.AddressException", Message: fmt.Sprintf("unknown postal code %05d", n)}
	case queue == "invoices" && n%499 == 0:
		return &wire.Throwable{Class: "java.lang.NullPointerException", Message: "customer is null"}
	}
	return nil
}
