package openwire

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// replayWindow is the total time that a client may pause between the commands of a replay. The time for
// receiving and handling them does not count, because a replay can have any size.
const replayWindow = 5 * time.Second

// stallLimit is the time after the login in which a replay may continue although it has used up replayWindow. It equals
// the silence that ends a connection by default.
const stallLimit = time.Minute

// reactionGap delays the answer to a prepare that fails during a replay. A rollback that arrives earlier is replayed, and
// is no reaction to the failure.
const reactionGap = 500 * time.Millisecond

// maxHeldEnds limits the responses that wait for the end of a replay.
const maxHeldEnds = 512

// xaReplay detects XA branches that a client began on an earlier connection. The Java client replays the
// messages of its unprepared branches, but not their acknowledgements. Other connections in the
// same branch replay their part at some other time. The broker cannot determine whether such a
// branch is complete, so it marks the branch as rollback-only.
//
// A command has no flag that marks it as replayed, but the client replays in a fixed order:
// sessions with their producers and consumers, then open transactions, then unanswered requests.
// New work follows. Any command that belongs after the open transactions therefore shows that the
// replay of branches is over. A new branch that begins before such a command is mistaken for a
// replay and rolled back unnecessarily.
//
// A connection that only sends in branches that another connection completes has no such command.
// Its retries would all fail, and use up the redeliveries of the messages that they consume. If a
// client leaves one branch unfinished and begins another, the responses to End are held until the
// replay is over. A replay does not wait for responses, but a new branch waits for that one.
//
// xaReplay also records replayed local transactions, which lack their acknowledgements too, and
// restored consumers, which may hold messages of an earlier connection.
type xaReplay struct {
	// Only the reading goroutine uses these fields.
	left           time.Duration        // the rest of replayWindow; zero once the replay is over
	stallEnd       time.Time            // the end of stallLimit; zero once a command has ended the replay
	inTransactions bool                 // the replay has reached the transactions
	unfinished     wire.XATransactionID // the last branch begun, until this connection commits it or rolls it back
	lastCommand    int32                // the ID of the previous command

	gaps   atomic.Int64 // the commands whose ID did not follow that of the previous one
	usesXA atomic.Bool  // the client has named an XA branch on this connection
	active atomic.Bool  // the replay was not over at the last command

	consumers sync.Map // the keys are the unhandled *wire.ConsumerInfo that may restore a consumer; true within replayWindow

	mu            sync.Mutex
	replayed      map[wire.XATransactionID]replayedBranch // until each replayed Begin is handled
	anyReplayed   bool                                    // a branch has begun within replayWindow
	failedPrepare wire.XATransactionID                    // the last branch whose prepare failed
	holding       *time.Timer                             // calls release at the end of the window; nil unless responses are held
	held          []func()                                // the held responses, oldest first
	local         map[wire.LocalTransactionID]replayedLocal
	receivers     map[receiver]bool             // see addReceiver
	resendEnd     time.Time                     // the end of stallLimit
	begun         map[wire.XATransactionID]bool // the open branches that this connection has begun until resendEnd
}

// A replayedLocal is a local transaction that may have been replayed.
type replayedLocal struct {
	gaps  int64             // xaReplay.gaps at its Begin
	acked map[receiver]bool // the consumers that have acknowledged in it; nil if it began after stallLimit
}

// A receiver identifies a consumer within its connection.
type receiver struct{ session, number int64 }

func receiverOf(id *wire.ConsumerID) receiver { return receiver{id.SessionID, id.Value} }

type replayedBranch struct {
	begins   int  // the Begin commands that are not handled yet
	reported bool // the broker knows of the replay, or need not know
}

// reset discards the state of the previous login. Only the reading goroutine calls it.
func (s *xaReplay) reset() {
	s.left, s.stallEnd, s.inTransactions, s.unfinished = 0, time.Time{}, false, wire.XATransactionID{}
	s.usesXA.Store(false)
	s.consumers.Clear()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replayed, s.anyReplayed, s.local, s.failedPrepare = nil, false, nil, wire.XATransactionID{}
	s.resendEnd, s.begun, s.receivers = time.Time{}, nil, nil
}

// start expects a replay after a login. Only the reading goroutine calls it.
func (s *xaReplay) start() {
	s.left, s.stallEnd = replayWindow, time.Now().Add(stallLimit)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resendEnd, s.begun = s.stallEnd, map[wire.XATransactionID]bool{}
}

// startedWithin reports whether the client has reconnected within the last d.
func (s *xaReplay) startedWithin(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.resendEnd.Add(d - stallLimit))
}

// noteStep reports whether a one-phase commit may have taken effect on an earlier connection. The store has no record of
// that. The Java client resends such a commit only if another connection has begun the branch.
func (s *xaReplay) noteStep(id *wire.XATransactionID, step wire.TransactionStep) (mayBeResent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun == nil || time.Now().After(s.resendEnd) {
		s.begun = nil
		return false
	}
	mayBeResent = !s.begun[*id]
	if step == wire.Begin && len(s.begun) < maxTracked {
		s.begun[*id] = true
	} else if step != wire.Begin && step != wire.End {
		delete(s.begun, *id)
	}
	return mayBeResent
}

