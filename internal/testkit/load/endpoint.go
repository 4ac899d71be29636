package load

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// An endpoint holds the addresses of all nodes for one protocol, and the function that dials them.
type endpoint struct {
	addrs []string
	dial  func(addr string, timeout time.Duration, headers ...string) (*wire.Conn, error)
}

// endpoint chooses the protocol for a client's n-th connection. Clients switch protocols between
// connections, so that all protocols handle the same messages.
func (p *Plan) endpoint(client string, n int) endpoint {
	h := fnv.New64a()
	_, _ = h.Write([]byte(client))
	switch x := rand.New(rand.NewPCG(h.Sum64(), uint64(n))).Float64(); {
	case x < p.OpenWire.Share:
		return p.stompOrOpenWire(true)
	case x < p.OpenWire.Share+p.AMQP.Share:
		return endpoint{p.AMQP.Addrs, wire.DialAMQP}
	}
	return p.stompOrOpenWire(false)
}

func (p *Plan) stompOrOpenWire(openWire bool) endpoint {
	if openWire {
		return endpoint{p.OpenWire.Addrs, wire.DialOpenWire}
	}
	return endpoint{p.Addrs, wire.Dial}
}

// endpoint chooses the protocol for a producer's next connection. A producer that resends keeps its
// protocol, because the ids for duplicate detection differ between protocols.
func (l *producer) endpoint() endpoint {
	p := &l.r.plan
	if p.Repeat {
		return p.stompOrOpenWire(p.OpenWire.Share > 0 && l.number%2 == 1)
	}
	return p.endpoint(l.name, l.connections)
}

// firstNode returns the index of the address that a client tries first.
func (p *Plan) firstNode(usual int) int {
	if p.AllClients {
		return rand.IntN(len(p.Addrs))
	}
	return usual
}

// connect tries the addresses in turn until a node accepts the connection, and returns the
// connection and the address. It returns nil if ctx ends first.
func (p *Plan) connect(ctx context.Context, d endpoint, start int, headers ...string) (*wire.Conn, string) {
	if p.NoHeartBeats {
		headers = append([]string{"heart-beat", wire.NoHeartBeats}, headers...)
	}
	for n := start; ctx.Err() == nil; n++ {
		addr := d.addrs[n%len(d.addrs)]
		c, err := d.dial(addr, 500*time.Millisecond, headers...)
		if err == nil {
			return c, addr
		}
		if n%len(d.addrs) == len(d.addrs)-1 {
			_ = timing.Sleep(ctx, 5*time.Millisecond)
		}
	}
	return nil, ""
}
