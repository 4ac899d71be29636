package wire

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	codec "github.com/quorate/quorate/internal/codec/openwire"
)

// DialOpenWire is like Dial for an OpenWire port. The caller still reads and writes STOMP frames,
// so a test can use either protocol. An adapter translates the frames to and from OpenWire
// commands. It uses Quorate's OpenWire codec, which is tested against recorded traffic between
// ActiveMQ's clients and brokers.
//
// An ERROR frame does not close the connection, and its receipt-id header identifies the failed
// request.
func DialOpenWire(addr string, timeout time.Duration, headers ...string) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	t := &openWireAdapter{Conn: nc, r: codec.NewReader(nc), e: codec.NewEncoder(), id: "ID:test-" + rand.Text(),
		receipts: map[int32]string{}, txs: map[string]int64{}, consumers: map[string]*consumer{}, byID: map[codec.ConsumerID]*consumer{}, acks: map[string]*ack{}, closed: make(chan struct{})}
	if err := errors.Join(nc.SetDeadline(time.Now().Add(timeout)), t.login(pairs(headers)), nc.SetDeadline(time.Time{})); err != nil {
		nc.Close()
		return nil, err
	}
	t.workers.Go(t.keepAlive)
	return &Conn{Conn: t, r: bufio.NewReaderSize(t, 64<<10), idle: idleTimeoutOf(pairs(headers))}, nil
}

// An openWireAdapter translates between the test's STOMP frames and an OpenWire connection. Write
// must be called with complete frames.
type openWireAdapter struct {
	net.Conn
	r       *codec.Reader
	id      string // connection id
	unread  []byte // rest of the last translated frame
	once    sync.Once
	closed  chan struct{}
	workers sync.WaitGroup

	mu        sync.Mutex
	e         *codec.Encoder
	client    string // client id
	commands  int32
	messages  int64
	receipts  map[int32]string // receipt ids of the commands that await a response, by command id
	txs       map[string]int64
	consumers map[string]*consumer
	byID      map[codec.ConsumerID]*consumer
	acks      map[string]*ack // the most recent deliveries, by ack header
	delivered int
}

// A consumer is a subscription. mode is the ack header of its SUBSCRIBE frame.
type consumer struct {
	name    string // the id header of SUBSCRIBE
	id      *codec.ConsumerID
	mode    string
	browser bool
}

// An ack identifies the delivery that an ACK frame refers to.
type ack struct {
	consumer *consumer
	to       *codec.Destination
	message  *codec.MessageID
}

// maxAcks is the number of recent deliveries that an ACK can refer to.
const maxAcks = 10_000

func pairs(headers []string) map[string]string {
	m := map[string]string{}
	for i := 0; i+1 < len(headers); i += 2 {
		if _, known := m[headers[i]]; !known {
			m[headers[i]] = headers[i+1]
		}
	}
	return m
}

// login negotiates the wire format, logs in, and creates a session and a producer.
func (t *openWireAdapter) login(headers map[string]string) error {
	local := codec.Options{Version: codec.Newest, Tight: true, Cache: true, CacheSize: 1024, MaxFrameSize: math.MaxInt64,
		MaxInactivityDuration: idleTimeoutOf(headers).Milliseconds(), MaxInactivityDurationInitialDelay: 10_000}
	info, err := local.Info()
	if err != nil {
		return err
	}
	if err := t.send(info); err != nil {
		return err
	}
	d, err := t.r.Read()
	if err != nil {
		return err
	}
	answer, ok := d.(*codec.WireFormatInfo)
	if !ok {
		return fmt.Errorf("received %v, want WireFormatInfo", d.Type())
	}
	remote, err := answer.Options()
	if err != nil {
		return err
	}
	agreed := codec.Agree(local, remote)
	t.r.Use(agreed)
	t.e.Use(agreed)
	t.id = cmp.Or(headers["connection-id"], t.id) // a failover client keeps its id when it reconnects
	if t.client = headers["client-id"]; t.client == "" {
		t.client = t.id
	}
	if err := t.send(&codec.ConnectionInfo{Head: t.head("login"), ConnectionID: &codec.ConnectionID{Value: t.id}, ClientID: t.client,
		UserName: headers["login"], Password: headers["passcode"], FaultTolerant: true}); err != nil {
		return err
	}
	for {
		f, err := t.next()
		switch {
		case err != nil:
			return err
		case strings.HasPrefix(string(f), "ERROR"):
			return fmt.Errorf("%s", f)
		case strings.HasPrefix(string(f), "RECEIPT"):
			return t.send(&codec.SessionInfo{SessionID: &codec.SessionID{ConnectionID: t.id, Value: 1}}, &codec.ProducerInfo{ProducerID: t.producer()})
		}
	}
}

