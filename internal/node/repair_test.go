package node

import (
	"bytes"
	"crypto/sha3"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// blockBody returns a body that fills a block of a table.
func blockBody(i int) string { return string(sha3.SumSHAKE128(fmt.Append(nil, i), 5000)) }

func (n *testNode) client() *plainClient {
	return (&edgeMember{n, n.sources.Flags["stomp"]}).dial("stomp")
}

// damageBody changes a body in the tables of a stopped node.
func (n *testNode) damageBody(body string) {
	paths, _ := filepath.Glob(filepath.Join(n.stateDir(), "*", "*.sst"))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, []byte(body[100:120])); at >= 0 {
			data[at]++
			err = os.WriteFile(path, data, 0o600)
		}
		if err != nil {
			n.t.Fatal(err)
		}
	}
}

func TestLostMessageBlocksNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := runNode(t, World{}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": freeAddresses(t, 1)[0], "console": "off"}})
	var b *master.Broker
	browse := func() (ids []string) {
		n.awaitReady()
		n.mu.Lock()
		b = n.mu.broker
		n.mu.Unlock()
		for q := (master.Question{}); ; { // a page has a time limit
			page, err := b.Browse(ctx, "a", q)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range page.Messages {
				ids = append(ids, m.Message.JMSMessageID())
			}
			if q.After = page.Next; q.After == "" {
				return ids
			}
		}
	}
	expect := func(done int) func(master.Change, error) {
		return func(c master.Change, err error) {
			t.Helper()
			if err != nil || c.Done != done {
				t.Fatalf("%+v, %v, want %d messages", c, err, done)
			}
		}
	}
	n.awaitReady()
	producer := n.client()
	for i := range 5 {
		producer.send("/queue/a", blockBody(i))
	}
	ids := browse()
	if _, _, err := n.store.Digest(); err != nil { // writes the tables
		t.Fatal(err)
	}
	n.crash()
	n.damageBody(blockBody(1))
	n.start()
	if got := browse(); !slices.Contains(got, ids[4]) {
		t.Fatalf("the browser sees only %v", got)
	}
	expect(5)(b.Remove(ctx, "a", master.Selection{}))
	expect(5)(b.RestoreFromBin(ctx, uint64(n.store.InBin()[0].ID)))
	expect(2)(b.Move(ctx, "a", master.Selection{Most: 2}, message.Destination{Kind: message.Queue, Name: "b"}))
	n.client().subscribe("/queue/a")(blockBody(3), blockBody(4))
	n.client().subscribe("/queue/b")(blockBody(0), blockBody(2))
	eventually(t, "the message is reported", func() bool {
		d := n.damage()
		return d.Lost == 1 && strings.Contains(d.Problem, ids[1]) && strings.Contains(n.logged(), `not delivered" id=`+ids[1])
	})
	expect(1)(b.Remove(ctx, "a", master.Selection{ID: ids[1]}))
	eventually(t, "the report ends", func() bool { return n.damage().Problem == "" })
}

