package test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestRecoveries repeatedly removes the stores of a majority of the nodes while clients send. After
// each recovery, the remaining messages must match the report of cluster recover and have no gaps.
// The removed stores reappear, in the same or a later round, and must have no effect. make
// suite NAME=torture-recovery runs this test.
func TestRecoveries(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("QUORATE_RECOVERIES"))
	if rounds == 0 {
		t.Skip("make suite NAME=torture-recovery runs this")
	}
	rng := rand.New(rand.NewPCG(seed.Of(t), 0))
	for done := 0; done < rounds; done += 5 {
		nodes, zookeeper := []int{5, 3, 3}[done/5%3], done/5%2 == 1
		t.Run(fmt.Sprintf("nodes=%d/zookeeper=%v", nodes, zookeeper), func(t *testing.T) {
			setup := proc.Setup{Nodes: nodes, Extra: []string{"", `logSize="1 mb" logLimit="16 mb" generationSize="2 mb"`}[rng.IntN(2)]}
			if zookeeper {
				setup.Zk = ensemble(t).Connect()
			}
			l := &diskLosses{T: t, rng: rng, c: proc.New(t, setup), lostDir: t.TempDir()}
			l.c.Start()
			for round := done; round < min(done+5, rounds); round++ {
				l.round(timeout(t, 10*time.Minute), round)
			}
		})
	}
}

// diskLosses runs rounds of disk loss and recovery on one cluster.
type diskLosses struct {
	*testing.T
	rng      *rand.Rand
	c        *proc.Cluster
	lostDir  string   // holds the lost stores, by node and round
	consumed []string // messages consumed in earlier rounds
}

// round runs one loss and recovery on the cluster that the previous round left.
func (l *diskLosses) round(ctx context.Context, round int) {
	name := fmt.Sprintf("r%d-", round)
	nodes := slices.Clone(l.c.Nodes)
	l.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	kept, lost := nodes[:(len(nodes)-1)/2], nodes[(len(nodes)-1)/2:]

	confirmed, halt := sendContinuously(ctx, l.c, name)
	count := func(n int) int {
		for i := range n {
			select {
			case <-confirmed:
			case <-ctx.Done():
				l.Fatalf("only %d of %d messages were confirmed", i, n)
			}
		}
		return n
	}
	sent := count(1 + l.rng.IntN(60))
	sure := 0
	if l.rng.IntN(2) == 0 { // stop as many nodes as possible, so that the surviving nodes get every message
		for _, n := range lost[1:] {
			l.must(n.Kill())
		}
		sent += count(len(confirmed) + 2 + l.rng.IntN(60)) // at least one message is sent after the kills
		sure = sent
		l.c.Start(lost[1:]...)
	}
	for _, n := range kept {
		l.must(n.Kill())
		sent += count(l.rng.IntN(40))
	}
	for _, n := range lost {
		l.must(n.Kill())
	}
	sent += halt() + 1 // the last send is unconfirmed
	for _, n := range lost {
		l.must(os.Rename(l.store(n), l.lostPath(n, round)))
	}

	report := l.recover(ctx, kept)
	best := kept[slices.IndexFunc(kept, func(n *proc.Node) bool { return l.store(n) == report.Best })]
	for _, n := range kept {
		if n != best {
			l.must(os.Rename(l.store(n), l.lostPath(n, round)))
		}
	}
	found := l.startRecovered(ctx, best, l.c.Others(best), round)
	left := receiveAll(ctx, l.T, best, int(report.Messages))
	for len(left) > 0 && slices.Contains(l.consumed, left[0]) {
		left = left[1:] // the acknowledgement may have been lost too
	}
	l.Logf("round %d: of %d messages, %d are left, %d for certain; %d nodes came back with their stores", round, sent, len(left), sure, len(found))
	if len(left) < sure || len(left) > sent || !slices.Equal(left, numbered(name, 0, len(left))) {
		l.Fatalf("the remaining messages have gaps or exceed those sent: %v", short(left))
	}
	if report.Complete {
		l.Error("the report claims that nothing was lost")
	}
	l.consumed = slices.Concat(l.consumed, left, []string{"the last"})
	l.joinOthers(ctx, best, found, round)
	waitComplete(ctx, l.T, l.c)
}

// recover bootstraps a new cluster from the best surviving store. The command is killed up to three
// times before it completes.
func (l *diskLosses) recover(ctx context.Context, kept []*proc.Node) (a recoveryReport) {
	args := []string{"cluster", "recover", "--json"}
	for _, n := range kept {
		args = append(args, n.Dir)
	}
	began := time.Now()
	out, err := quorate(ctx, args...)
	whole := time.Since(began)
	if err := errors.Join(err, json.Unmarshal([]byte(out), &a)); err != nil {
		l.Fatalf("cluster recover: %v\n%s", err, out)
	}
	bin, err := proc.Binary()
	l.must(err)
	for range l.rng.IntN(4) {
		half, cancel := context.WithTimeout(ctx, time.Duration(l.rng.Int64N(int64(whole*5/4)+1)))
		out, err := exec.CommandContext(half, bin, append(args, "--yes")...).CombinedOutput()
		cancel()
		if err == nil {
			return a
		}
		if half.Err() == nil {
			l.Fatalf("cluster recover, rerun: %v\n%s", err, out)
		}
	}
	if out, err := quorate(ctx, append(args, "--yes")...); err != nil {
		l.Fatalf("cluster recover, rerun: %v\n%s", err, out)
	}
	return a
}

