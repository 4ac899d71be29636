package released

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/nodekey"
)

func (s *scene) status() console.Status {
	s.Helper()
	return list[console.Status](s, "cluster", "status")[0]
}

func writeKeys(s *scene) {
	approved := nodekey.New(nodekey.NewSeed()).Public().String()
	s.operator("cluster", "approve", approved)
	s.observe("keys", map[string]string{"own": s.status().Key, "approved": approved})
}

func checkKeys(s *scene) {
	status, keys := s.status(), s.observed("keys")
	s.equal("the node has its key", status.Key == keys["own"], !s.node.restored) // a backup has no private key
	s.equal("the other key is approved", slices.Contains(status.ApprovedKeys, keys["approved"]), !s.node.restored)
}

// threeNodes returns a cluster whose nodes admit each other only by their pinned keys.
func threeNodes(t *testing.T, release, binary string) *node {
	setup := setupFor(release, binary, 3)
	setup.NoApprovals = true
	return newCluster(t, release, binary, setup)
}

// recordCluster saves the stores of three members after a change of master. The recording has no backup.
func recordCluster(t *testing.T, release, binary, dir string) {
	n := threeNodes(t, release, binary)
	n.cluster.Start()
	n.awaitMembers(t)
	n.command(t, "cluster", "transfer", n.cluster.Others(n.Node)[0].Link, "--data", n.Dir)
	n.Node = n.cluster.Master(deadline(t))
	t.Run("cluster/queue", func(t *testing.T) { writeQueue(n.scene(t, inLog)) })
	s := n.scene(t, inLog)
	s.observe("cluster", clusterRecords(s))
	for _, member := range n.cluster.Nodes {
		ok(t, member.Kill())
	}
	for _, member := range n.cluster.Nodes {
		saveStore(t, storeOf(member), filepath.Join(dir, member.Name))
	}
	n.saveObservations(t, dir)
}

// clusterRecords returns the pinned keys of the members, and the first change of master.
func clusterRecords(s *scene) map[string]string {
	status := s.status()
	var keys []string
	for _, m := range status.Members {
		keys = append(keys, m.Key)
	}
	slices.Sort(keys)
	if len(status.Failovers) == 0 {
		s.Fatal("the cluster lists no change of master")
	}
	first := status.Failovers[len(status.Failovers)-1]
	return map[string]string{
		"keys":             fmt.Sprint(keys),
		"change of master": fmt.Sprint(first.At, first.Term, first.Master, first.Previous, first.Cause, first.Gap),
	}
}

// checkCluster starts the three stores on other ports. Nobody approves a key, so the nodes connect
// only if each has kept its own key and those of the others.
func checkCluster(t *testing.T, r recording) {
	n := threeNodes(t, r.release, r.binary)
	r.loadObservations(t, n)
	for _, member := range n.cluster.Nodes {
		r.unpack(t, member.Name, storeOf(member))
	}
	n.cluster.Start()
	n.awaitMembers(t)
	t.Run("members", func(t *testing.T) {
		s := n.scene(t, inLog)
		s.asObserved("cluster", clusterRecords(s))
		checkQueue(s)
	})
}
