package master

import (
	"cmp"
	"hash/maphash"

	"github.com/quorate/quorate/internal/broker"
)

// maxLastLogins is the number of ids that lastLogins remembers at least.
const maxLastLogins = 1 << 15

// lastLogins remembers the last connection of each connection id and client id. An edge that was
// cut off cannot know whether its client has continued elsewhere, and the later connection may already have ended.
// The lock of the connTable guards it.
type lastLogins struct{ newer, older map[uint64]edgeConnID }

type edgeConnID struct {
	node   string
	number uint64
}

var loginSeed = maphash.MakeSeed()

// loginKey includes the user, so that one user's login cannot cancel the held sends of another user.
func (c *localConn) loginKey(id string) uint64 {
	return maphash.Comparable(loginSeed, [2]string{c.Sender(), id})
}

// isClient reports false for a connection that the node opens under the id of a client, for example to expire its session.
func (c *localConn) isClient() bool {
	return c.Info().Protocol != internalProtocol && !c.Info().Trusted && !c.Info().AsOwner
}

func (l *lastLogins) add(c *localConn) {
	if !c.isClient() {
		return
	}
	last := edgeConnID{number: c.id}
	if rc, relayed := c.Outlet.(*relayConn); relayed {
		last = edgeConnID{c.Info().Node, rc.number}
	} else if c.master.cfg.MasterID == 0 { // no edge can attach
		return
	}
	if len(l.newer) >= maxLastLogins {
		l.older, l.newer = l.newer, nil
	}
	if c.Info().Resumes {
		put(&l.newer, c.loginKey(c.Info().ID), last)
	}
	if c.Info().ClientID != "" {
		put(&l.newer, c.loginKey(c.Info().ClientID), last)
	}
}

// hasSuccessor reports whether another connection was the last to log in with a former id of the salvaged connection c.
func (t *connTable) hasSuccessor(c *localConn) bool {
	t.Lock()
	defer t.Unlock()
	own := edgeConnID{c.Info().Node, c.Outlet.(*relayConn).number}
	for _, open := range []*localConn{t.ids[c.formerID], t.clients[clientKey{id: c.formerClient}]} {
		if open == nil || !open.isClient() || open.edgeLost() {
			continue
		}
		if open.Info().Node != own.node && c.auth().mayReplace(open.auth()) { // it may have left lastLogins
			return true
		}
	}
	for _, id := range []string{c.formerID, c.formerClient} {
		key := c.loginKey(id)
		if last := cmp.Or(t.last.newer[key], t.last.older[key], own); last.node != own.node || last.number > own.number {
			return true
		}
	}
	return false
}

// checkSalvaged closes a salvaged connection at an unstored message whose id is known. Its client may have resent it
// through another node, or may reuse ids. op.outcome does the same for a stored message.
func (c *localConn) checkSalvaged(s *outgoing) error {
	if c.formerID == "" || !s.producer.New {
		return nil
	}
	resend := *s
	if resend.producer.New = false; !c.master.duplicates.clients.has(&resend) {
		return nil
	}
	err := &broker.Error{Kind: broker.KindUnknown, Op: "send", Err: errNumberUsed}
	c.Fail(err)
	return err
}
