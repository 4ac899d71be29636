package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica"
)

// preferenceTimes are the periods of a preferenceRule.
type preferenceTimes struct {
	poll     time.Duration // between two evaluations of the rule
	settle   time.Duration // for which the preferred node must be healthy without interruption
	interval time.Duration // between two attempts, before any back-off
}

var defaultPreferenceTimes = preferenceTimes{poll: time.Second, settle: time.Minute, interval: 10 * time.Minute}

const (
	// maxPreferenceDoublings limits the back-off: 160 minutes with the default interval.
	maxPreferenceDoublings = 4
	// maxPreferredLag is the longest lag or silence of a healthy preferred node. Clients wait during a
	// transfer until that node has the whole log.
	maxPreferredLag = 2 * time.Second
)

// A preferenceRule decides when the master transfers leadership to the preferred node. It has no
// clock and no side effects. Times are durations since an arbitrary start.
//
// Slaves evaluate the rule too. The back-off therefore also holds if a preferred master fails and a
// different node than before succeeds it.
type preferenceRule struct {
	times preferenceTimes
	loss  func(*replica.Status) string // describes the messages that a transfer would discard; may be nil

	healthySince map[replica.ID]time.Duration // the healthy preferred slaves; empty unless this node is master
	term         uint64                       // the term to which healthySince belongs
	notBefore    time.Duration                // earliest time of the next attempt
	doublings    int                          // failures since a preferred master last stayed for a whole interval

	leader      replica.ID    // the last known master
	onProbation bool          // leader is preferred and took over less than an interval ago
	tookOver    time.Duration // valid with onProbation
}

// A transferDecision is the result of one evaluation of a rule. At most one field is set.
type transferDecision struct {
	transferTo string // member name
	delay      string // why the master does not transfer leadership yet
}

// decide evaluates the rule. The argument serving is true if this node is a master that accepts clients.
func (r *preferenceRule) decide(st *replica.Status, serving bool, now time.Duration) transferDecision {
	r.observeLeader(st, now)
	previous := r.healthySince
	if r.healthySince = nil; r.term != st.Term {
		previous, r.term = nil, st.Term
	}
	if !serving || st.Role != replica.Leader || st.Preference != replica.NotPreferred || len(membersWith(st, replica.PreferenceSuspended)) > 0 {
		return transferDecision{}
	}
	var best *replica.PeerStatus
	var delay string
	r.healthySince = map[replica.ID]time.Duration{}
	for i := range st.Peers {
		p := &st.Peers[i]
		if !p.Up || p.Preference != replica.Preferred {
			continue
		}
		if strings.HasPrefix(p.WhyUnfit, wording.SlowDisk) {
			// The node has just handed over. Its flush time as a slave would not show occasional stalls.
			r.notBefore = max(r.notBefore, now+r.interval())
		}
		if why := cmp.Or(nodeObstacle(st, p), clusterObstacle(st)); why != "" {
			delay = p.MemberName + ": " + why
			continue
		}
		since, ok := previous[p.ID]
		if !ok {
			since = now
		}
		if r.healthySince[p.ID] = since; best == nil || since < r.healthySince[best.ID] {
			best = p
		}
	}
	if best == nil {
		return transferDecision{delay: delay}
	}
	if due := max(r.healthySince[best.ID]+r.times.settle, r.notBefore); now < due {
		return transferDecision{delay: fmt.Sprintf("%s: the transfer is due in %v", best.MemberName, (due - now).Round(time.Second))}
	}
	if r.loss != nil {
		if why := r.loss(st); why != "" {
			return transferDecision{delay: best.MemberName + ": " + why}
		}
	}
	r.notBefore = now + r.interval()
	return transferDecision{transferTo: best.MemberName}
}

// failed records a failed attempt, and returns the time until the next one.
func (r *preferenceRule) failed(now time.Duration) time.Duration {
	r.doublings = min(r.doublings+1, maxPreferenceDoublings)
	r.notBefore = now + r.interval()
	return r.interval()
}

func (r *preferenceRule) interval() time.Duration { return r.times.interval << r.doublings }

// observeLeader counts a preferred master that loses leadership within an interval as a failure.
func (r *preferenceRule) observeLeader(st *replica.Status, now time.Duration) {
	if st.Leader == 0 {
		return
	}
	if st.Leader != r.leader {
		if r.onProbation {
			r.failed(now)
		}
		r.onProbation = r.leader != 0 && leaderIsPreferred(st)
		r.leader, r.tookOver = st.Leader, now
	}
	if r.onProbation && now-r.tookOver >= r.times.interval {
		r.onProbation, r.doublings, r.notBefore = false, 0, 0
	}
}

func leaderIsPreferred(st *replica.Status) bool {
	if st.Leader == st.ID {
		return st.Preference != replica.NotPreferred
	}
	return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == st.Leader && p.Preference != replica.NotPreferred })
}

// nodeObstacle returns why the connected slave p should not become master now, or "".
func nodeObstacle(st *replica.Status, p *replica.PeerStatus) string {
	switch {
	case p.Unfit:
		return "the node is not eligible for election"
	case p.Unrepaired:
		return "the node has damaged data"
	case p.Edge.Draining:
		return "the node is drained"
	case p.Role != replica.Follower || p.Leader != st.ID || slices.Contains(st.Learners, p.ID):
		return "the node is not a voting slave of this master"
	case p.Behind || p.Late > maxPreferredLag || p.Heard > maxPreferredLag:
		return "the node has not caught up"
	case p.Slow:
		return "the node's disk is slow"
	case p.Disk.Room <= 0:
		return "the node's disk is full"
	case !canTakeClients(*p):
		return "the node does not accept clients"
	}
	return ""
}

// clusterObstacle returns why the cluster should not change its master without need, or "".
func clusterObstacle(st *replica.Status) string {
	if st.Joining != 0 {
		return "the membership is changing"
	}
	return ""
}

// membersWith returns the sorted names of the connected nodes, including this one, that report the
// given preference.
func membersWith(st *replica.Status, preference replica.Preference) (names []string) {
	if st.Preference == preference {
		names = append(names, st.MemberName)
	}
	for _, p := range st.Peers {
		if p.Up && p.Preference == preference {
			names = append(names, p.MemberName)
		}
	}
	slices.Sort(names)
	return names
}
