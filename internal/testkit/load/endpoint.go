package load

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A door is where all nodes speak one protocol.
type door struct {
	addrs []string
	dial  func(addr string, timeout time.Duration, headers ...string) (*wire.Conn, error)
}

// door gives the one for the n-th connection of a client. Each client changes the protocol
// now and then, so that all meet on the same messages.
func (p *Plan) door(client string, n int) door {
	h := fnv.New64a()
	_, _ = h.Write([]byte(client))
	switch x := rand.New(rand.NewPCG(h.Sum64(), uint64(n))).Float64(); {
	case x < p.OpenWire.Share:
		return p.either(true)
	case x < p.OpenWire.Share+p.AMQP.Share:
		return door{p.AMQP.Addrs, wire.DialAMQP}
	}
	return p.either(false)
}

func (p *Plan) either(openWire bool) door {
	if openWire {
		return door{p.OpenWire.Addrs, wire.DialOpenWire}
	}
	return door{p.Addrs, wire.Dial}
}

// door gives the one for the next connection of a producer. One that sends again keeps to its
// protocol, since the names by which the broker knows what it has are not the same in both.
func (l *line) door() door {
	p := &l.r.plan
	if p.Repeat {
		return p.either(p.OpenWire.Share > 0 && l.number%2 == 1)
	}
	return p.door(l.name, l.visits)
}

// connect tries the addresses in turn until one accepts or ctx ends, and gives
// the one that did.
func connect(ctx context.Context, d door, start int, headers ...string) (*wire.Conn, string) {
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