func (t *openWireAdapter) producer() *codec.ProducerID {
	return &codec.ProducerID{ConnectionID: t.id, SessionID: 1, Value: 1}
}

// send encodes commands and sends them in one write.
func (t *openWireAdapter) send(all ...codec.Data) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.write(all)
}

// write is like send, but the caller must hold t.mu.
func (t *openWireAdapter) write(all []codec.Data) (err error) {
	var b []byte
	for _, d := range all {
		if b, err = t.e.Append(b, d); err != nil {
			return err
		}
	}
	_, err = t.Conn.Write(b)
	return err
}

// keepAlive sends KeepAliveInfo commands until the connection is closed.
func (t *openWireAdapter) keepAlive() {
	tick := time.NewTicker(idleTimeout / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if t.send(&codec.KeepAliveInfo{}) != nil {
				return
			}
		case <-t.closed:
			return
		}
	}
}

// Close closes the socket without a clean disconnect.
func (t *openWireAdapter) Close() error {
	err := t.Conn.Close()
	t.once.Do(func() { close(t.closed) })
	t.workers.Wait()
	return err
}

// head assigns the next command id. It requests a response if receipt is not empty. The caller must
// hold t.mu.
func (t *openWireAdapter) head(receipt string) codec.Head {
	t.commands++
	if receipt != "" {
		t.receipts[t.commands] = receipt
	}
	return codec.Head{CommandID: t.commands, ResponseRequired: receipt != ""}
}

// Write translates complete STOMP frames to OpenWire and sends them.
func (t *openWireAdapter) Write(b []byte) (int, error) {
	frames := &Conn{r: bufio.NewReader(bytes.NewReader(b))}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []codec.Data
	for {
		f, err := frames.Read()
		if err == io.EOF {
			return len(b), t.write(all)
		}
		var commands []codec.Data
		if err == nil {
			commands, err = t.commandsOf(f)
		}
		if err != nil {
			return 0, err
		}
		all = append(all, commands...)
	}
}

// commandsOf translates a STOMP frame to OpenWire commands. The caller must hold t.mu.
func (t *openWireAdapter) commandsOf(f *Frame) ([]codec.Data, error) {
	h := f.Headers
	switch f.Command {
	case "SEND":
		m, err := t.message(f)
		return []codec.Data{m}, err
	case "SUBSCRIBE":
		info, err := t.subscribe(h)
		return []codec.Data{info}, err
	case "UNSUBSCRIBE":
		c := t.consumers[h["id"]]
		if c == nil {
			return nil, fmt.Errorf("unknown subscription %q", h["id"])
		}
		remove := &codec.RemoveInfo{ObjectID: c.id, LastDeliveredSequenceID: codec.DeliveredUnknown}
		if name := h["activemq.subscriptionName"]; name != "" {
			return []codec.Data{remove, &codec.RemoveSubscriptionInfo{Head: t.head(h["receipt"]), ConnectionID: &codec.ConnectionID{Value: t.id}, ClientID: t.client, SubscriptionName: name}}, nil
		}
		remove.Head = t.head(h["receipt"])
		return []codec.Data{remove}, nil
	case "ACK", "NACK":
		a, err := t.acknowledge(f)
		return []codec.Data{a}, err
	case "BEGIN", "PREPARE", "COMMIT", "ABORT":
		if strings.HasPrefix(h["transaction"], XAPrefix) {
			return t.transactXA(f), nil
		}
		return []codec.Data{t.transact(f)}, nil
	}
	return nil, fmt.Errorf("cannot translate the command %s to OpenWire", f.Command)
}

func (t *openWireAdapter) transact(f *Frame) codec.Data {
	name := f.Headers["transaction"]
	info := &codec.TransactionInfo{Head: t.head(f.Headers["receipt"]), ConnectionID: &codec.ConnectionID{Value: t.id}}
	switch f.Command {
	case "BEGIN":
		t.txs[name] = int64(t.commands)
		info.TransactionID = t.transaction(name)
	case "COMMIT":
		info.TransactionID, info.Step = t.transaction(name), codec.CommitOnePhase
		delete(t.txs, name)
	case "ABORT":
		info.TransactionID, info.Step = t.transaction(name), codec.Rollback
		delete(t.txs, name)
	}
	return info
}

