package disks

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	smallBacklog = 256 << 10
	largeBacklog = 1100 << 10 // the store keeps such bodies apart from their entries, and can retain them
	bodySize     = 8 << 10

	spillPolicy = `<destinationPolicy><policyMap><policyEntries><policyEntry queue="spill.>" memoryLimit="64kb"/></policyEntries></policyMap></destinationPolicy>`
)

// A backlog is a queue of confirmed messages whose bodies are known and incompressible.
type backlog struct {
	queue string
	count int
}

func (l backlog) body(i int) []byte {
	b := make([]byte, bodySize)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, l.queue, "/", i))).Read(b) // never fails
	return b
}

func (b *bench) dial() *wire.Conn {
	c, err := wire.Dial(b.c.Entry(b.ctx).Stomp, b.patience, "heart-beat", wire.NoHeartBeats)
	b.check(err)
	limit := time.AfterFunc(b.patience, func() { c.Close() })
	b.Cleanup(func() { limit.Stop(); c.Close() })
	return c
}

func (b *bench) expect(c *wire.Conn, command string) *wire.Frame {
	b.Helper()
	f, err := c.Read()
	if b.check(err); f.Command != command {
		b.Fatalf("got %s %v, want %s", f.Command, f.Headers, command)
	}
	return f
}

// sendBacklog sends size bytes to a new queue.
func (b *bench) sendBacklog(name string, size int, persistent bool) backlog {
	l, c := backlog{"/queue/" + name, size / bodySize}, b.dial()
	for i := range l.count {
		b.check(c.Write("SEND", l.body(i), "destination", l.queue, "persistent", strconv.FormatBool(persistent), "number", strconv.Itoa(i), "receipt", "sent"))
	}
	for range l.count {
		b.expect(c, "RECEIPT")
	}
	return l
}

// receiveBacklog requires every message of l.
func (b *bench) receiveBacklog(l backlog) {
	if got := b.receiveRest(l); got != l.count {
		b.Fatalf("%s delivered %d of %d messages", l.queue, got, l.count)
	}
}

// receiveRest consumes the remaining messages of l, which must be unchanged and in order. It returns
// their number.
func (b *bench) receiveRest(l backlog) (count int) {
	c := b.dial()
	b.check(c.Write("SEND", l.body(l.count), "destination", l.queue, "persistent", "true", "number", strconv.Itoa(l.count))) // marks the end
	b.check(c.Write("SUBSCRIBE", nil, "id", "1", "destination", l.queue, "ack", "client"))
	for previous := -1; ; count++ {
		f := b.expect(c, "MESSAGE")
		i, err := strconv.Atoi(f.Headers["number"])
		if err != nil || i <= previous || !bytes.Equal(f.Body, l.body(i)) {
			b.Fatalf("%s: the message after number %d is changed or out of order: %v", l.queue, previous, f.Headers)
		}
		if previous = i; i == l.count {
			b.check(c.Write("ACK", nil, "id", f.Headers["ack"], "receipt", "last"))
			b.expect(c, "RECEIPT")
			return count
		}
		b.check(c.Write("ACK", nil, "id", f.Headers["ack"]))
	}
}
