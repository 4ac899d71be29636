package crowd

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// filler pads a message body to about 500 bytes.
var filler = strings.Repeat(".", 500)

// A producer sends at intervals and has at most one message in flight.
type producer struct {
	c     *Crowd
	name  string
	queue string
	seq   int
}

// work sends from a timer and reads continuously, so that it detects a broken connection
// immediately.
func (p *producer) work(conn *wire.Conn, addr string) {
	p.c.connected.Add(1)
	defer p.c.connected.Add(-1)
	every := time.Duration(float64(p.c.o.Connections/2) / p.c.o.Rate * float64(time.Second))
	var mu sync.Mutex
	var inFlight checker.Key // Seq is 0 if no message is in flight
	var t *time.Timer
	closed := false
	send := func() {
		mu.Lock()
		defer mu.Unlock()
		switch _, _, sending := p.c.state(); {
		case closed:
		case !sending || inFlight.Seq != 0:
			t.Reset(every / 10)
		default:
			p.seq++
			inFlight = checker.Key{Producer: p.name, Seq: p.seq}
			p.c.history.Sent(inFlight)
			_ = conn.Write("SEND", []byte(inFlight.String()+" "+filler), "destination", p.queue, "persistent", "true", "receipt", strconv.Itoa(p.seq))
			t.Reset(every)
		}
	}
	mu.Lock()
	t = time.AfterFunc(rand.N(every), send)
	mu.Unlock()
	for {
		f, err := conn.Read()
		if err != nil || f.Command != "RECEIPT" {
			break
		}
		mu.Lock()
		p.c.history.ConfirmedBy(inFlight, addr)
		inFlight.Seq = 0
		mu.Unlock()
	}
	mu.Lock()
	defer mu.Unlock()
	closed = true
	t.Stop()
	if inFlight.Seq != 0 {
		p.c.history.Unknown(addr, inFlight)
	}
}

func (c *Crowd) state() (master string, changed <-chan struct{}, sending bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.master, c.changed, c.sending
}

// A consumer acknowledges every message that it receives.
type consumer struct {
	c     *Crowd
	queue string
}

func (s *consumer) work(conn *wire.Conn, addr string) {
	h, opened := s.c.history, time.Now()
	if conn.Write("SUBSCRIBE", nil, "id", "1", "destination", s.queue, "ack", "client-individual", "receipt", "there", "activemq.prefetchSize", "5") != nil {
		return
	}
	subscribed := false
	defer func() {
		if subscribed {
			s.c.connected.Add(-1)
		}
	}()
	inFlight := map[string]*checker.Delivery{}
	for {
		f, err := conn.Read()
		if err != nil {
			return
		}
		switch id := f.Headers["ack"]; f.Command {
		case "MESSAGE":
			d := h.Received(checker.Delivery{Key: parseKey(f.Body), Queue: s.queue, ID: f.Headers["message-id"],
				Conn: checker.Conn{Name: conn.LocalAddr().String(), Addr: addr, Opened: opened}, Redelivered: f.Headers["redelivered"] == "true"})
			h.Taking(d)
			inFlight[id] = d
			if conn.Write("ACK", nil, "id", id, "receipt", id) != nil {
				return
			}
		case "RECEIPT":
			if id = f.Headers["receipt-id"]; id == "there" {
				subscribed = true
				s.c.connected.Add(1)
			} else if d := inFlight[id]; d != nil {
				h.Acked(d)
				delete(inFlight, id)
			}
		default:
			return
		}
	}
}
