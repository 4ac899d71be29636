package model

import (
	"fmt"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/access"
)

// Serving returns the part of the master's broker that the user's permissions cover, or console.ErrNotMaster. It is the
// only way from a request to the broker.
func (m *Model) Serving() (*master.Scope, error) {
	b, err := m.Node.Serving()
	if err != nil {
		return nil, err
	}
	return b.Scope(m.principal)
}

// Status returns the node's status. It omits the names of queues, unless the user may read them all.
func (m *Model) Status() console.Status {
	st := m.Node.Status()
	if st.HasNote(console.NoteExposedQueues) && !reachesAll(m.principal, access.Read) {
		st.RemoveNotes(console.NoteExposedQueues)
	}
	return st
}

// reachesAll reports whether a user has a permission on all queues and topics. p may be nil.
func reachesAll(p *broker.Principal, right access.Right) bool {
	return p == nil || p.Guard.AllowsEverywhere(p.User, right)
}

// MayEverywhere returns an error unless the user has the permissions on all queues and topics. It guards an action that
// cannot tell the destinations apart.
func (m *Model) MayEverywhere(action string, rights ...access.Right) error {
	for _, right := range rights {
		if !reachesAll(m.principal, right) {
			return fmt.Errorf("%w: the action \"%s\" requires the permission %s on all queues and topics, which %s lacks", ErrForbidden, action, right, m.principal.User.User)
		}
	}
	return nil
}
