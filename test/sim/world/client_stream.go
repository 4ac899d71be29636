package world

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/store"
)

// streamTimeout is how long a stream waits for confirmations. It exceeds the longest pause that a
// master survives without stepping down.
const streamTimeout = 1200 * ms

// A stream is a client that has several messages in flight and does not use duplicate detection. If
// a confirmation times out, the stream reconnects and resends the unconfirmed messages. It may
// reconnect to a paused process, because the kernel of such a process still accepts connections.
// Duplicates are allowed, but a message from the old connection must not enter the queue after a
// message from the new connection.
type stream struct {
	*client
	queue      store.QueueID
	connection int // number of the current connection
	message    int // number of the last confirmed message
	confirmed  []streamID
	seen       streamID // the last message read from the queue
}

// A streamID identifies a message of a stream. It is stored in the message's header.
type streamID struct{ connection, message int }

func (m streamID) header() []byte { return fmt.Appendf(nil, "%d %d", m.connection, m.message) }

func (m streamID) before(o streamID) bool {
	return m.connection < o.connection || m.connection == o.connection && m.message < o.message
}

func newStream(w *World, n int) *stream {
	s := &stream{client: newClient(w, n)}
	s.queues = s.queues[:1]
	return s
}

func (s *stream) run(ctx context.Context) {
	s.create(ctx)
	s.queue = s.queues[0].id
	for ctx.Err() == nil {
		sleep(s.rng, s.w.pause[0], s.w.pause[1])
		if s.pauseRequested {
			s.read(ctx)
			s.idle()
		}
		if l := s.findMaster(); l != nil {
			s.useConnection(ctx, l, l.tenure)
		}
	}
}

// findMaster returns the current master, or a paused process that was master before the pause.
func (s *stream) findMaster() *process {
	if m := s.w.master(); m != nil {
		return m
	}
	for _, h := range s.w.hosts {
		if h.process != nil && h.process.stopped && h.process.tenure != nil {
			return h.process
		}
	}
	return nil
}

// useConnection sends over one connection until a message is not confirmed.
func (s *stream) useConnection(ctx context.Context, l *process, g *masterTerm) {
	if !l.do(streamTimeout, func() {}) { // the login
		return
	}
	s.connection++
	for ctx.Err() == nil && !s.pauseRequested && len(s.confirmed) < 2000 && s.burst(l, g) {
		sleep(s.rng, s.w.pause[0], s.w.pause[1])
	}
}

// burst sends some messages and reports whether all were confirmed.
func (s *stream) burst(l *process, g *masterTerm) bool {
	n := 1 + s.rng.IntN(20)
	answers := make(chan error, n)
	marks := make([]streamID, n)
	for i := range marks {
		marks[i] = streamID{s.connection, s.message + 1 + i}
	}
	go func() {
		l.h.w.Enter(l.slot)
		for _, m := range marks {
			sleep(s.rng, 0, ms) // the server reads one frame at a time
			var b store.Batch
			b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: s.queue}}, Header: m.header()})
			l.store.ProposeTo(replicated{l.node, g.term}, &b, func(_ store.Result, err error) { answers <- err })
		}
	}()
	timeout := time.NewTimer(streamTimeout)
	defer timeout.Stop()
	for _, m := range marks {
		select {
		case err := <-answers:
			if err != nil {
				return false
			}
			s.message, s.confirmed = m.message, append(s.confirmed, m)
		case <-l.dead:
			return false
		case <-timeout.C:
			s.w.story.logf(s.name, "abandons connection %d to %s", s.connection, l.h.name)
			return false
		}
	}
	return true
}

// read reads the queue, checks its contents and purges it.
func (s *stream) read(ctx context.Context) {
	for after := (store.Pos{}); ctx.Err() == nil; {
		var got []store.Stored
		s.client.read(ctx, func(st *store.Store) (_ []store.Pos, problem string) {
			var err error
			if got, err = st.Load(s.queue, after, 100, 1<<20); err != nil {
				return nil, err.Error()
			}
			return nil, ""
		})
		if len(got) == 0 {
			break
		}
		after = got[len(got)-1].Pos
		for i := range got {
			s.checkOrder(string(got[i].Header))
		}
	}
	if len(s.confirmed) > 0 && ctx.Err() == nil {
		s.w.checker.violation("%s: confirmed message %v is missing", s.name, s.confirmed[0])
	}
	s.proposeWithRetry(ctx, func(b *store.Batch) { b.PurgeQueue(s.queue) })
}

// checkOrder checks the next message of the queue.
func (s *stream) checkOrder(header string) {
	var m streamID
	if _, err := fmt.Sscan(header, &m.connection, &m.message); err != nil {
		s.w.checker.violation("%s: header %q: %v", s.name, header, err)
	}
	if m.before(s.seen) {
		s.w.checker.violation("%s: message %v is queued after %v", s.name, m, s.seen)
	}
	s.seen = m
	if len(s.confirmed) > 0 && s.confirmed[0] == m {
		s.confirmed = s.confirmed[1:]
	}
}