func TestReplicaFileIsDamagedUntilItIsIntact(t *testing.T) {
	t.Parallel()
	n := runNode(t, World{}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": freeAddresses(t, 1)[0], "console": "off"}})
	n.awaitReady()
	expect := func(damaged bool) {
		t.Helper()
		n.confirmRepairs(t.Context())
		st, logged := n.Status(), strings.Contains(n.logged(), "file is repaired")
		if st.Members[0].Damaged != damaged || (st.Damage.Problem != "") != damaged || logged == damaged {
			t.Errorf("want damaged=%v: %+v, %+v, repair logged: %v", damaged, st.Members[0], st.Damage, logged)
		}
	}
	path := filepath.Join(n.cfg.Store.Dir, "DIVERGED") // the node never rewrites a marker, so the test decides when the repair ends
	if err := os.WriteFile(path, []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	if found, err := n.scrub(t.Context(), n.Node, requestedRate); err != nil || !slices.Equal(found, []string{path}) {
		t.Fatal(found, err)
	}
	expect(true)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	expect(false)
}

func TestReplacementKeepsQuorumAndSource(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	ask := func(n *testNode) error { return n.mayReplaceState(t.Context(), new(n.replica.Status())) }
	refused := func(n *testNode, reason string) {
		t.Helper()
		eventually(t, "the replacement waits because "+reason, func() bool { return strings.Contains(fmt.Sprint(ask(n)), reason) })
	}
	eventually(t, "one slave may replace its state", func() bool { return ask(all[1]) == nil })
	eventually(t, "the other slave must wait", func() bool { return ask(all[1]) == nil && strings.Contains(fmt.Sprint(ask(all[2])), "being repaired") })

	makeSlavesUnfit(all) // the master stays
	all[0].store.Damaged(filepath.Join(all[0].stateDir(), "MANIFEST"), errors.New("test"))
	refused(all[1], "damaged too")
	eventually(t, "the master names a remedy", func() bool { return strings.Contains(all[0].damage().Problem, "start all nodes") })

	all[2].crash()
	refused(all[1], "no quorum without this node")
	all[0].client().send("/queue/a", "still served")
}

// The third node may need a snapshot, which a damaged master cannot supply.
func TestDamagedMasterHandsOverAlthoughTheQuorumNeedsIt(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[2].crash()
	all[0].store.Damaged(filepath.Join(all[0].stateDir(), "MANIFEST"), errors.New("test"))
	all[1].await("it is master", func(st console.Status) bool { return st.Role == console.Master && st.Ready })
	eventually(t, "the former master keeps its state", func() bool { return strings.Contains(all[0].damage().Problem, "no quorum without this node") })
	all[1].client().send("/queue/a", "still served")
}

func TestStateIsReplacedInAClusterOfTwo(t *testing.T) {
	t.Parallel()
	slave := runPeers(t, 2, World{}, nil)[1]
	slave.wantErr = errReplaceState
	slave.store.Damaged(filepath.Join(slave.stateDir(), "MANIFEST"), errors.New("test"))
	eventually(t, "the node begins the replacement", func() bool { return strings.Contains(slave.logged(), "sets its state aside") })
	<-slave.Done()
}

// The survivor has not read the damaged block yet.
func TestDamagedSurvivorDoesNotContinueAlone(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 2, World{}, nil)
	lost, survivor := all[0].cfg.Store.MemberName(), all[1]
	eventually(t, "the survivor has applied an entry", func() bool {
		applied, _, _ := survivor.store.Applied()
		return applied > 1
	})
	if _, _, err := survivor.store.Digest(); err != nil { // writes the tables
		t.Fatal(err)
	}
	all[0].crash()
	eventually(t, "the master is missing", func() bool {
		st := survivor.replica.Status()
		_, missing := connectedMembers(st)
		return st.Leader == 0 && len(missing) == 1
	})
	tables, err := survivor.store.Lasting()
	for _, path := range tables {
		err = errors.Join(err, os.WriteFile(path, []byte("garbage"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	if done, err := survivor.replaceMember(t.Context(), lost); !strings.Contains(fmt.Sprint(err), "damaged data") {
		t.Fatalf("%q, %v, want a refusal", done, err)
	}
}

// A store can fail between the arrival of a snapshot and its installation, which ends replication.
func TestStateIsReplacedAfterAFailedInstallation(t *testing.T) {
	t.Parallel()
	slave := runPeers(t, 3, World{}, nil)[1]
	slave.wantErr = errReplaceState
	slave.replica.Leave(fmt.Errorf("restore: %w", store.ErrCorrupt))
	slave.store.Damaged(filepath.Join(slave.stateDir(), "MANIFEST"), errors.New("test"))
	eventually(t, "the node begins the replacement", func() bool { return strings.Contains(slave.logged(), "sets its state aside") })
	<-slave.Done()
}

func TestFailedStoreLimitsItsLog(t *testing.T) {
	t.Parallel()
	var all []*testNode
	names := freeAddresses(t, 3)
	for _, name := range names {
		n := newNode(t, World{}, config.Sources{Flags: peerFlags(t, name, names, map[string]string{"generation-size": "1mb", "segment-size": "1mb"})})
		n.adjust = func(cfg *config.Config) { cfg.Store.LogLimit = 4 << 20 } // as on a small disk; the flag has a higher minimum
		n.start()
		all = append(all, n)
	}
	all = byRole(all)
	all[1].store.Apply(0, 0, 0, nil) // a malformed batch fails the store
	producer := all[0].client()
	for range 18 { // in steps, because a slave that needs a snapshot receives no entries
		producer.send("/queue/a", strings.Repeat("x", 512<<10))
		eventually(t, "the slave has the entries", func() bool {
			st := all[1].replica.Status()
			return st.Failed != nil || st.LastIndex == all[0].replica.Status().LastIndex
		})
	}
	eventually(t, "the node leaves replication", func() bool {
		return strings.Contains(fmt.Sprint(all[1].replica.Status().Failed), "cannot be truncated")
	})
}

// withLearner returns a recovered cluster of three: the only voter, a learner, and an empty node that is down.
// The tables of the first two have the messages "1" and "2" in queue a, whose headers contain the returned text.
func withLearner(t *testing.T) (voter, learner, absent *testNode, header string) {
	all := runPeers(t, 3, World{}, nil)
	for _, n := range all {
		n.crash()
	}
	voter, learner, absent, header = all[0], all[1], all[2], fmt.Sprintf("%x", blockBody(0)[:500])
	refound(t, voter.cfg.Store.Dir)
	if err := errors.Join(os.RemoveAll(learner.cfg.Store.Dir), os.RemoveAll(absent.cfg.Store.Dir)); err != nil {
		t.Fatal(err)
	}
	voter.start()
	voter.awaitReady()
	for _, body := range []string{"1", "2"} {
		m := client.Message{Destination: "/queue/a", Persistent: true, Headers: []frame.Header{{Name: "h", Value: header}}, Body: []byte(body)}
		if err := voter.client().Send(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
	}
	learner.start() // its snapshot writes the tables
	voter.awaitFollower(learner)
	return voter, learner, absent, header
}

func (n *testNode) awaitFollower(other *testNode) {
	eventually(n.t, "the other node has caught up", func() bool {
		st := n.replica.Status()
		return slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool {
			return p.MemberName == other.cfg.Store.MemberName() && follows(&p, &st) && p.Founded && !p.Behind && p.Match == st.LastIndex
		})
	})
}

func TestOnlyVoterIsRepairedFromALearner(t *testing.T) {
	t.Parallel()
	voter, learner, _, header := withLearner(t)
	voter.crash()
	voter.start() // empties the caches
	voter.awaitReady()
	voter.awaitFollower(learner)
	voter.damageBody(header)
	_ = voter.checkFiles(t.Context())
	eventually(t, "the file is replaced", func() bool { return voter.damage().Repairs > 0 })
	if d := voter.damage(); d.Problem != "" {
		t.Fatal(d.Problem)
	}
	voter.client().subscribe("/queue/a")("1", "2")
}

// The replay waits for the repair, so the repair must not wait for a membership change later in the log.
func TestRepairAsksAMasterThatTheStateDoesNotList(t *testing.T) {
	t.Parallel()
	voter, damaged, newest, header := withLearner(t)
	c := voter.client()
	c.subscribe("/queue/a")("1")
	c.send("/queue/b", strings.Repeat("x", 6<<20)) // more than raft applies at once
	newest.start()
	eventually(t, "the newest node is master", func() bool { return voter.Transfer(t.Context(), newest.cfg.Store.MemberName()) == nil })
	damaged.crash()
	damaged.damageBody(header)
	damaged.start()
	eventually(t, "the master has answered", func() bool {
		return damaged.repair.linked.Load() && strings.Contains(damaged.damage().Problem, "already removed")
	})
}
