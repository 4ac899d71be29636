package stomp

import (
	"errors"
	"strings"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// handle executes a frame. f must not be used after a call that may block, because another
// goroutine may then be reading the next frame into it.
func (s *session) handle(f *frame.Frame, expedited bool) {
	if s.IsEnding() || s.loggedOut.Load() {
		return
	}
	if s.needsConfirmation(f) {
		if !s.Accept() {
			return
		}
		defer s.Answered()
	}
	if err := s.dispatch(f, expedited); err != nil {
		s.failTransaction(f, err)
		s.refuse(s.replyFor(f, expedited), err)
	}
}

// failTransaction marks the transaction of a rejected frame as failed. A duplicate acknowledgement
// does not fail the transaction.
func (s *session) failTransaction(f *frame.Frame, err error) {
	switch f.Command {
	case frame.Send, frame.Ack, frame.Nack:
		// A frame without a transaction must not read txs: it may have overtaken frames that are
		// about to change the map.
		name, inTx := f.Get("transaction")
		pe, ok := errors.AsType[*protocolError](err)
		if repeated := ok && pe.fault == alreadyAcknowledged; inTx && !repeated {
			s.txs[strings.TrimSpace(name)].fail(err)
		}
	}
}

// dispatch calls the handler for the frame's command. It returns an error only if the handler has
// neither registered a reply nor blocked, so f is still valid.
func (s *session) dispatch(f *frame.Frame, expedited bool) error {
	switch f.Command {
	case frame.Connect, frame.Stomp:
		return s.connect(f)
	}
	if !s.connected {
		return protocolErrorf(notConnected, "The first frame must be CONNECT or STOMP, but was %.20q.", f.Command)
	}
	switch f.Command {
	case frame.Send:
		return s.send(f)
	case frame.Subscribe:
		return s.subscribe(f)
	case frame.Unsubscribe:
		return s.unsubscribe(f)
	case frame.Ack, frame.Nack:
		return s.acknowledge(f, expedited)
	case frame.Begin:
		return s.begin(f)
	case frame.Commit:
		return s.commit(f)
	case frame.Abort:
		return s.abort(f)
	case frame.Disconnect:
		return s.disconnect(f)
	}
	return protocolErrorf(badCommand, "Unknown STOMP action: %.40s", f.Command)
}

// disconnect handles DISCONNECT. It ends the subscriptions, so that the client gets no more
// messages, and queues the final receipt. The receipt must follow all earlier requests. To wait for
// them, disconnect rolls back an empty transaction, which the broker completes in request order.
func (s *session) disconnect(f *frame.Frame) error {
	s.loggedOut.Store(true)
	for _, sub := range s.subscriptions() {
		s.endSubscription(sub, nil)
	}
	r := &reply{last: true}
	r.receipt, r.requested = f.Get("receipt")
	s.addPending(r)
	s.bc.After(s.doneFunc(r))
	return nil
}

// requiredHeader returns the value of a mandatory header without surrounding spaces. Clients of
// every version send headers such as "transaction: t".
func requiredHeader(f *frame.Frame, name string) (string, error) {
	raw := f.Value(name)
	v := strings.TrimSpace(raw)
	if v == "" {
		return "", protocolErrorf(missingHeader, "A %s frame needs the header %q.", f.Command, name)
	}
	if len(v) < len(raw) {
		v = strings.Clone(v) // no limit counts the white space
	}
	return v, nil
}
