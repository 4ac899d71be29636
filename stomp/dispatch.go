package stomp

import (
	"errors"
	"strings"

	"github.com/quorate/quorate/stomp/frame"
)

// handle does what a frame says. f is not used after a call that may block,
// because somebody else may be reading the next frame into it by then.
func (s *session) handle(f *frame.Frame, expedited bool) {
	if s.IsEnding() || s.loggedOut.Load() {
		return
	}
	if err := s.dispatch(f, expedited); err != nil {
		s.failTransaction(f, err)
		s.refuse(s.replyFor(f, expedited), err)
	}
}

// failTransaction has a transaction fail that would miss a refused frame, unless that
// acknowledged what is acknowledged already.
func (s *session) failTransaction(f *frame.Frame, err error) {
	switch f.Command {
	case frame.Send, frame.Ack, frame.Nack:
		// One that names no transaction may have overtaken frames that are about to change txs.
		name, inTx := f.Get("transaction")
		var pe *protocolError
		if inTx && (!errors.As(err, &pe) || pe.fault != alreadyAcknowledged) {
			s.txs[strings.TrimSpace(name)].fail(err)
		}
	}
}

// dispatch returns an error for a frame whose reply is not owed yet, and which nothing
// has blocked: f is still its own.
func (s *session) dispatch(f *frame.Frame, expedited bool) error {
	switch f.Command {
	case frame.Connect, frame.Stomp:
		return s.connect(f)
	}
	if !s.connected {
		return protocolErrorf(notConnected, "The first frame must be CONNECT or STOMP, it was %.20q.", f.Command)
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

// disconnect ends the subscriptions, so that nobody is served any more who has
// said goodbye, and owes the last receipt. It follows everything before: a
// rollback of nothing completes in the order of the connection's requests.
func (s *session) disconnect(f *frame.Frame) error {
	s.loggedOut.Store(true)
	for _, sub := range s.subscriptions() {
		s.endSubscription(sub, nil)
	}
	tx, err := s.bc.Begin()
	if err != nil {
		return err
	}
	r := &reply{last: true}
	r.receipt, r.requested = f.Get("receipt")
	s.addPending(r)
	tx.Rollback(s.doneFunc(r))
	return nil
}

// need returns a header that must be there, without the spaces around it: clients write
// "transaction: t" in every version.
func requiredHeader(f *frame.Frame, name string) (string, error) {
	v := strings.TrimSpace(f.Value(name))
	if v == "" {
		return "", protocolErrorf(missingHeader, "A %s frame needs the header %q.", f.Command, name)
	}
	return v, nil
}