// startRecovered starts the node with the recovered store. A former member may already be running,
// in which case the node must not serve until that member stops. Other former members may start
// afterwards. All former members must be rejected, and they are returned.
func (l *diskLosses) startRecovered(ctx context.Context, best *proc.Node, others []*proc.Node, round int) (found []restartedNode) {
	back := func(n *proc.Node) restartedNode {
		l.must(os.Rename(l.lostPath(n, round), l.store(n)))
		return l.start(n)
	}
	if l.rng.IntN(3) == 0 {
		first := back(others[0])
		at := l.start(best).at
		l.waitLog(ctx, restartedNode{best, at}, "nodes of the former cluster are still running")
		l.must(first.Kill())
		l.waitLog(ctx, restartedNode{best, at}, "Clients are accepted")
		found = append(found, l.start(others[0]))
	} else {
		l.waitLog(ctx, l.start(best), "Clients are accepted")
	}
	for _, n := range others[len(found):] {
		if l.rng.IntN(3) == 0 {
			found = append(found, back(n))
		}
	}
	for _, n := range found {
		l.waitLog(ctx, n, refusal(n.Node))
	}
	return found
}

// joinOthers adds the other nodes to the cluster. Some first start with a store from an earlier
// round and must be rejected.
func (l *diskLosses) joinOthers(ctx context.Context, best *proc.Node, found []restartedNode, round int) {
	for _, n := range found {
		if line := n.Log.Find(n.at, "Clients are accepted"); line != "" {
			l.Errorf("%s served clients from an abandoned store: %s", n.Name, line)
		}
		l.must(n.Kill())
		l.must(os.Rename(l.store(n.Node), l.lostPath(n.Node, round)))
	}
	for _, n := range l.c.Others(best) {
		if old := l.lostPath(n, l.rng.IntN(round+1)); l.rng.IntN(3) == 0 && os.Rename(old, l.store(n)) == nil {
			l.waitLog(ctx, l.start(n), refusal(n))
			l.must(n.Kill())
			l.must(os.RemoveAll(l.store(n)))
		}
		l.c.Start(n)
	}
}

// A restartedNode is a node and the position in its log output at which it was started.
type restartedNode struct {
	*proc.Node
	at int
}

func (l *diskLosses) start(n *proc.Node) restartedNode {
	r := restartedNode{Node: n}
	if n.Log != nil {
		r.at = n.Log.Mark()
	}
	l.c.Start(n)
	return r
}

func (l *diskLosses) waitLog(ctx context.Context, n restartedNode, text string) {
	l.Helper()
	if _, err := n.Log.Wait(ctx, n.at, text); err != nil {
		l.Fatalf("%s: %v", n.Name, err)
	}
}

// refusal returns the text that a node logs when it starts with the store of a former cluster.
func refusal(n *proc.Node) string { return "move the store directory of " + n.Link + " away" }

func (l *diskLosses) store(n *proc.Node) string { return filepath.Join(n.Dir, "leveldb") }

func (l *diskLosses) lostPath(n *proc.Node, round int) string {
	return filepath.Join(l.lostDir, fmt.Sprintf("%s-%d", n.Name, round))
}

func (l *diskLosses) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// sendContinuously sends messages one at a time to the current master, retries each until it is
// confirmed, and signals each confirmation on the channel. halt stops the sender and returns the
// number of signals that were not consumed.
func sendContinuously(ctx context.Context, c *proc.Cluster, name string) (confirmed <-chan struct{}, halt func() int) {
	ctx, cancel := context.WithCancel(ctx)
	reported := make(chan struct{}, 1<<20)
	done := make(chan struct{})
	go func() {
		defer close(done)
		bodies := numbered(name, 0, cap(reported))
		for turn := 0; ctx.Err() == nil; turn++ {
			client, err := wire.DialClient(c.Nodes[turn%len(c.Nodes)].Stomp)
			if err != nil {
				<-time.After(10 * time.Millisecond)
				continue
			}
			for err == nil {
				if err = client.Do(ctx, "SEND", []byte(bodies[0]), "destination", "/queue/recover", "persistent", "true"); err == nil {
					bodies = bodies[1:]
					reported <- struct{}{}
				}
			}
			client.Close()
		}
	}()
	return reported, func() int { cancel(); <-done; return len(reported) }
}
