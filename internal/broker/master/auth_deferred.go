package master

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// deferredWork gives permissions to work that runs after the request that caused it: a will, the expiry of a session,
// or a scheduled message. Such work keeps a record of its user, and runs with that user's current permissions.
type deferredWork struct{ master *master }

// recordOrClaim is UserRecord for work that may run after the broker has got logins.
func (c *connection) recordOrClaim() string {
	return cmp.Or(c.UserRecord(), byClaim+broker.Clip(c.Info().User))
}

// principalFor returns the current permissions of a recorded user. A user who was removed has none.
// The result is nil if the broker has no logins, or if the record is empty.
func (w *deferredWork) principalFor(record string) *broker.Principal {
	if w.master.cfg.Access == nil || record == "" {
		return nil
	}
	guard := w.master.cfg.Access()
	if claimed, ok := strings.CutPrefix(record, byClaim); ok {
		record = guard.RecordOfClaim(claimed)
	}
	if id := guard.Resume(record); id != nil {
		return &broker.Principal{Guard: guard, User: id, Final: true}
	}
	return &broker.Principal{Guard: guard.WithoutPermissions(), User: access.Removed(record), Final: true}
}

// onBehalfOf opens an internal connection that has the current permissions of a recorded user.
func (w *deferredWork) onBehalfOf(record string) *localConn {
	c := w.master.internalConn("")
	c.Principal.Store(w.principalFor(record))
	if strings.HasPrefix(record, byClaim) {
		c.scheduledBy = record
	}
	return c
}

// send sends a message with the current permissions of the user with that record, and returns
// when the message is confirmed. The message must have an ID.
func (w *deferredWork) send(ctx context.Context, record, clientID string, m *message.Message) error {
	if w.master.ctx.Err() != nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	user := w.onBehalfOf(record)
	user.Info().ClientID = clientID // lets the client's own No Local subscriptions recognize the message
	defer user.Close()
	defer context.AfterFunc(ctx, user.Cancel)() // ends a send that flow control has blocked
	return user.await(ctx, func(done func(error)) error { return user.closedError(user.Send(broker.Producer{}, m, nil, done)) })
}

// ownerPrincipal returns the current permissions of the owner of a persistent session. It returns
// nil if the session has no owner, which is the case if it was stored without a login.
func (w *deferredWork) ownerPrincipal(client string) (*broker.Principal, error) {
	notes, err := w.master.retained.ownerNotes(client)
	if len(notes) == 0 {
		return nil, err
	}
	record, err := w.currentRecord(w.master.ctx, strings.TrimPrefix(slices.Min(notes), broker.OwnerNotePrefix))
	if err != nil {
		return nil, err
	}
	return w.principalFor(record), nil
}

// currentRecord returns a record with its user's current LDAP groups, or an error while the permissions of that user are unknown.
func (w *deferredWork) currentRecord(ctx context.Context, record string) (string, error) {
	if w.master.cfg.Access == nil {
		return record, nil
	}
	guard := w.master.cfg.Access()
	if guard.Pending() {
		return "", errPermissionsPending
	}
	if ask := guard.Refresher(record); ask != nil {
		return ask(ctx)
	}
	return record, nil
}
