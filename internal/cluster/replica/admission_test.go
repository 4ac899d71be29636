package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// withoutToken runs f with a cluster of three that has no token and has confirmed some batches. spare
// are further hosts, which are not started, but whose addresses the members dial.
func withoutToken(t *testing.T, spare int, f func(t *testing.T, c *cluster, spare []*host)) {
	t.Helper()
	inCluster(t, 3+spare, func(t *testing.T, c *cluster) {
		all := c.hosts
		c.token, c.size, c.hosts = "", 3, all[:3]
		c.bootstrap()
		c.hosts = all
		for _, h := range all[:3] {
			h.node.SetAddresses(c.addresses(h))
		}
		c.confirm(5)
		f(t, c, all[3:])
	})
}

// wantShutOut checks that a running host has no link and no data, and that both sides know why.
func (c *cluster) wantShutOut(h *host) {
	c.t.Helper()
	<-time.After(10 * time.Second)
	st := h.node.Status()
	if len(h.node.up()) != 0 || !st.Unapproved {
		c.t.Fatalf("%s was not refused: %+v", h.name, st)
	}
	want := Applicant{MemberName: st.MemberName, Address: h.node.Address(), Key: st.Key}
	if got := c.leader().node.Status().Applicants; !slices.Contains(got, want) {
		c.t.Errorf("applicants: %+v, want %+v", got, want)
	}
}

func (c *cluster) approve(h *host) {
	c.t.Helper()
	if err := c.leader().node.Approve(c.t.Context(), h.node.Key().Public(), true); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) waitUntilMember(h *host) {
	c.t.Helper()
	c.eventually(h.name+" is a voter with a pinned key", func() bool {
		t := c.leader().node.Table()
		return c.isVoter(h) && t.Trust.KeyOf(uint64(h.node.Status().ID)) == h.node.Key().Public() && len(t.Trust.Pins) == t.Replicas
	})
}

// moveStoreAway removes a stopped host's store, and keeps the directory beside it.
func (h *host) moveStoreAway() {
	if err := errors.Join(h.mem.RemoveAll("/node"), h.mem.RemoveAll("/store")); err != nil {
		h.c.t.Fatal(err)
	}
}

// A new disk under a member's name gets nothing until it is approved. The old disk is then refused.
func TestNewDiskNeedsApproval(t *testing.T) {
	withoutToken(t, 0, func(t *testing.T, c *cluster, _ []*host) {
		h := others(c, c.leader())[0]
		h.close()
		lost := h.mem
		h.wipe()
		h.start()
		c.wantShutOut(h)
		if st := h.node.Status(); st.Founded || !slices.ContainsFunc(st.Peers, func(p PeerStatus) bool { return p.Founded }) {
			t.Errorf("the node has data, or does not know that a cluster exists: %+v", st)
		}
		if err := others(c, c.leader())[1].node.Approve(t.Context(), h.node.Key().Public(), true); !errors.Is(err, ErrNotLeader) {
			t.Errorf("approval on a slave: %v", err)
		}
		c.approve(h)
		c.waitUntilMember(h)
		c.converge()

		h.close()
		h.mem = lost
		h.start()
		<-time.After(10 * time.Second)
		if st := h.node.Status(); len(h.node.up()) != 0 || !strings.Contains(fmt.Sprint(st.NoLinks), "was replaced or removed") {
			t.Errorf("the old disk is admitted, or does not learn why not: %+v", st)
		}
	})
}

func TestKeySurvives(t *testing.T) {
	for name, lose := range map[string]func(*host){
		"the store is moved away":   (*host).moveStoreAway,
		"only the store is kept":    func(h *host) { _ = h.mem.RemoveAll("/node" + KeyDir) },
		"the inner copy is damaged": func(h *host) { h.edit("/node/KEY", func(b []byte) []byte { return b[1:] }) },
	} {
		t.Run(name, func(t *testing.T) {
			withoutToken(t, 0, func(t *testing.T, c *cluster, _ []*host) {
				h := others(c, c.leader())[0]
				key := h.node.Key().Public()
				h.close()
				lose(h)
				h.start()
				c.waitUntilMember(h)
				c.converge()
				if h.node.Key().Public() != key || h.lines.has("lacks the secret") {
					t.Error("the node has a new key, or was refused")
				}
			})
		})
	}
}

func TestTokenApproves(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		h := others(c, l)[0]
		h.close()
		h.wipe()
		h.start()
		c.waitUntilMember(h)
		c.token = "" // the pins suffice
		for _, h := range c.hosts {
			h.restart()
		}
		c.confirm(1)
		c.converge()
	})
}

