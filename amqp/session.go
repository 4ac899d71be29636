package amqp

import (
	"math"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

const (
	incomingWindow = 2048      // transfers that a client may send before it hears of more
	maxSessions    = 1000      // of a connection
	maxLinks       = 10000     // of a session
	outgoingWindow = 1<<31 - 1 // what the client may believe of ours
)

// A session has the windows of transfers in both directions, and the links of a channel
// [AMQP 2.5]. Its fields are guarded by conversation.mu.
type session struct {
	c       *conversation
	channel uint16          // ours
	links   map[uint32]link // by the client's handle; nil: the session ends
	handles numbers         // ours
	ending  *barrier        // sends the End
	why     *wire.Error     // of the End
	closed  bool

	nextIncoming uint32 // number of the next transfer that comes
	told         uint32 // up to which one the client may send

	nextOutgoing uint32 // number of the next transfer that goes
	window       uint32 // transfers that the client takes
	nextDelivery uint32
	unsettled    map[uint32]*unsettled // what the client has, by the number of the delivery
	used         int                   // how many of them count for Options.Unsettled
	warned       bool                  // a pause for unsettled deliveries was logged
	stalled      []*consumer           // that ask the broker again when the window opens
	ready        []*consumer           // that may have messages to send, in turn
	listed       bool                  // it is in writer.ready
	rest         *parts                // of a message whose first frames have gone
}

// A link is the broker's end of one: a *producer or a *consumer.
type link interface {
	// flow takes the client's Flow; the conversation is not locked.
	flow(*wire.Flow)
	// number returns our handle.
	number() uint32
	// requests returns its line of requests.
	requests() *broker.Conn
	// detach ends the link. closed says that it will not come back. done is called when the earlier
	// work of the link is complete.
	detach(closed bool, done func())
}

// Numbers are our channels, or our handles of a session. They are those of the client, which may use one again as soon as it has said that the
// session or the link ends. That is before we have answered, so then ours is another one.
type numbers map[uint32]struct{}

// take returns the client's number, or the lowest that is free.
func (n numbers) take(number uint32) uint32 {
	_, used := n[number]
	for i := uint32(0); used; i++ {
		number = i
		_, used = n[i]
	}
	n[number] = struct{}{}
	return number
}

// begin answers a Begin.
func (c *conversation) begin(channel uint16, b *wire.Begin) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.sessions[channel] != nil:
		return problem(wire.NotAllowed, "channel %d has a session already", channel)
	case channel > channelMax:
		return problem(wire.FramingError, "channel %d, %d is the highest", channel, channelMax)
	case len(c.mu.channels) >= maxSessions:
		return problem(wire.ResourceLimitExceeded, "more than %d sessions", maxSessions)
	}
	s := &session{
		c: c, channel: uint16(c.mu.channels.take(uint32(channel))), links: make(map[uint32]link), handles: numbers{}, unsettled: make(map[uint32]*unsettled),
		nextIncoming: b.NextOutgoingID, told: b.NextOutgoingID + incomingWindow, window: b.IncomingWindow, nextOutgoing: 1, nextDelivery: 1,
	}
	s.ending = newBarrier(s.sayEnd)
	c.mu.sessions[channel] = s
	c.out.add(item{session: s, body: &wire.Begin{
		RemoteChannel: wire.Some(channel), NextOutgoingID: s.nextOutgoing, IncomingWindow: incomingWindow, OutgoingWindow: outgoingWindow,
	}})
	return nil
}

// handle does what a frame of the session says. An error ends the connection.
func (s *session) handle(f *wire.Frame) error {
	if s.ended() {
		return nil
	}
	switch body := f.Body.(type) {
	case *wire.Transfer:
		return s.transfer(body, f.Payload)
	case *wire.Disposition:
		if body.Role == wire.RoleReceiver { // what we receive, we settle first
			s.settled(body)
		}
	case *wire.Flow:
		s.flow(body)
	case *wire.Attach:
		return s.attach(body)
	case *wire.Detach:
		s.detach(body)
	case *wire.End:
		s.end(nil)
	default:
		return problem(wire.NotAllowed, "a %v on channel %d", body.Type(), f.Channel)
	}
	return nil
}

// ended reports whether the session was ended because of a fault. What is on its way is dropped, until the client has ended it, too [AMQP 2.5.5].
func (s *session) ended() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.links == nil
}

// fail ends the session because of what the client did.
func (s *session) fail(condition wire.Symbol, format string, args ...any) {
	err := problem(condition, format, args...)
	s.c.Blame(err)
	s.end(conditionOf(err))
}

// flow takes the client's windows [AMQP 2.5.6], and what it says of a link.
func (s *session) flow(f *wire.Flow) {
	c := s.c
	c.mu.Lock()
	s.window = f.NextIncomingID.Or(1) + min(f.IncomingWindow, math.MaxInt32) - s.nextOutgoing
	if int32(s.window) < 0 {
		s.window = 0
	}
	s.awake()
	resumed := s.windowChanged()
	var l link
	if f.Handle.Set {
		l = s.links[f.Handle.Value]
	} else if f.Echo {
		c.out.add(item{session: s, body: &wire.Flow{}})
	}
	c.mu.Unlock()
	if l != nil {
		l.flow(f)
	}
	for _, k := range resumed {
		if link(k) != l {
			k.demand()
		}
	}
}

// fill completes a Flow with the state of the session right before it is written.
func (s *session) fill(f *wire.Flow) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.told = s.nextIncoming + incomingWindow
	f.NextIncomingID, f.IncomingWindow = wire.Some(s.nextIncoming), incomingWindow
	f.NextOutgoingID, f.OutgoingWindow = s.nextOutgoing, outgoingWindow
}

// received counts a transfer, and renews the window when half of it is used. mu is held.
func (s *session) received() {
	s.nextIncoming++
	if s.told-s.nextIncoming == incomingWindow/2 {
		s.c.out.add(item{session: s, body: &wire.Flow{}})
	}
}
