package stomp

import (
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const maxPendingReplies = 8192 // reading pauses while this many replies are pending

// A session is the server side of one STOMP connection. It implements broker.Outlet.
//
// Fields that only frame handlers use need no lock, because Turns runs one handler at a time. ACK
// and NACK are the exception: they can run while another handler is blocked.
type session struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	id     string // connection ID, also the prefix of message and ack IDs
	broker broker.Broker
	reader *frame.Reader

	// Set by CONNECT, constant afterwards.
	version   frame.Version
	clientID  string
	user      string
	bc        brokerConn
	done      func(error) // handleResult, bound once to avoid allocations
	ackDone   func(error) // handleAckResult, bound once to avoid allocations
	connected bool

	sequence uint64                         // sequence number of the last message from the client
	nextSub  uint64                         // number of the last subscription
	temps    map[string]message.Destination // temporary destinations, by the client's name for them
	txs      map[string]*transaction
	kept     int // bytes of temps and txs

	loggedOut atomic.Bool // DISCONNECT was handled; later frames are ignored

	requests     duplex.Line  // orders all frames except acknowledgements that overtake
	queuedAborts atomic.Int32 // ABORT frames that wait in requests

	mu struct {
		sync.Mutex
		subs      map[string][]*subscription // by subscription ID, or by destination if a 1.0 client gave no ID
		numbers   map[uint64]*subscription
		names     ordered.List[*messageName]     // of the unacknowledged deliveries
		delivered uint64                         // the last messageName.order
		closing   int                            // subscriptions that the writer has yet to close
		returned  bool                           // an ended subscription has returned messages to their queue
		tempNames map[message.Destination]string // the inverse of temps
		replies   []*reply                       // pending replies, in frame order
	}
	out writer
}

// A brokerConn is the part of a connection to the broker that STOMP needs.
type brokerConn interface {
	broker.Conn
	broker.ConnChecks
	broker.ConnDestinations
	broker.ConnDurables
	broker.ConnTemp
	broker.ConnTx
}

