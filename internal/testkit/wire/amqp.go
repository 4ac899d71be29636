package wire

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	codec "github.com/quorate/quorate/internal/codec/amqp"
)

// DialAMQP is like DialOpenWire for an AMQP port. Messages are sent over a link to the anonymous
// relay, and each subscription has its own link. An ERROR frame does not close the connection, and
// its receipt-id header identifies the failed request.
func DialAMQP(addr string, timeout time.Duration, headers ...string) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	t := &amqpAdapter{Conn: nc, r: codec.NewReader(nc), name: "ID:test-" + rand.Text(), receipts: map[uint32]string{}, acks: map[uint32]string{}, txs: map[string][]byte{},
		subs: map[uint32]*subscriber{}, readable: make(chan struct{}, 1), declared: make(chan []byte, 1), closed: make(chan struct{})}
	if err := errors.Join(nc.SetDeadline(time.Now().Add(timeout)), t.login(pairs(headers)), nc.SetDeadline(time.Time{})); err != nil {
		nc.Close()
		return nil, err
	}
	t.workers.Go(t.read)
	t.workers.Go(t.keepAlive)
	return &Conn{Conn: t, r: bufio.NewReaderSize(t, 64<<10), idle: idleTimeoutOf(pairs(headers))}, nil
}

// The handles of the links that every connection has.
const (
	relayLink uint32 = iota
	coordinatorLink
	firstSubscription
)

// An amqpAdapter translates between the test's STOMP frames and an AMQP connection. Write must be
// called with complete frames.
type amqpAdapter struct {
	net.Conn
	r        *codec.Reader
	name     string        // prefix of the message ids
	readable chan struct{} // signalled when inbox grows or failed is set
	declared chan []byte   // carries the id of a new transaction to Write
	once     sync.Once
	closed   chan struct{}
	workers  sync.WaitGroup

	mu       sync.Mutex
	inbox    []byte // translated frames that have not been read yet
	failed   error
	deadline time.Time
	sent     uint32            // number of deliveries sent
	received uint32            // number of transfer frames received
	receipts map[uint32]string // receipt ids of sends that await an outcome, by delivery id
	acks     map[uint32]string // receipt ids of acknowledgements that await settlement, by delivery id
	txs      map[string][]byte
	subs     map[uint32]*subscriber // by handle
}

// A subscriber is a receiving link.
type subscriber struct {
	handle, prefetch uint32
	id, mode, from   string
	opened, closed   string   // receipt ids of the SUBSCRIBE and the UNSUBSCRIBE
	deliveryCount    uint32   // number of messages received
	unacked          []uint32 // ids of the unacknowledged deliveries
	partial          []byte   // payload so far of a message that spans several transfers
	current          uint32   // delivery id of that message
}

func (t *amqpAdapter) login(headers map[string]string) error {
	b := []byte(codec.ProtocolSASL)
	b = codec.AppendSASL(b, &codec.Init{Mechanism: "PLAIN", InitialResponse: []byte("\x00" + headers["login"] + "\x00" + headers["passcode"])})
	if _, err := t.Conn.Write(b); err != nil {
		return err
	}
	if h, err := t.r.Protocol(); err != nil || h != codec.ProtocolSASL {
		return fmt.Errorf("read the SASL protocol header: got %q: %w", h, err)
	}
	for {
		f, err := t.r.Read()
		if err != nil {
			return err
		}
		if o, ok := f.Body.(*codec.Outcome); ok && o.Code != codec.SASLOK {
			return fmt.Errorf("the broker rejected the login with SASL code %d", o.Code)
		} else if ok {
			break
		}
	}
	client := headers["client-id"]
	if client == "" {
		client = "test-" + rand.Text()
	}
	b = codec.AppendFrame([]byte(codec.ProtocolAMQP), 0, &codec.Open{ContainerID: client, IdleTimeout: codec.Some(uint32(idleTimeoutOf(headers).Milliseconds() * 2 / 3))}, nil)
	b = codec.AppendFrame(b, 0, &codec.Begin{IncomingWindow: window, OutgoingWindow: window}, nil)
	b = codec.AppendFrame(b, 0, &codec.Attach{Name: "relay", Handle: relayLink, Source: &codec.Source{}, Target: &codec.Target{}, InitialDeliveryCount: codec.Some[uint32](0)}, nil)
	b = codec.AppendFrame(b, 0, &codec.Attach{Name: "transactions", Handle: coordinatorLink, Source: &codec.Source{}, Coordinator: &codec.Coordinator{}, InitialDeliveryCount: codec.Some[uint32](0)}, nil)
	if _, err := t.Conn.Write(b); err != nil {
		return err
	}
	if h, err := t.r.Protocol(); err != nil || h != codec.ProtocolAMQP {
		return fmt.Errorf("read the AMQP protocol header: got %q: %w", h, err)
	}
	t.r.SetLimit(1 << 30)
	for credits := 0; credits < 2; { // wait for credit on both links
		f, err := t.r.Read()
		if err != nil {
			return err
		}
		switch b := f.Body.(type) {
		case *codec.Close:
			return fmt.Errorf("the broker closed the connection: %w", b.Error)
		case *codec.Flow:
			credits++
		}
	}
	return nil
}

