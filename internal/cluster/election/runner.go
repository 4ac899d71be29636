package election

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/cluster/replica"
)

// A Replica is the part of the replicated log that the election uses.
type Replica interface {
	Status() replica.Status
	Changed() <-chan struct{}
	Stand()
	Forget()
}

// A View provides a driver's information about the cluster, beyond the state of the replication
// connections.
type View interface {
	// Gate reports whether a node without a leader may start an election.
	Gate() Gate
	// Gone reports whether the driver has seen the node disappear. The result is only a hint.
	Gone(leader replica.ID) bool
	// Sequence returns a node's position in the join order, or 0 if it has none.
	Sequence(replica.ID) uint64
	// Changed returns a channel that is closed at the next change of the view.
	Changed() <-chan struct{}
}

// A Gate is a driver's decision on whether a node without a leader may start an election.
type Gate struct {
	Shut string // reason why it must not; empty if it may
	Few  bool   // the reason is that too few members are present
}

// Run applies an Elector's decisions to r until ctx is done. It makes a new decision whenever r or
// the view changes, and when the Elector's delay has elapsed.
func Run(ctx context.Context, r Replica, v View, weight int, log *slog.Logger) error {
	w := runner{r: r, v: v, log: log, elector: Elector{Weight: weight, Random: rand.Int64N}, start: time.Now()}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for ctx.Err() == nil {
		changed, viewChanged := r.Changed(), v.Changed()
		var timeout <-chan time.Time
		if next := w.step(); next > 0 {
			timer.Reset(next)
			timeout = timer.C
		}
		select {
		case <-changed:
		case <-viewChanged:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

type runner struct {
	r             Replica
	v             View
	log           *slog.Logger
	elector       Elector
	start         time.Time
	lostLeader    replica.ID // leader whose loss was logged last
	loggedReason  string     // reason that was logged last
	loggedTooFew  bool       // the lack of nodes has been logged
	loggedWaiting bool       // the wait for log positions has been logged in this leaderless period
}

// step makes one decision and applies it. It returns the delay until the next decision.
func (w *runner) step() time.Duration {
	st := w.r.Status()
	gate := w.v.Gate()
	d := w.elector.Decide(Input{
		Now: time.Since(w.start), Status: &st, Shut: gate.Shut, Few: gate.Few,
		Gone: st.Leader != 0 && w.v.Gone(st.Leader), Sequence: w.v.Sequence,
	})
	if d.Forget {
		if w.lostLeader != st.Leader {
			w.lostLeader = st.Leader
			logging.NewElection.Log(w.log)
			w.log.Info("Lost the master", "master", nodeName(&st, st.Leader), "because", d.Reason)
		}
		w.r.Forget()
	} else if st.Leader != 0 {
		w.lostLeader = 0
	}
	if d.Stand {
		w.log.Info("Starting an election", "term", st.LastTerm, "position", st.LastIndex)
		w.r.Stand()
	}
	w.logReason(&st, &d)
	return d.Next
}

// logReason logs why there is no master whenever the reason changes.
func (w *runner) logReason(st *replica.Status, d *Decision) {
	if d.Few && !w.loggedTooFew {
		logging.NotEnough.Log(w.log)
	}
	if d.Why != w.loggedReason && d.Why != "" && st.Founded {
		w.log.Info("There is no master, and this node cannot start an election: " + d.Why)
	}
	if d.Waits && !w.loggedWaiting {
		logging.NoPositions.Log(w.log)
	}
	w.loggedReason, w.loggedTooFew = d.Why, d.Few
	w.loggedWaiting = d.Waits || w.loggedWaiting && st.Leader == 0
}

// nodeName returns a node's name in the membership table, or its ID if it is not in the table.
func nodeName(st *replica.Status, id replica.ID) string {
	if st.Table != nil {
		for _, s := range st.Table.Seats {
			if s.ID == uint64(id) {
				return s.Name
			}
		}
	}
	return NodeText(id)
}