func TestApprovalIsWithdrawn(t *testing.T) {
	withoutToken(t, 1, func(t *testing.T, c *cluster, spare []*host) {
		h, l := spare[0], c.leader()
		h.start()
		c.approve(h)
		c.eventually("the spare node has links", func() bool { return len(h.node.up()) == 3 })
		if err := l.node.Approve(t.Context(), h.node.Key().Public(), false); err != nil {
			t.Fatal(err)
		}
		c.wantShutOut(h)
		if err := l.node.Approve(t.Context(), l.node.Key().Public(), false); err == nil {
			t.Error("the key of a member was removed")
		}
	})
}

// For an hour after the bootstrap, one node can join as a vacant member without an approval.
func TestVacantMember(t *testing.T) {
	for name, late := range map[string]bool{"in time": false, "too late": true} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 4, func(t *testing.T, c *cluster) {
				c.token, c.size = "", 3
				c.hosts[0].start()
				c.hosts[1].start()
				table, _ := membership.Decode(c.table(c.hosts[:2]...))
				if late {
					table.Trust.OpenUntil = time.Now().Unix()
				}
				if err := c.hosts[0].node.FoundAll(table.Append(nil)); err != nil {
					t.Fatal(err)
				}
				c.confirm(1)
				c.hosts[2].start()
				if late {
					c.wantShutOut(c.hosts[2])
					c.approve(c.hosts[2])
				}
				c.eventually("the third node has a master", func() bool {
					st := c.hosts[2].node.Status()
					if !late && (st.Unapproved || len(st.NoLinks) > 0) {
						t.Fatalf("the node asks for an operator: %+v", st)
					}
					return st.Leader != 0
				})
				c.waitUntilMember(c.hosts[2])
				c.hosts[2].close()
				c.hosts[3].start()
				c.wantShutOut(c.hosts[3])
			})
		})
	}
}

// A member that was down while the cluster grew forms a quorum with the two nodes that it has never seen.
func TestVouchersCompleteAQuorum(t *testing.T) {
	withoutToken(t, 2, func(t *testing.T, c *cluster, spare []*host) {
		stale := others(c, c.leader())[0]
		stale.close()
		c.configured(5, sameName, c.hosts...)
		for _, h := range others(c, stale) {
			h.restart()
		}
		for _, h := range spare {
			c.approve(h)
		}
		c.eventually("five members", func() bool {
			return c.isVoter(spare[0]) && c.isVoter(spare[1]) && c.leader().node.Status().Joining == 0
		})
		c.confirm(1)
		c.converge()
		for _, h := range c.hosts[:3] {
			h.close()
		}
		stale.start()
		c.confirm(1)
		c.converge()
	})
}

// A node that has lost its state and its log still has data in damaged files, and still refuses strangers.
func TestDamagedNodeStaysClosed(t *testing.T) {
	withoutToken(t, 1, func(t *testing.T, c *cluster, spare []*host) {
		c.closeAll()
		h := c.hosts[0]
		if err := errors.Join(h.mem.RemoveAll("/store"), h.mem.RemoveAll("/node/log"), h.mem.Remove("/node/FOUNDING")); err != nil {
			t.Fatal(err)
		}
		h.start()
		spare[0].start()
		<-time.After(10 * time.Second)
		if h.node.Table() != nil || len(h.node.up()) != 0 || !spare[0].node.Status().Unapproved {
			t.Errorf("%+v", h.node.Status())
		}
	})
}

// forge gives a host a cluster of one with the given ID, but with a secret of its own.
func (h *host) forge(id [16]byte) {
	h.c.t.Helper()
	h.ownChecker = newChecker()
	h.tweak = func(cfg *Config) { cfg.Replicas = 1 }
	h.start()
	self := uint64(h.node.Status().ID)
	table := &membership.Table{Cluster: id, Replicas: 1, Version: 1, Members: []membership.Member{{Name: h.name, ID: self}},
		Trust: &membership.Trust{Secret: membership.NewSecret(), Pins: []membership.Pin{{Key: h.node.Key().Public(), Node: self}}}}
	if err := h.node.Found(table.Append(nil)); err != nil {
		h.c.t.Fatal(err)
	}
}

func TestStrangerCannotFence(t *testing.T) {
	withoutToken(t, 1, func(t *testing.T, c *cluster, spare []*host) {
		spare[0].forge(membership.Successor(c.leader().node.Table().Cluster, time.Now()))
		<-time.After(10 * time.Second)
		for _, h := range c.hosts[:3] {
			if st := h.node.Status(); st.Failed != nil || len(st.Strangers) != 1 {
				t.Errorf("%s: %+v", h.name, st)
			}
		}
	})
}

