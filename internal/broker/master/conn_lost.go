package master

import (
	"strconv"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// lost reports whether the connection is ending although neither its client nor the broker has asked for that.
func (c *localConn) lost() bool {
	intended := c.SignedOff.Load() || c.interrupted()
	return !intended && !c.relaysMessages()
}

// relaysMessages reports whether the client is a bridge, a tool or a polling client. Those run no application that a message could kill.
func (c *localConn) relaysMessages() bool { return c.Info().Via != "" || c.Info().Polls || c.isTool() }

// reportLoss reports a lost connection to the queues of its consumers, before their messages are returned.
//
// One thread may serve several consumers, so the loss counts against only one message. That is the message of the connection's
// last trial. Otherwise it is the oldest delivery, unless another consumer's oldest delivery has already been involved in a loss.
func (c *localConn) reportLoss() {
	if !c.lost() {
		return
	}
	oldest, unsettled := map[*source]*delivery{}, 0
	var cause *delivery
	for d := range c.inProcess {
		if unsettled++; oldest[d.source] != nil {
			continue
		}
		if oldest[d.source] = d; cause == nil || d.likelierCause(cause) {
			cause = d
		}
	}
	for l, loss := range c.master.trials.judge(c, oldest, cause, unsettled == 1) {
		l.box.shard.inbox.post(event{kind: evFunc, call: func() {
			if l.box.machine != nil {
				l.box.machine.Lose(l.consumer, loss)
			}
		}})
	}
}

func (d *delivery) likelierCause(other *delivery) bool {
	if d.lostBefore != other.lostBefore {
		return d.lostBefore
	}
	return d.ID < other.ID
}

// inProcess yields the deliveries from stored queues that the application may be processing, each subscription's in the
// order of their IDs. The subscription's Mu is held meanwhile.
func (c *localConn) inProcess(yield func(*delivery) bool) {
	for _, s := range c.subscriptions() {
		if !s.inProcess(yield) {
			return
		}
	}
}

func (s *subscription) inProcess(yield func(*delivery) bool) (more bool) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if len(s.sources) == 1 && s.sources[0].box.id == 0 {
		return true
	}
	for d := range s.outstanding() {
		counts := d.hasEntry() && d.source.box.id != 0 && !d.Kept()
		if counts && !yield(d) {
			return false
		}
	}
	return true
}

// propLosses has the queue.Entry.CarriedCount of a message while a negotiated bridge forwards it. A crash leaves its broker
// without a consumer, so a poison message may cross the bridge each time. OpenWire's counter cannot tell such a failure from
// the redelivered flag.
const propLosses = "quorate-lost-deliveries"

// withLosses returns the message of e for a negotiated bridge.
func withLosses(m *message.Message, e *queue.Entry) *message.Message {
	if n := e.CarriedCount(); n > 0 {
		return m.With(propLosses, strconv.FormatUint(uint64(n), 10))
	}
	if _, forged := m.Property(propLosses); forged {
		return m.Without(propLosses)
	}
	return m
}

// takeLosses moves the count of withLosses from a message of a negotiated bridge to s.
func takeLosses(s *outgoing, m *message.Message) *message.Message {
	if _, has := m.Property(propLosses); !has {
		return m
	}
	if n, err := strconv.ParseUint(textProperty(m, propLosses), 10, 31); err == nil {
		s.failed = uint32(n)
	}
	return m.Without(propLosses)
}

// inheritLosses lets the search for a poison message continue after a bridge. The Count of e is not 0.
func inheritLosses(e *queue.Entry, m *message.Message) {
	if _, forwarded := m.Property(message.BrokerPath); forwarded && e.Attempts == 0 {
		e.InheritLosses()
	}
}
