package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/console"
)

// splitBrainCheckInterval is the interval at which a node checks whether the other site has a
// master.
const splitBrainCheckInterval = 10 * time.Second

// runElection runs the election driver. The other site may have replaced this cluster, so it is asked first.
func (n *Node) runElection(ctx context.Context) error {
	n.checkOtherSite(ctx, n.leaders(), 2*time.Second)
	return n.driver.Run(ctx)
}

func (n *Node) watchOtherSite(ctx context.Context) error {
	others := n.leaders()
	for len(others) > 0 && timing.Sleep(ctx, splitBrainCheckInterval) == nil {
		n.checkOtherSite(ctx, others, splitBrainCheckInterval/2)
	}
	return nil
}

// checkOtherSite asks the cluster in the configuration key follow whether it has a master. If that cluster
// was promoted from this one, this node is fenced. If both have a master otherwise, it logs an error.
func (n *Node) checkOtherSite(ctx context.Context, others []standby.Leader, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	notes, errs := make([]string, len(others)), make([]error, len(others))
	for i, other := range others {
		wg.Go(func() {
			var remote console.Status
			if errs[i] = other.Source.(*backup.Remote).Ask(ctx, http.MethodGet, "/cluster", &remote); errs[i] != nil || remote.Master == "" {
				return
			}
			if cluster, err := other.Cluster(ctx); err == nil {
				n.replica.Fence(cluster)
			}
			if isSplitBrain(n.Status(), remote) {
				notes[i] = fmt.Sprintf("both sites accept clients: the cluster at %s has the master %s. Stop one of the sites, because their messages are diverging", other.Name, remote.Master)
			}
		})
	}
	wg.Wait()
	note := siteNote{console.NoteSplitBrain, cmp.Or(notes...)}
	if note.text == "" {
		note = siteNote{console.NoteSiteUntrusted, untrustedSiteNote(others, errs)}
	}
	switch before := n.otherSiteNote.Swap(&note); {
	case before != nil && *before == note:
	case note.code == console.NoteSplitBrain:
		n.log.Error("Split brain: " + note.text)
	case note.text != "":
		n.log.Warn("Cannot check the other site: " + note.text)
	}
}

// A siteNote is the result of the last check of the other site. Its text is empty if all is well.
type siteNote struct {
	code console.NoteCode
	text string
}

// untrustedSiteNote returns a note if the other site runs, but this node has trusted none of its answers.
func untrustedSiteNote(others []standby.Leader, errs []error) string {
	i := slices.IndexFunc(errs, func(err error) bool {
		return errors.Is(err, sitelink.ErrUnknownKey) || errors.Is(err, sitelink.ErrPlain)
	})
	if i < 0 || slices.Contains(errs, nil) {
		return ""
	}
	return fmt.Sprintf("this node would not notice a promotion of %s: %v", others[i].Name, errs[i])
}

// isSplitBrain reports whether two statuses come from different clusters that both have a master.
func isSplitBrain(own, remote console.Status) bool {
	member := slices.ContainsFunc(own.Members, func(m console.Member) bool { return m.MemberName == remote.Node })
	return own.Master != "" && remote.Master != "" && !member
}
