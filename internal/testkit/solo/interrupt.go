package solo

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/storage/wal"
)

// An Ending is a way in which the master's term ends during an operation.
type Ending string

// The endings. The last three need an edge.
const (
	Crash         Ending = "crash"
	Restart       Ending = "restart" // a crash, after which a new store is built from the log
	Transfer      Ending = "transfer"
	LostReply     Ending = "lost reply"          // the edge gets no answer for the last entry
	CrashInGate   Ending = "crash in the gate"   // the next master crashes before it admits the edge
	CrashInResume Ending = "crash in the resume" // the next master executes the repeated requests, but its answers are lost
)

// StepTime is the virtual time that Interrupt lets pass before each entry, so that timers can fire.
const StepTime = 100 * time.Millisecond

// An Interruption is one run of InterruptEverywhere.
type Interruption struct {
	*Node
	Ending Ending

	entries int
	more    bool
}

// InterruptEverywhere runs a scenario on a new node in virtual time: for each Ending, for each prefix
// of the log entries of its operation, and both directly and through an edge that keeps its clients.
// The scenario prepares its state, calls Interrupt once, and checks the result.
func InterruptEverywhere(t *testing.T, cfg master.Config, scenario func(*testing.T, *Interruption)) {
	bothWays(t, func(t *testing.T, s setting) {
		endings := []Ending{Crash, Restart, Transfer}
		if s.throughEdge {
			endings = []Ending{Crash, Transfer, LostReply, CrashInGate, CrashInResume}
		}
		for _, ending := range endings {
			for entries, more := 0, true; more; entries++ {
				r := &Interruption{Ending: ending, entries: entries}
				t.Run(fmt.Sprintf("%s after %d", ending, entries), func(t *testing.T) {
					s.simulate(t, func(t *testing.T) {
						r.Node = Start(t, cfg)
						r.KeepClients()
						scenario(t, r)
					})
				})
				more = r.more
			}
		}
	})
}

// Interrupt starts the operation on another goroutine, commits this run's prefix of its entries, and
// replaces the master. It returns when the operation has returned.
func (r *Interruption) Interrupt(operation func()) {
	synctest.Wait()
	r.Hold(true, false)
	done := make(chan struct{})
	go func() {
		defer close(done)
		operation()
	}()
	for i := range r.entries {
		if time.Sleep(StepTime); r.Ending == LostReply && i == r.entries-1 {
			r.clientEdge.LoseAnswers()
			r.more = true // the client cannot continue, so only the next run shows whether entries follow
		}
		synctest.Wait()
		r.more = r.more && r.Held() > 0
		r.CommitPrefix(1)
	}
	time.Sleep(StepTime)
	r.more = r.CommitPrefix(0) || r.more
	r.endTerm()
	<-done
}

// CommitPrefix applies at most count held proposals one by one, including those that they cause. It
// reports whether a further proposal is held. It needs virtual time.
func (n *Node) CommitPrefix(count int) (more bool) {
	for synctest.Wait(); count > 0 && n.Held() > 0; count-- {
		n.CommitHeld(1)
		synctest.Wait()
	}
	return n.Held() > 0
}

func (r *Interruption) endTerm() {
	switch r.Ending {
	case Transfer:
		time.AfterFunc(time.Millisecond, func() { r.Hold(false, false) })
		r.Transfer()
		return
	case Restart:
		r.EndTerm()
		r.replayLog()
		r.BeginTerm()
		r.OpenGate()
		return
	case CrashInGate, CrashInResume:
		r.EndTerm()
		r.BeginTerm()
		if synctest.Wait(); r.Ending == CrashInResume {
			r.clientEdge.LoseAnswers()
			r.OpenGate()
			synctest.Wait()
		}
	}
	r.Crash()
}

// replayLog replaces the store with one that has applied the same entries. No master is running.
func (n *Node) replayLog() {
	synctest.Wait()
	if err := n.Store.Close(); err != nil {
		n.t.Fatal(err)
	}
	n.openStore()
	for i := wal.Index(1); i <= n.mu.last; i++ {
		e := n.mu.entries[i]
		n.Store.Apply(i, e.term, 0, e.batch)
		n.Store.Settle(i, e.term, nil)
	}
	n.Store.SetObserver(n.observe)
}
