package workload

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A protocol is one that package wire presents as STOMP frames.
type protocol struct {
	name, port string
	dial       func(address string, timeout time.Duration, headers ...string) (*wire.Conn, error)
}

var (
	stomp    = &protocol{"STOMP", "61613", wire.Dial}
	openWire = &protocol{"OpenWire", "61616", wire.DialOpenWire}
	amqp     = &protocol{"AMQP", "5672", wire.DialAMQP}
)

// A client is an application with one connection at a time. Its name is its client id.
type client struct {
	*Workload
	name     string
	site     *Site
	protocol *protocol
	resumes  bool              // it keeps its connection id and its subscription, as a Java client with failover: does
	fragile  bool              // its requests allow the broker to close the connection
	refusals []string          // parts of the errors that its requests may cause
	receive  func(*wire.Frame) // handles a MESSAGE
	parting  func()            // runs when the broker has closed its side; may be nil

	conn    *wire.Conn             // nil while it is disconnected
	broken  *wire.Conn             // the last connection on which a write has failed
	waiting map[string]func(error) // by receipt id
	changed chan struct{}          // signals a frame or the end of the connection
	lastID  int
}

var errDisconnected = errors.New("disconnected")

func (c *client) logf(format string, args ...any) { c.Logf(c.name, format, args...) }

func (c *client) newID() string {
	c.lastID++
	return strconv.Itoa(c.lastID)
}

// connect opens a connection and returns true, unless the client has one.
func (c *client) connect() bool {
	if c.conn != nil {
		return false
	}
	headers := []string{"client-id", c.name}
	if c.resumes {
		headers = append(headers, "connection-id", "ID:"+c.name)
	}
	c.redial(c.site, func(host string) (err error) {
		if c.conn, err = c.protocol.dial(net.JoinHostPort(host, c.protocol.port), 2*time.Second, headers...); err == nil {
			c.logf("connects to %s with %s", host, c.protocol.name)
			go c.read(c.conn, host)
		}
		return err
	})
	return true
}

func (c *client) read(conn *wire.Conn, host string) {
	for {
		f, err := conn.Read()
		switch {
		case conn != c.conn:
			return
		case err != nil:
			// While the broker still has the previous connection, it refuses the client id. With AMQP, it does so at the first durable link.
			idInUse := strings.Contains(err.Error(), "had another connection when this one opened")
			if c.logf("is disconnected: %v", err); !c.fragile && !idInUse && c.Keeps(host) {
				c.Fail("%s has closed the connection of %s without a reason", host, c.name)
			}
			if c.parting != nil {
				c.parting()
			}
			c.disconnect()
			return
		case f.Command == "MESSAGE":
			c.receive(f)
		default:
			c.answer(f)
		}
		c.signal()
	}
}

func (c *client) answer(f *wire.Frame) {
	id := f.Headers["receipt-id"]
	done := c.waiting[id]
	delete(c.waiting, id)
	var err error
	if f.Command == "ERROR" {
		err = errors.New(f.Headers["message"])
		if c.logf("request %s is refused: %v", id, err); (done != nil || c.protocol == stomp && !c.Crashes) && !c.expects(err) {
			c.Fail("a valid request of %s is refused: %v", c.name, err)
		}
	} else {
		c.logf("request %s is confirmed", id)
		c.Confirmed()
	}
	if done != nil {
		done(err)
	}
}

func (c *client) expects(err error) bool {
	for _, text := range c.refusals {
		if strings.Contains(err.Error(), text) {
			return true
		}
	}
	return false
}

func (c *client) signal() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// disconnect closes the socket, as a crash of the application does.
func (c *client) disconnect() {
	conn := c.conn
	if conn == nil {
		return
	}
	c.conn = nil
	c.logf("closes its socket")
	for id, done := range c.waiting {
		delete(c.waiting, id)
		done(errDisconnected)
	}
	c.signal()
	conn.Close()
}

// post sends a frame. If done is not nil, it asks for a receipt and passes the outcome to done.
func (c *client) post(done func(error), command string, body []byte, headers ...string) {
	if c.conn == nil {
		if done != nil {
			done(errDisconnected)
		}
		return
	}
	if done != nil {
		id := c.newID()
		c.waiting[id], headers = done, append([]string{"receipt", id}, headers...)
	}
	number, _, _ := strings.Cut(string(body[:min(len(body), 10)]), " ")
	c.logf("%s %s %s", command, number, strings.Join(headers, " "))
	if conn := c.conn; conn != c.broken && conn.Write(command, body, headers...) != nil {
		c.broken = conn // read reports the end of the connection
	}
}

// call sends a frame and waits for its outcome.
func (c *client) call(command string, body []byte, headers ...string) error {
	result := make(chan error, 1)
	c.post(func(err error) { result <- err }, command, body, headers...)
	return <-result
}

// awaitAnswers waits until at most n requests are unanswered.
func (c *client) awaitAnswers(n int) {
	for len(c.waiting) > n {
		<-c.changed
	}
}

// submit submits a request to the history, and returns the function that reports its outcome.
func submit(r *checker.Request) func(error) {
	r.Submit()
	return func(err error) {
		if err == nil {
			r.Confirm()
		} else if err != errDisconnected {
			r.Refuse()
		}
	}
}

// A transaction is a local transaction or an XA branch.
type transaction struct {
	*checker.Request
	c       *client
	xa      bool
	headers []string
}

func (c *client) begin(xa bool) *transaction {
	name := c.newID()
	if xa {
		name = fmt.Sprint(wire.XAPrefix, c.name, "-", name)
	}
	t := &transaction{c.history.Begin(), c, xa, []string{"transaction", name}}
	c.post(nil, "BEGIN", nil, t.headers...)
	return t
}

// commit ends the transaction, and reports whether the broker has confirmed it on the same connection.
func (t *transaction) commit() bool {
	c := t.c
	if c.conn == nil {
		return false
	}
	if !t.xa {
		report := submit(t.Request)
		err := c.call("COMMIT", nil, t.headers...)
		report(err)
		return err == nil
	}
	decision := "ABORT"
	if c.call("PREPARE", nil, t.headers...) == nil && !c.chance(6) {
		c.think()
		decision = "COMMIT"
		t.Submit()
		defer t.Confirm() // the broker has promised that the branch can commit
	}
	err := c.call(decision, nil, t.headers...)
	committed := err == nil && decision == "COMMIT"
	for err != nil && !strings.Contains(err.Error(), unknownBranch) { // the recovery of a transaction manager
		time.Sleep(c.upTo(time.Second))
		c.connect()
		err = c.call(decision, nil, t.headers...)
	}
	return committed
}

// unknownBranch is part of the error XAER_NOTA.
const unknownBranch = "xaErrorCode:-4"
