package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A verification compares the states of all members at one log entry. It adds nothing to the log.
// Any member can coordinate it, over one stream to each member:
//
//  1. Each member accepts the request.
//  2. Each slave suspends applying and reports its position. It still stores and acknowledges entries.
//  3. The master makes a checkpoint at its own position, or at the highest of the slaves, and reports
//     that position. It never waits for another node.
//  4. The slaves continue, and make a checkpoint at that position. Each member reports the digest of its
//     checkpoint.
//  5. Each member records the result.
//
// Closing a stream cancels the member's work.
const streamVerify = "verify"

const (
	verifyInterval      = 24 * time.Hour
	verifyRetryInterval = time.Hour       // after an incomplete verification
	verifyStepTimeout   = 2 * time.Second // for a step that involves no disk
	verifyDiskTimeout   = 10 * time.Second
	maxVerifyBytes      = 1 << 20 // in one direction of a stream
)

// A verifyMessage is a request or a response of any step, in JSON.
type verifyMessage struct {
	Version  int                   `json:"version,omitempty"` // store.DigestVersion
	Daily    bool                  `json:"daily,omitempty"`
	Decide   bool                  `json:"decide,omitempty"` // the request is for step 3
	Position wal.Index             `json:"position,omitempty"`
	Digest   string                `json:"digest,omitempty"`
	Problem  string                `json:"problem,omitempty"`
	Result   *console.Verification `json:"result,omitempty"`
}

type verifyStream struct {
	net.Conn
	decoder *json.Decoder
}

func newVerifyStream(c net.Conn) *verifyStream {
	return &verifyStream{c, json.NewDecoder(io.LimitReader(c, maxVerifyBytes))}
}

func (s *verifyStream) send(m verifyMessage) error {
	b, err := json.Marshal(m)
	if err = errors.Join(err, s.SetWriteDeadline(time.Now().Add(timing.Timeout(verifyStepTimeout)))); err == nil {
		_, err = s.Write(b)
	}
	return err
}

// receive waits for a message. A timeout of 0 means no limit.
func (s *verifyStream) receive(timeout time.Duration) (m verifyMessage, err error) {
	var deadline time.Time
	if timeout > 0 {
		deadline = time.Now().Add(timing.Timeout(timeout))
	}
	if err = s.SetReadDeadline(deadline); err == nil {
		err = s.decoder.Decode(&m)
	}
	return m, err
}

// A verifiedMember is the coordinator's view of a member.
type verifiedMember struct {
	console.VerifiedNode
	id       replica.ID
	stream   *verifyStream // nil if the member is unreachable
	position wal.Index
}

// ask performs one step, unless an earlier one has failed.
func (m *verifiedMember) ask(request verifyMessage, timeout time.Duration) {
	if m.Problem != "" {
		return
	}
	var response verifyMessage
	err := m.stream.send(request)
	if err == nil {
		response, err = m.stream.receive(timeout)
	}
	switch {
	case err == nil:
		m.position, m.Digest, m.Problem = response.Position, response.Digest, response.Problem
	case request.Version != 0:
		m.Problem = "does not respond: it has failed"
	default:
		m.Problem = "stopped responding: " + err.Error()
	}
}

// eachMember calls f for all members concurrently.
func eachMember(all []*verifiedMember, f func(*verifiedMember)) {
	var wg sync.WaitGroup
	for _, m := range all {
		wg.Go(func() { f(m) })
	}
	wg.Wait()
}

// Verify implements model.Verifier.
func (n *Node) Verify(ctx context.Context) (console.Verification, error) { return n.verify(ctx, false) }

func (n *Node) verify(ctx context.Context, daily bool) (console.Verification, error) {
	if n.replica == nil {
		return console.Verification{}, errors.New("cannot verify: this node is a standby, or has no open store; run the command on a member of the cluster")
	}
	st := n.replica.Status()
	if st.Failed != nil {
		return console.Verification{}, fmt.Errorf("cannot verify: %w", st.Failed)
	}
	if st.Table == nil || st.Leader == 0 {
		return console.Verification{}, errors.New("cannot verify: there is no master")
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all []*verifiedMember
	for _, s := range st.Table.Members {
		all = append(all, &verifiedMember{Node: s.Name, id: replica.ID(s.ID)})
	}
	eachMember(all, func(m *verifiedMember) {
		if slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == m.id && p.Diverged }) {
			m.Problem = "has diverged: see quorate store salvage --help"
			return
		}
		n.connectVerified(ctx, m, &running)
		m.ask(verifyMessage{Version: store.DigestVersion, Daily: daily}, verifyDiskTimeout)
	})
	position := agreeOnPosition(all, st.Leader)
	eachMember(all, func(m *verifiedMember) { m.ask(verifyMessage{Position: position}, 0) })
	if err := ctx.Err(); err != nil {
		return console.Verification{}, err
	}
	v := conclude(all, n.cfg.Store.Replicas)
	v.Time, v.Position = n.env.Now(), uint64(position)
	eachMember(all, func(m *verifiedMember) {
		if m.stream != nil && m.stream.send(verifyMessage{Result: &v}) == nil {
			_, _ = m.stream.receive(verifyDiskTimeout) // the member closes the stream when it has recorded the result
		}
	})
	return v, nil
}

