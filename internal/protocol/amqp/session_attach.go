package amqp

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// delayedDelivery is the capability of targets that support scheduled messages.
const delayedDelivery wire.Symbol = "DELAYED_DELIVERY"

// handleAttach creates the broker's end of a link. A refused link is attached without a terminus
// and then detached immediately [AMQP 2.6.3].
func (s *session) handleAttach(a *wire.Attach) error {
	c := s.c
	c.mu.Lock()
	n, used := len(s.handles), s.links[a.Handle] != nil
	c.mu.Unlock()
	switch {
	case used:
		s.fail(wire.HandleInUse, "handle %d is already in use", a.Handle)
	case n >= maxLinks:
		s.fail(wire.ResourceLimitExceeded, "a session can have at most %d links", maxLinks)
	case a.Coordinator != nil && a.Role == wire.RoleSender:
		s.attachCoordinator(a)
	case a.Role == wire.RoleSender:
		s.attachProducer(a)
	default:
		s.attachConsumer(a)
	}
	return nil
}

// addLink registers a link before its Attach is answered, because the client may use the link
// without waiting for the reply.
func (s *session) addLink(handle uint32, l link) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.links != nil {
		s.links[handle] = l
	}
}

// attachReply builds the reply to an Attach, with the termini that the client requested.
func (s *session) attachReply(a *wire.Attach) *wire.Attach {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	b := &wire.Attach{
		Name: a.Name, Handle: s.handles.allocate(a.Handle), Role: !a.Role, SndSettleMode: a.SndSettleMode, RcvSettleMode: wire.Some(wire.ReceiveFirst),
		Source: a.Source, Target: a.Target,
	}
	if b.Role == wire.RoleSender {
		b.InitialDeliveryCount = wire.Some[uint32](0)
	}
	return b
}

// refuseLink refuses the Attach a. It sends the reply b without a terminus, followed by a Detach
// with err.
func (s *session) refuseLink(a, b *wire.Attach, err error) {
	if mustNotReply(err) {
		s.c.End(err)
		return
	}
	if a.Role == wire.RoleSender {
		b.Target = nil
	} else {
		b.Source = nil
	}
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(s.links, a.Handle)
	c.out.add(item{session: s, body: b})
	s.sendDetach(&wire.Detach{Handle: b.Handle, Closed: true, Error: conditionOf(err)})
}

// supportedCapabilities returns the desired capabilities that are also in supported.
func supportedCapabilities(desired []wire.Symbol, supported ...wire.Symbol) (common []wire.Symbol) {
	for _, d := range desired {
		if slices.Contains(supported, d) {
			common = append(common, d)
		}
	}
	return common
}