func newSession(conn net.Conn, b broker.Broker, o Options) *session {
	s := &session{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	s.out.s = s
	s.Init(conn, &s.mu.Mutex, &s.out, s.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	s.id = o.IDPrefix + "-" + strconv.FormatUint(connectionCount.Add(1), 10)
	s.reader = frame.NewReader(&s.Conn)
	s.reader.SetLimits(frame.Login())
	s.done, s.ackDone = s.handleResult, s.handleAckResult
	return s
}

// read reads and handles frames until the connection ends or another goroutine takes over as the
// reader.
func (s *session) read() {
	reader := s.Turns.Reader()
	for {
		f, err := s.reader.Read()
		if err != nil {
			s.readFailed(err)
			return
		}
		s.Handle(0, func() { s.route(f) })
		if s.Turns.Reader() != reader {
			s.Turns.Finish(&s.requests)
			return
		}
		if !s.WaitForWriter(maxPendingReplies) {
			return
		}
	}
}

// route handles a frame, or queues it behind a blocked SEND or COMMIT. Acknowledgements overtake
// the blocked frame, because they may free the space that it needs [S4].
func (s *session) route(f *frame.Frame) {
	if s.Turns.Closed() {
		return
	}
	busy := s.Turns.Busy(&s.requests)
	var sub *subscription
	if busy {
		sub = s.cumulativeOwner(f)
	}
	if busy && (!overtakes(f, sub) || s.queuedAborts.Load() > 0 && s.isHeld(f)) {
		kept := *f
		kept.Headers = slices.Clone(f.Headers)
		s.countQueued(&kept, sub, 1)
		handle := func() {
			s.handle(&kept, false)
			s.countQueued(&kept, sub, -1)
			s.WaitForWriter(maxPendingReplies)
		}
		if s.Turns.Leave(&s.requests, weight(f), handle) {
			return
		}
		s.countQueued(&kept, sub, -1)
		busy = false
	}
	s.handle(f, busy)
}

func settles(f *frame.Frame) bool { return f.Command == frame.Ack || f.Command == frame.Nack }

// cumulativeOwner returns the subscription of an ACK or NACK if its mode is cumulative, or nil.
func (s *session) cumulativeOwner(f *frame.Frame) *subscription {
	if !settles(f) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if u, err := s.find(f); err == nil && u.sub.mode == ackClient {
		return u.sub
	}
	return nil
}

// isHeld reports whether a transaction holds a delivery that an ACK or NACK covers. The frame must then follow a waiting ABORT.
func (s *session) isHeld(f *frame.Frame) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	u, err := s.find(f)
	if err != nil {
		return false
	}
	if u.sub.mode == ackClient && f.Command == frame.Ack {
		first, ok := u.sub.staged.First()
		return ok && first.id <= u.id
	}
	return u.tx != nil
}

// countQueued counts a frame that waits behind a blocked one. sub is its cumulativeOwner.
func (s *session) countQueued(f *frame.Frame, sub *subscription, n int32) {
	if f.Command == frame.Abort {
		s.queuedAborts.Add(n)
	}
	if sub != nil {
		sub.queuedAcks.Add(n)
	}
}

// overtakes reports whether a frame may be handled before a blocked SEND. An acknowledgement in a
// transaction keeps its position between BEGIN and COMMIT. A cumulative ACK of the same subscription
// stays behind it, because it would consume the same message. sub is the frame's cumulativeOwner.
func overtakes(f *frame.Frame, sub *subscription) bool {
	_, tx := f.Get("transaction")
	return settles(f) && !tx && (f.Command == frame.Nack || sub == nil || sub.queuedAcks.Load() == 0)
}

// readFailed ends the session after a read error. A close by the client is a normal end. Invalid
// input is answered with an ERROR frame.
func (s *session) readFailed(err error) {
	halfClosed := err == io.EOF // the client may still read its receipts
	switch {
	case errors.Is(err, frame.ErrMalformed), errors.Is(err, frame.ErrTooBig):
		if s.IsEnding() {
			err = nil
			s.Discard()
		} else {
			s.refuseInput(err)
		}
		s.End(err)
		return
	case s.IsEnding(), halfClosed:
		err = nil
	case tcp.IsTimeout(err):
		err = errHeartBeatTimeout
	}
	if halfClosed {
		s.OutliveHalf(s.notifyClosed)
	} else {
		s.Outlive(s.notifyClosed)
	}
	s.Answer(s.notifyClosed)
	s.End(err)
}

// notifyClosed reports to the broker that a logged-in client has closed the connection.
func (s *session) notifyClosed() {
	if s.bc != nil {
		s.bc.Leave()
	}
}

// A watcher is the duplex.Client of a session.
type watcher struct{ s *session }

func (w watcher) Leave() { w.s.bc.Leave() }

// Stalled probes only a consumer, because the reset discards what an exited client has not yet transmitted.
func (w watcher) Stalled(requests int) {
	w.s.mu.Lock()
	consumes := len(w.s.mu.subs) > 0
	w.s.mu.Unlock()
	if consumes {
		w.s.Probe([]byte{'\n'})
	}
	w.s.bc.Stalled(requests)
}

var errHeartBeatTimeout = errors.New("heart-beat timeout: the client sent nothing within the negotiated interval")

// Close ends the connection at the broker's request. It does not block. If the outcome of requests
// in flight is unknown, the client gets no response.
func (s *session) Close(err error) {
	if err == nil || isFailover(err) {
		s.End(err)
		return
	}
	s.fail("", err)
}

// weight returns the bytes that a queued frame keeps in memory.
func weight(f *frame.Frame) int {
	const header = 32 // size of a frame.Header
	n := len(f.Body)
	for _, h := range f.Headers {
		n += header + len(h.Name) + len(h.Value)
	}
	return n
}

// keep counts the bytes of a new entry in temps or txs, unless they exceed the node's limit.
func (s *session) keep(bytes int) error {
	if err := s.Keep(s.kept + bytes); err != nil {
		return &broker.Error{Kind: broker.KindResourceLimit, Err: err}
	}
	s.kept += bytes
	return nil
}

// drop undoes keep.
func (s *session) drop(bytes int) { _ = s.keep(-bytes) } // only growth fails
