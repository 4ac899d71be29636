package openwire

import (
	"sync"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// replaying is for how long after its login a client may repeat branches, if nothing shows
// earlier that it does not any more.
const replayWindow = 5 * time.Second

// repeated finds the branches that a client had begun on an earlier connection. It repeats the
// messages of those that are not prepared, and leaves out their acknowledgements; other
// connections that took part repeat theirs, sooner or later. Nobody can know whether a branch is
// whole then, so it may only be rolled back.
//
// Nothing in a command says that it is repeated. But the client has an order: sessions with their
// producers and consumers, then open transactions, then requests that had no answer, and then it
// goes on. What belongs to a later part shows that no branch is repeated any more. A branch that
// begins before that may be a new one, and is rolled back without need.
type xaReplay struct {
	// Only the reading goroutine uses these.
	until          time.Time // zero: nothing is repeated any more
	inTransactions bool      // it has come to these

	mu            sync.Mutex
	replayed      map[wire.XATransactionID]struct{} // that have begun, until their begin is handled
	failedPrepare wire.XATransactionID              // the last one that was not prepared
}

// note is told of each command by the reading goroutine.
func (s *xaReplay) note(d wire.Data) {
	if s.until.IsZero() {
		return
	}
	if s.endsReplay(d) || time.Now().After(s.until) {
		s.until = time.Time{}
		return
	}
	t, ok := d.(*wire.TransactionInfo)
	if !ok {
		return
	}
	s.inTransactions = true
	if id, ok := t.TransactionID.(*wire.XATransactionID); ok && t.Step == wire.Begin {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.replayed == nil {
			s.replayed = make(map[wire.XATransactionID]struct{})
		}
		s.replayed[*id] = struct{}{}
	}
}

// over reports whether a command shows that the client does not repeat transactions any more.
func (s *xaReplay) endsReplay(d wire.Data) bool {
	switch d := d.(type) {
	case *wire.WireFormatInfo, *wire.KeepAliveInfo, *wire.BrokerInfo, *wire.ConnectionInfo, *wire.ConnectionControl, *wire.ProducerInfo:
		return false
	case *wire.DestinationInfo, *wire.SessionInfo, *wire.ConsumerInfo:
		return s.inTransactions
	case *wire.RemoveInfo:
		_, producer := d.ObjectID.(*wire.ProducerID) // of a transaction, which outlived it
		return !producer
	case *wire.Message:
		return d.TransactionID == nil
	case *wire.TransactionInfo:
		return d.Step == wire.CommitOnePhase || d.Step == wire.Rollback && s.prepareFailed(d.TransactionID)
	}
	return true
}

// refuse notes that a branch was not prepared: its client knows that if it rolls it back.
func (s *xaReplay) noteFailedPrepare(id *wire.XATransactionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failedPrepare = *id
}

func (s *xaReplay) prepareFailed(id wire.TransactionID) bool {
	x, ok := id.(*wire.XATransactionID)
	s.mu.Lock()
	defer s.mu.Unlock()
	return ok && *x == s.failedPrepare
}

// any reports whether the client has repeated a branch on this connection.
func (s *xaReplay) hasReplayed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replayed != nil
}

// take reports whether the begin of a branch is a repeated one.
func (s *xaReplay) take(id *wire.XATransactionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, replayed := s.replayed[*id]
	delete(s.replayed, *id)
	return replayed
}