// XAPrefix begins the name of a transaction that is an XA branch. Such a transaction needs the command
// PREPARE before its COMMIT. Any connection can commit or abort it afterwards.
const XAPrefix = "xa-"

func (t *openWireAdapter) transactXA(f *Frame) (all []codec.Data) {
	add := func(step codec.TransactionStep, receipt string) {
		all = append(all, &codec.TransactionInfo{Head: t.head(receipt), ConnectionID: &codec.ConnectionID{Value: t.id}, TransactionID: t.transaction(f.Headers["transaction"]), Step: step})
	}
	if f.Command == "PREPARE" {
		add(codec.End, "")
	}
	add(map[string]codec.TransactionStep{"BEGIN": codec.Begin, "PREPARE": codec.Prepare, "COMMIT": codec.CommitTwoPhase, "ABORT": codec.Rollback}[f.Command], f.Headers["receipt"])
	return all
}

// transaction returns the id of the named transaction, or nil if it does not exist.
func (t *openWireAdapter) transaction(name string) codec.TransactionID {
	if strings.HasPrefix(name, XAPrefix) {
		return &codec.XATransactionID{FormatID: 1, GlobalTransactionID: name, BranchQualifier: "1"}
	}
	n, ok := t.txs[name]
	if !ok {
		return nil
	}
	return &codec.LocalTransactionID{Value: n, ConnectionID: codec.ConnectionID{Value: t.id}}
}

func destination(name string) (*codec.Destination, error) {
	for prefix, kind := range map[string]codec.Type{"/queue/": codec.TypeQueue, "/topic/": codec.TypeTopic} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return &codec.Destination{Kind: kind, Name: rest}, nil
		}
	}
	return nil, fmt.Errorf("destination %q must start with /queue/ or /topic/", name)
}

func (t *openWireAdapter) message(f *Frame) (*codec.Message, error) {
	t.messages++
	p := t.producer()
	m := &codec.Message{Head: t.head(f.Headers["receipt"]), Kind: codec.TypeBytesMessage, ProducerID: p, Priority: 4, Timestamp: time.Now().UnixMilli(),
		Content: f.Body, MessageID: &codec.MessageID{ProducerID: p, ProducerSequenceID: t.messages}, TransactionID: t.transaction(f.Headers["transaction"])}
	var properties []codec.Property
	for name, v := range f.Headers {
		var err error
		switch name {
		case "receipt", "transaction", "content-length":
		case "destination":
			m.Destination, err = destination(v)
		case "persistent":
			m.Persistent = v == "true"
		case "expires":
			m.Expiration, err = strconv.ParseInt(v, 10, 64)
		case "JMSXGroupID":
			m.GroupID = v
		case "quorate-producer": // keep the producer id across connections, so that the broker detects resends
			m.MessageID.ProducerID = &codec.ProducerID{ConnectionID: v, SessionID: 1, Value: 1}
		case "quorate-sequence":
			m.MessageID.ProducerSequenceID, err = strconv.ParseInt(v, 10, 64)
		default:
			properties = append(properties, codec.Property{Name: name, Value: v})
		}
		if err != nil {
			return nil, err
		}
	}
	var err error
	if properties != nil {
		m.Properties, err = codec.AppendMap(nil, properties)
	}
	return m, err
}

func (t *openWireAdapter) subscribe(h map[string]string) (*codec.ConsumerInfo, error) {
	to, err := destination(h["destination"])
	if err != nil {
		return nil, err
	}
	prefetch, err := strconv.Atoi(h["activemq.prefetchSize"])
	if err != nil {
		return nil, fmt.Errorf("SUBSCRIBE requires a valid activemq.prefetchSize header: %w", err)
	}
	c := &consumer{id: &codec.ConsumerID{ConnectionID: t.id, SessionID: 1, Value: int64(len(t.consumers) + 1)}, mode: h["ack"], browser: h["browser"] == "true"}
	c.name = h["id"]
	t.consumers[c.name], t.byID[*c.id] = c, c
	info := &codec.ConsumerInfo{Head: t.head(h["receipt"]), ConsumerID: c.id, Destination: to, PrefetchSize: int32(prefetch),
		Browser: c.browser, Exclusive: h["activemq.exclusive"] == "true", SubscriptionName: h["activemq.subscriptionName"]}
	if h["selector"] != "" {
		info.Selector = "convert_string_expressions:" + h["selector"] // all properties are sent as strings, so the selector must convert them
	}
	return info, nil
}

