package resident

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	window     = 20 // maximum of unanswered requests, and of messages that are not delivered yet
	heldBack   = 3  // deliveries that stay unacknowledged, so that every resume has claims
	txInterval = 3  // every third message is sent in a transaction
)

// A conn is one connection of a resident.
type conn struct {
	c       *wire.Conn
	name    string // unique in the run; the prefix of each message body
	queue   string
	clients *Clients
	links   bool   // see resident.links
	openTx  string // the transaction that the next step commits; only the writer uses it

	mu       sync.Mutex
	audit    *audit
	commit   string    // receipt id of the last commit
	unacked  []string  // ack headers, oldest first
	aliveAt  time.Time // the node still had the connection at this time
	term     uint64    // the latest term in which the connection is known to have worked
	survived int       // changes of master
}

// run sends and consumes until the connection or ctx ends. It returns nil if this side has ended
// the connection.
func (c *conn) run(ctx context.Context) (cause error) {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() {
		<-ctx.Done()
		c.c.Close()
	})
	work.Go(func() { c.write(ctx) })
	for {
		f, err := c.c.Read()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case f.Command == "ERROR":
			return &wire.Refusal{Message: f.Headers["message"], Detail: string(f.Body)}
		}
		if err := c.handle(f); err != nil {
			c.clients.Report("open connection %s at %s: %v", c.name, time.Now().Format(timeFormat), err)
			return nil
		}
	}
}

// write subscribes, and then sends one step in each interval. The reader notices a failed write.
// The consumer is exclusive, because the master may still have the previous connection's consumer.
func (c *conn) write(ctx context.Context) {
	c.mu.Lock()
	frames := wire.Append(nil, "SUBSCRIBE", nil, "id", "1", "destination", c.queue, "ack", "client-individual",
		"activemq.prefetchSize", strconv.Itoa(window), "activemq.exclusive", "true", "receipt", c.await("subscribe", 0))
	c.mu.Unlock()
	tick := time.NewTicker(c.clients.Interval)
	defer tick.Stop()
	for {
		if _, err := c.c.Conn.Write(frames); err != nil {
			return
		}
		select {
		case <-tick.C:
			frames = c.step()
		case <-ctx.Done():
			return
		}
	}
}

// step returns the next frames. A transaction stays open from one step to the next, so that changes
// of master also meet open transactions.
func (c *conn) step() (b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.audit
	if tx := c.openTx; tx != "" {
		c.openTx, c.commit = "", c.await("commit-"+tx, a.sent)
		b = wire.Append(b, "COMMIT", nil, "transaction", tx, "receipt", c.commit)
	}
	if _, open := a.pending[c.commit]; open && c.links {
		return b
	}
	send := len(a.pending) < window && a.sent-a.delivered < window
	if send {
		a.send()
	}
	seq := strconv.Itoa(a.sent)
	if send && a.sent%txInterval == 0 {
		c.openTx = "t" + seq
		b = wire.Append(b, "BEGIN", nil, "transaction", c.openTx)
	}
	completion := func(receipt string, seq int) []string {
		if c.openTx != "" {
			return []string{"transaction", c.openTx}
		}
		return []string{"receipt", c.await(receipt, seq)}
	}
	for ; len(c.unacked) > heldBack; c.unacked = c.unacked[1:] {
		b = wire.Append(b, "ACK", nil, append(completion("ack-"+c.unacked[0], 0), "id", c.unacked[0])...)
	}
	if send {
		b = wire.Append(b, "SEND", []byte(c.name+" "+seq), append(completion("send-"+seq, a.sent), "destination", c.queue, "persistent", "true")...)
	}
	return b
}

// await registers a request and returns its receipt id. c.mu is held.
func (c *conn) await(receipt string, seq int) string {
	c.audit.pending[receipt] = request{seq: seq, sent: time.Now(), term: c.clients.Term()}
	return receipt
}

// handle returns an error if a frame violates a guarantee.
func (c *conn) handle(f *wire.Frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.Command == "MESSAGE" {
		c.unacked = append(c.unacked, f.Headers["ack"])
		if number, own := strings.CutPrefix(string(f.Body), c.name+" "); own {
			seq, err := strconv.Atoi(number)
			if err != nil {
				return fmt.Errorf("changed body %q", f.Body)
			}
			return c.audit.delivery(seq)
		}
		return nil // a message of an earlier connection
	}
	q, err := c.audit.receipt(f.Headers["receipt-id"])
	if err != nil {
		return err
	}
	if q.sent.After(c.aliveAt) {
		c.aliveAt = q.sent
	}
	if q.seq > 0 && q.term > c.term {
		c.term = q.term
		c.survived++
		c.clients.recordSurvival(q.term, c.survived)
	}
	return nil
}