const window = 1<<31 - 1 // session window, in transfer frames

// keepAlive sends empty frames until the connection is closed.
func (t *amqpAdapter) keepAlive() {
	tick := time.NewTicker(5 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.mu.Lock()
			_, err := t.Conn.Write(codec.AppendFrame(nil, 0, nil, nil))
			t.mu.Unlock()
			if err != nil {
				return
			}
		case <-t.closed:
			return
		}
	}
}

// Close closes the socket without an AMQP Close frame.
func (t *amqpAdapter) Close() error {
	err := t.Conn.Close()
	t.once.Do(func() { close(t.closed) })
	t.workers.Wait()
	return err
}

// SetReadDeadline sets the deadline for Read. It does not affect the underlying socket.
func (t *amqpAdapter) SetReadDeadline(at time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deadline = at
	return nil
}

// Read returns the broker's frames, translated to STOMP.
func (t *amqpAdapter) Read(b []byte) (int, error) {
	for {
		t.mu.Lock()
		n := copy(b, t.inbox)
		t.inbox = t.inbox[n:]
		err, deadline := t.failed, t.deadline
		t.mu.Unlock()
		if n > 0 {
			return n, nil
		} else if err != nil {
			return 0, err
		}
		late := make(<-chan time.Time)
		if !deadline.IsZero() {
			late = time.After(time.Until(deadline))
		}
		select {
		case <-t.readable:
		case <-late:
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// read translates incoming frames until the connection ends.
func (t *amqpAdapter) read() {
	for {
		f, err := t.r.Read()
		var frames []byte
		if err == nil {
			frames, err = t.frame(&f)
		}
		t.mu.Lock()
		t.inbox = append(t.inbox, frames...)
		if err != nil {
			t.failed = err
			close(t.declared)
		}
		t.mu.Unlock()
		select {
		case t.readable <- struct{}{}:
		default:
		}
		if err != nil {
			return
		}
	}
}

// frame translates an AMQP frame from the broker to STOMP.
func (t *amqpAdapter) frame(f *codec.Frame) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch b := f.Body.(type) {
	case *codec.Transfer:
		return t.transfer(b, f.Payload)
	case *codec.Disposition:
		return t.outcome(b), nil
	case *codec.Attach:
		if s := t.subs[b.Handle]; s != nil && b.Source != nil && s.opened != "" {
			return Append(nil, "RECEIPT", nil, "receipt-id", s.opened), nil
		}
	case *codec.Detach:
		s := t.subs[b.Handle]
		switch {
		case b.Error != nil && s != nil:
			return Append(nil, "ERROR", nil, "receipt-id", s.opened, "message", b.Error.Error()), nil
		case b.Error != nil:
			return nil, b.Error
		case s != nil && s.closed != "":
			return Append(nil, "RECEIPT", nil, "receipt-id", s.closed), nil
		}
	case *codec.End:
		return nil, fmt.Errorf("the session has ended: %v", b.Error)
	case *codec.Close:
		return nil, fmt.Errorf("the broker closed the connection: %v", b.Error)
	}
	return []byte{'\n'}, nil // a STOMP heart-beat
}

// outcome translates a disposition to RECEIPT or ERROR frames. The caller must hold t.mu.
func (t *amqpAdapter) outcome(d *codec.Disposition) []byte {
	waiting := t.receipts
	if d.Role == codec.RoleSender {
		waiting = t.acks
	}
	frames := []byte{'\n'}
	if _, open := d.State.(*codec.TransactionalState); open && d.Role == codec.RoleSender {
		return frames // the message may be acknowledged again after the transaction ends, and only that ACK has a receipt
	}
	for id := d.First; id != d.Last.Or(d.First)+1; id++ {
		receipt, wanted := waiting[id]
		delete(waiting, id)
		switch state := d.State.(type) {
		case *codec.Declared:
			t.declared <- state.TxnID
		case *codec.Rejected:
			frames = Append(frames, "ERROR", nil, "receipt-id", receipt, "message", fmt.Sprint(state.Error))
		default:
			if wanted {
				frames = Append(frames, "RECEIPT", nil, "receipt-id", receipt)
			}
		}
	}
	return frames
}

// transfer reassembles a message and returns its MESSAGE frame when it is complete. The caller must
// hold t.mu.
func (t *amqpAdapter) transfer(b *codec.Transfer, payload []byte) ([]byte, error) {
	t.received++
	s := t.subs[b.Handle]
	if s == nil {
		return nil, fmt.Errorf("received a message on unknown link %d", b.Handle)
	}
	if s.partial == nil {
		s.current = b.DeliveryID.Value
	}
	if s.partial = append(s.partial, payload...); b.More {
		return []byte{'\n'}, nil
	}
	m, err := codec.DecodeMessage(s.partial)
	s.partial = nil
	if err != nil {
		return nil, err
	}
	s.deliveryCount++
	s.unacked = append(s.unacked, s.current)
	if s.mode == "auto" {
		if err := t.settle(s, 0, len(s.unacked), &codec.Disposition{Settled: true, State: &codec.Accepted{}}); err != nil {
			return nil, err
		}
	}
	id := strconv.Itoa(int(s.current))
	headers := []string{"subscription", s.id, "ack", id, "destination", s.from}
	if m.Properties != nil {
		headers = append(headers, "message-id", fmt.Sprint(m.Properties.MessageID))
	}
	if m.Header != nil && m.Header.DeliveryCount > 0 {
		headers = append(headers, "redelivered", "true")
	}
	for _, p := range m.ApplicationProperties {
		headers = append(headers, fmt.Sprint(p.Key), fmt.Sprint(p.Value))
	}
	return Append(nil, "MESSAGE", bodyOf(m), headers...), nil
}

func bodyOf(m *codec.Message) []byte {
	switch b := m.Body.(type) {
	case codec.Data:
		return bytes.Join(b, nil)
	case codec.Value:
		if text, ok := b.Value.(string); ok {
			return []byte(text)
		} else if data, ok := b.Value.([]byte); ok {
			return data
		}
	}
	return []byte{}
}

// settle sends the disposition d for a range of a subscriber's unacknowledged deliveries and renews
// the link's credit. The caller must hold t.mu.
func (t *amqpAdapter) settle(s *subscriber, from, to int, d *codec.Disposition) error {
	var b []byte
	for _, id := range s.unacked[from:to] {
		one := *d
		one.Role, one.First = codec.RoleReceiver, id
		b = codec.AppendFrame(b, 0, &one, nil)
	}
	s.unacked = slices.Delete(s.unacked, from, to)
	_, err := t.Conn.Write(codec.AppendFrame(b, 0, t.credit(s), nil))
	return err
}

// credit returns a Flow frame that fills up the subscriber's prefetch. The caller must hold t.mu.
func (t *amqpAdapter) credit(s *subscriber) *codec.Flow {
	return &codec.Flow{NextIncomingID: codec.Some(t.received + 1), IncomingWindow: window, OutgoingWindow: window, NextOutgoingID: t.sent, Handle: codec.Some(s.handle),
		DeliveryCount: codec.Some(s.deliveryCount), LinkCredit: codec.Some(s.prefetch - min(uint32(len(s.unacked)), s.prefetch))}
}

// Write translates complete STOMP frames to AMQP and sends them.
func (t *amqpAdapter) Write(b []byte) (int, error) {
	frames := &Conn{r: bufio.NewReader(bytes.NewReader(b))}
	for {
		f, err := frames.Read()
		if err == io.EOF {
			return len(b), nil
		}
		if err == nil {
			err = t.sendFrame(f)
		}
		if err != nil {
			return 0, err
		}
	}
}

func (t *amqpAdapter) sendFrame(f *Frame) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := f.Headers
	switch f.Command {
	case "SEND":
		m, err := messageOf(f)
		if err != nil {
			return err
		}
		m.Properties.MessageID = t.name + "-" + strconv.FormatUint(uint64(t.sent), 10)
		return t.send(relayLink, codec.AppendMessage(nil, m), h["receipt"], t.withTransaction(h["transaction"], nil))
	case "BEGIN":
		return t.begin(h)
	case "COMMIT", "ABORT":
		id := t.txs[h["transaction"]]
		delete(t.txs, h["transaction"])
		return t.sendToCoordinator(&codec.Discharge{TxnID: id, Fail: f.Command == "ABORT"}, h["receipt"])
	case "SUBSCRIBE":
		return t.subscribe(h)
	case "UNSUBSCRIBE":
		s := t.subscriber(h["id"])
		if s == nil {
			return fmt.Errorf("unknown subscription %q", h["id"])
		}
		s.closed = h["receipt"]
		_, err := t.Conn.Write(codec.AppendFrame(nil, 0, &codec.Detach{Handle: s.handle, Closed: h["activemq.subscriptionName"] != ""}, nil))
		return err
	case "ACK", "NACK":
		return t.acknowledge(f)
	}
	return fmt.Errorf("cannot translate the command %s to AMQP", f.Command)
}

// send transfers a message. The caller must hold t.mu.
func (t *amqpAdapter) send(link uint32, message []byte, receipt string, state codec.State) error {
	id := t.sent
	t.sent++
	if receipt != "" {
		t.receipts[id] = receipt
	}
	_, err := t.Conn.Write(codec.AppendFrame(nil, 0, &codec.Transfer{Handle: link, DeliveryID: codec.Some(id), DeliveryTag: strconv.AppendUint(nil, uint64(id), 10),
		Settled: codec.Some(receipt == "" && link == relayLink), State: state}, message))
	return err
}

// sendToCoordinator sends a message to the transaction coordinator. The caller must hold t.mu.
func (t *amqpAdapter) sendToCoordinator(v codec.Composite, receipt string) error {
	return t.send(coordinatorLink, codec.AppendMessage(nil, &codec.Message{Body: codec.Value{Value: v}}), receipt, nil)
}

// begin declares a transaction and waits for its id. The caller must hold t.mu, which begin
// releases while it waits.
func (t *amqpAdapter) begin(h map[string]string) error {
	if err := t.sendToCoordinator(&codec.Declare{}, ""); err != nil {
		return err
	}
	t.mu.Unlock()
	id, ok := <-t.declared
	t.mu.Lock()
	if !ok {
		return t.failed
	}
	t.txs[h["transaction"]] = id
	return nil
}

// withTransaction wraps state in the named transaction, if that transaction exists. The caller must
// hold t.mu.
func (t *amqpAdapter) withTransaction(transaction string, state codec.State) codec.State {
	if id, ok := t.txs[transaction]; ok {
		return &codec.TransactionalState{TxnID: id, Outcome: state}
	}
	return state
}

// address converts a STOMP destination to an AMQP address: /queue/a becomes queue://a.
func address(name string) (string, error) {
	kind, rest, ok := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	if !ok || kind != "queue" && kind != "topic" {
		return "", fmt.Errorf("destination %q must start with /queue/ or /topic/", name)
	}
	return kind + "://" + rest, nil
}

func messageOf(f *Frame) (*codec.Message, error) {
	m := &codec.Message{Header: &codec.Header{}, Properties: &codec.Properties{}, Body: codec.Data{f.Body}}
	for name, v := range f.Headers {
		var n int64
		var err error
		switch name {
		case "receipt", "transaction", "content-length":
		case "destination":
			var to string
			to, err = address(v)
			m.Properties.To = codec.Some(to)
		case "reply-to":
			var to string
			to, err = address(v)
			m.Properties.ReplyTo = codec.Some(to)
		case "persistent":
			m.Header.Durable = codec.Some(v == "true")
		case "expires":
			n, err = strconv.ParseInt(v, 10, 64)
			m.Properties.AbsoluteExpiryTime = codec.Some(codec.Timestamp(n))
		case "JMSXGroupID":
			m.Properties.GroupID = codec.Some(v)
		case "AMQ_SCHEDULED_DELAY", "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_REPEAT":
			n, err = strconv.ParseInt(v, 10, 64)
			key := codec.Symbol("x-opt-delivery-" + strings.ToLower(strings.TrimPrefix(name, "AMQ_SCHEDULED_")))
			m.MessageAnnotations = append(m.MessageAnnotations, codec.Pair{Key: key, Value: n})
		default:
			m.ApplicationProperties = append(m.ApplicationProperties, codec.Pair{Key: name, Value: v})
		}
		if err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (t *amqpAdapter) subscriber(id string) *subscriber {
	for _, s := range t.subs {
		if s.id == id {
			return s
		}
	}
	return nil
}

// subscribe attaches a receiving link. The caller must hold t.mu.
func (t *amqpAdapter) subscribe(h map[string]string) error {
	from, err := address(h["destination"])
	if err != nil {
		return err
	}
	prefetch, err := strconv.ParseUint(h["activemq.prefetchSize"], 10, 31)
	if err != nil {
		return fmt.Errorf("SUBSCRIBE requires a valid activemq.prefetchSize header: %w", err)
	}
	s := &subscriber{handle: firstSubscription + uint32(len(t.subs)), prefetch: uint32(prefetch), id: h["id"], mode: h["ack"], from: h["destination"], opened: h["receipt"]}
	t.subs[s.handle] = s
	if h["activemq.exclusive"] == "true" {
		from += "?consumer.exclusive=true"
	}
	source := &codec.Source{Address: codec.Some(from)}
	if h["selector"] != "" { // all properties are sent as strings, so the selector must convert them
		source.Filter = codec.Map{{Key: codec.Symbol("selector"), Value: codec.Described{Descriptor: codec.Symbol("apache.org:selector-filter:string"), Value: "convert_string_expressions:" + h["selector"]}}}
	}
	name := "from " + from + " as " + s.id
	if durable := h["activemq.subscriptionName"]; durable != "" {
		name, source.Durable, source.ExpiryPolicy = durable, codec.DurableUnsettled, codec.ExpireNever
	}
	b := codec.AppendFrame(nil, 0, &codec.Attach{Name: name, Handle: s.handle, Role: codec.RoleReceiver, Source: source, Target: &codec.Target{}}, nil)
	_, err = t.Conn.Write(codec.AppendFrame(b, 0, t.credit(s), nil))
	return err
}

// acknowledge translates ACK and NACK. In mode "client" an ACK is cumulative. A delivery that is
// acknowledged in a transaction stays unsettled until the transaction ends. The caller must hold
// t.mu.
func (t *amqpAdapter) acknowledge(f *Frame) error {
	n, err := strconv.ParseUint(f.Headers["id"], 10, 32)
	if err != nil {
		return fmt.Errorf("%s of %q: %w", f.Command, f.Headers["id"], err)
	}
	id := uint32(n)
	state := codec.State(&codec.Accepted{})
	if f.Command == "NACK" {
		state = &codec.Rejected{}
	}
	state = t.withTransaction(f.Headers["transaction"], state)
	_, open := state.(*codec.TransactionalState)
	if f.Headers["receipt"] != "" {
		t.acks[id], open = f.Headers["receipt"], true
	}
	d := &codec.Disposition{State: state, Settled: !open}
	for _, s := range t.subs {
		i, held := slices.BinarySearch(s.unacked, id)
		switch {
		case !held:
		case s.mode == "client":
			return t.settle(s, 0, i+1, d)
		default:
			return t.settle(s, i, i+1, d)
		}
	}
	d.Role, d.First = codec.RoleReceiver, id // a second acknowledgement, after the first was rolled back
	_, err = t.Conn.Write(codec.AppendFrame(nil, 0, d, nil))
	return err
}
