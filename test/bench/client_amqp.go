package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// amqpUnlimited is a window size that no workload reaches.
const amqpUnlimited = 1 << 30

// An amqpConn is a connection of a minimal AMQP 1.0 client that is used for every broker. It has
// one session and one link per address.
type amqpConn struct {
	net.Conn
	r        *wire.Reader
	w        *bufio.Writer
	window   int    // maximum number of unconfirmed messages
	maxFrame uint32 // the broker's maximum frame size, in bytes
	bodies   *bodies
	tags     []byte
	frame    []byte
	links    []*amqpLink

	// mu guards the credit granted by the broker and the unconfirmed messages.
	mu          sync.Mutex
	changed     sync.Cond
	nextID      uint32 // id of the next transfer frame
	windowEnd   uint32 // first transfer id beyond the broker's session window
	unconfirmed map[uint32]time.Time
	lat         []time.Duration
	failed      error
}

// An amqpLink is the client's end of a link. Its handle is its index in amqpConn.links.
type amqpLink struct {
	remoteHandle uint32 // the broker's handle for the link
	count        uint32 // messages transferred
	creditEnd    uint32 // value of count at which the receiver's credit runs out
}

func newAMQPConn(nc net.Conn) *amqpConn {
	c := &amqpConn{Conn: nc, r: wire.NewReader(nc), w: bufio.NewWriterSize(nc, 64<<10), unconfirmed: map[uint32]time.Time{}}
	c.changed.L = &c.mu
	c.r.SetLimit(1 << 20)
	return c
}

// dialAMQP logs in to the first address that accepts, and begins a session.
func dialAMQP(addrs []string) (*amqpConn, error) {
	err := errors.New("no address")
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); <-time.After(10 * time.Millisecond) {
		for _, a := range addrs {
			var nc net.Conn
			if nc, err = dial(a); err != nil {
				continue
			}
			c := newAMQPConn(nc)
			if err = c.login(); err == nil {
				return c, nil
			}
			nc.Close()
		}
	}
	return nil, fmt.Errorf("no broker accepts AMQP connections: %w", err)
}

func (c *amqpConn) login() error {
	plain := &wire.Init{Mechanism: "PLAIN", InitialResponse: []byte("\x00guest\x00guest")}
	if _, err := c.w.Write(wire.AppendSASL([]byte(wire.ProtocolSASL), plain)); err != nil {
		return err
	}
	if err := c.expectHeader(wire.ProtocolSASL); err != nil {
		return err
	}
	if _, err := expect[*wire.Mechanisms](c); err != nil {
		return err
	}
	if o, err := expect[*wire.Outcome](c); err != nil || o.Code != wire.SASLOK {
		return errors.Join(errors.New("the broker rejected the login"), err)
	}
	b := wire.AppendFrame([]byte(wire.ProtocolAMQP), 0, &wire.Open{ContainerID: fmt.Sprintf("bench-%s", c.LocalAddr()), MaxFrameSize: wire.Some[uint32](1 << 20)}, nil)
	b = wire.AppendFrame(b, 0, &wire.Begin{IncomingWindow: amqpUnlimited, OutgoingWindow: amqpUnlimited}, nil)
	if _, err := c.w.Write(b); err != nil {
		return err
	}
	if err := c.expectHeader(wire.ProtocolAMQP); err != nil {
		return err
	}
	o, err := expect[*wire.Open](c)
	if err != nil {
		return err
	}
	c.maxFrame = o.MaxFrameSize.Or(amqpUnlimited)
	s, err := expect[*wire.Begin](c)
	if err == nil {
		c.windowEnd = s.IncomingWindow
	}
	return err
}

// expectHeader flushes the write buffer, then reads and checks the broker's protocol header.
func (c *amqpConn) expectHeader(want string) error {
	if err := c.w.Flush(); err != nil {
		return err
	}
	h, err := c.r.Protocol()
	if err == nil && h != want {
		err = fmt.Errorf("unexpected protocol header %q", h)
	}
	return err
}

func (c *amqpConn) writeFrame(p wire.Composite) error {
	_, err := c.w.Write(wire.AppendFrame(c.w.AvailableBuffer(), 0, p, nil))
	return err
}

// expect flushes the write buffer and reads until a frame of type P arrives.
func expect[P wire.Composite](c *amqpConn) (answer P, err error) {
	if err := c.w.Flush(); err != nil {
		return answer, err
	}
	for {
		f, err := c.r.Read()
		if err != nil {
			return answer, err
		}
		if p, ok := f.Body.(P); ok {
			return p, nil
		}
		if err := c.handleFrame(f.Body); err != nil {
			return answer, err
		}
	}
}

