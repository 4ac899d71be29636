//go:build linux

package limits

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A flooder is a client that costs much less processor time and memory than the node that serves it. All flooders of a load
// share one encoded message, and they decode no more of the node's answers than their protocol requires.
type flooder interface {
	login(id string, durable bool) error
	// produce prepares the sessions of a producer, and returns a function that sends one message in the next session.
	produce(p *production) (send func() error, err error)
	subscribe(s *subscription) error
	// consume reads deliveries until the connection ends. It acknowledges them if the subscription requires that.
	consume(s *subscription) error
}

// A dialect is a protocol with its flooder.
type dialect struct {
	name    string
	address func(*proc.Node) string
	flooder func(*socket) flooder
}

func (d *dialect) String() string { return d.name }

var (
	stompDialect    = &dialect{"STOMP", func(n *proc.Node) string { return n.Stomp }, func(s *socket) flooder { return stompFlooder{s} }}
	mqttDialect     = &dialect{"MQTT", func(n *proc.Node) string { return n.MQTT }, func(s *socket) flooder { return mqttFlooder{s} }}
	openWireDialect = &dialect{"OpenWire", func(n *proc.Node) string { return n.OpenWire }, newOpenWireFlooder}
	amqpDialect     = &dialect{"AMQP", func(n *proc.Node) string { return n.AMQP }, newAMQPFlooder}

	dialects           = []*dialect{stompDialect, openWireDialect, amqpDialect, mqttDialect}
	transactedDialects = []*dialect{stompDialect, openWireDialect, amqpDialect}
	sessionDialects    = []*dialect{openWireDialect, amqpDialect}
)

// A target is the destination of a load. MQTT has no queues, so each queue belongs to a virtual topic, which MQTT clients use.
type target struct {
	name  string
	topic bool
}

func (t target) topicName() string { return "VirtualTopic." + t.name }
func (t target) queueName() string { return "Consumer.all." + t.topicName() }

// address returns the name of the queue or the topic after the matching prefix.
func (t target) address(queuePrefix, topicPrefix string) string {
	if t.topic {
		return topicPrefix + t.topicName()
	}
	return queuePrefix + t.queueName()
}

// A production describes producers that send the same message as fast as the node reads it.
type production struct {
	via                   *dialect
	to                    target
	connections, sessions int // sessions for each connection; STOMP has only a transaction for each, and MQTT has none
	size, properties      int
	persistent            bool
	confirmed             bool // requests a confirmation for each message, but does not wait for it
	transacted            bool // sends in transactions that never end
	messages              int  // for each connection

	encoding sync.Once
	encoded  []byte
}

func (p *production) String() string {
	return fmt.Sprintf("%d×%d %v producers of %d B%s%s%s", p.connections, p.sessions, p.via, p.size,
		mention(p.properties > 0, fmt.Sprintf(", %d properties", p.properties)), mention(p.persistent, ", persistent"), mention(p.confirmed, ", confirmed"))
}

func mention(applies bool, text string) string {
	if applies {
		return text
	}
	return ""
}

// noise has the bytes of all bodies. They do not compress, so they fill a store.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, containerFrame)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

func (p *production) body() []byte { return noise()[:p.size] }

// shared returns the part of the message that is the same for all connections. Only the first call encodes it.
func (p *production) shared(encode func() []byte) []byte {
	p.encoding.Do(func() { p.encoded = encode() })
	return p.encoded
}

func propertyName(i int) string { return fmt.Sprint("p", i) }

// A habit is what consumers do with their deliveries.
type habit string

const (
	acknowledges habit = "acknowledge"
	hoards       habit = "do not acknowledge"
	stalls       habit = "do not read"
)

// floodPrefetch is the largest prefetch of ActiveMQ's clients.
const floodPrefetch = 32766

// A subscription describes the consumers of one target.
type subscription struct {
	via                    *dialect
	from                   target
	connections, consumers int // consumers for each connection; MQTT has one
	habit                  habit
	durable                bool
}

func (s *subscription) String() string {
	return fmt.Sprintf("%d×%d%s %v consumers that %s", s.connections, s.consumers, mention(s.durable, " durable"), s.via, s.habit)
}

// A flood runs the clients of one load against a node, until its context ends. The node may refuse, block or disconnect
// these clients, so the flood only counts their errors.
type flood struct {
	ctx     context.Context
	node    *confinedNode // the node that the clients use
	master  *confinedNode
	name    string
	workers sync.WaitGroup
	due     <-chan struct{} // see launch; nil means at once

	dialed, served, refused atomic.Int64 // connections or requests
	sent, received          atomic.Int64 // bytes
}

func (f *flood) String() string {
	return fmt.Sprintf("%d served, %d refused or closed, %d MiB in, %d MiB out", f.served.Load(), f.refused.Load(), f.sent.Load()>>20, f.received.Load()>>20)
}

// launch runs work in the background as soon as the load is due. Clients log in before that, because the logins of a busy
// node are too slow for hundreds of clients to arrive in time.
func (f *flood) launch(work func()) {
	due := f.due
	f.workers.Go(func() {
		if due != nil {
			<-due
		}
		work()
	})
}

// count records the result of a client.
func (f *flood) count(err error) {
	if err != nil && f.ctx.Err() == nil {
		f.refused.Add(1)
	}
}