// acknowledge translates ACK and NACK. In mode "client" an ACK is cumulative.
func (t *openWireAdapter) acknowledge(f *Frame) (*codec.MessageAck, error) {
	a := t.acks[f.Headers["id"]]
	if a == nil {
		return nil, fmt.Errorf("%s of %q, which was not delivered", f.Command, f.Headers["id"])
	}
	m := &codec.MessageAck{Head: t.head(f.Headers["receipt"]), ConsumerID: a.consumer.id, Destination: a.to, AckType: codec.AckIndividual,
		FirstMessageID: a.message, LastMessageID: a.message, MessageCount: 1, TransactionID: t.transaction(f.Headers["transaction"])}
	switch {
	case f.Command == "NACK":
		m.AckType = codec.AckPoison
	case a.consumer.mode == "client":
		m.AckType, m.FirstMessageID = codec.AckStandard, nil
	}
	return m, nil
}

// Read returns the broker's commands, translated to STOMP frames.
func (t *openWireAdapter) Read(b []byte) (int, error) {
	for len(t.unread) == 0 {
		var err error
		if t.unread, err = t.next(); err != nil {
			return 0, err
		}
	}
	n := copy(b, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// next reads a command and returns the corresponding STOMP frame.
func (t *openWireAdapter) next() ([]byte, error) {
	d, err := t.r.Read()
	if err != nil {
		return nil, err
	}
	switch d := d.(type) {
	case *codec.Response:
		return Append(nil, "RECEIPT", nil, "receipt-id", t.receipt(d.CorrelationID)), nil
	case *codec.IntegerResponse:
		return Append(nil, "RECEIPT", nil, "receipt-id", t.receipt(d.CorrelationID)), nil
	case *codec.ExceptionResponse:
		return Append(nil, "ERROR", nil, "receipt-id", t.receipt(d.CorrelationID), "message", d.Exception.Class+": "+d.Exception.Message), nil
	case *codec.ConnectionError:
		return Append(nil, "ERROR", nil, "message", d.Exception.Class+": "+d.Exception.Message), nil
	case *codec.MessageDispatch:
		return t.deliver(d)
	}
	return []byte{'\n'}, nil // a STOMP heart-beat
}

func (t *openWireAdapter) receipt(command int32) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer delete(t.receipts, command)
	return t.receipts[command]
}

func (t *openWireAdapter) deliver(d *codec.MessageDispatch) ([]byte, error) {
	if d.ConsumerID == nil {
		return nil, errors.New("a dispatch without a consumer")
	}
	m := d.Message
	t.mu.Lock()
	defer t.mu.Unlock()
	from := t.byID[*d.ConsumerID]
	if from == nil {
		return nil, fmt.Errorf("received a message for unknown consumer %v", d.ConsumerID)
	}
	if m == nil && from.browser {
		return Append(nil, "MESSAGE", nil, "subscription", from.name, "browser", "end"), nil
	} else if m == nil {
		return nil, errors.New("a dispatch without a message")
	}
	t.delivered++
	id := strconv.Itoa(t.delivered)
	t.acks[id] = &ack{consumer: from, to: d.Destination, message: m.MessageID}
	delete(t.acks, strconv.Itoa(t.delivered-maxAcks))
	headers := []string{"subscription", from.name, "ack", id, "message-id", m.MessageID.String(), "destination", "/queue/" + d.Destination.Name}
	if d.RedeliveryCounter > 0 {
		headers = append(headers, "redelivered", "true")
	}
	if o := m.OriginalDestination; o != nil {
		headers = append(headers, "original-destination", map[codec.Type]string{codec.TypeQueue: "/queue/", codec.TypeTopic: "/topic/"}[o.Kind]+o.Name)
	}
	properties, err := codec.DecodeMap(m.Properties)
	if err != nil {
		return nil, err
	}
	for _, p := range properties {
		headers = append(headers, p.Name, fmt.Sprint(p.Value))
	}
	if from.mode == "auto" {
		a := &codec.MessageAck{ConsumerID: from.id, Destination: d.Destination, AckType: codec.AckStandard, LastMessageID: m.MessageID, MessageCount: 1}
		if err := t.write([]codec.Data{a}); err != nil {
			return nil, err
		}
	}
	return Append(nil, "MESSAGE", m.Content, headers...), nil
}
