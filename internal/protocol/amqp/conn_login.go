package amqp

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

const (
	maxLoginFrame = 32 << 10 // frame size limit before login; the password may be a 16 KiB token
	channelMax    = maxSessions - 1

	// soleConnection is the capability with which a JMS client claims its client id.
	soleConnection wire.Symbol = "sole-connection-for-container"
)

// handshake runs the protocol up to and including the Open. It reports whether the client was
// accepted. If not, the connection is closing.
func (c *connection) handshake() bool {
	err := c.negotiate()
	switch {
	case err == nil:
		return true
	case errors.Is(err, io.EOF):
		c.End(nil)
	case mustNotReply(err):
		c.End(err)
	case errors.Is(err, errRefused):
		c.Discard()
		c.End(err)
	default:
		c.Blame(err)
		c.End(err)
	}
	return false
}

// errRefused means that the handshake failed and the client has been sent the reason.
var errRefused = errors.New("the login was refused")

// negotiate handles the protocol headers, the SASL exchange and the Open [AMQP 2.2, 5.3].
func (c *connection) negotiate() error {
	c.reader.SetLimit(maxLoginFrame)
	header, err := c.reader.Protocol()
	if err != nil {
		return err
	}
	if header == wire.ProtocolSASL {
		c.out.push(item{header: header})
		if err := c.sasl(); err != nil {
			return err
		}
		if header, err = c.reader.Protocol(); err != nil {
			return err
		}
	} else if header == wire.ProtocolAMQP && !c.opt.WithoutSASL {
		return c.rejectHeader(wire.ProtocolSASL, header)
	}
	if header != wire.ProtocolAMQP {
		return c.rejectHeader(wire.ProtocolAMQP, header)
	}
	c.out.push(item{header: header})
	f, err := c.reader.Read()
	if err != nil {
		return err
	}
	open, ok := f.Body.(*wire.Open)
	if !ok {
		return fmt.Errorf("expected an open frame, got %T", f.Body)
	}
	return c.open(open)
}

// rejectHeader answers an unsupported protocol header with a supported one [AMQP 2.2].
func (c *connection) rejectHeader(supported, got string) error {
	c.PushLast(item{header: supported})
	c.Blame(fmt.Errorf("unsupported protocol header %q: expected %q", got, supported))
	return errRefused
}

// sasl runs the SASL exchange and authenticates the client.
func (c *connection) sasl() error {
	mechanisms, err := c.mechanisms()
	if err != nil {
		return err
	}
	c.out.push(item{sasl: true, body: &wire.Mechanisms{Mechanisms: mechanisms}})
	f, err := c.reader.Read()
	if err != nil {
		return err
	}
	init, ok := f.Body.(*wire.Init)
	if !ok {
		return fmt.Errorf("expected a sasl-init frame, got %T", f.Body)
	}
	switch mechanism := strings.ToUpper(string(init.Mechanism)); {
	case mechanism == "PLAIN":
		response, err := c.firstResponse(init)
		if err != nil {
			return err
		}
		if c.user, c.password, ok = parsePlain(response); !ok {
			return c.rejectSASL(wire.SASLAuth)
		}
	case mechanism == "ANONYMOUS", mechanism == "EXTERNAL" && c.hasCertificate():
	default:
		return c.rejectSASL(wire.SASLSystemPerm)
	}
	c.login, err = c.broker.LogIn(c.connInfo())
	switch {
	case err == nil:
		c.out.push(item{sasl: true, body: &wire.Outcome{Code: wire.SASLOK}})
		return nil
	case mustNotReply(err):
		return err
	}
	return c.rejectSASL(wire.SASLAuth)
}

// mechanisms returns the SASL mechanisms to offer. Qpid JMS prefers EXTERNAL and then withholds its user name and password,
// so it is offered only if the certificate can log in.
func (c *connection) mechanisms() ([]wire.Symbol, error) {
	offer := []wire.Symbol{"PLAIN", "ANONYMOUS"}
	if !c.hasCertificate() {
		return offer, nil
	}
	info := c.connInfo()
	info.TriesCertificate = true
	switch _, err := c.broker.LogIn(info); {
	case err == nil:
		return append(offer, "EXTERNAL"), nil
	case broker.KindOf(err) != broker.KindSecurity:
		return nil, err
	}
	return offer, nil
}

func (c *connection) hasCertificate() bool {
	state := sslcontext.StateOf(c.conn)
	return state != nil && len(state.PeerCertificates) > 0
}

// firstResponse returns the client's initial response. If there is none, it asks for it with an empty challenge [RFC 4422 5].
func (c *connection) firstResponse(init *wire.Init) ([]byte, error) {
	if init.InitialResponse != nil {
		return init.InitialResponse, nil
	}
	c.out.push(item{sasl: true, body: &wire.Challenge{Challenge: []byte{}}})
	f, err := c.reader.Read()
	if err != nil {
		return nil, err
	}
	r, ok := f.Body.(*wire.Response)
	if !ok {
		return nil, fmt.Errorf("expected a sasl-response frame, got %T", f.Body)
	}
	return r.Response, nil
}