// connect logs in count clients, and calls start for each. It returns when each client has started or failed.
func (f *flood) connect(via *dialect, count int, durable bool, start func(flooder, *socket) error) {
	const atOnce = 32
	var dialers sync.WaitGroup
	for first := range atOnce {
		dialers.Go(func() {
			for i := first; i < count && f.ctx.Err() == nil; i += atOnce {
				s, err := f.dial(via.address(f.node.Node))
				if err == nil {
					c := via.flooder(s)
					if err = c.login(fmt.Sprint(f.name, "-", f.dialed.Add(1)), durable); err == nil {
						f.served.Add(1)
						err = start(c, s)
					}
				}
				f.count(err)
			}
		})
	}
	dialers.Wait()
}

// produce logs in and launches the producers. They stay connected after their last message.
func (f *flood) produce(p *production) {
	f.connect(p.via, p.connections, false, func(c flooder, s *socket) error {
		f.launch(func() {
			send, err := c.produce(p)
			for i := 0; i < p.messages && err == nil; i++ {
				err = send()
			}
			f.count(errors.Join(err, s.out.Flush()))
		})
		return nil
	})
}

// subscribe starts the consumers.
func (f *flood) subscribe(sub *subscription) {
	f.connect(sub.via, sub.connections, sub.durable, func(c flooder, s *socket) error {
		err := errors.Join(c.subscribe(sub), s.out.Flush())
		if err == nil && sub.habit != stalls {
			f.workers.Go(func() { f.count(c.consume(sub)) })
		}
		return err
	})
}

// A socket is a connection of a flood. It counts its bytes, and is reset when the flood ends.
type socket struct {
	net.Conn
	flood *flood
	out   *bufio.Writer
}

// socketBuffer keeps thousands of blocked connections from using up the machine's memory for TCP.
const socketBuffer = 64 << 10

func (f *flood) dial(address string) (*socket, error) {
	conn, err := new(net.Dialer).DialContext(f.ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	f.workers.Add(1)
	context.AfterFunc(f.ctx, func() {
		defer f.workers.Done()
		conn.Close()
	})
	s, tcp := &socket{Conn: conn, flood: f}, conn.(*net.TCPConn)
	s.out = bufio.NewWriter(s)
	return s, errors.Join(tcp.SetLinger(0), tcp.SetReadBuffer(2*socketBuffer), tcp.SetWriteBuffer(socketBuffer))
}

func (s *socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.flood.received.Add(int64(n))
	return n, err
}

func (s *socket) Write(b []byte) (int, error) {
	n, err := s.Conn.Write(b)
	s.flood.sent.Add(int64(n))
	return n, err
}

// put buffers small parts, and writes large ones without a copy.
func (s *socket) put(parts ...[]byte) error {
	for _, part := range parts {
		if _, err := s.out.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// discard reads until the connection ends, and returns the reason.
func (s *socket) discard() error {
	if _, err := io.Copy(io.Discard, s); err != nil {
		return err
	}
	return io.EOF
}

// ignoreAnswers discards the input of a producer in the background.
func (s *socket) ignoreAnswers() {
	s.flood.workers.Go(func() { _ = s.discard() }) // the producer's next write fails too
}

// TestMixedFlooders checks that the node accepts the frames of each flooder. TestMixedLoads tolerates refusals, so it would also
// pass with wrong frames.
func TestMixedFlooders(t *testing.T) {
	const connections, sessions, messages = 2, 3, 30
	c := startConfinedCluster(t, shape{nodes: 1, limit: memoryCap})
	for _, via := range dialects {
		t.Run(via.name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			f := &flood{ctx: ctx, node: c.nodes[0], name: via.name}
			defer f.workers.Wait()
			defer cancel()
			to := target{name: via.name}
			f.createQueue(t, to)
			await := func(label string, reached func(api.Destination) bool) {
				for tick, deadline := time.Tick(20*time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
					var q api.Destination
					check(t, f.node.operator.Ask(ctx, "GET", "/api/v1/queues/"+to.queueName(), nil, &q))
					if reached(q) {
						return
					} else if time.Now().After(deadline) {
						t.Fatalf("timed out waiting until %s: %v, %+v", label, f, q)
					}
				}
			}

			producers := func(size int, persistent, transacted bool) *production {
				return &production{via: via, to: to, connections: connections, sessions: sessions, size: size, properties: 5,
					persistent: persistent, confirmed: persistent, transacted: transacted, messages: messages}
			}
			if slices.Contains(transactedDialects, via) {
				f.produce(producers(100, true, true))
			}
			f.produce(producers(300_000, true, false))
			f.produce(producers(0, false, false))
			const total = 2 * connections * messages
			await("the messages outside transactions are pending", func(q api.Destination) bool { return q.Messages == total })

			if via == mqttDialect { // its consumers receive only new messages
				before := f.received.Load()
				f.subscribe(&subscription{via: via, from: to, connections: 1, consumers: 1, habit: hoards, durable: true})
				f.produce(producers(300_000, true, false))
				await("a large message has arrived", func(api.Destination) bool { return f.received.Load() > before+300_000 })
			} else {
				f.subscribe(&subscription{via: via, from: to, connections: 1, consumers: 2, habit: acknowledges})
				await("the messages are consumed", func(q api.Destination) bool { return q.Messages == 0 })
			}
			if f.refused.Load() > 0 {
				t.Errorf("want no refusal: %v", f)
			}
		})
	}
}
