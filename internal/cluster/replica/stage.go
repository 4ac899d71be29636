package replica

import "sync/atomic"

// A stage is a part of the node's work that one goroutine at a time performs: the loop, the writer or
// the applier. No goroutine belongs to a stage. When a stage gives work to an idle one, the same
// goroutine continues there, so a lone request passes several stages without waking a thread. A busy
// stage finds the new work itself, which makes batches.
//
// There are as many workers as stages, so a stage that waits for a disk never holds up another.
type stage struct {
	// round does the work that is waiting. It returns the stages for which it has left work, the more urgent one first.
	round func() (first, second *stage)

	runnable chan *stage  // shared by all stages; has those that wait for a worker
	due      atomic.Int64 // requests for a round; the goroutine that raises it from 0 owns the stage
	ending   atomic.Bool
	ended    chan struct{}
}

// stages are the three stages of a node.
type stages struct{ loop, writer, applier stage }

func (n *Node) initStages() {
	all := &n.stages
	n.inbox.loop = &all.loop
	runnable := make(chan *stage, 3)
	for _, s := range []*stage{&all.loop, &all.writer, &all.applier} {
		s.runnable, s.ended = runnable, make(chan struct{})
	}
}

// start starts the workers. Each runs any stage, and exits when it has ended one; see stage.end.
func (all *stages) start() {
	for range cap(all.loop.runnable) {
		go work(all.loop.runnable)
	}
}

func work(runnable <-chan *stage) {
	for s := range runnable {
		for ; s != nil; s = s.step() {
			if s.ending.Load() {
				close(s.ended) // it stays claimed
				return
			}
		}
	}
}

// claim requests a round, and reports whether the caller must run it or hand it over. s may be nil.
func (s *stage) claim() bool { return s != nil && s.due.Add(1) == 1 }

// wake requests a round from another goroutine. It never blocks. s may be nil.
func (s *stage) wake() {
	if s.claim() {
		s.runnable <- s
	}
}

// step runs one round of a claimed stage. It returns the stage that the caller owns now, or nil.
func (s *stage) step() *stage {
	requests := s.due.Load()
	if s.ending.Load() { // after the load, because a round must not use up the request of end
		return s
	}
	first, second := s.round()
	switch {
	case s.due.Add(-requests) > 0:
		second.wake()
		first.wake()
		return s
	case first.claim():
		second.wake()
		return first
	case second.claim():
		return second
	}
	return nil
}

// lend requests a round, and runs it on the calling goroutine if the stage is idle. Workers do whatever follows.
func (s *stage) lend() {
	if !s.claim() {
		return
	}
	if next := s.step(); next != nil {
		next.runnable <- next
	}
}

// end waits for the current round, and prevents further ones. The caller then owns the stage's state.
func (s *stage) end() {
	s.ending.Store(true)
	s.wake()
	<-s.ended
}
