package openwire

import (
	"sync"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// replaying is for how long after its login a client may repeat branches, if nothing shows
// earlier that it does not any more.
const replaying = 5 * time.Second

// repeated finds the branches that a client had begun on an earlier connection. It repeats the
// messages of those that are not prepared, and leaves out their acknowledgements; other
// connections that took part repeat theirs, sooner or later. Nobody can know whether a branch is
// whole then, so it may only be rolled back.
//
// Nothing in a command says that it is repeated. But the client has an order: sessions with their
// producers and consumers, then open transactions, then requests that had no answer, and then it
// goes on. What belongs to a later part shows that no branch is repeated any more. A branch that
// begins before that may be a new one, and is rolled back without need.
type repeated struct {
	// Only the reading goroutine uses these.
	until        time.Time // zero: nothing is repeated any more
	transactions bool      // it has come to these

	mu      sync.Mutex
	all     map[wire.XATransactionID]struct{} // that have begun, until their begin is handled
	refused wire.XATransactionID              // the last one that was not prepared
}

// note is told of each command by the reading goroutine.
func (s *repeated) note(d wire.Data) {
	if s.until.IsZero() {
		return
	}
	if s.over(d) || time.Now().After(s.until) {
		s.until = time.Time{}
		return
	}
	t, ok := d.(*wire.TransactionInfo)
	if !ok {
		return
	}
	s.transactions = true
	if id, ok := t.TransactionID.(*wire.XATransactionID); ok && t.Step == wire.Begin {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.all == nil {
			s.all = make(map[wire.XATransactionID]struct{})
		}
		s.all[*id] = struct{}{}
	}
}

// over reports whether a command shows that the client does not repeat transactions any more.
func (s *repeated) over(d wire.Data) bool {
	switch d := d.(type) {
	case *wire.WireFormatInfo, *wire.KeepAliveInfo, *wire.BrokerInfo, *wire.ConnectionInfo, *wire.ConnectionControl, *wire.ProducerInfo:
		return false
	case *wire.DestinationInfo, *wire.SessionInfo, *wire.ConsumerInfo:
		return s.transactions
	case *wire.RemoveInfo:
		_, producer := d.ObjectID.(*wire.ProducerID) // of a transaction, which outlived it
		return !producer
	case *wire.Message:
		return d.TransactionID == nil
	case *wire.TransactionInfo:
		return d.Step == wire.CommitOnePhase || d.Step == wire.Rollback && s.wasRefused(d.TransactionID)
	}
	return true
}

// refuse notes that a branch was not prepared: its client knows that if it rolls it back.
func (s *repeated) refuse(id *wire.XATransactionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = *id
}

func (s *repeated) wasRefused(id wire.TransactionID) bool {
	x, ok := id.(*wire.XATransactionID)
	s.mu.Lock()
	defer s.mu.Unlock()
	return ok && *x == s.refused
}

// any reports whether the client has repeated a branch on this connection.
func (s *repeated) any() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all != nil
}

// take reports whether the begin of a branch is a repeated one.
func (s *repeated) take(id *wire.XATransactionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.all[*id]
	delete(s.all, *id)
	return is
}
