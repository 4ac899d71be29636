package load

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// receiptTimeout is how long a stopping producer waits for its outstanding receipts.
const receiptTimeout = 5 * time.Second

// A producer holds the state of one producer that persists across its connections.
type producer struct {
	r           *Run
	number      int
	name        string
	seq         int           // last sequence number used
	txs         int           // number of transactions begun
	connections int           // number of connections made
	resend      []*request    // requests to send again; see Plan.Repeat
	inFlight    []publication // incomplete MQTT publications
}

// A request is the unit that one receipt confirms: a message, or the messages of a transaction.
type request struct {
	keys []checker.Key
	sent time.Time
}

func newProducer(r *Run, i int) *producer {
	return &producer{r: r, number: i, name: r.plan.Name + "p" + strconv.Itoa(i)}
}

func (l *producer) run(ctx context.Context) {
	for _, r := range l.r.plan.After {
		select {
		case <-r.subscribed:
		case <-ctx.Done():
		}
	}
	if l.r.plan.Client != "" {
		l.sendWithClient(ctx)
		return
	}
	if l.r.plan.QoS > 0 {
		l.publish(ctx)
		return
	}
	for ; ctx.Err() == nil; l.connections++ {
		c, addr := l.r.plan.connect(ctx, l.endpoint(), l.r.plan.firstNode(l.number))
		if c == nil {
			return
		}
		p := &producerConn{producer: l, c: c, addr: addr, slots: make(chan struct{}, max(l.r.plan.Window, 1)),
			closed: make(chan struct{}), pending: map[string]*request{}}
		p.run(ctx)
	}
}

// A producerConn is one connection of a producer.
type producerConn struct {
	*producer
	c      *wire.Conn
	addr   string
	slots  chan struct{} // one for each request in flight
	closed chan struct{} // closed when the connection broke

	mu      sync.Mutex
	pending map[string]*request // by receipt id
}

// run sends until ctx ends or the connection breaks.
func (p *producerConn) run(ctx context.Context) {
	var reader sync.WaitGroup
	reader.Go(func() { defer close(p.closed); p.receipts() })
	for p.slot(ctx) && p.due(ctx) && p.next() == nil {
	}
	if ctx.Err() != nil { // stopped: wait for the outstanding receipts
		last, cancel := context.WithTimeout(context.Background(), receiptTimeout)
		for range cap(p.slots) {
			if !p.slot(last) {
				break
			}
		}
		cancel()
	}
	p.c.Close()
	reader.Wait()
	p.abandon()
}

// slot waits for a free slot in the window. It returns false if the connection breaks or ctx ends
// first.
func (p *producerConn) slot(ctx context.Context) bool {
	select {
	case p.slots <- struct{}{}:
		return true
	case <-p.closed:
	case <-ctx.Done():
	}
	return false
}

// due waits until the rate allows the next request.
func (p *producerConn) due(ctx context.Context) bool {
	wait := p.r.pacer.wait(max(p.r.plan.Tx, 1))
	if wait > 0 && p.r.plan.Burst {
		wait = max(wait, maxCatchUp)
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.closed:
	case <-ctx.Done():
		<-p.slots
	}
	return false
}

// next sends the next request. Resends take precedence over new messages.
func (p *producerConn) next() error {
	switch {
	case len(p.resend) > 0:
		old := p.resend[0]
		p.resend = p.resend[1:]
		return p.message(old)
	case p.r.plan.Tx > 0:
		return p.transaction()
	}
	a := &request{keys: []checker.Key{p.key()}}
	for range p.r.plan.Copies - 1 {
		a.keys = append(a.keys, p.key())
	}
	return p.message(a)
}

func (l *producer) key() checker.Key {
	l.seq++
	return checker.Key{Producer: l.name, Seq: l.seq}
}

// histories calls fn for each history that records the run's sends.
func (r *Run) histories(fn func(*checker.History)) {
	fn(r.History)
	for _, h := range r.plan.Watch {
		fn(h)
	}
}

// message sends one message. With Plan.Repeat it sends every tenth message twice, to exercise
// duplicate detection. The extra copy also requests a receipt, because a send without one can
// overtake earlier sends during a planned transfer.
func (p *producerConn) message(a *request) error {
	var b []byte
	seq := a.keys[0].Seq
	if p.r.plan.Repeat && seq%10 == 0 {
		b = p.frame(b, a, 0, "receipt", extraReceipt+strconv.Itoa(seq))
	}
	return p.write(p.frame(b, a, 0, "receipt", p.await(seq, a)))
}

// extraReceipt is the prefix of the receipt id of an extra copy. The copy takes no slot in the window.
const extraReceipt = "extra"

// errAbandoned closes a connection that has an open transaction.
var errAbandoned = errors.New("abandoned")