// A store that is restored on another machine has no pinned key, but fences the former members with the secret.
func TestRestoredStoreFencesWithTheSecret(t *testing.T) {
	withoutToken(t, 1, func(t *testing.T, c *cluster, spare []*host) {
		c.converge()
		c.closeAll()
		h := spare[0]
		h.mem, h.ownChecker = c.hosts[0].mem.Cut(memdisk.Loss{Journal: true, Kept: 100, RNG: c.rng}), newChecker()
		if err := errors.Join(h.mem.Remove("/node/KEY"), h.mem.RemoveAll("/node"+KeyDir)); err != nil {
			t.Fatal(err)
		}
		c.forceRecover(h)
		h.start()
		c.eventually("the restored node serves", h.serves)
		former := c.hosts[1]
		former.start()
		c.eventually("the former member is fenced", func() bool { return former.node.Status().Succeeded })
		former.close()
		former.moveStoreAway()
		former.ownChecker = h.ownChecker
		former.start()
		c.eventually("its key is still admitted", func() bool { return former.node.Status().Leader == h.node.Status().ID })
	})
}

// An approved node that somebody else has filled does not bring that store into the cluster.
func TestStoreWithoutTheSecret(t *testing.T) {
	withoutToken(t, 1, func(t *testing.T, c *cluster, spare []*host) {
		h, l := spare[0], c.leader()
		h.forge(l.node.Table().Cluster)
		if err := l.node.Approve(t.Context(), h.node.Key().Public(), true); err != nil {
			t.Fatal(err)
		}
		c.eventually("the reason", func() bool { return l.lines.has("lacks the secret of this cluster") })
		if len(l.node.up()) != 2 {
			t.Error("the node has a link")
		}
	})
}

// A cluster from before release 0.5 pins its keys when all members are connected, and drops other peers then.
func TestOpenClusterCloses(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.token, c.size = "", 3
		for _, h := range c.hosts {
			h.start()
		}
		table, _ := membership.Decode(c.table(c.hosts[:3]...))
		table.Trust = nil
		for _, h := range c.hosts[:3] {
			if err := h.node.Found(table.Append(nil)); err != nil {
				t.Fatal(err)
			}
		}
		c.hosts[2].close()
		<-time.After(10 * time.Second)
		l := c.leader()
		err := l.node.Approve(t.Context(), nodekey.New(nodekey.Seed{}).Public(), true)
		if !errors.Is(err, ErrOpen) || len(c.hosts[3].node.up()) != 2 || !strings.HasPrefix(string(l.node.Table().Append(nil)), "QTBL\x01") {
			t.Fatalf("the cluster did not wait for its third member: %v", err)
		}
		c.hosts[2].start()
		c.wantShutOut(c.hosts[3])
	})
}

// A test restore serves while the original cluster is down. It gives way when the original cluster returns,
// and then waits for an operator.
func TestRestoreBesideFencesNobody(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		test := c.hosts[3]
		c.size, c.hosts = 3, c.hosts[:3]
		c.bootstrap()
		c.confirm(5)
		c.converge()
		original := c.leader().node.Table().Cluster
		c.closeAll()
		test.mem, test.ownChecker = c.hosts[0].mem.Cut(memdisk.Loss{Journal: true, Kept: 100, RNG: c.rng}), newChecker()
		if err := errors.Join(test.mem.Remove("/node/IDENTITY"), RefoundBeside(test.mem, "/node", original)); err != nil {
			t.Fatal(err)
		}
		test.start()
		defer test.close()
		c.eventually("the restored node serves", test.serves)
		for _, h := range c.hosts[1:] {
			h.start()
			c.eventually("the clusters meet", func() bool { return len(h.node.Status().Strangers) == 1 })
			if quorum := h == c.hosts[2]; test.serves() == quorum {
				t.Errorf("the original cluster has a quorum: %t; the restored node serves: %t", quorum, test.serves())
			}
		}
		c.confirm(1)

		// The original cluster now has messages that the restored node lacks.
		c.closeAll()
		for _, when := range []string{"while the original cluster is down", "after its restart"} {
			<-time.After(time.Minute)
			if test.serves() {
				t.Fatal("the restored node serves again", when)
			}
			test.close()
			test.start()
		}
		c.eventually("the restored node leads", func() bool { return test.node.Status().Role == Leader })
		if err := test.node.Choose(); err != nil {
			t.Fatal(err)
		}
		c.eventually("the restored node serves at the operator's request", test.serves)
	})
}
