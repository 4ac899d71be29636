package edge

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// An Edge holds the client connections of one node, and forwards their requests to the master over
// a relay stream. It keeps enough state to resume the connections at the next master. Whenever an
// outcome is in doubt, it closes the connection instead.
type Edge struct {
	host *broker.Host
	node string
	born time.Time

	leaseEnd  atomic.Int64 // time since born
	discarded atomic.Int64 // see Discarded
	callbacks callbacks
	answer    answer // the answer that Attach is handling

	mu         sync.Mutex
	session    uint64 // changes when the edge closes all its clients
	log        logState
	lastMaster uint64                  // MasterID of the last master that received this session's state
	inTransfer bool                    // see InTransfer
	informedBy uint64                  // MasterID of the last master whose FrameAdmitted has arrived, and thus the notices of its resume
	stream     net.Conn                // the current relay stream, or nil
	out        *relaywire.StreamWriter // nil while requests are held
	admitted   bool                    // the master has admitted the current stream; see holdsLogin
	storesAll  bool                    // the master may store non-persistent messages, or has not answered a ping yet
	conns      map[uint64]*connection
	requests   map[uint64]*request // those without an answer
	dismissals map[string]int      // by reason; those that are not logged yet
	lastConn   uint64
	lastNumber uint64
	sendBytes  int           // size of the unanswered sends
	excess     int           // unanswered sends that exceed the window
	idle       chan struct{} // closed when no request is unanswered; nil if no goroutine waits
}

// New returns the edge of the named node.
func New(host *broker.Host, node string) *Edge {
	return &Edge{host: host, node: node, born: time.Now(), session: newSession(), conns: map[uint64]*connection{}, requests: map[uint64]*request{}}
}

// Leased reports whether the edge may write to clients at this moment [M8].
func (e *Edge) Leased() bool { return time.Since(e.born) < time.Duration(e.leaseEnd.Load()) }

// PathSeparators implements broker.Broker.
func (e *Edge) PathSeparators() string { return e.host.PathSeparators }

// Attach serves one relay stream until the stream or ctx ends, and closes the stream. It first
// resumes the edge's connections, and calls attached when the master has admitted them. Between two
// calls, the edge holds the requests of its clients. Only one call may run at a time.
func (e *Edge) Attach(ctx context.Context, stream net.Conn, attached func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() {
		<-ctx.Done()
		stream.Close()
	})
	in := relaywire.NewStreamReader(stream, timing.Timeout(relaywire.AdmissionTimeout))
	hello, err := relaywire.Read[relaywire.Hello](in, relaywire.FrameHello)
	if err != nil {
		return fmt.Errorf("relay stream to the master: %w", err)
	}
	if hello.Version != relaywire.Version {
		return fmt.Errorf("the master uses version %d of the relay protocol, and this node version %d", hello.Version, relaywire.Version)
	}
	if hello.Logins && e.host.Access == nil {
		return relaywire.ErrNeedsLogins
	}
	if err := e.awaitTermRecordOn(ctx, in, hello.MasterID); err != nil {
		return err
	}
	out := relaywire.NewStreamWriter()
	defer out.Close()
	work.Go(func() {
		_ = out.Run(stream, nil) // the reader reports the failure of the stream
		cancel()
	})
	e.resume(hello.MasterID, stream, out)
	defer e.detach(stream)
	work.Go(func() { e.keepAlive(ctx, out) })
	for {
		typ, payload, err := in.Next()
		if err == nil && typ == relaywire.FrameAdmitted {
			in.Silence = timing.Timeout(relaywire.Silence)
			e.mu.Lock()
			e.informedBy, e.inTransfer = hello.MasterID, false
			e.releaseLogins(out)
			e.mu.Unlock()
			attached()
		} else if err == nil {
			err = e.receive(typ, payload, in.Keep)
		}
		if err == nil && typ == relaywire.FrameHandedOver {
			out.Add(relaywire.FrameHandedOver, nil, nil)
		}
		if err != nil {
			return fmt.Errorf("relay stream to the master: %w", err)
		}
	}
}

// detach makes the edge hold its requests.
func (e *Edge) detach(stream net.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stream == stream {
		e.stream, e.out, e.storesAll = nil, nil, true
	}
}

func (e *Edge) keepAlive(ctx context.Context, out *relaywire.StreamWriter) {
	tick := time.NewTicker(relaywire.PingInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			e.ping(out)
		case <-ctx.Done():
			return
		}
	}
}

// ping asks the master to extend the lease.
func (e *Edge) ping(out *relaywire.StreamWriter) {
	out.Add(relaywire.FramePing, func(b []byte) []byte { return relaywire.AppendNumbers(b, uint64(time.Since(e.born))) }, nil)
}

