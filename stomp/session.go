package stomp

import (
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/stomp/frame"
)

const maxPendingReplies = 8192 // receipts, before no more frames are read

// A session is one connection's conversation. It is the broker's Outlet.
//
// What only the reading goroutine touches needs no lock: Turns sees to it
// that one goroutine at a time handles frames, but for ACK and NACK.
type session struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	id     string // of the connection; message and ack identifiers begin with it
	broker Broker
	reader *frame.Reader

	// Set by CONNECT, constant afterwards.
	version   frame.Version
	clientID  string
	user      string
	bc        *broker.Conn
	done      func(error) // outcome, made once
	ackDone   func(error) // acked, made once
	connected bool

	sequence uint64                         // of the last message sent
	nextSub  uint64                         // number of the last subscription
	temps    map[string]message.Destination // by the client's name of a temporary destination
	txs      map[string]*transaction

	loggedOut atomic.Bool // DISCONNECT was handled; later frames are ignored

	requests duplex.Line // all frames but those that overtake

	mu struct {
		sync.Mutex
		subs      map[string][]*subscription // by the client's id, or destination in 1.0
		numbers   map[uint64]*subscription
		tempNames map[message.Destination]string // what the client calls its own
		replies   []*reply                       // in the order of the frames
	}
	out writer
}

func newSession(conn net.Conn, b Broker, o Options) *session {
	s := &session{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	s.out.s = s
	s.Init(conn, &s.mu.Mutex, &s.out, s.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	s.id = o.IDPrefix + "-" + strconv.FormatUint(connectionCount.Add(1), 10)
	s.reader = frame.NewReader(&s.Conn)
	s.reader.SetLimits(frame.Login())
	s.done, s.ackDone = s.handleResult, s.handleAckResult
	return s
}

// read reads and handles frames until the connection is over, or until
// another goroutine has taken the reading over.
func (s *session) read() {
	reader := s.Turns.Reader()
	for {
		f, err := s.reader.Read()
		if err != nil {
			s.readFailed(err)
			return
		}
		s.route(f)
		if s.Turns.Reader() != reader {
			s.Turns.Finish(&s.requests)
			return
		}
		if !s.WaitForRoom(maxPendingReplies) {
			return
		}
	}
}

// route handles a frame, or leaves it behind a SEND or COMMIT that is held back. Acknowledgements
// may be what makes room for that [S4].
func (s *session) route(f *frame.Frame) {
	if s.Turns.Closed() {
		return
	}
	busy := s.Turns.Busy(&s.requests)
	if busy && !overtakes(f) {
		kept := *f
		kept.Headers = slices.Clone(f.Headers)
		handle := func() {
			s.handle(&kept, false)
			s.WaitForRoom(maxPendingReplies)
		}
		if s.Turns.Leave(&s.requests, len(f.Body), handle) {
			return
		}
		busy = false
	}
	s.handle(f, busy)
}

// overtakes reports whether a frame may be handled before a blocked SEND. One
// within a transaction keeps its place between BEGIN and COMMIT.
func overtakes(f *frame.Frame) bool {
	if f.Command != frame.Ack && f.Command != frame.Nack {
		return false
	}
	_, tx := f.Get("transaction")
	return !tx
}

// readFailed ends the conversation: orderly when the client closed it, with an
// ERROR frame when what it sent was no frame.
func (s *session) readFailed(err error) {
	halfClosed := err == io.EOF // the client may still read its receipts
	switch {
	case errors.Is(err, frame.ErrMalformed), errors.Is(err, frame.ErrTooBig):
		if s.IsEnding() {
			err = nil
		} else {
			s.fail("", &protocolError{badFrame, err.Error()})
		}
		s.Discard()
		s.End(err)
		return
	case s.IsEnding(), halfClosed:
		err = nil
	case isTimeout(err):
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

// gone tells the broker that the client has gone, if it was let in.
func (s *session) notifyClosed() {
	if s.bc != nil {
		s.bc.Leave()
	}
}

var errHeartBeatTimeout = errors.New("the client was silent for longer than its heart-beat allows")

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// Close ends the connection on the broker's behalf. It does not block. When
// the outcome of what is in flight is unknown nothing is said.
func (s *session) Close(err error) {
	if err == nil || isFailover(err) {
		s.End(err)
		return
	}
	s.fail("", err)
}
