package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
)

// streamManage is the kind of the stream for one management request; see package forward. The acceptor
// first sends a greeting of one byte. Until then the dialer sends nothing, so it can safely try again.
const streamManage = "manage"

const (
	greetMaster = 'M' // the acceptor serves as master
	greetMember = 'S'
	greetBusy   = 'B' // the acceptor closes the stream
)

const (
	greetingTimeout = 3 * time.Second
	masterTimeout   = 8 * time.Second // how long a request waits for the end of an election
	redialInterval  = 50 * time.Millisecond
)

// reserveDivisor defines the part of the streams that is kept for an operator's commands.
const reserveDivisor = 8

var errManagementBusy = errors.New("too many management requests are running")

// management connects the management interfaces of the nodes.
type management struct {
	n       *Node
	handler func() http.Handler // for the requests of other nodes
	streams atomic.Int64        // in both directions
}

// newManagement lets the node's model reach the other nodes, and returns the handler for their streams.
func (n *Node) newManagement() replica.StreamHandler {
	m := &management{n: n, handler: sync.OnceValue(func() http.Handler {
		return console.AcceptFormerPaths(n.restrictedWhileOpen(web.Forwarded(n.consoleConfig(n.model), n.socketServer().Handler())))
	})}
	n.management, n.model.Dial = m, m.dial
	return m.serve
}

// socketServer returns the server of the management socket.
func (n *Node) socketServer() *console.Server {
	s := console.New(n, n.log)
	s.Mount("/members", http.HandlerFunc(n.handleMembers))
	n.generated.mount(s)
	s.Mount("/api/", web.Local(n.model))
	s.Wrap(func(h http.Handler) http.Handler { return n.withDrops(web.Forwarding(n.model, h)) })
	return s
}

// reserve takes the file descriptor of a stream from the budget.
func (m *management) reserve() bool {
	if m.streams.Add(1) > int64(m.n.files.forwarded) {
		m.streams.Add(-1)
		return false
	}
	return true
}

// serve answers the request of a connected member. The member vouches for the caller.
func (m *management) serve(member string, conn net.Conn) {
	n := m.n
	if !slices.ContainsFunc(members(n.replica.Status()), func(o console.Member) bool { return o.Up && o.MemberName == member }) {
		return
	}
	if !m.reserve() {
		_, _ = conn.Write([]byte{greetBusy}) // the dialer reports a broken stream
		return
	}
	stream := m.watch(member, conn)
	defer stream.Close()
	greeting := byte(greetMember)
	if _, err := n.masterBroker(); err == nil {
		greeting = greetMaster
	}
	if _, err := stream.Write([]byte{greeting}); err == nil {
		ctx, cancel := untilClosed(context.Background(), n.halted, 0)
		defer cancel()
		if limit := n.files.forwarded; m.streams.Load() > int64(limit-max(limit/reserveDivisor, 1)) {
			ctx = model.OnReserve(ctx)
		}
		forward.Serve(ctx, member, stream, m.handler())
	}
}

// dial implements forward.Dial.
func (m *management) dial(ctx context.Context, member string) (net.Conn, error) {
	for deadline := time.Now().Add(timing.Timeout(masterTimeout)); ; {
		stream, again, err := m.dialOnce(ctx, member)
		if err == nil {
			return stream, nil
		}
		if !again || m.n.stopRequested() || time.Now().After(deadline) || timing.Sleep(ctx, redialInterval) != nil {
			return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
	}
}

// dialOnce makes one attempt. again is set if the error may end within moments.
func (m *management) dialOnce(ctx context.Context, member string) (stream net.Conn, again bool, err error) {
	n, toMaster := m.n, member == forward.Master
	if _, err := n.masterBroker(); err == nil && toMaster {
		return nil, false, nil
	}
	if toMaster && forward.CallerOf(ctx).Port != forward.Socket {
		if err := n.checkProtections(); err != nil {
			return nil, false, err
		}
	}
	st := n.replica.Status()
	if member == forward.Elected {
		if member = masterOf(&st); member == "" {
			return nil, !quorumLost(st), errors.New("no master is elected")
		}
	}
	if member == st.MemberName && !toMaster {
		return nil, false, nil
	}
	i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool {
		return p.Up && (toMaster && p.ID == st.Leader || !toMaster && p.MemberName == member)
	})
	if i < 0 && !toMaster {
		return nil, false, unreachableMember(&st, member)
	}
	if i < 0 {
		s := n.Status()
		if s.Reason == "" {
			s.Reason = "the master is unreachable"
		}
		electing := s.Role != console.Failed && s.Role != console.Founding && !quorumLost(st)
		return nil, electing, fmt.Errorf("%w, and no master is known: %s", console.ErrNotMaster, s.Reason)
	}
	p := &st.Peers[i]
	name := p.MemberName
	if toMaster {
		name = "the master " + name
	}
	if stream, err = m.open(ctx, p, toMaster); err != nil {
		return nil, toMaster || errors.Is(err, errManagementBusy), fmt.Errorf("%s does not accept it: %w", name, err)
	}
	return stream, false, nil
}

// open opens a stream and reads its greeting.
func (m *management) open(ctx context.Context, p *replica.PeerStatus, toMaster bool) (net.Conn, error) {
	if !m.reserve() {
		return nil, errManagementBusy
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(greetingTimeout))
	defer cancel()
	conn, err := m.n.replica.OpenStream(ctx, p.ID, streamManage)
	if err != nil {
		m.streams.Add(-1)
		return nil, err
	}
	stream := m.watch(p.MemberName, conn)
	inTime := context.AfterFunc(ctx, func() { _ = conn.Close() })
	var greeting [1]byte
	switch _, err = io.ReadFull(stream, greeting[:]); {
	case !inTime():
		err = ctx.Err()
	case err != nil:
		err = errors.New("it has failed, or does not count this node as a member")
	case greeting[0] == greetBusy:
		err = errManagementBusy
	case toMaster && greeting[0] != greetMaster:
		err = errors.New("it is not serving")
	default:
		return stream, nil
	}
	return nil, errors.Join(err, stream.Close())
}

// A watchedStream ends when its member is disconnected. Close returns its reservation.
type watchedStream struct {
	net.Conn
	close func()
}

func (s *watchedStream) Close() error {
	s.close()
	return nil
}

func (m *management) watch(member string, conn net.Conn) net.Conn {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		defer m.streams.Add(-1)
		m.n.closeWhenLost(ctx, member, conn)
	})
	return &watchedStream{conn, func() { cancel(); watching.Wait() }}
}
