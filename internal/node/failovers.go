package node

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
)

// The cluster's last changes of master are a cluster record, which each new master extends when it accepts clients.
// The master measures the downtime on its own clock, from the last sign that its predecessor served. In a planned
// change, the predecessor passes on the cause and the time for which it has already served no clients.

const (
	failoversRecord = "failovers" // a JSON array of console.Failover, newest first
	maxFailovers    = 50
)

// A failoverCache holds the decoded record, because the status is requested often.
type failoverCache struct {
	last atomic.Pointer[decodedFailovers]
}

type decodedFailovers struct {
	text string
	all  []console.Failover
}

// failovers returns the cluster's last changes of master, newest first.
func (n *Node) failovers() []console.Failover {
	text, d := n.store.Record(failoversRecord), n.failoverCache.last.Load()
	if d == nil || d.text != text {
		if d = (&decodedFailovers{text: text}); json.Unmarshal([]byte(text), &d.all) != nil {
			d.all = nil // there is no record yet
		}
		n.failoverCache.last.Store(d)
	}
	return slices.Clone(d.all)
}

// A departure is what a master tells its successor in a planned change.
type departure struct {
	Cause     console.FailoverCause `json:"cause"`
	Discarded int64                 `json:"discarded,omitempty"`
}

// depart announces the transfer that follows. This node has served no clients after since.
func (n *Node) depart(since time.Time, d departure) {
	note, _ := json.Marshal(d) // cannot fail for this type
	n.replica.Depart(since, string(note))
}

// recordFailover adds the term in which this node has just begun to serve to the cluster's record. It does not
// wait for the commit. It returns the downtime, or false if the term is no change of master.
func (n *Node) recordFailover(st *replica.Status) (downtime time.Duration, changed bool) {
	n.replica.Depart(time.Now(), "") // a transfer may have failed in this term
	earlier, predecessors := n.failovers(), n.replica.Predecessors()
	firstMaster := n.store.PreviousTermIndex() == 0
	alreadyRecorded := len(earlier) > 0 && earlier[0].Term == st.Term
	if firstMaster || alreadyRecorded || n.cfg.Store.Election == config.Alone {
		return 0, false
	}
	f := console.Failover{At: n.env.Now().UTC().Truncate(time.Millisecond), Term: st.Term, Master: st.MemberName, Cause: console.CauseRestart}
	downtime = n.env.Now().Sub(n.started)
	if p, known := lastServing(predecessors, earlier); known {
		d := departureOf(p, st.ID)
		f.Previous, f.Cause, f.Discarded, downtime = memberName(st, p.Leader), d.Cause, d.Discarded, link.Now()-p.Served
	} else if len(earlier) > 0 {
		f.Previous = earlier[0].Master
	}
	f.Gap = downtime.Milliseconds()
	n.writeFailovers(st.Term, slices.Insert(earlier[:min(len(earlier), maxFailovers-1)], 0, f))
	return downtime, true
}

func (n *Node) writeFailovers(term uint64, all []console.Failover) {
	done := func(_ store.Result, err error) {
		if err != nil {
			n.log.Debug("Cannot record the change of master", "error", err)
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		done(store.Result{}, err)
		return
	}
	var b store.Batch
	b.SetRecord(failoversRecord, string(text))
	n.storeForTerm(term).Propose(&b, done)
}

// lastServing returns the last predecessor that has served clients. A later one would have recorded its own term.
func lastServing(all []replica.Predecessor, recorded []console.Failover) (p replica.Predecessor, known bool) {
	i := len(all) - 1
	if len(recorded) > 0 {
		i = slices.IndexFunc(all, func(p replica.Predecessor) bool { return p.Term >= recorded[0].Term })
	}
	if i < 0 {
		return p, false
	}
	return all[i], true
}

// departureOf returns the way in which a predecessor of the node self has ended its term.
func departureOf(p replica.Predecessor, self replica.ID) (d departure) {
	switch {
	case json.Unmarshal([]byte(p.Note), &d) == nil:
		return d
	case p.Invited: // only a master that cannot continue resigns without a note
		return departure{Cause: console.CauseFault}
	case p.Leader == self:
		return departure{Cause: console.CauseQuorum}
	}
	return departure{Cause: console.CauseCrash}
}
