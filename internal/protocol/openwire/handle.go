package openwire

import wire "github.com/quorate/quorate/internal/codec/openwire"

// handle checks that a command is allowed in the connection's current state, and executes it.
func (c *connection) handle(l *sessionQueue, d wire.Data) {
	if c.IsEnding() {
		return
	}
	if info, ok := d.(*wire.WireFormatInfo); ok {
		if err := c.negotiate(info); err != nil {
			c.Blame(err)
			c.End(err)
		}
		return
	}
	command, ok := d.(wire.Command)
	if !ok || c.agreed.Version == 0 {
		err := invalid("received %v where a command is expected", d.Type())
		c.Blame(err)
		c.End(err)
		return
	}
	if c.needsConfirmation(l, command) {
		if !c.Accept() {
			if _, send := d.(*wire.Message); send && !c.failover {
				l.lostSend.Store(true)
			}
			return
		}
		defer c.Answered()
	}
	r := c.expect(command)
	if c.bc == nil && !allowedBeforeLogin(d) {
		c.answer(r, fatal(invalid("received %v before the ConnectionInfo: the client must log in first", d.Type())))
		return
	}
	c.dispatch(l, r, d)
}

func allowedBeforeLogin(d wire.Data) bool {
	switch d.(type) {
	case *wire.ConnectionInfo, *wire.ConnectionControl, *wire.BrokerInfo, *wire.KeepAliveInfo, *wire.ShutdownInfo:
		return true
	case *wire.BrokerSubscriptionInfo: // an ActiveMQ with syncDurableSubs sends its own list first; it has no effect
		return true
	}
	return false
}

// dispatch executes a command and ensures that r is answered.
func (c *connection) dispatch(l *sessionQueue, r request, d wire.Data) {
	switch d := d.(type) {
	case *wire.Message:
		c.noteLocalSend(d)
		c.publish(l, r, d)
	case *wire.MessageAck:
		if c.confirmsOutsideBranch(d) || c.consumesOutsideBranch(d) {
			d.AckType = wire.AckDelivered
		}
		c.acknowledge(l, r, d)
	case *wire.MessagePull:
		c.answer(r, c.pull(d))
	case *wire.TransactionInfo:
		c.transact(l, r, d)
	case *wire.ConnectionInfo:
		c.answer(r, c.connect(d))
	case *wire.SessionInfo:
		c.branchEnds.sessions.Add(1)
		c.answer(r, nil) // sessions need no registration, because the IDs of producers and consumers name their session
	case *wire.ConsumerInfo:
		c.noteNewConsumer(d)
		c.answer(r, c.subscribe(l, d))
	case *wire.ConsumerControl:
		c.answer(r, c.control(d))
	case *wire.ProducerInfo:
		c.answer(r, c.addProducerWithDestination(l, d))
	case *wire.DestinationInfo:
		c.destination(l, r, d)
	case *wire.RemoveInfo:
		c.remove(l, r, d)
	case *wire.RemoveSubscriptionInfo:
		c.unsubscribe(l, r, d.SubscriptionName)
	case *wire.KeepAliveInfo:
		c.answerKeepAlive(d)
	case *wire.ShutdownInfo:
		c.shutDown()
	case *wire.BrokerInfo:
		c.handleBrokerInfo(d)
		c.answer(r, nil)
	default:
		// ControlCommand, responses and broker-to-broker commands have no effect. ActiveMQ also
		// ignores them unless it expects them.
		c.answer(r, nil)
	}
}

// answerKeepAlive answers a KeepAliveInfo with another KeepAliveInfo instead of a Response.
func (c *connection) answerKeepAlive(d *wire.KeepAliveInfo) {
	if d.ResponseRequired {
		c.Push(item{command: &wire.KeepAliveInfo{}, response: true})
	}
}