// connectVerified opens the stream to a member, which may be this node.
func (n *Node) connectVerified(ctx context.Context, m *verifiedMember, running *sync.WaitGroup) {
	var conn net.Conn
	if m.id == n.replica.Status().ID {
		var own net.Conn
		conn, own = net.Pipe()
		running.Go(func() { n.serveVerify(m.Node, own) })
	} else {
		dial, cancel := context.WithTimeout(ctx, timing.Timeout(verifyStepTimeout))
		defer cancel()
		for {
			var err error
			if conn, err = n.replica.OpenStream(dial, m.id, streamVerify); err == nil {
				break
			}
			if !n.connectedTo(m.Node) || timing.Sleep(dial, verifyStepTimeout/10) != nil { // a busy node may miss a handshake
				if m.Problem = "is down or unreachable"; n.connectedTo(m.Node) {
					m.Problem += ": " + err.Error()
				}
				return
			}
		}
	}
	m.stream = newVerifyStream(conn)
	running.Go(func() { n.closeWhenLost(ctx, m.Node, conn) })
}

// closeWhenLost closes a stream when ctx is done or the member is disconnected. A stream has no heartbeat.
func (n *Node) closeWhenLost(ctx context.Context, member string, stream net.Conn) {
	defer stream.Close()
	for timing.Sleep(ctx, time.Second) == nil {
		if !n.connectedTo(member) {
			return
		}
	}
}

func (n *Node) connectedTo(member string) bool {
	st := n.replica.Status()
	return member == st.MemberName || slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.MemberName == member })
}

// agreeOnPosition performs steps 2 and 3.
func agreeOnPosition(all []*verifiedMember, master replica.ID) (position wal.Index) {
	for _, decide := range []bool{false, true} {
		eachMember(all, func(m *verifiedMember) {
			if decide == (m.id == master) {
				m.ask(verifyMessage{Decide: decide, Position: position}, verifyStepTimeout)
			}
		})
		for _, m := range all {
			position = max(position, m.position)
		}
	}
	return position
}

// conclude derives the result from the members' responses.
func conclude(all []*verifiedMember, configured int) console.Verification {
	v := console.Verification{Result: console.ReplicasEqual}
	for _, m := range all {
		v.Nodes = append(v.Nodes, m.VerifiedNode)
	}
	if len(all) < configured {
		v.Nodes = append(v.Nodes, console.VerifiedNode{Node: "other nodes", Problem: fmt.Sprintf("only %d of %d nodes have joined", len(all), configured)})
	}
	switch {
	case len(v.Groups()) > 1:
		v.Result = console.ReplicasDiffer
	case slices.ContainsFunc(v.Nodes, func(n console.VerifiedNode) bool { return n.Problem != "" || n.Digest == "" }):
		v.Result = console.ReplicasUnverified
	}
	return v
}

// verifyDaily starts a verification once a day while this node is the master.
func (n *Node) verifyDaily(ctx context.Context) error {
	for timing.Sleep(ctx, time.Minute) == nil {
		if n.replica.Status().Role != replica.Leader || !verificationDue(n.checks.get(), n.env.Now()) {
			continue
		}
		if _, err := n.verify(ctx, true); err != nil && ctx.Err() == nil {
			n.log.Warn("Cannot start the daily verification", "error", err)
		}
		_ = timing.Sleep(ctx, verifyRetryInterval)
	}
	return nil
}

// verificationDue reports whether the last result is a day old. A clock that was set back counts too.
func verificationDue(i console.Integrity, now time.Time) bool {
	last := i.Since
	if i.Verification != nil {
		last = i.Verification.Time
	}
	return now.Sub(last).Abs() >= verifyInterval
}