// transaction sends one transaction, and commits, rolls back or abandons it according to Plan.Undo.
func (p *producerConn) transaction() error {
	plan := &p.r.plan
	a := new(request)
	for range plan.Tx {
		a.keys = append(a.keys, p.key())
	}
	seq := a.keys[0].Seq
	tx := []string{"transaction", "t" + strconv.Itoa(seq)}
	b := wire.Append(nil, "BEGIN", nil, tx...)
	for i := range a.keys {
		b = p.frame(b, a, i, tx...)
	}
	p.txs++
	if plan.Undo == 0 || p.txs%plan.Undo != 0 {
		return p.write(wire.Append(b, "COMMIT", nil, append(tx, "receipt", p.await(seq, a))...))
	}
	reason, cancel := "rolled back", p.txs/plan.Undo%4 == 0
	if cancel {
		reason = "not committed before its connection ended"
	}
	for _, k := range a.keys {
		p.r.histories(func(h *checker.History) { h.Never(k, reason) })
	}
	if cancel {
		_ = p.write(b)
		return errAbandoned
	}
	return p.write(wire.Append(b, "ABORT", nil, append(tx, "receipt", p.await(seq, new(request)))...))
}

func (p *producerConn) write(b []byte) error {
	_, err := p.c.Conn.Write(b)
	return err
}

// await registers a pending request and returns its receipt id.
func (p *producerConn) await(seq int, a *request) string {
	receipt := "r" + strconv.Itoa(seq)
	a.sent = time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending[receipt] = a
	return receipt
}

// frame appends the SEND frame for message i of a request, and records the send in the histories.
func (p *producerConn) frame(b []byte, a *request, i int, headers ...string) []byte {
	plan, k := &p.r.plan, a.keys[i]
	queue := plan.Queues[p.number%len(plan.Queues)]
	if plan.Spread {
		queue = plan.Queues[i%len(plan.Queues)]
	}
	headers = append(headers, "destination", queue, "persistent", strconv.FormatBool(!plan.Volatile))
	if plan.Headers != nil {
		headers = append(headers, plan.Headers(k)...)
	}
	if plan.Repeat {
		headers = append(headers, "quorate-producer", p.name, "quorate-sequence", strconv.Itoa(k.Seq))
	}
	now, due := time.Now(), time.Time{}
	if plan.Life != nil {
		due = now.Add(plan.Life(k))
		headers = append(headers, "expires", strconv.FormatInt(due.UnixMilli(), 10))
	}
	if plan.Delay != nil {
		d := plan.Delay(k)
		due = now.Add(d)
		headers = append(headers, "AMQ_SCHEDULED_DELAY", strconv.FormatInt(d.Milliseconds(), 10))
	}
	p.r.histories(func(h *checker.History) { h.SentDue(k, due) })
	if plan.Copies > 0 {
		headers = append(headers, repeatHeaders(plan.Copies)...)
		for n := 1; n < plan.Copies; n++ {
			p.r.histories(func(h *checker.History) { h.SentDue(a.keys[n], due.Add(time.Duration(n)*period)) })
		}
	}
	return wire.Append(b, "SEND", bodyFor(k, p.r.plan.Size), headers...)
}

// bodyFor returns a message body that starts with the key and is padded to size bytes.
func bodyFor(k checker.Key, size int) []byte {
	b := []byte(k.String() + " ")
	for len(b) < size {
		b = append(b, '.')
	}
	return b
}

// receipts reads and records the broker's replies until the connection ends.
func (p *producerConn) receipts() {
	for {
		f, err := p.c.Read()
		if err != nil {
			return
		}
		answer := func(h *checker.History, k checker.Key) { h.ConfirmedBy(k, p.addr) }
		if f.Command != "RECEIPT" { // an ERROR frame, which ends the connection
			if p.r.plan.Repeat { // an earlier send of the same message may have been accepted
				p.declined(f.Headers["receipt-id"])
				return
			}
			answer = func(h *checker.History, k checker.Key) {
				h.Never(k, "rejected by "+p.addr+": "+f.Headers["message"])
			}
		}
		id := f.Headers["receipt-id"]
		if strings.HasPrefix(id, extraReceipt) {
			continue
		}
		p.mu.Lock()
		a := p.pending[id]
		delete(p.pending, id)
		p.mu.Unlock()
		if a != nil {
			for _, k := range a.keys {
				p.r.histories(func(h *checker.History) { answer(h, k) })
			}
			if l := p.r.plan.Leaver; l != nil {
				l.recordMissed(a.sent, a.keys)
			}
		}
		if f.Command != "RECEIPT" {
			return
		}
		<-p.slots
	}
}

// declined records that the broker rejected a request that will be sent again.
func (p *producerConn) declined(receipt string) {
	p.mu.Lock()
	a := p.pending[receipt]
	p.mu.Unlock()
	if a != nil {
		p.r.histories(func(h *checker.History) { h.Declined(a.keys[0]) })
	}
}

// abandon records an unknown outcome for the unanswered requests. With Plan.Repeat it also queues
// them to be sent again in order.
func (p *producerConn) abandon() {
	for _, a := range p.pending {
		p.r.histories(func(h *checker.History) { h.Unknown(p.addr, a.keys...) })
		if p.r.plan.Repeat {
			p.resend = append(p.resend, a)
		}
	}
	slices.SortFunc(p.resend, func(a, b *request) int { return a.keys[0].Seq - b.keys[0].Seq })
}
