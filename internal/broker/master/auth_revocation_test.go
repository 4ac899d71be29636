package master

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/security/access"
)

// rigWithRevocation returns a rig, and a function after which only root has permissions, apart from its arguments.
func rigWithRevocation(t *testing.T, change func(*Config)) (*rig, func(...access.Entry)) {
	var now atomic.Pointer[access.Guard]
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		now.Store(c.Access())
		c.Access = now.Load
		change(c)
	})
	return r, func(kept ...access.Entry) {
		g, root := *now.Load(), []string{"root"}
		g.Permissions = &access.Permissions{Entries: append(kept, access.Entry{Kind: access.Queue, Pattern: ">", Read: root, Write: root, Admin: root})}
		now.Store(&g)
		r.b.AccessChanged()
	}
}

func TestCommitAfterLossOfRead(t *testing.T) {
	for name, closed := range map[string]bool{"open consumer": false, "closed consumer": true} {
		simulate(t, name, func(t *testing.T) {
			r, revoke := rigWithRevocation(t, func(*Config) {})
			q, reader := queueNamed("t.q"), r.login("r")
			r.login("root").send(persistent(q, "1"), nil)
			s := reader.subscribe(broker.Spec{Destination: q})
			tx, err := reader.c.Begin()
			r.must(err)
			r.must(wait(t, func(done func(error)) { s.Ack(reader.expect("1")[0], false, tx, done) }))
			if closed {
				r.must(wait(t, s.Close))
			}
			revoke()
			wantKind(t, await(t, reader.closed), broker.KindSecurity)
			if err := wait(t, tx.Commit); err == nil || r.depth(q) != 1 {
				t.Errorf("the commit returned %v, and the queue has %d messages", err, r.depth(q))
			}
		})
	}
}

func TestBlockedRequestAfterARevocation(t *testing.T) {
	q, in := queueNamed("t.q"), queueNamed("t.in")
	commit := func(r *rig, c *client, tx broker.Tx) error {
		c.send(persistent(q, "2"), tx)
		return wait(r.t, tx.Commit)
	}
	for name, request := range map[string]func(*rig, *client, broker.Tx) error{
		"send": func(_ *rig, c *client, _ broker.Tx) error { return c.trySend(persistent(q, "2"), nil) },
		"will": func(r *rig, c *client, _ broker.Tx) error {
			return c.local().master.deferred.send(r.t.Context(), c.local().UserRecord(), "", persistent(q, "2"))
		},
		"commit": commit,
		"acknowledgement": func(r *rig, c *client, tx broker.Tx) error {
			s := c.subscribe(broker.Spec{Destination: in})
			s.Ack(c.expect("input")[0], false, tx, nil)
			r.must(wait(r.t, s.Close))
			return commit(r, c, tx)
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r, revoke := rigWithRevocation(t, withPolicy(func(p *policy.Policy) { p.QueueMessages = 1 }))
			root, user, result := r.login("root"), r.login("rw"), make(chan error, 1)
			root.send(persistent(q, "1"), nil)
			root.send(persistent(in, "input"), nil)
			tx, err := user.c.Begin()
			r.must(err)
			go func() { result <- request(r, user, tx) }()
			if synctest.Wait(); name == "acknowledgement" {
				revoke(access.Entry{Kind: access.Queue, Pattern: q.Name, Write: []string{"w"}})
			} else {
				revoke()
			}
			root.subscribe(broker.Spec{Destination: q}).Ack(root.expect("1")[0], false, nil, nil)
			if wantKind(t, await(t, result), broker.KindSecurity); r.depth(q) != 0 || r.depth(in) != 1 {
				t.Error("the blocked request has taken effect")
			}
		})
	}
}

func TestRefusedJobHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, revoke := rigWithRevocation(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "ActiveMQ.DLQ", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 3 })}}
		})
		q, root := queueNamed("t.q"), r.login("root")
		r.must(root.c.Create(q))
		r.login("w").send(persistent(q, "refused").With(propDelay, int64(1000)).With(propPeriod, int64(1000)).With(propRepeat, int64(-1)), nil)
		revoke()
		root.send(persistent(q, "permitted").With(propDelay, int64(10_000)), nil)
		time.Sleep(time.Minute)
		r.wantBodies("t.q", "permitted")
	})
}

// withAdvisoryTopics has the default permissions for temporary destinations, and lets every user use the advisory topics.