// handleFrame processes an unsolicited frame: credit, a disposition, or the end of a link, session
// or connection.
func (c *amqpConn) handleFrame(p wire.Composite) error {
	switch p := p.(type) {
	case *wire.Flow:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.windowEnd = p.NextIncomingID.Value + p.IncomingWindow
		for _, l := range c.links {
			if p.Handle.Set && l.remoteHandle == p.Handle.Value {
				l.creditEnd = p.DeliveryCount.Value + p.LinkCredit.Value
			}
		}
		c.changed.Signal()
	case *wire.Disposition:
		return c.handleDisposition(p)
	case *wire.Detach:
		return fmt.Errorf("the broker detached a link: %v", p.Error)
	case *wire.End:
		return fmt.Errorf("the broker ended the session: %v", p.Error)
	case *wire.Close:
		return fmt.Errorf("the broker closed the connection: %v", p.Error)
	}
	return nil
}

func (c *amqpConn) handleDisposition(d *wire.Disposition) error {
	if _, ok := d.State.(*wire.Accepted); !ok {
		return fmt.Errorf("the broker did not accept a message: %+v", d.State)
	}
	now, last := time.Now(), d.First
	if d.Last.Set {
		last = d.Last.Value
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := d.First; id <= last; id++ {
		if at, ok := c.unconfirmed[id]; ok {
			c.lat = append(c.lat, now.Sub(at))
			delete(c.unconfirmed, id)
		}
	}
	c.changed.Signal()
	return nil
}

// queueCapability marks an address as a queue, as JMS clients do. Without it Artemis creates
// topics.
var queueCapability = []wire.Symbol{"queue"}

// attach creates one link per address, in the given role.
func (c *amqpConn) attach(addresses []string, role bool) error {
	for i, address := range addresses {
		l := &amqpLink{remoteHandle: math.MaxUint32} // placeholder until the broker's Attach arrives
		c.links = append(c.links, l)
		a := &wire.Attach{Name: fmt.Sprintf("%d %s", i, address), Handle: uint32(i), Role: role, Source: &wire.Source{}, Target: &wire.Target{}}
		if role == wire.RoleSender {
			a.Target.Address, a.Target.Capabilities, a.InitialDeliveryCount = wire.Some(address), queueCapability, wire.Some[uint32](0)
		} else {
			a.Source.Address, a.Source.Capabilities = wire.Some(address), queueCapability
		}
		if err := c.writeFrame(a); err != nil {
			return err
		}
		answer, err := expect[*wire.Attach](c)
		if err != nil {
			return fmt.Errorf("attach to %s: %w", address, err)
		}
		l.remoteHandle = answer.Handle
	}
	return nil
}

// amqpProducer returns a producer that sends to the addresses round-robin.
func amqpProducer(brokers, to []string, window, size int) (producer, error) {
	c, err := dialAMQP(brokers)
	if err != nil {
		return nil, err
	}
	c.window, c.bodies = window, newBodies(size)
	if err := c.attach(to, wire.RoleSender); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *amqpConn) Close() { c.Conn.Close() }

// Send pipelines messages, with at most c.window of them unconfirmed.
func (c *amqpConn) Send(q *quota, lat *latencies) error {
	go c.readLoop()
	message := wire.AppendMessage(nil, &wire.Message{Header: &wire.Header{Durable: wire.Some(true)}})
	for i := 0; ; i++ {
		l := c.links[i%len(c.links)]
		if err := c.await(func() bool { return len(c.unconfirmed) < c.window && l.count != l.creditEnd }); err != nil {
			return err
		}
		now, ok := q.take()
		if !ok {
			break
		}
		id := uint32(i)
		c.mu.Lock()
		c.unconfirmed[id] = now
		l.count++
		c.mu.Unlock()
		c.tags = binary.BigEndian.AppendUint32(c.tags[:0], id)
		t := &wire.Transfer{Handle: uint32(i % len(c.links)), DeliveryID: wire.Some(id), DeliveryTag: c.tags, MessageFormat: wire.Some[uint32](0)}
		payload := wire.AppendMessage(message, &wire.Message{Body: wire.Data{c.bodies.next(now)}})
		message = payload[:len(message)]
		if err := c.transfer(t, payload); err != nil {
			return err
		}
		if c.window == 1 || q.ahead() {
			if err := c.w.Flush(); err != nil {
				return err
			}
		}
	}
	err := c.await(func() bool { return len(c.unconfirmed) == 0 })
	lat.add(c.lat)
	return err
}

// transfer buffers one message, in as many frames as the broker's frame size requires.
func (c *amqpConn) transfer(t *wire.Transfer, payload []byte) error {
	for payload != nil {
		if err := c.await(func() bool { return c.nextID != c.windowEnd }); err != nil {
			return err
		}
		c.nextID++
		c.frame, payload = wire.AppendTransfer(c.frame[:0], 0, t, payload, c.maxFrame)
		if _, err := c.w.Write(c.frame); err != nil {
			return err
		}
	}
	return nil
}

// await waits until ready returns true. It flushes the write buffer before it blocks.
func (c *amqpConn) await(ready func() bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ready() && c.failed == nil {
		c.mu.Unlock()
		err := c.w.Flush()
		c.mu.Lock()
		if err != nil {
			return err
		}
	}
	for !ready() && c.failed == nil {
		c.changed.Wait()
	}
	return c.failed
}

// readLoop processes the broker's frames until the connection ends.
func (c *amqpConn) readLoop() {
	for {
		f, err := c.r.Read()
		if err == nil {
			err = c.handleFrame(f.Body)
		}
		if err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.failed = err
			c.changed.Signal()
			return
		}
	}
}