func (e *Edge) receive(typ byte, payload []byte, keep func([]byte) []byte) error {
	r := &varint.Reader{B: payload}
	switch typ {
	case relaywire.FrameAnswer:
		var a relaywire.Answer
		if err := a.Decode(payload); err != nil {
			return err
		}
		e.answer = answer{a.Number, a.Flags, relaywire.FromError(a.Err), a.Result}
		e.answered(&e.answer)
	case relaywire.FrameDelivery:
		d := new(delivery)
		w, err := relaywire.DecodeDelivery(&d.Delivery, payload, func(body []byte) []byte { return e.host.Budget.Intern(keep(body)) })
		if err != nil {
			return err
		}
		d.origin, d.size = w.Origin, w.Size
		e.deliver(w.Conn, w.Sub, d)
	case relaywire.FrameNotice:
		n, err := relaywire.Decode[relaywire.Notice](payload)
		if err != nil {
			return err
		}
		e.notified(&n)
	case relaywire.FrameEmpty:
		e.flowEnded(r.Uvarint(), r.Uvarint(), r.Uvarint())
	case relaywire.FramePong:
		e.leaseEnd.Store(int64(time.Duration(r.Uvarint()) + relaywire.EdgeLease))
		e.mu.Lock()
		e.storesAll = r.Uvarint() != 0
		e.mu.Unlock()
	case relaywire.FrameHandedOver:
		canceled, err := relaywire.Decode[[]uint64](payload)
		if err != nil {
			return err
		}
		e.handedOver(canceled)
	case relaywire.FrameRefused:
		e.refused()
		return relaywire.ErrTooLate
	}
	if r.Bad {
		return relaywire.ErrBadFrame
	}
	return nil // frames of a later version are ignored
}

// notified handles an event of one connection.
func (e *Edge) notified(n *relaywire.Notice) {
	e.mu.Lock()
	ec := e.conns[n.Conn]
	var es *subscription
	if ec != nil {
		es = ec.subs[n.Sub]
		ec.ended = ec.ended || n.Kind == relaywire.NoticeClosed
		ec.exposed = ec.exposed || n.Kind == relaywire.NoticeExposed
	}
	e.mu.Unlock()
	switch {
	case ec == nil:
	case n.Kind == relaywire.NoticeClosed:
		e.later(func() { ec.main.Fail(cmp.Or(relaywire.FromError(n.Err), error(broker.ErrConnectionClosed))) })
	case n.Kind == relaywire.NoticeNotResumed:
		e.abandon([]*connection{ec}, fmt.Sprintf("the master cannot resume it: %v", relaywire.FromError(n.Err)))
	case n.Kind == relaywire.NoticeTempLost:
		ec.backlogLost(nil)
	case n.Kind == relaywire.NoticeDrain:
		ec.drain()
	case n.Kind == relaywire.NoticeBranchEnded:
		ec.branchEnded(n.Tx)
	case es != nil:
		es.notified(n)
	}
}

// CloseClients closes all connections of the edge without answering their open requests, and ends
// the current relay stream. The edge can be attached again.
func (e *Edge) CloseClients(reason string) {
	e.mu.Lock()
	stream := e.stream
	e.reset()
	finish := e.removeConns(slices.Collect(maps.Values(e.conns)), reason)
	e.mu.Unlock()
	if stream != nil {
		stream.Close()
	}
	finish()
}

// reset starts a new session. The caller holds mu, and removes or salvages all connections.
func (e *Edge) reset() {
	e.session, e.lastMaster, e.stream, e.out = newSession(), 0, nil, nil
	e.log.forgetSession()
}

// abandon closes connections that the master does not hold.
func (e *Edge) abandon(conns []*connection, reason string) {
	e.mu.Lock()
	finish := e.removeConns(conns, reason)
	e.mu.Unlock()
	finish()
}

// removeConns forgets connections and their requests. The caller holds mu. It calls the result after
// releasing mu, which closes the clients without a response.
func (e *Edge) removeConns(conns []*connection, reason string) (finish func()) {
	open := 0
	for _, ec := range conns {
		if ec.isOpen() {
			open++
		}
		ec.gone = true
		delete(e.conns, ec.number)
	}
	var failed []*request
	sends := 0
	for _, q := range e.unanswered() {
		if q.ec.gone {
			e.forget(q)
			if failed = append(failed, q); q.Kind == relaywire.RequestSend && !q.logged {
				sends++
			}
		}
	}
	return func() {
		if open+sends > 0 {
			e.host.Logger.Warn("Closing client connections", "connections", open, "reason", reason, "unconfirmedSends", sends)
		}
		err := disconnectError(reason)
		e.later(func() {
			for _, ec := range conns {
				ec.main.Fail(err)
			}
		})
		for _, q := range failed {
			e.finish(q, &answer{err: err})
		}
	}
}

// AwaitIdle waits until the master has answered all requests, or until ctx ends.
func (e *Edge) AwaitIdle(ctx context.Context) error {
	e.mu.Lock()
	if len(e.requests) == 0 {
		e.mu.Unlock()
		return nil
	}
	if e.idle == nil {
		e.idle = make(chan struct{})
	}
	idle := e.idle
	e.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// connections returns the connections that are logged in.
func (e *Edge) connections() (all []*line) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, ec := range e.conns {
		if ec.established {
			all = append(all, ec.main)
		}
	}
	return all
}

// newSession returns a random session ID.
func newSession() uint64 {
	return relaywire.FirstSession + rand.Uint64N(store.MaxTagOwner-relaywire.FirstSession)
}

// put adds an entry to a map that may be nil.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
