package master

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/issuer"
)

// A user without a permission for the branch's destinations can neither list nor forget a branch that an
// operator has ended.
func TestForgetNeedsPermission(t *testing.T) {
	for name, to := range map[string]message.Destination{"queue": queueNamed("t.q"), "topic": topicNamed("t.a b"), "deleted queue": queueNamed("t.gone")} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				c.Access().Permissions.Temp = nil
			})
			root := r.login("root")
			x := store.Xid{Format: 1, Global: "g", Branch: "b"}
			tx := root.begin(x)
			reply, err := root.c.TempDestination(message.TempQueue, "reply")
			r.must(err)
			root.send(persistent(reply, "1"), tx)
			root.send(persistent(to, "2"), tx)
			_, err = root.prepare(x)
			r.must(err)
			r.must(r.b.EndBranch(t.Context(), x.String(), false))
			if name == "deleted queue" {
				r.must(wait(t, func(done func(error)) { root.c.Delete(to, done) }))
			}
			r.failover()
			for _, user := range []string{"r", "w"} {
				o := r.login(user)
				err := wait(t, func(done func(error)) { o.c.ForgetBranch(x, done) })
				if hidden := len(o.c.Branches()) == 0; user == "r" && (broker.KindOf(err) != broker.KindSecurity || !hidden) || user == "w" && err != nil {
					t.Errorf("user %s: %v", user, err)
				}
			}
			if left := r.b.current().retained.state.get(brokerRecords, endedBranchKey(x)); left != "" {
				t.Errorf("the record %q remains", left)
			}
		})
	}
}

// The user who has prepared a branch must learn of an operator's decision, and be able to forget it.
func TestOwnerForgetsBranchOfWildcardSubscriber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, w := c.Access().Permissions, []string{"w"}
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "news.eu", Read: w, Write: w, Admin: w})
		})
		o, x := r.login("w"), store.Xid{Format: 1, Global: "g", Branch: "b"}
		r.must(r.login("root").c.Create(queueNamed("t.q")))
		o.subscribe(broker.Spec{Destination: topicNamed("news.*")})
		o.send(persistent(topicNamed("news.eu"), "1"), nil)
		d, tx := o.expect("1")[0], o.begin(x)
		r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		o.send(persistent(queueNamed("t.q"), "2"), tx)
		_, err := o.prepare(x)
		r.must(err)
		r.must(r.b.EndBranch(t.Context(), x.String(), false))
		if len(o.c.Branches()) != 1 {
			t.Error("recover omits the user's own branch")
		}
		if err := wait(t, func(done func(error)) { o.c.ForgetBranch(x, done) }); err != nil {
			t.Error(err)
		}
	})
}

// The store has no operation for the consumption of a non-persistent message.
func TestRecoveryOfBranchWithUnstoredWork(t *testing.T) {
	for i := range 4 {
		forced, sends := i&1 != 0, i&2 != 0
		simulate(t, fmt.Sprintf("forced=%v sends=%v", forced, sends), func(t *testing.T) {
			r := newRig(t, withPermissions)
			root := r.login("root")
			root.subscribe(broker.Spec{Destination: queueNamed("t.q")})
			root.send(&message.Message{Destination: queueNamed("t.q"), Body: []byte("1")}, nil)
			d, tx := root.expect("1")[0], root.begin(branchName)
			r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
			if sends {
				root.send(persistent(queueNamed("t.out"), "2"), tx)
			}
			r.must(errorOf(root.prepare(branchName)))
			r.failover()
			end := func(o *client) error { return o.commit(branchName, false) }
			if forced {
				r.must(r.b.EndBranch(t.Context(), branchName.String(), true))
				end = func(o *client) error {
					return wait(t, func(done func(error)) { o.c.ForgetBranch(branchName, done) })
				}
			}
			writer := r.login("w")
			if n := len(writer.c.Branches()); n != 0 {
				t.Errorf("a user without read sees %d branches", n)
			}
			wantKind(t, end(writer), broker.KindSecurity)
			r.must(end(r.login("rw")))
			if r.storedRecords() != 0 {
				t.Error("the record remains")
			}
		})
	}
}

// An operator repeats the command while the log is slow.
func TestRepeatedDecisionKeepsTheUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withPermissions)
		root, x := r.login("root"), store.Xid{Format: 1, Global: "g", Branch: "b"}
		root.send(persistent(topicNamed("t.a"), "1"), root.begin(x))
		_, err := root.prepare(x)
		r.must(err)
		end := func() { _ = r.b.EndBranch(t.Context(), x.String(), false) }
		r.whilePaused(time.Millisecond, end, end)
		o := r.login("r")
		if len(o.c.Branches()) != 0 {
			t.Error("a user without the permission sees the branch")
		}
		if err := wait(t, func(done func(error)) { o.c.ForgetBranch(x, done) }); broker.KindOf(err) != broker.KindSecurity {
			t.Errorf("a user without the permission forgets the branch: %v", err)
		}
	})
}