// read returns the next command, and deducts the pause before it from the window.
func (s *xaReplay) read(r *wire.Reader) (wire.Data, error) {
	if s.left > 0 && r.Buffered() == 0 {
		began := time.Now()
		s.mu.Lock()
		if s.holding != nil {
			s.holding.Reset(s.left)
		}
		s.mu.Unlock()
		if err := r.Wait(); err != nil {
			return nil, err
		}
		s.left = max(s.left-time.Since(began), 0)
	}
	return r.Read()
}

// note inspects a command. The reading goroutine calls it for every command except a replayed acknowledgement.
func (s *xaReplay) note(d wire.Data) {
	if command, ok := d.(wire.Command); ok && d.Type() != wire.TypeKeepAliveInfo { // a KeepAliveInfo has no ID
		id := command.Header().CommandID
		if id != s.lastCommand+1 {
			s.gaps.Add(1)
		}
		s.lastCommand = id
	}
	if s.left > 0 && s.endsReplay(d) {
		s.left, s.stallEnd = 0, time.Time{}
		s.release()
	}
	if info, ok := d.(*wire.ConsumerInfo); ok && s.restoresObjects() {
		s.consumers.Store(info, s.left > 0)
		s.addReceiver(info)
	}
	if s.active.Store(s.left > 0); s.left == 0 {
		s.noteStalled(d)
		return
	}
	t, ok := d.(*wire.TransactionInfo)
	if !ok {
		return
	}
	s.inTransactions = true
	if x, ok := t.TransactionID.(*wire.XATransactionID); ok && *x == s.unfinished && (t.Step == wire.CommitTwoPhase || t.Step == wire.Rollback) {
		s.unfinished = wire.XATransactionID{}
	}
	if t.Step != wire.Begin {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch id := t.TransactionID.(type) {
	case *wire.LocalTransactionID:
		s.addLocal(id, map[receiver]bool{})
	case *wire.XATransactionID:
		s.anyReplayed = true
		s.addBegin(id, false)
		if s.holding == nil && s.unfinished != *id && s.unfinished != (wire.XATransactionID{}) {
			s.holding = time.AfterFunc(s.left, s.release)
		}
		s.unfinished = *id
	}
}

// restoresObjects reports whether the replay may still be at the producers and consumers. Only the reading goroutine calls it.
func (s *xaReplay) restoresObjects() bool {
	return !s.inTransactions && (s.left > 0 || time.Now().Before(s.stallEnd))
}

// noteStalled is note for a command after replayWindow. A Begin that may belong to a stalled replay is no reuse of a
// prepared id, but does not make its branch rollback-only. After stallLimit, a local transaction fails only at a refused send.
func (s *xaReplay) noteStalled(d wire.Data) {
	if s.stallEnd.IsZero() {
		return
	}
	if s.endsReplay(d) {
		s.stallEnd = time.Time{}
	} else if t, ok := d.(*wire.TransactionInfo); ok && t.Step == wire.Begin {
		s.inTransactions = true
		s.mu.Lock()
		defer s.mu.Unlock()
		switch id := t.TransactionID.(type) {
		case *wire.LocalTransactionID:
			var acked map[receiver]bool
			if !time.Now().After(s.stallEnd) {
				acked = map[receiver]bool{}
			}
			s.addLocal(id, acked)
		case *wire.XATransactionID:
			if b, known := s.replayed[*id]; !time.Now().After(s.stallEnd) {
				s.addBegin(id, b.reported || !known)
			}
		}
	}
}

// addReceiver records a restored consumer, which may have received messages for a replayed transaction. The record
// outlasts the consumer, because a refusal, a logout or a disconnect can end the consumer before the commit is handled.
func (s *xaReplay) addReceiver(info *wire.ConsumerInfo) {
	id := info.ConsumerID
	if id == nil || info.Destination == nil || info.Browser {
		return
	}
	if id.SessionID == pooledSession && strings.HasPrefix(info.Destination.Name, "ActiveMQ.Advisory.") {
		return // the client's own advisory consumer
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.receivers == nil {
		s.receivers = make(map[receiver]bool)
	}
	if len(s.receivers) < maxTracked {
		s.receivers[receiverOf(id)] = true
	}
}

// hasReceiver reports whether a consumer is restored.
func (s *xaReplay) hasReceiver(id *wire.ConsumerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.receivers[receiverOf(id)]
}

// sessionReceivers returns a new map whose keys are the restored consumers that belong to a session.
func (s *xaReplay) sessionReceivers() map[receiver]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[receiver]bool)
	for r := range s.receivers {
		if r.session != pooledSession {
			all[r] = false
		}
	}
	return all
}

// lacksAck reports whether a restored consumer that may work in a transaction of the session is missing from acked.
func (s *xaReplay) lacksAck(session int64, acked map[receiver]bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.receivers {
		ownIsMissing := r.session == session && !acked[r]
		pooledMayBeMissing := r.session == pooledSession && len(acked) == 0
		if ownIsMissing || pooledMayBeMissing {
			return true
		}
	}
	return len(s.receivers) == maxTracked // the record is incomplete
}

