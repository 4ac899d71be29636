package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/replica"
)

// outagePatience is how long a node is without a master before it warns: an
// election takes less.
const outageWarnDelay = 3 * time.Second

// An outage is the time without a master, as this node sees it. It is told as a
// warning, so that whoever watches the log for warnings hears of it.
type outage struct {
	began     time.Time // zero: there is a master, or this node waits for its first one
	logged    bool
	hadMaster bool // there was a master since this node started
	timer     *time.Timer
}

// look follows the status of the node. The channel of the timer wakes the caller
// when something is to be told.
func (o *outage) observe(n *Node, st *replica.Status) {
	served := st.Leader != 0 || st.Role == replica.Leader
	switch {
	case served && o.logged && !o.hadMaster:
		n.log.Info("There is a master", "after", time.Since(o.began).Round(time.Second/10))
		o.end()
	case served && o.logged:
		n.log.Warn("There is a master again", "after", time.Since(o.began).Round(time.Second/10))
		fallthrough
	case served:
		o.end()
	case o.began.IsZero():
		o.began, o.timer = time.Now(), time.NewTimer(outageWarnDelay)
	case !o.logged && time.Since(o.began) >= outageWarnDelay:
		o.logged = true
		n.log.Warn("There is no master, and clients are not served: " + n.whyNoMaster(st))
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

// whyNoMaster says what keeps the cluster, or this node, without a master.
func (n *Node) whyNoMaster(st *replica.Status) string {
	switch {
	case st.Failed != nil:
		return "this node has failed: " + st.Failed.Error()
	case st.Refused != "":
		return "the master gives this node no seat: " + st.Refused
	case !st.Founded && n.needsRecovery(st):
		return n.recoveryAdvice()
	case !st.Founded:
		return whyEmpty(st)
	case !quorumLost(*st):
		return "the nodes elect one"
	}
	text := fmt.Sprintf("%d of %d nodes are needed, missing: %s", n.effectiveStoreConfig(st.Table).Quorum(), st.Table.Replicas, missingMembers(*st))
	if emptied := membersWithoutStore(st); len(emptied) > 0 {
		text += fmt.Sprintf(". %s started without the store that it had: look whether its disk is mounted, and do not delete another node's store. "+
			"If the disks are lost, see quorate cluster recover --help", strings.Join(emptied, " and "))
	}
	return text
}

// forgotten reports whether this node has put a damaged log aside, and nobody is there who
// could feed it.
func (n *Node) needsRecovery(st *replica.Status) bool {
	return st.Remains && !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Founded })
}

// whyForgotten says what a person can do for such a node.
func (n *Node) recoveryAdvice() string {
	others := "To"
	if n.cfg.Store.Election != config.Alone {
		others = "If another node has the messages, start that one: it feeds this one. Otherwise, to"
	}
	dir := n.cfg.Store.Dir
	return fmt.Sprintf("the log of this node was damaged or incomplete, and is kept. %s go on with what can be read of it, run: "+
		"quorate stop --data %s && quorate cluster recover %s; then start it as before", others, shellQuote(n.cfg.DataDir), shellQuote(dir))
}

// whyEmpty says what a node without a store waits for.
func whyEmpty(st *replica.Status) string {
	var holders []string
	for _, p := range st.Peers {
		switch {
		case !p.Up || !p.Founded:
		case p.Role == replica.Leader:
			return "the master, " + p.Seat + ", has to take this node in"
		default:
			holders = append(holders, p.Seat)
		}
	}
	if len(holders) == 0 {
		return "this node has no store yet, and waits for the other nodes, or for the master to take it in"
	}
	return fmt.Sprintf("this node has no store, and only a master can give it one. There is none: %s has the messages, and too few others do. "+
		"If this node had a store before, look whether its disk is mounted. Do not delete another node's store", strings.Join(holders, " and "))
}

// emptied names the seats whose nodes are there, under the same names, without
// their stores.
func membersWithoutStore(st *replica.Status) []string {
	var names []string
	for _, s := range st.Table.Seats {
		for _, p := range st.Peers {
			if p.Up && !p.Founded && uint64(p.ID) != s.ID && strings.EqualFold(p.Seat, s.Name) {
				names = append(names, s.Name)
			}
		}
	}
	return names
}
