package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
)

// outageWarnDelay is how long a node waits without a master before it logs a warning. A normal
// election takes less time.
const outageWarnDelay = 3 * time.Second

// An outage tracks a period without a master, as seen by this node. A long outage is logged as a
// warning, so that log monitoring detects it.
type outage struct {
	began     time.Time // zero while there is a master
	logged    bool
	hadMaster bool // a master has existed since this node started
	timer     *time.Timer
}

// observe updates the outage from the replica status and logs its start and end. The caller must
// call observe again when the channel from due fires.
func (o *outage) observe(n *Node, st *replica.Status) {
	served := st.Leader != 0 || st.Role == replica.Leader
	switch {
	case served && o.logged && !o.hadMaster:
		n.log.Info("A master is available", "after", time.Since(o.began).Round(time.Second/10))
		o.end()
	case served && o.logged:
		n.log.Warn("A master is available again", "after", time.Since(o.began).Round(time.Second/10))
		fallthrough
	case served:
		o.end()
	case o.began.IsZero():
		o.began, o.timer = time.Now(), time.NewTimer(outageWarnDelay)
	case !o.logged && time.Since(o.began) >= outageWarnDelay:
		o.logged = true
		if st.Failed != nil || st.Refused != "" || st.Unapproved { // the other nodes may have a master
			n.log.Warn("This node cannot serve clients: " + n.whyNoMaster(st))
		} else {
			n.log.Warn("There is no master, so clients cannot connect: " + n.whyNoMaster(st))
		}
	}
}

func (o *outage) end() {
	if o.timer != nil {
		o.timer.Stop()
	}
	*o = outage{hadMaster: true}
}

func (o *outage) due() <-chan time.Time {
	if o.timer == nil {
		return nil
	}
	return o.timer.C
}

// whyNoMaster explains why the cluster, or this node, has no master.
func (n *Node) whyNoMaster(st *replica.Status) string {
	switch {
	case st.Failed != nil:
		return "this node has failed: " + st.Failed.Error()
	case st.Damage != "":
		return st.Damage
	case st.Unapproved:
		return whyUnapproved(st)
	case st.Refused != "":
		return "the master refuses to add this node to the cluster: " + st.Refused
	case !st.Founded && n.needsRecovery(st):
		return n.recoveryAdvice()
	case !st.Founded && n.cfg.Store.Election == config.Alone:
		return "this node is creating its store"
	case !st.Founded:
		return whyEmpty(st)
	case !quorumLost(*st):
		if i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Damaged }); i >= 0 {
			return st.Peers[i].MemberName + " reports: " + st.Peers[i].WhyUnfit
		}
		return "an election is in progress"
	}
	text := fmt.Sprintf("%d of %d nodes are needed, missing: %s", n.effectiveStoreConfig(st.Table).Quorum(), st.Table.Replicas, missingMembers(*st))
	if emptied := membersWithoutStore(st); len(emptied) > 0 {
		text += fmt.Sprintf(". %s started without the previous store: check that the disk is mounted, and do not delete another node's store. "+
			"If the disks are lost, see quorate cluster recover --help", strings.Join(emptied, " and "))
	}
	return text
}

// needsRecovery reports whether this node has set aside a corrupt log and no connected member could
// send it a snapshot.
func (n *Node) needsRecovery(st *replica.Status) bool {
	return st.Remains && !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Founded })
}

// recoveryAdvice returns the operator's instructions for a node for which needsRecovery is true.
func (n *Node) recoveryAdvice() string {
	others := "To"
	if n.cfg.Store.Election != config.Alone {
		others = "If another node has the messages, start that node: it sends a snapshot to this node. Otherwise, to"
	}
	dir := n.cfg.Store.Dir
	return fmt.Sprintf("the log of this node was damaged or incomplete and has been set aside. %s continue with the readable part of the log, run: "+
		"quorate stop --data %s && quorate cluster recover %s; then start it as before", others, shellQuote(n.cfg.DataDir), shellQuote(dir))
}

// whyEmpty explains what a node without a store is waiting for.
func whyEmpty(st *replica.Status) string {
	var holders []string
	for _, p := range st.Peers {
		switch {
		case !p.Up || !p.Founded:
		case !p.Reported: // its role is unknown, so it may be the master
		case p.Role == replica.Leader:
			return "waiting for the master, " + p.MemberName + ", to add this node to the cluster"
		default:
			holders = append(holders, p.MemberName)
		}
	}
	if len(holders) == 0 {
		return "this node has no store yet and is waiting for the other nodes to start, or for the master to add it to the cluster"
	}
	return fmt.Sprintf("this node has no store and needs a snapshot from a master, but reaches none: of the connected nodes, only %s has the messages, which is not a quorum. "+
		"If this node had a store before, check that its disk is mounted. Do not delete another node's store", strings.Join(holders, " and "))
}

// membersWithoutStore returns the names of the members that are running again under the same name
// but without their store.
func membersWithoutStore(st *replica.Status) []string {
	var names []string
	for _, s := range st.Table.Members {
		for _, p := range st.Peers {
			if p.Up && !p.Founded && uint64(p.ID) != s.ID && strings.EqualFold(p.MemberName, s.Name) {
				names = append(names, s.Name)
			}
		}
	}
	return names
}
