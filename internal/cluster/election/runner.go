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
	Campaign()
	ForgetLeader()
}

// A View provides a driver's information about the cluster, beyond the state of the replication
// connections.
type View interface {
	// Gate reports whether a node without a leader may start an election.
	Gate() Gate
	// Unregistered reports whether the driver has seen the leader disappear from its registry. The
	// result is only a hint.
	Unregistered(leader replica.ID) bool
	// JoinOrder returns a node's position in the join order, or 0 if it has none.
	JoinOrder(replica.ID) uint64
	// Changed returns a channel that is closed at the next change of the view.
	Changed() <-chan struct{}
}

// A Gate is a driver's decision on whether a node without a leader may start an election. The zero
// Gate is open, which allows the election.
type Gate struct {
	BlockReason string // why the node must not start an election; empty if it may
	NoQuorum    bool   // the reason is that too few members are registered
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
	r              Replica
	v              View
	log            *slog.Logger
	elector        Elector
	start          time.Time
	lostLeader     replica.ID // leader whose loss was logged last
	loggedReason   string     // reason that was logged last
	loggedNoQuorum bool       // the lack of a quorum has been logged
	loggedWaiting  bool       // the wait for log positions has been logged in this leaderless period
}

// step makes one decision and applies it. It returns the delay until the next decision.
func (w *runner) step() time.Duration {
	st := w.r.Status()
	gate := w.v.Gate()
	d := w.elector.Decide(Input{
		Now:                time.Since(w.start),
		Status:             &st,
		Gate:               gate,
		LeaderUnregistered: st.Leader != 0 && w.v.Unregistered(st.Leader),
		JoinOrder:          w.v.JoinOrder,
	})
	if d.ForgetLeader {
		if w.lostLeader != st.Leader {
			w.lostLeader = st.Leader
			logging.NewElection.Log(w.log)
			w.log.Info("Lost the master", "master", nodeName(&st, st.Leader), "because", d.LossReason)
		}
		w.r.ForgetLeader()
	} else if st.Leader != 0 {
		w.lostLeader = 0
	}
	if d.Campaign {
		w.log.Info("Starting an election", "term", st.LastTerm, "position", st.LastIndex)
		w.r.Campaign()
	}
	w.logReason(&st, &d)
	return d.Next
}

// logReason logs why there is no master whenever the reason changes.
func (w *runner) logReason(st *replica.Status, d *Decision) {
	if d.NoQuorum && !w.loggedNoQuorum {
		logging.NotEnough.Log(w.log)
	}
	if d.BlockReason != w.loggedReason && d.BlockReason != "" && st.Founded {
		w.log.Info("There is no master, and this node cannot start an election: " + d.BlockReason)
	}
	if d.AwaitsPositions && !w.loggedWaiting {
		logging.NoPositions.Log(w.log)
	}
	w.loggedReason, w.loggedNoQuorum = d.BlockReason, d.NoQuorum
	w.loggedWaiting = d.AwaitsPositions || w.loggedWaiting && st.Leader == 0
}

// nodeName returns a node's name in the member table, or its ID if it is not in the table.
func nodeName(st *replica.Status, id replica.ID) string {
	if st.Table != nil {
		for _, s := range st.Table.Members {
			if s.ID == uint64(id) {
				return s.Name
			}
		}
	}
	return NodeText(id)
}
