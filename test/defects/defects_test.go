// Package defects checks that Quorate has none of the thirty known defects of ActiveMQ's replicated
// LevelDB store. Each defect has one scenario, named after the behaviour of the old store.
// docs/dev/defects.md describes the defects for operators.
//
// Most scenarios share a cluster of three real processes and a real ZooKeeper. The cluster is
// restored to health before each scenario. The comment on a scenario states which bug would make it
// fail.
package defects

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// scenarios lists the defects by number. They run sequentially, because a master that is starved of
// CPU time loses its leadership.
var scenarios = []struct {
	name string
	play func(*fixture)
}{
	{"the longest log passes for the latest", longestIsNotLatest},
	{"an acknowledgement does not cover the commit", commitIsCovered},
	{"replay stops at a removal", replayContinuesAfterRemovals},
	{"journals are never purged again", logIsTruncatedAfterSnapshot},
	{"a snapshot is taken for newer than it is", snapshotPositionIsExact},
	{"a node that crashed while attaching is electable", halfAttachedNeverServes},
	{"nothing is flushed", confirmedIsFlushed},
	{"the store is corrupt after failovers", corruptionIsRepaired},
	{"a consumer gets what no slave has", onlyCommittedIsDelivered},
	{"acknowledged messages come again", acknowledgedIsNotRedelivered},
	{"schedules and subscriptions stay behind", durableStateIsReplicated},
	{"a suspended master goes on", suspendedMasterIsFenced},
	{"wrong numbers of nodes are accepted", spareNodeIsNotCounted},
	{"ghosts count", staleMembersDoNotCount},
	{"two machines share one identity", cloneIsRefused},
	{"the loss of a slave ends the master", oldestMemberMayFail},
	{"a blip of ZooKeeper ends the service", zookeeperMayFail},
	{"who lost ZooKeeper gives up", sessionIsRetried},
	{"a failed promotion wedges the cluster", failedPromotionPassesOn},
	{"a refused slave never tries again", rejectedSlaveRetries},
	{"many files cannot be attached", tenThousandFilesAttach},
	{"failover and rejoin take long", rejoinTransfersOnlyMissedEntries},
	{"writes hang without limit", writesDoNotHang},
	{"a demotion rebuilds the broker", rolesChangeInOneProcess},
	{"tests of elections are switched off", noTestIsDisabled},
	{"one message pins the disk", diskUsageFollowsLiveData},
	{"start-up depends on the machine", emptyMachineSuffices},
	{"whoever reaches the port has all", unauthenticatedPeersGetNothing},
	{"nobody can tell why", everyNodeReportsItsState},
	{"the store outlives its maintainers", dataCanBeRead},
}

func TestDefects(t *testing.T) {
	if _, err := proc.Binary(); err != nil { // build first, so that the build does not count against a scenario's timeout
		t.Fatal(err)
	}
	h := &shared{t: t}
	for i, s := range scenarios {
		t.Run(fmt.Sprintf("%02d %s", i+1, s.name), func(t *testing.T) { s.play(h.fixture(t)) })
	}
}

// TestDocument checks that docs/dev/defects.md has a table row for each scenario.
func TestDocument(t *testing.T) {
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", "dev", "defects.md"))
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range scenarios {
		row, cell := fmt.Sprintf("\n| %d |", i+1), fmt.Sprintf("| `%s` |", s.name)
		_, line, _ := strings.Cut(string(text), row)
		if line, _, _ = strings.Cut(line, "\n"); !strings.HasSuffix(line, cell) {
			t.Errorf("docs/dev/defects.md: the line of defect %d does not end with %s", i+1, cell)
		}
	}
}