func (c *connection) rejectSASL(code uint8) error {
	c.PushLast(item{sasl: true, body: &wire.Outcome{Code: code}})
	return errRefused
}

// parsePlain parses a SASL PLAIN response: authorization identity, user name and password,
// separated by zero bytes [RFC 4616]. As in ActiveMQ, the first field may be missing.
func parsePlain(response []byte) (user, password string, ok bool) {
	parts := strings.Split(string(response), "\x00")
	if len(parts) < 2 || len(parts) > 3 {
		return "", "", false
	}
	return parts[len(parts)-2], parts[len(parts)-1], true
}

// connInfo describes the client to the broker.
func (c *connection) connInfo() broker.ConnInfo {
	return broker.ConnInfo{
		Protocol: "amqp", ClientID: c.clientID, User: c.user, Password: c.password, TLS: sslcontext.StateOf(c.conn), Login: c.login,
		Remote: c.remote, Steal: c.opt.Steal, Gone: c.Over, MaxConsumers: c.opt.MaxConsumers, MaxProducers: c.opt.MaxProducers,
	}
}

// open registers the client with the broker and answers its Open. The container id becomes the
// client id. A container may have further connections [AMQP 2.1], which have no client id, unless it asks for
// soleConnection. A refused client also receives an Open, followed by a Close [AMQP 2.4.1].
func (c *connection) open(o *wire.Open) error {
	product, _ := o.Properties.Get("product")
	c.clientID, c.qpidJMS = o.ContainerID, product == "QpidJMS"
	c.maxFrame = o.MaxFrameSize.Or(math.MaxUint32)
	if c.maxFrame < wire.MinMaxFrameSize {
		return c.rejectOpen(newError(wire.InvalidField, "max-frame-size %d is too small: the minimum is %d", c.maxFrame, wire.MinMaxFrameSize))
	}
	info := c.connInfo()
	info.MayOmitClientID = !slices.Contains(o.DesiredCapabilities, soleConnection)
	bc, err := c.broker.Connect(info, c)
	c.password = ""
	if err != nil {
		if mustNotReply(err) {
			return err
		}
		if broker.KindOf(err) == broker.KindResourceLimit {
			c.Blame(err)
		}
		return c.rejectOpen(err)
	}
	c.mu.Lock()
	c.SetBudget(bc.Budget())
	c.Watch(bc)
	c.bc = bc
	c.mu.Unlock()
	if c.opt.UserIDs {
		c.userID = bc.UserID()
	}
	if e, ok := c.conn.(interface{ Established() }); ok {
		e.Established()
	}
	c.reader.SetLimit(uint32(c.opt.MaxFrame))
	answer := &wire.Open{
		ContainerID: c.opt.BrokerName, MaxFrameSize: wire.Some(uint32(c.opt.MaxFrame)), ChannelMax: wire.Some[uint16](channelMax),
		OfferedCapabilities: []wire.Symbol{"ANONYMOUS-RELAY", delayedDelivery, sharedSubscriptions},
		Properties: wire.Map{
			{Key: wire.Symbol("queue-prefix"), Value: queuePrefix}, {Key: wire.Symbol("topic-prefix"), Value: topicPrefix},
			{Key: wire.Symbol("product"), Value: "Quorate"}, {Key: wire.Symbol("version"), Value: c.opt.Version},
		},
	}
	if c.opt.Inactivity > 0 {
		// ActiveMQ checks once per interval whether data has arrived, so it tolerates up to two intervals.
		c.Silence = 2 * c.opt.Inactivity
		answer.IdleTimeout = wire.Some(uint32(max(c.opt.Inactivity/2, time.Millisecond).Milliseconds())) // advertise half the timeout [AMQP 2.4.5]
	}
	c.out.push(item{body: answer})
	if idle := o.IdleTimeout.Or(0); idle > 0 {
		c.Beat(max(time.Duration(idle)*time.Millisecond/2, 10*time.Millisecond), wire.AppendFrame(nil, 0, nil, nil))
	}
	return nil
}

// checkDurable returns an error if another connection of the container has its client id, and thus its durable subscriptions.
// That may be a dead connection, so the error is the one after which a client connects again.
func (c *connection) checkDurable() error {
	if c.bc.Info().ClientID == c.clientID {
		return nil
	}
	return broker.Errorf(broker.KindInvalidClientID, "subscribe",
		"container %.200q had another connection when this one opened: only its first connection can use durable and shared subscriptions", c.clientID)
}

// rejectOpen refuses a client that has sent its Open.
func (c *connection) rejectOpen(err error) error {
	failed := wire.Map{{Key: wire.Symbol("amqp:connection-establishment-failed"), Value: true}}
	c.out.push(item{body: &wire.Open{ContainerID: c.opt.BrokerName, Properties: failed}})
	c.PushLast(item{body: &wire.Close{Error: conditionOf(err)}})
	return errRefused
}
