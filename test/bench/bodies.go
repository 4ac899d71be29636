package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// bodyKind selects the content of message bodies: "text" for JSON records like an application's, or
// "noise" for incompressible random bytes.
var bodyKind = "text"

// bodies generates message bodies of one size by copying from a shared pool. Each body starts with
// its send time.
type bodies struct {
	pool []byte
	rnd  *rand.Rand
	buf  []byte
}

func newBodies(size int) *bodies {
	return &bodies{pool: bodyPool(), rnd: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())), buf: make([]byte, size)}
}

const poolSize = 8 << 20

// bodyPool returns the shared pool. The pool is much larger than the blocks that a broker
// compresses.
var bodyPool = sync.OnceValue(func() []byte {
	if bodyKind == "noise" {
		p := make([]byte, poolSize)
		_, _ = rand.NewChaCha8([32]byte{}).Read(p)
		return p
	}
	p := make([]byte, 0, poolSize+1024)
	for rnd := rand.New(rand.NewPCG(1, 2)); len(p) < poolSize; {
		p = appendRecord(p, rnd)
	}
	return p
})

// appendRecord appends a typical JSON record of an application. The field names repeat; the numbers
// and identifiers are random.
func appendRecord(p []byte, rnd *rand.Rand) []byte {
	states := []string{"NEW", "PAID", "PACKED", "SHIPPED", "RETURNED"}
	return fmt.Appendf(p, `{"orderId":"%016x%016x","customer":%d,"state":%q,"placedAt":"2026-%02d-%02dT%02d:%02d:%02d.%03dZ","item":"%010x","count":%d,"price":%d.%02d,"currency":"EUR"},`,
		rnd.Uint64(), rnd.Uint64(), rnd.IntN(1e8), states[rnd.IntN(len(states))], 1+rnd.IntN(12), 1+rnd.IntN(28), rnd.IntN(24),
		rnd.IntN(60), rnd.IntN(60), rnd.IntN(1000), rnd.Uint64()>>24, 1+rnd.IntN(20), rnd.IntN(1000), rnd.IntN(100))
}

// next returns a body that is valid until the next call.
func (b *bodies) next(now time.Time) []byte {
	copy(b.buf, b.pool[b.rnd.IntN(len(b.pool)-len(b.buf)+1):])
	binary.BigEndian.PutUint64(b.buf, uint64(now.UnixNano()))
	return b.buf
}

// A stamp is the send time at the start of a body, in Unix nanoseconds. It is 0 in the messages that
// prepare sends.
type stamp int64

func stampOf(body []byte) stamp { return stamp(binary.BigEndian.Uint64(body)) }

func (s stamp) time() time.Time { return time.Unix(0, int64(s)) }

// appendAge appends the time since the send to ds, unless the message has no send time.
func (s stamp) appendAge(ds []time.Duration) []time.Duration {
	if s == 0 {
		return ds
	}
	return append(ds, time.Since(s.time()))
}
