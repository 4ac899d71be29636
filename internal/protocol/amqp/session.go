package amqp

import (
	"math"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

const (
	maxSessions    = 1 << 15   // per connection, as in ActiveMQ
	incomingWindow = 2048      // transfers that a client may send before the window is renewed
	maxLinks       = 10000     // per session
	outgoingWindow = 1<<31 - 1 // outgoing window advertised to the client
)

// A session holds the links of one channel and the transfer windows in both directions [AMQP 2.5].
// Its fields are guarded by connection.mu.
type session struct {
	c        *connection
	channel  uint16          // the broker's channel number
	links    map[uint32]link // by the client's handle; nil once the session is ending
	handles  numberSet       // the broker's handles in use
	ending   *barrier        // sends the End
	endError *wire.Error     // error to send in the End
	closed   bool
	skipped  atomic.Bool // a planned disconnect has ignored a message; see producer.execute

	nextIncoming  uint32 // id of the next incoming transfer
	incomingLimit uint32 // end of the incoming window last advertised

	nextOutgoing   uint32                // id of the next outgoing transfer
	window         uint32                // transfers that the client can still accept
	nextDelivery   uint32                // starts at 0, the only first id that Proton accepts after a reconnect
	unsettled      map[uint32]*unsettled // by delivery id
	returned       idSpan                // covers the deliveries that ended links have returned to their queues
	unsettledCount int                   // deliveries that count toward Options.Unsettled
	warned         bool                  // a pause for unsettled deliveries was logged
	stalled        []*consumer           // consumers that request messages again when the window opens
	ready          []*consumer           // consumers that may have messages to send, in round-robin order
	scheduled      bool                  // the session is in writer.ready
	partial        *outgoingMessage      // the partly sent message, or nil
}

// A link is the broker's end of an AMQP link: a *producer or a *consumer.
type link interface {
	// flow handles a Flow from the client. connection.mu is not held.
	flow(*wire.Flow)
	// localHandle returns the broker's handle for the link.
	localHandle() uint32
	// brokerConn returns the link's request queue in the broker.
	requestQueue() brokerConn
	// detach ends the link. closed is true if the link is closed permanently. done is called when
	// the earlier work of the link is complete. refused is the reason why a closed link's subscription remains.
	detach(closed bool, done func(refused error))
}

// A numberSet holds the channel numbers, or a session's link handles, that the broker is using. The
// broker normally mirrors the client's number. A client may reuse a number right after sending End
// or Detach, before the broker has replied. The broker then picks a different number.
type numberSet map[uint32]struct{}

// allocate reserves and returns number if it is free, and otherwise the lowest free number.
func (n numberSet) allocate(number uint32) uint32 {
	_, used := n[number]
	for i := uint32(0); used; i++ {
		number = i
		_, used = n[i]
	}
	n[number] = struct{}{}
	return number
}

// begin answers a Begin.
func (c *connection) begin(channel uint16, b *wire.Begin) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.sessions[channel] != nil:
		return newError(wire.NotAllowed, "channel %d already has a session", channel)
	case channel > channelMax:
		return newError(wire.FramingError, "channel %d exceeds channel-max (%d)", channel, channelMax)
	case len(c.mu.channels) >= maxSessions:
		return newError(wire.ResourceLimitExceeded, "a connection can have at most %d sessions", maxSessions)
	}
	s := &session{
		c: c, channel: uint16(c.mu.channels.allocate(uint32(channel))), links: make(map[uint32]link), handles: numberSet{}, unsettled: make(map[uint32]*unsettled),
		nextIncoming: b.NextOutgoingID, incomingLimit: b.NextOutgoingID + incomingWindow, window: b.IncomingWindow, nextOutgoing: 1,
	}
	s.ending = newBarrier(s.sendEnd)
	c.mu.sessions[channel] = s
	c.out.add(item{session: s, body: &wire.Begin{
		RemoteChannel: wire.Some(channel), NextOutgoingID: s.nextOutgoing, IncomingWindow: incomingWindow, OutgoingWindow: outgoingWindow,
	}})
	return nil
}

// handle processes one frame of the session. An error closes the connection.
func (s *session) handle(f *wire.Frame) error {
	if s.ended() {
		s.c.dropWork(f.Body)
		return nil
	}
	switch body := f.Body.(type) {
	case *wire.Transfer:
		return s.transfer(body, f.Payload)
	case *wire.Disposition:
		if body.Role == wire.RoleReceiver && !s.skipped.Load() { // the broker settles incoming messages first, so a sender's disposition is irrelevant
			s.handleDisposition(body)
		}
	case *wire.Flow:
		s.flow(body)
	case *wire.Attach:
		return s.handleAttach(body)
	case *wire.Detach:
		s.handleDetach(body)
	case *wire.End:
		s.end(nil)
	default:
		return newError(wire.NotAllowed, "unexpected %v frame on channel %d", body.Type(), f.Channel)
	}
	return nil
}

// ended reports whether the broker has ended the session because of an error. Further frames are
// dropped until the client sends its own End [AMQP 2.5.5].
func (s *session) ended() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.links == nil
}

// fail ends the session because of a client error.
func (s *session) fail(condition wire.Symbol, format string, args ...any) {
	err := newError(condition, format, args...)
	s.c.Blame(err)
	s.end(conditionOf(err))
}

// flow updates the session window [AMQP 2.5.6], and passes the Flow to its link if it names one.
func (s *session) flow(f *wire.Flow) {
	c := s.c
	c.mu.Lock()
	s.window = f.NextIncomingID.Or(1) + min(f.IncomingWindow, math.MaxInt32) - s.nextOutgoing
	if int32(s.window) < 0 {
		s.window = 0
	}
	s.schedule()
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

// fillFlow adds the session state to a Flow just before the Flow is written.
func (s *session) fillFlow(f *wire.Flow) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.incomingLimit = s.nextIncoming + incomingWindow
	f.NextIncomingID, f.IncomingWindow = wire.Some(s.nextIncoming), incomingWindow
	f.NextOutgoingID, f.OutgoingWindow = s.nextOutgoing, outgoingWindow
}

// countTransfer counts an incoming transfer, and renews the window when half of it is used. mu is
// held.
func (s *session) countTransfer() {
	s.nextIncoming++
	if s.incomingLimit-s.nextIncoming == incomingWindow/2 {
		s.c.out.add(item{session: s, body: &wire.Flow{}})
	}
}
