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
	{"a longer but older log wins the election", longestIsNotLatest},
	{"a replication acknowledgement omits the commit", commitIsCovered},
	{"log replay stops at a removal", replayContinuesAfterRemovals},
	{"journals are no longer purged", logIsTruncatedAfterSnapshot},
	{"a snapshot has the wrong log position", snapshotPositionIsExact},
	{"a partly synchronized node can be elected", halfAttachedNeverServes},
	{"confirmed messages are not flushed", confirmedIsFlushed},
	{"failovers corrupt the store", corruptionIsRepaired},
	{"an unreplicated message is delivered", onlyCommittedIsDelivered},
	{"acknowledged messages are redelivered", acknowledgedIsNotRedelivered},
	{"schedules and subscriptions are not replicated", durableStateIsReplicated},
	{"a suspended master keeps serving", suspendedMasterIsFenced},
	{"a wrong number of nodes is accepted", spareNodeIsNotCounted},
	{"stale members count toward the quorum", staleMembersDoNotCount},
	{"two machines share one identity", cloneIsRefused},
	{"the loss of a slave stops the master", oldestMemberMayFail},
	{"a short ZooKeeper outage stops the service", zookeeperMayFail},
	{"a lost ZooKeeper session is not retried", sessionIsRetried},
	{"a failed promotion blocks the cluster", failedPromotionPassesOn},
	{"a rejected slave does not retry", rejectedSlaveRetries},
	{"a store with many files cannot be synchronized", tenThousandFilesAttach},
	{"failover and rejoin are slow", rejoinTransfersOnlyMissedEntries},
	{"writes block indefinitely", writesDoNotHang},
	{"a demotion rebuilds the broker", rolesChangeInOneProcess},
	{"election tests are disabled", noTestIsDisabled},
	{"one message prevents disk cleanup", diskUsageFollowsLiveData},
	{"startup depends on the machine", emptyMachineSuffices},
	{"the replication port needs no authentication", unauthenticatedPeersGetNothing},
	{"nodes do not report their state", everyNodeReportsItsState},
	{"the data cannot be read without the broker", dataCanBeRead},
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