// A transaction manager that reconnects as a guest, or recovers as another user with the same permissions, must find
// and commit a branch that has consumed from a wildcard subscription.
func TestRecoveryOfBranchOfWildcardSubscriber(t *testing.T) {
	r := newRig(t, withPermissions)
	root, app := r.login("root"), r.login("rw")
	r.must(root.c.Create(queueNamed("t.out")))
	s := app.subscribe(broker.Spec{Destination: topicNamed("*.prices"), Prefetch: 10})
	root.send(persistent(topicNamed("t.prices"), "1"), nil)
	d, tx := app.expect("1")[0], app.begin(branchName)
	r.must(wait(t, func(done func(error)) { s.Ack(d, false, tx, done) }))
	app.send(persistent(queueNamed("t.out"), "2"), tx)
	_, err := app.prepare(branchName)
	r.must(err)
	app.c.Close()
	recovery := r.login("rwa") // has every permission of rw
	if n := len(recovery.c.Branches()); n != 1 {
		t.Errorf("recover lists %d branches, want 1", n)
	}
	if err := recovery.commit(branchName, false); err != nil {
		t.Errorf("commit: %v", err)
	}
}

// A user who may not end a branch must not forget it, however many destinations it has used.
func TestForgetChecksEveryDestination(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p, root := c.Access().Permissions, []string{"root"}
		p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "vault", Read: root, Write: root, Admin: root})
	})
	root, other := r.login("root"), r.login("w")
	x := store.Xid{Format: 1, Global: "g", Branch: "b"}
	tx := root.begin(x)
	for i := range 6 {
		root.send(persistent(queueNamed(fmt.Sprint("t.q", i)), "x"), tx)
	}
	root.send(persistent(queueNamed("vault"), "x"), tx)
	_, err := root.prepare(x)
	r.must(err)
	wantSecurity(t, other.commit(x, false))
	r.must(r.b.EndBranch(t.Context(), x.String(), false))
	if err := wait(t, func(done func(error)) { other.c.ForgetBranch(x, done) }); broker.KindOf(err) != broker.KindSecurity {
		t.Errorf("forget by a user without a permission for vault: %v; the owner's commit now returns: %v", err, root.commit(x, false))
	}
}

// A subscriber of t.prices gets a message that was sent to a wider name. The recovery needs only the permission
// that the subscriber needed.
func TestRecoveryAfterSendToWiderName(t *testing.T) {
	for _, to := range []string{"t.prices", "*.prices", "x.composite"} {
		simulate(t, to, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				c.Virtual.Composites = append(c.Virtual.Composites, policy.Composite{Destination: topicNamed("x.composite"), ForwardOnly: true,
					Forward: []policy.Forward{{Destination: topicNamed("t.prices")}}})
				p := c.Access().Permissions
				all := p.Entries[3] // root's entry
				all.Kind, all.Pattern = p.Entries[1].Kind, ">"
				p.Entries = append(p.Entries, all)
			})
			root, app := r.login("root"), r.login("rw")
			for _, d := range []message.Destination{queueNamed("t.out"), topicNamed("t.prices")} {
				r.must(root.c.Create(d))
			}
			s := app.subscribe(broker.Spec{Destination: topicNamed("t.prices"), Prefetch: 10})
			root.send(persistent(topicNamed(to), "1"), nil)
			d, tx := app.expect("1")[0], app.begin(branchName)
			r.must(wait(t, func(done func(error)) { s.Ack(d, false, tx, done) }))
			app.send(persistent(queueNamed("t.out"), "2"), tx)
			_, err := app.prepare(branchName)
			r.must(err)
			app.c.Close()
			recovery := r.login("rwa") // has every permission of rw
			if n := len(recovery.c.Branches()); n != 1 {
				t.Errorf("recover lists %d branches, want 1 (delivered from %s)", n, d.Destination)
			}
			if err := recovery.commit(branchName, false); err != nil {
				t.Errorf("commit: %v", err)
			}
		})
	}
}

// The sequence of docs/access.md: the user loses write after the prepare, the master changes, and an operator completes the branch.
func TestOwnerForgetsBranchAfterFailover(t *testing.T) {
	for name, failover := range map[string]bool{"same master": false, "failover": true} {
		simulate(t, name, func(t *testing.T) {
			r, revoke := rigWithRevocation(t, func(*Config) {})
			r.must(r.login("root").c.Create(queueNamed("t.q")))
			o := r.login("w")
			m := persistent(queueNamed("t.q"), "1")
			o.send(withWire(m, message.Wire{Sender: o.c.Sender()}), o.begin(branchName)) // as OpenWire does
			_, err := o.prepare(branchName)
			r.must(err)
			revoke()
			if failover {
				r.failover()
			}
			all, err := r.b.Branches()
			r.must(err)
			x := all[0].Xid
			r.must(r.b.EndBranch(t.Context(), x.String(), true))
			o = r.loginAgain("w")
			t.Log("commit:", o.commit(branchName, false))
			if len(o.c.Branches()) != 1 {
				t.Error("recover omits the user's own branch")
			}
			if err := wait(t, func(done func(error)) { o.c.ForgetBranch(x, done) }); err != nil {
				t.Error("forget:", err)
			}
		})
	}
}

