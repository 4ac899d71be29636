package amqp

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/sslcontext"
)

const (
	loginFrame = 32 << 10 // bytes of a frame before the login; the password may be a token of 16 KiB
	channelMax = 32767    // as ActiveMQ has it
)

// greet holds the conversation up to the Open. It reports whether the client is in; if not, the
// connection is ending.
func (c *conversation) greet() bool {
	err := c.introduce()
	switch {
	case err == nil:
		return true
	case errors.Is(err, io.EOF):
		c.End(nil)
	case silent(err):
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

// errRefused ends a conversation whose client was told why.
var errRefused = errors.New("the login was refused")

// introduce reads the protocol headers, the SASL exchange and the Open [AMQP 2.2, 5.3].
func (c *conversation) introduce() error {
	c.reader.SetLimit(loginFrame)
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
		return c.offer(wire.ProtocolSASL, header)
	}
	if header != wire.ProtocolAMQP {
		return c.offer(wire.ProtocolAMQP, header)
	}
	c.out.push(item{header: header})
	f, err := c.reader.Read()
	if err != nil {
		return err
	}
	open, ok := f.Body.(*wire.Open)
	if !ok {
		return fmt.Errorf("a frame of type %T where an open is expected", f.Body)
	}
	return c.open(open)
}

// offer answers a header that is not served by one that is [AMQP 2.2].
func (c *conversation) offer(served, got string) error {
	c.PushLast(item{header: served})
	c.Blame(fmt.Errorf("the client begins with the protocol header %q, %q is served here", got, served))
	return errRefused
}

// sasl finds out who the client is.
func (c *conversation) sasl() error {
	state := sslcontext.StateOf(c.conn)
	mechanisms := []wire.Symbol{"PLAIN", "ANONYMOUS"}
	if state != nil && len(state.PeerCertificates) > 0 {
		mechanisms = append(mechanisms, "EXTERNAL")
	}
	c.out.push(item{sasl: true, body: &wire.Mechanisms{Mechanisms: mechanisms}})
	f, err := c.reader.Read()
	if err != nil {
		return err
	}
	init, ok := f.Body.(*wire.Init)
	if !ok {
		return fmt.Errorf("a frame of type %T where a SASL init is expected", f.Body)
	}
	switch mechanism := strings.ToUpper(string(init.Mechanism)); {
	case mechanism == "PLAIN":
		if c.user, c.password, ok = plain(init.InitialResponse); !ok {
			return c.refuse(wire.SASLAuth)
		}
	case mechanism == "ANONYMOUS", mechanism == "EXTERNAL" && len(mechanisms) > 2:
	default:
		return c.refuse(wire.SASLSystemPerm)
	}
	c.login, err = c.broker.LogIn(c.info())
	switch {
	case err == nil:
		c.out.push(item{sasl: true, body: &wire.Outcome{Code: wire.SASLOK}})
		return nil
	case silent(err):
		return err
	}
	return c.refuse(wire.SASLAuth)
}

func (c *conversation) refuse(code uint8) error {
	c.PushLast(item{sasl: true, body: &wire.Outcome{Code: code}})
	return errRefused
}

// plain reads the response of the mechanism PLAIN: who he acts as, who he is and his password, a zero byte
// between them [RFC 4616]. ActiveMQ takes it without the first, too.
func plain(response []byte) (user, password string, ok bool) {
	parts := strings.Split(string(response), "\x00")
	if len(parts) < 2 || len(parts) > 3 {
		return "", "", false
	}
	return parts[len(parts)-2], parts[len(parts)-1], true
}

// info says who connects.
func (c *conversation) info() broker.ConnInfo {
	return broker.ConnInfo{
		Protocol: "amqp", ClientID: c.clientID, User: c.user, Password: c.password, TLS: sslcontext.StateOf(c.conn), Login: c.login,
		Remote: c.remote, Steal: c.opt.Steal, Gone: c.Over, MaxConsumers: c.opt.MaxConsumers, MaxProducers: c.opt.MaxProducers,
	}
}

// open lets the client in, by its container id as the client id, and answers its Open. One that is refused gets
// an Open all the same, and a Close behind it [AMQP 2.4.1].
func (c *conversation) open(o *wire.Open) error {
	c.clientID = o.ContainerID
	c.frame = o.MaxFrameSize.Or(math.MaxUint32)
	if c.frame < wire.MinMaxFrameSize {
		return c.deny(problem(wire.InvalidField, "a max-frame-size of %d, %d is the least", c.frame, wire.MinMaxFrameSize))
	}
	bc, err := c.broker.Connect(c.info(), c)
	c.password = ""
	if err != nil {
		if silent(err) {
			return err
		}
		return c.deny(err)
	}
	c.mu.Lock()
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
		c.Silence = c.opt.Inactivity
		answer.IdleTimeout = wire.Some(uint32(max(c.opt.Inactivity/2, time.Millisecond).Milliseconds())) // a client is told half of it [AMQP 2.4.5]
	}
	c.out.push(item{body: answer})
	if idle := o.IdleTimeout.Or(0); idle > 0 {
		c.Beat(max(time.Duration(idle)*time.Millisecond/2, 10*time.Millisecond), wire.AppendFrame(nil, 0, nil, nil))
	}
	return nil
}

// deny refuses a client that has sent its Open.
func (c *conversation) deny(err error) error {
	failed := wire.Map{{Key: wire.Symbol("amqp:connection-establishment-failed"), Value: true}}
	c.out.push(item{body: &wire.Open{ContainerID: c.opt.BrokerName, Properties: failed}})
	c.PushLast(item{body: &wire.Close{Error: conditionOf(err)}})
	return errRefused
}
