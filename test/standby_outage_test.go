package test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestBrokenLine cuts the network between the primary and the standby site for QUORATE_LINE, under
// all kinds of traffic, and kills a master meanwhile. The standby site then catches up and is
// promoted, and finally the first site takes over again. Each site has three nodes. The stores must
// be equal at each switch, and clients must lose no message. make suite NAME=standby runs this test.
func TestBrokenLine(t *testing.T) {
	broken, err := time.ParseDuration(os.Getenv("QUORATE_LINE"))
	if err != nil {
		t.Skip("make suite NAME=standby runs this")
	}
	net := hosts.New(t, 6)
	ctx := timeout(t, broken+30*time.Minute)
	here, there := newSite(t, net.Hosts[:3]), newSite(t, net.Hosts[3:])
	both := &proc.Cluster{T: t, Nodes: slices.Concat(here.Nodes, there.Nodes)}
	here.Start()
	here.Master(ctx)
	traffic := load.StartAll(ctx, load.Traffic{Addrs: both.Addrs(), Depths: both.Depths})
	defer traffic.Stop()
	kept := load.Start(ctx, load.Plan{Addrs: both.Addrs(), Queues: []string{"/queue/kept"}, Producers: 1, Rate: 20, Window: 10, Size: 1000})
	defer kept.Stop()

	here.changeSettings(ctx, 0)
	there.follow(here)
	there.Start(there.Nodes[0])
	there.waitCaughtUp(ctx, here)
	cut := must(net.Partition([]int{0, 1, 2}, []int{3, 4, 5}))(t)
	from, end := here.status(ctx).Position, time.Now().Add(broken)
	_, confirmed, _ := traffic.Counts()
	for i := 1; time.Now().Before(end); i++ {
		here.changeSettings(ctx, i)
		if i == 2 { // another node takes over, and the killed node rejoins
			master := here.Master(ctx)
			kill(t, master)
			here.Start(master)
		}
		select {
		case <-time.After(min(time.Until(end), broken/10)):
		case <-ctx.Done():
			t.Fatal(ctx.Err())
		}
	}
	_, later, _ := traffic.Counts()
	t.Logf("%d messages and %d log entries were added during the partition", later-confirmed, here.status(ctx).Position-from)
	healed := time.Now()
	heal(t, cut)
	there.waitCaughtUp(ctx, here)
	t.Logf("the standby site caught up in %v; the longest gap at the primary site was %v", time.Since(healed).Round(time.Millisecond), traffic.Gap(healed, time.Now()))

	for _, way := range [][2]*siteCluster{{here, there}, {there, here}} {
		from, to := way[0], way[1]
		kept.StopProducers()
		for _, violation := range traffic.JudgeAnd(ctx, func() { to.takeOver(ctx, from) }) {
			t.Error(violation)
		}
		kept.StartProducers()
		to.joinOthers(ctx)
		if err := traffic.Confirmed(ctx, 500); err != nil {
			t.Fatal(err)
		}
		if from == here {
			from.becomeStandby(ctx, to)
		}
	}
	for _, violation := range traffic.Judge(ctx) {
		t.Error(violation)
	}
	kept.StopProducers()
	taken := load.Consume(ctx, kept.History, load.Plan{Addrs: both.Addrs(), Queues: []string{"/queue/kept"}, Consumers: 1, Prefetch: 100})
	defer taken.Stop()
	if err := taken.Drain(ctx); err != nil {
		t.Error(err)
	}
	for _, violation := range kept.History.Check(true) {
		t.Error(violation)
	}
	sent, confirmed, received := kept.History.Counts()
	t.Logf("messages kept throughout: %d sent, %d confirmed, %d received", sent, confirmed, received)
}

// A siteCluster is the cluster of one site. Its consoles are reachable from other hosts.
type siteCluster struct {
	*proc.Cluster
	consoles []string
}

func newSite(t *testing.T, at []proc.Host) *siteCluster {
	t.Helper()
	s := &siteCluster{Cluster: proc.New(t, proc.Setup{Nodes: len(at), Hosts: at, Extra: fmt.Sprintf(`securityToken="test" logLimit=%q`, cmp.Or(os.Getenv("QUORATE_LINE_LOG"), "256 mb")),
		Elements: `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true"><users><authenticationUser username="site" password="secret" groups="admins"/></users></simpleAuthenticationPlugin></plugins>`})}
	for i, n := range s.Nodes {
		n.Args = append(n.Args, "--console", at[i].IP+":8161")
		s.consoles = append(s.consoles, "http://"+at[i].IP+":8161")
	}
	return s
}

