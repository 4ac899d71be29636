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
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A group is a series of scenarios that share their clusters. The groups run concurrently.
type group int

const (
	common      group = iota // long timeouts, and short ZooKeeper sessions
	suspensions              // the shipped binary, which detects a suspended node, and sessions that do not expire
	backlog                  // the busy cluster
	separate                 // no shared cluster
	groups
)

// scenarios lists the defects by number.
var scenarios = []struct {
	name  string
	play  func(*fixture)
	group group
}{
	{"a longer but older log wins the election", longestIsNotLatest, separate},
	{"a replication acknowledgement omits the commit", commitIsCovered, suspensions},
	{"log replay stops at a removal", replayContinuesAfterRemovals, common},
	{"journals are no longer purged", logIsTruncatedAfterSnapshot, backlog},
	{"a snapshot has the wrong log position", snapshotPositionIsExact, backlog},
	{"a partly synchronized node can be elected", halfAttachedNeverServes, backlog},
	{"confirmed messages are not flushed", confirmedIsFlushed, separate},
	{"failovers corrupt the store", corruptionIsRepaired, common},
	{"an unreplicated message is delivered", onlyCommittedIsDelivered, suspensions},
	{"acknowledged messages are redelivered", acknowledgedIsNotRedelivered, common},
	{"schedules and subscriptions are not replicated", durableStateIsReplicated, common},
	{"a suspended master keeps serving", suspendedMasterIsFenced, suspensions},
	{"a wrong number of nodes is accepted", spareNodeIsNotCounted, common},
	{"stale members count toward the quorum", staleMembersDoNotCount, suspensions},
	{"two machines share one identity", cloneIsRefused, common},
	{"the loss of a slave stops the master", oldestMemberMayFail, common},
	{"a short ZooKeeper outage stops the service", zookeeperMayFail, common},
	{"a lost ZooKeeper session is not retried", sessionIsRetried, common},
	{"a failed promotion blocks the cluster", failedPromotionPassesOn, common},
	{"a rejected slave does not retry", rejectedSlaveRetries, common},
	{"a store with many files cannot be synchronized", tenThousandFilesAttach, separate},
	{"failover and rejoin are slow", rejoinTransfersOnlyMissedEntries, common},
	{"writes block indefinitely", writesDoNotHang, suspensions},
	{"a demotion rebuilds the broker", rolesChangeInOneProcess, common},
	{"election tests are disabled", noTestIsDisabled, separate},
	{"one message prevents disk cleanup", diskUsageFollowsLiveData, backlog},
	{"startup depends on the machine", emptyMachineSuffices, separate},
	{"the replication port needs no authentication", unauthenticatedPeersGetNothing, common},
	{"nodes do not report their state", everyNodeReportsItsState, common},
	{"the data cannot be read without the broker", dataCanBeRead, separate},
}

func TestDefects(t *testing.T) {
	proc.Build(t)
	timing.Extend() // for the nodes that run in this process
	var running sync.WaitGroup
	for g := range groups {
		running.Go(func() {
			h := &shared{t: t, group: g}
			for i, s := range scenarios {
				if s.group == g {
					t.Run(fmt.Sprintf("%02d %s", i+1, s.name), func(t *testing.T) { s.play(h.fixture(t)) })
				}
			}
		})
	}
	running.Wait()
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