// amqpConsumer returns a consumer that receives from the addresses.
func amqpConsumer(brokers, from []string, prefetch int) (consumer, error) {
	c, err := dialAMQP(brokers)
	if err != nil {
		return nil, err
	}
	c.window = prefetch
	if err := c.attach(from, wire.RoleReceiver); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// grantCredit renews a link's credit when half of it is used.
func (c *amqpConn) grantCredit(handle int) error {
	l := c.links[handle]
	if l.creditEnd-l.count > uint32(c.window/2) {
		return nil
	}
	l.creditEnd = l.count + uint32(c.window)
	return c.writeFrame(&wire.Flow{NextIncomingID: wire.Some(c.nextID), IncomingWindow: amqpUnlimited, OutgoingWindow: amqpUnlimited,
		Handle: wire.Some(uint32(handle)), DeliveryCount: wire.Some(l.count), LinkCredit: wire.Some(uint32(c.window))})
}

// Receive accepts messages until the tally is complete. It then waits for the broker's Close frame,
// which shows that the broker has processed all earlier frames.
func (c *amqpConn) Receive(t *tally, lat *latencies) error {
	if err := receiveUntilComplete(c.Conn, t, lat, c.receiveAll); err != nil {
		return err
	}
	if err := c.writeFrame(&wire.Close{}); err != nil {
		return err
	}
	if _, err := expect[*wire.Close](c); err != nil {
		return fmt.Errorf("close the consumer: %w", err)
	}
	return nil
}

func (c *amqpConn) receiveAll(t *tally) (ds []time.Duration, err error) {
	handles := map[uint32]int{}
	for i, l := range c.links {
		handles[l.remoteHandle] = i
		if err := c.grantCredit(i); err != nil {
			return nil, err
		}
	}
	var message []byte
	var delivery uint32 // only the first frame of a message must have its id
	for !t.finished() {
		if c.r.Buffered() == 0 {
			if err := c.w.Flush(); err != nil {
				return ds, err
			}
		}
		f, err := c.r.Read()
		if err != nil {
			return ds, err
		}
		m, ok := f.Body.(*wire.Transfer)
		if !ok {
			if _, q := f.Body.(*wire.Flow); q || f.Body == nil {
				continue
			}
			return ds, c.handleFrame(f.Body)
		}
		c.nextID++
		delivery = m.DeliveryID.Or(delivery)
		if message = append(message, f.Payload...); m.More {
			continue
		}
		sent, err := sentAt(message)
		if err != nil {
			return ds, err
		}
		message = message[:0]
		ds = sent.appendAge(ds)
		i := handles[m.Handle]
		c.links[i].count++
		if err := errors.Join(c.writeFrame(&wire.Disposition{Role: wire.RoleReceiver, First: delivery, Settled: true, State: &wire.Accepted{}}), c.grantCredit(i)); err != nil {
			return ds, err
		}
		t.add(sent)
	}
	return ds, nil
}

// sentAt returns the send time that is stored in the first 8 bytes of a message's body.
func sentAt(message []byte) (stamp, error) {
	m, err := wire.DecodeMessage(message)
	if err != nil {
		return 0, err
	}
	body, ok := m.Body.(wire.Data)
	if !ok || len(body) == 0 || len(body[0]) < 8 {
		return 0, fmt.Errorf("the message body is missing or too short: %T", m.Body)
	}
	return stampOf(body[0]), nil
}
