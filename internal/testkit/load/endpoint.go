package load

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A door is where all nodes speak one protocol.
type endpoint struct {
	addrs []string
	dial  func(addr string, timeout time.Duration, headers ...string) (*wire.Conn, error)
}

// door gives the one for the n-th connection of a client. Each client changes the protocol
// now and then, so that all meet on the same messages.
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

// door gives the one for the next connection of a producer. One that sends again keeps to its
// protocol, since the names by which the broker knows what it has are not the same in both.
func (l *producer) endpoint() endpoint {
	p := &l.r.plan
	if p.Repeat {
		return p.stompOrOpenWire(p.OpenWire.Share > 0 && l.number%2 == 1)
	}
	return p.endpoint(l.name, l.connections)
}

// connect tries the addresses in turn until one accepts or ctx ends, and gives
// the one that did.
func connect(ctx context.Context, d endpoint, start int, headers ...string) (*wire.Conn, string) {
	for n := start; ctx.Err() == nil; n++ {
		addr := d.addrs[n%len(d.addrs)]
		c, err := d.dial(addr, 500*time.Millisecond, headers...)
		if err == nil {
			return c, addr
		}
		if n%len(d.addrs) == len(d.addrs)-1 {
			pause(ctx, 5*time.Millisecond)
		}
	}
	return nil, ""
}
