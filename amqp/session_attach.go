package amqp

import (
	"slices"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/internal/limits"
)

// delayedDelivery is the capability of targets that keep messages until their time has come.
const delayedDelivery wire.Symbol = "DELAYED_DELIVERY"

// attach makes the broker's end of a link. A link that is refused is attached without a terminus, and
// detached at once [AMQP 2.6.3].
func (s *session) attach(a *wire.Attach) error {
	c := s.c
	c.mu.Lock()
	n, used := len(s.handles), s.links[a.Handle] != nil
	c.mu.Unlock()
	switch {
	case used:
		s.fail(wire.HandleInUse, "handle %d has a link already", a.Handle)
	case n >= maxLinks:
		s.fail(wire.ResourceLimitExceeded, "more than %d links", maxLinks)
	case a.Coordinator != nil && s.coordinators() >= limits.AMQPCoordinators:
		s.fail(wire.ResourceLimitExceeded, "more than %d links to the transaction coordinator", limits.AMQPCoordinators)
	case a.Coordinator != nil && a.Role == wire.RoleSender:
		s.coordinate(a)
	case a.Role == wire.RoleSender:
		s.produce(a)
	default:
		s.consume(a)
	}
	return nil
}

// coordinators counts the session's links to the transaction coordinator. The broker does not know them as producers.
func (s *session) coordinators() (n int) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	for _, l := range s.links {
		if p, ok := l.(*producer); ok && p.id == "" {
			n++
		}
	}
	return n
}

// add makes a link known, before its Attach is answered: the client need not wait for that.
func (s *session) add(handle uint32, l link) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.links != nil {
		s.links[handle] = l
	}
}

// answer returns the Attach that goes back, with the termini that the client asked for.
func (s *session) answer(a *wire.Attach) *wire.Attach {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	b := &wire.Attach{
		Name: a.Name, Handle: s.handles.take(a.Handle), Role: !a.Role, SndSettleMode: a.SndSettleMode, RcvSettleMode: wire.Some(wire.ReceiveFirst),
		Source: a.Source, Target: a.Target,
	}
	if b.Role == wire.RoleSender {
		b.InitialDeliveryCount = wire.Some[uint32](0)
	}
	return b
}

// refuse answers an Attach that cannot be by b.
func (s *session) refuse(a, b *wire.Attach, err error) {
	if silent(err) {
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
	s.detached(&wire.Detach{Handle: b.Handle, Closed: true, Error: conditionOf(err)})
}

// offered returns those of the capabilities that are there.
func offered(desired []wire.Symbol, there ...wire.Symbol) (both []wire.Symbol) {
	for _, d := range desired {
		if slices.Contains(there, d) {
			both = append(both, d)
		}
	}
	return both
}