// follow configures the first node to replicate from the other site.
func (s *siteCluster) follow(other *siteCluster) {
	s.T.Helper()
	path := s.Nodes[0].Dir + ".xml"
	text, err := os.ReadFile(path)
	if err != nil {
		s.T.Fatal(err)
	}
	follow := fmt.Sprintf(`<replicatedLevelDB follow="%s" followUser="site" followPassword="secret" `, strings.Join(other.consoles, ","))
	if err := os.WriteFile(path, []byte(strings.Replace(string(text), "<replicatedLevelDB ", follow, 1)), 0o600); err != nil {
		s.T.Fatal(err)
	}
}

func (s *siteCluster) command(ctx context.Context, args ...string) string {
	s.T.Helper()
	out, err := quorate(ctx, args...)
	if err != nil {
		s.T.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// changeSettings changes settings that are kept in the store. A change that fails because of a
// failover is skipped.
func (s *siteCluster) changeSettings(ctx context.Context, i int) {
	s.T.Helper()
	dir, queue := s.Master(ctx).Dir, fmt.Sprint("setting.", i)
	for _, args := range [][]string{{"create", queue}, {"pause", queue}, {"resume", fmt.Sprint("setting.", max(i-1, 0))}} {
		if out, err := quorate(ctx, "queue", args[0], args[1], "--data", dir); err != nil {
			s.T.Logf("queue %s: %s", args, out)
		}
	}
}

// status returns the status of the master or of the standby node.
func (s *siteCluster) status(ctx context.Context) console.Status {
	s.T.Helper()
	for {
		for _, n := range s.Nodes {
			if !n.Running() {
				continue
			}
			st, err := console.NewClient(filepath.Join(n.Dir, "quorate.sock")).Status(ctx)
			if err == nil && (st.Role == console.Master || st.Role == console.Following) {
				return st
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			s.T.Fatal("no node is master or standby")
		}
	}
}

// waitCaughtUp waits until the standby node has reached the current log position of the other site.
func (s *siteCluster) waitCaughtUp(ctx context.Context, with *siteCluster) {
	s.T.Helper()
	for last := with.status(ctx).Position; ; {
		st := s.status(ctx)
		if st.Ready && st.Position >= last {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			s.T.Fatalf("did not reach position %d: %+v, %+v", last, st, st.Site)
		}
	}
}

// takeOver kills the other site, compares the stores of both sites, and promotes this site.
func (s *siteCluster) takeOver(ctx context.Context, from *siteCluster) {
	s.T.Helper()
	follower := s.Nodes[0]
	for {
		s.waitCaughtUp(ctx, from)
		last := from.Master(ctx)
		for _, n := range append(from.Others(last), last, follower) {
			if n.Running() {
				kill(s.T.(*testing.T), n)
			}
		}
		out, err := quorate(ctx, "store", "verify", "--compare", filepath.Join(last.Dir, "leveldb"), filepath.Join(follower.Dir, "leveldb"))
		s.Start(follower)
		if !strings.Contains(out, "not compared") {
			if err != nil {
				s.T.Fatalf("store verify: %v\n%s", err, out)
			}
			s.T.Logf("%s", out)
			break
		}
		from.Start() // an entry was written at the last moment, so try again
	}
	s.status(ctx)
	s.command(ctx, "site", "promote", "--timeout", "5m", "--data", follower.Dir)
}

// joinOthers starts the remaining nodes with empty stores and waits until they are members.
func (s *siteCluster) joinOthers(ctx context.Context) {
	s.T.Helper()
	for _, n := range s.Nodes[1:] {
		if err := os.RemoveAll(n.Dir); err != nil {
			s.T.Fatal(err)
		}
		s.Start(n)
	}
	for _, n := range s.Nodes {
		waitMembers(ctx, s.T.(*testing.T), n, len(s.Nodes))
	}
}

// becomeStandby makes the first node of a former primary site replicate from the new primary site.
func (s *siteCluster) becomeStandby(ctx context.Context, to *siteCluster) {
	s.T.Helper()
	s.follow(to)
	s.T.Logf("%s", s.command(ctx, "site", "follow", "--config", s.Nodes[0].Dir+".xml"))
	s.Start(s.Nodes[0])
	s.waitCaughtUp(ctx, to)
}