// addLocal records the Begin of a local transaction. mu is held.
func (s *xaReplay) addLocal(id *wire.LocalTransactionID, acked map[receiver]bool) {
	if s.local == nil {
		s.local = make(map[wire.LocalTransactionID]replayedLocal)
	}
	if len(s.local) < maxTracked {
		s.local[*id] = replayedLocal{s.gaps.Load(), acked}
	}
}

// addBegin records a Begin for takeBegin. mu is held.
func (s *xaReplay) addBegin(id *wire.XATransactionID, reported bool) {
	if s.replayed == nil {
		s.replayed = make(map[wire.XATransactionID]replayedBranch)
	}
	s.replayed[*id] = replayedBranch{begins: s.replayed[*id].begins + 1, reported: reported}
}

// count returns the number of replayed transactions, including those that the broker has refused. The map begun does not
// count. The Java client fills it at every reconnect, so a disconnect for exceeding the limit would repeat forever.
func (s *xaReplay) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.replayed) + len(s.local)
}

// pace sends the response to an End, or holds it until the replay is over.
func (s *xaReplay) pace(respond func()) {
	s.mu.Lock()
	if s.holding != nil {
		if s.held = append(s.held, respond); len(s.held) <= maxHeldEnds {
			s.mu.Unlock()
			return
		}
		respond, s.held = s.held[0], s.held[1:] // new branches come last
	}
	s.mu.Unlock()
	respond()
}

// release sends the held responses.
func (s *xaReplay) release() {
	s.mu.Lock()
	if s.holding != nil {
		s.holding.Stop()
	}
	held := s.held
	s.holding, s.held = nil, nil
	s.mu.Unlock()
	for _, respond := range held {
		respond()
	}
}

// endsReplay reports whether a command shows that the client has finished replaying transactions.
func (s *xaReplay) endsReplay(d wire.Data) bool {
	switch d := d.(type) {
	case *wire.WireFormatInfo, *wire.KeepAliveInfo, *wire.BrokerInfo, *wire.ConnectionInfo, *wire.ConnectionControl, *wire.ProducerInfo:
		return false
	case *wire.DestinationInfo, *wire.SessionInfo, *wire.ConsumerInfo:
		return s.inTransactions
	case *wire.RemoveInfo:
		_, producer := d.ObjectID.(*wire.ProducerID) // the replay recreates and removes the closed producers of a transaction
		return !producer
	case *wire.Message:
		return d.TransactionID == nil
	case *wire.TransactionInfo:
		return d.Step == wire.CommitOnePhase || d.Step == wire.Rollback && s.prepareFailed(d.TransactionID)
	}
	return true
}

// failPrepare sends the answer to a failed prepare.
func (s *xaReplay) failPrepare(id wire.XATransactionID, respond func()) {
	if !s.active.Load() {
		respond()
		return
	}
	time.AfterFunc(reactionGap, func() {
		s.noteFailedPrepare(&id)
		respond()
	})
}

// noteFailedPrepare records that a branch could not be prepared. A later rollback of that branch is
// a reaction to the failure, so it is not part of the replay.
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

// hasReplayed reports whether the client has replayed a branch on this connection.
func (s *xaReplay) hasReplayed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.anyReplayed
}

// isUnreported reports whether the client has replayed a branch, and the broker does not know that yet.
func (s *xaReplay) isUnreported(id *wire.XATransactionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, replayed := s.replayed[*id]
	return replayed && !b.reported
}

// noteReported records that the broker knows of the replay of a branch.
func (s *xaReplay) noteReported(id *wire.XATransactionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b, replayed := s.replayed[*id]; replayed {
		b.reported = true
		s.replayed[*id] = b
	}
}

// takeBegin reports whether a Begin, which has just been handled, was replayed.
func (s *xaReplay) takeBegin(id *wire.XATransactionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, replayed := s.replayed[*id]
	if b.begins--; b.begins <= 0 && b.reported {
		delete(s.replayed, *id)
	} else if replayed {
		s.replayed[*id] = b
	}
	return replayed
}

// noteLocalAck records that a consumer has acknowledged in a local transaction on this connection.
func (s *xaReplay) noteLocalAck(id *wire.LocalTransactionID, by *wire.ConsumerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if acked := s.local[*id].acked; acked != nil {
		acked[receiverOf(by)] = true
	}
}

// hasLocal reports whether tx is a local transaction that may have been replayed.
func (s *xaReplay) hasLocal(tx wire.TransactionID) bool {
	id, ok := tx.(*wire.LocalTransactionID)
	if ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, ok = s.local[*id]
	}
	return ok
}

// takeLocal reports whether a local transaction may lack commands after a replay, and removes it from the set. acked has
// the consumers that have acknowledged in it since. A replayed command keeps its ID, so a lost one leaves a gap.
func (s *xaReplay) takeLocal(id *wire.LocalTransactionID) (acked map[receiver]bool, replayed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tx := s.local[*id]
	delete(s.local, *id)
	return tx.acked, tx.acked != nil && tx.gaps != s.gaps.Load()
}
