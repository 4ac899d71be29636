package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
)

// Exit statuses that several commands share.
const (
	exitUnknown     exit = 4   // a check found no fault, but could not check everything
	exitInterrupted exit = 130 // Ctrl-C
)

// clusterExitStatus returns exit status 1 if the cluster is not serving. If complete is true, it
// also returns 1 if the cluster has less than its full redundancy.
func clusterExitStatus(st console.Status, complete bool) error {
	serves := st.Master != "" && (st.Master != st.Node || st.Ready)
	if st.Site != nil {
		serves = st.Ready
	}
	if !serves || complete && len(incompleteReasons(st)) > 0 {
		return exit(1)
	}
	return nil
}

// incompleteReasons returns the reasons why a node's status does not prove that the cluster is
// complete.
func incompleteReasons(st console.Status) (reasons []string) {
	if st.Site != nil {
		if st.Site.Unknown || st.Site.Behind > 0 {
			return []string{"the primary site has not confirmed that this node has all its log entries"}
		}
		return nil
	}
	switch {
	case len(st.Members) == 0 || st.Node != "" && !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.MemberName == st.Node }):
		reasons = append(reasons, st.Node+" is not a member")
	case st.Node != "" && !st.Ready:
		reasons = append(reasons, st.Node+" is not ready")
	}
	if st.HasNote(console.NoteOtherCluster) {
		reasons = append(reasons, "nodes of another cluster are running")
	}
	return append(reasons, unhealthyMembers(st)...)
}

// unhealthyMembers describes each configured node that could not take over as master.
func unhealthyMembers(st console.Status) (reasons []string) {
	if st.Integrity.Differs() {
		reasons = append(reasons, "the replicas differ")
	}
	if st.Replicas < st.ConfiguredReplicas {
		reasons = append(reasons, fmt.Sprintf("%d of %d configured nodes are members", st.Replicas, st.ConfiguredReplicas))
	}
	for _, m := range st.Members {
		if fault := memberFault(m); m.Vacant {
			reasons = append(reasons, "a member position is vacant")
		} else if fault != "" {
			reasons = append(reasons, m.MemberName+" "+fault)
		}
	}
	return reasons
}

// memberFault completes the sentence that says why a member could not take over as master. It returns "" if it could.
func memberFault(m console.Member) string {
	const maxLag = 2 * time.Second
	switch {
	case m.Diverged:
		return "has diverged"
	case !m.Up:
		return "is missing"
	case m.Obstacle != "":
		return "cannot catch up: " + m.Obstacle
	case m.Damaged:
		return "has damaged data"
	case m.Learning, m.Late > timing.Timeout(maxLag).Milliseconds():
		return "is catching up"
	case m.Unfit != "":
		return "cannot be master: " + m.Unfit
	}
	return ""
}