func TestRecordOfADecisionEndsWithItsBranch(t *testing.T) {
	for name, end := range map[string]func(*rig, *client){
		"failed decision": func(r *rig, a *client) {
			r.b.current().branches.recordUses(r.b.current().branches.known(branchName))
			a.mustCommit()
		},
		"interrupted forget": func(r *rig, _ *client) {
			r.must(r.b.EndBranch(r.t.Context(), branchName.String(), true))
			var b store.Batch
			b.ForgetBranch(branchName)
			r.must(errorOf(r.b.current().proposeAndWait(r.t.Context(), "test", &b, nil)))
			r.failover()
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			a, _ := r.prepared(false)
			if end(r, a); r.storedRecords() != 0 {
				t.Error("the record remains")
			}
		})
	}
}

// A reload has removed the rule that led the prepared message to a durable subscription.
func TestRollbackChecksTheStoredSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("t.in"), Forward: []policy.Forward{{Destination: topicNamed("t.audit")}}}}
		})
		root := r.login("root")
		root.subscribe(broker.Spec{Destination: topicNamed("t.audit"), DurableName: "s"})
		root.send(persistent(queueNamed("t.in"), "1"), root.begin(branchName))
		r.must(errorOf(root.prepare(branchName)))
		other := r.login("rw")
		wantSecurity(t, other.rollback(branchName))
		r.reload(Rules{})
		wantSecurity(t, other.rollback(branchName))
		r.must(r.login("rwa").rollback(branchName))
	})
}

// The commit checks all work of a branch with the groups of the connection that began it.
func TestJoinNeedsTheSameGroups(t *testing.T) {
	i := issuer.New(t)
	login := loginModules(t, `a { org.apache.activemq.oauth2.OAuth2LoginModule required issuer="`+i.URL+`" audience="*" jwksFile="u"; };`, i.KeySet())
	for group, joins := range map[string]bool{"staff": true, "guests": false} {
		t.Run(group, func(t *testing.T) {
			var now atomic.Pointer[access.Guard]
			permit := func(groups ...string) {
				now.Store(&access.Guard{Login: login, Permissions: &access.Permissions{Entries: []access.Entry{{Kind: access.Queue, Pattern: "q", Write: groups, Admin: groups}}}})
			}
			permit("staff", "guests")
			r := newRig(t, func(c *Config) { c.Access = now.Load })
			connect := func(group string) *client {
				return r.connectAs(broker.ConnInfo{Password: i.Token("ann", issuer.Claims{"groups": []string{group}})})
			}
			first, second := connect("staff"), connect(group)
			first.send(persistent(queueNamed("q"), "1"), first.begin(branchName))
			if tx, err := second.c.Branch(branchName, false); err == nil {
				second.send(persistent(queueNamed("q"), "2"), tx)
			} else if joins || broker.KindOf(err) != broker.KindSecurity {
				t.Fatalf("join: %v", err)
			}
			permit("staff")
			r.b.AccessChanged()
			if err := first.commit(branchName, true); (err == nil) != joins {
				t.Fatalf("commit: %v", err)
			}
			if joins {
				r.wantBodies("q", "1", "2")
			} else {
				r.wantBodies("q")
			}
		})
	}
}

// The transaction manager commits on the first connection, and may not have seen the refusal of the second.
func TestRefusedJoinFailsTheBranch(t *testing.T) {
	for name, join := range map[string]func(broker.FullConn) error{
		"begin":  func(c broker.FullConn) error { _, err := c.Branch(branchName, false); return err },
		"replay": func(c broker.FullConn) error { return c.RepeatBranch(branchName) },
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPermissions)
			first := r.login("root")
			first.send(persistent(queueNamed("t.q"), "1"), first.begin(branchName))
			wantKind(t, join(r.login("rw").c), broker.KindSecurity)
			wantKind(t, first.commit(branchName, true), broker.KindTxRolledBack)
			r.wantBodies("t.q")
		})
	}
}

// A stored branch can lack its sender.
func TestWriterRollsBackOnlyItsOwnPreparedMessages(t *testing.T) {
	for name, recorded := range map[string]bool{"own sender": true, "no sender": false} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPermissions)
			r.must(r.login("root").c.Create(queueNamed("t.q")))
			w, m := r.login("w"), persistent(queueNamed("t.q"), "1")
			if recorded {
				m = withWire(m, message.Wire{Sender: w.c.Sender()})
			}
			w.send(m, w.begin(branchName))
			r.must(errorOf(w.prepare(branchName)))
			r.failover()
			err := r.login("w").rollback(branchName)
			if !recorded {
				wantSecurity(t, err)
				err = r.login("rw").rollback(branchName)
			}
			r.must(err)
		})
	}
}
