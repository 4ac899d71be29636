package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/security/access"
)

// A Login is the result of authenticating a user before Connect.
type Login struct {
	principal *Principal
	user      string
	outcome   *loginOutcome // nil if no credentials were checked
}

// A loginOutcome is reported at most once.
type loginOutcome struct {
	sync.Once
	report func(refused error)
}

// Decide reports the outcome of the login to Host.LoggedIn, unless it has been reported. refused is
// nil if the client was admitted. A login that a change of master interrupts has no outcome. l may be nil.
func (l *Login) Decide(refused error) {
	if l == nil || l.outcome == nil {
		return
	}
	l.outcome.Do(func() {
		if refused == nil || !EndsConnection(refused) {
			l.outcome.report(refused)
		}
	})
}

// LogIn implements Broker.LogIn. The delay after a wrong password ends with ctx. Like Connect, it leaves Trusted and
// AsOwner to its caller.
func (h *Host) LogIn(ctx context.Context, info ConnInfo) (*Login, error) {
	if !info.TriesCertificate {
		return h.authenticate(ctx, &info)
	}
	if h.Access == nil || !h.Access().KnowsCertificate(access.Attempt{TLS: info.TLS, Remote: info.Remote, Gone: info.Gone}) {
		return nil, &Error{Kind: KindSecurity, Detail: "the certificate identifies no user"}
	}
	return nil, nil
}

// Connect authenticates a client, calls open, and reports the outcome of the login. The Principal is nil if
// access control is off, or if info is Trusted or AsOwner. open must handle or refuse those two.
func (h *Host) Connect(ctx context.Context, info ConnInfo, out Outlet, open func(ConnInfo, *Principal, Outlet) (FullConn, error)) (FullConn, error) {
	l, err := h.authenticate(ctx, &info)
	if err != nil {
		return nil, err
	}
	if info.Provisional {
		info.Login = l
	}
	c, err := open(info, l.principal, out)
	if info.MayOmitClientID && KindOf(err) == KindInvalidClientID {
		info.ClientID = ""
		c, err = open(info, l.principal, out)
	}
	if err != nil || !info.Provisional {
		l.Decide(err)
	}
	return c, err
}

// authenticate checks the credentials in info and clears the password. A refusal has the same text
// and the same delay whether or not the user exists.
func (h *Host) authenticate(ctx context.Context, info *ConnInfo) (*Login, error) {
	a := access.Attempt{Password: info.Password, TLS: info.TLS, Remote: info.Remote, Gone: info.Gone}
	info.User, info.Password, info.TLS = access.WithoutToken(info.User), "", nil
	if l := info.Login; l != nil {
		info.Login, info.User = nil, l.user
		return l, l.principal.checkToken(time.Now())
	}
	if h.Access == nil || info.Trusted || info.AsOwner {
		return &Login{user: info.User}, nil
	}
	guard, start := h.Access(), time.Now()
	a.User, a.Suspect = info.User, h.failures.Suspect(info.Remote, start)
	id, err := guard.Enter(a)
	if err == nil {
		info.User = id.User
		client := *info
		outcome := &loginOutcome{report: func(refused error) { h.LoggedIn(client, refused) }}
		return &Login{principal: &Principal{Guard: guard, User: id}, user: id.User, outcome: outcome}, nil
	}
	select {
	case <-info.Gone: // the client may have disconnected before its password was checked
		return nil, &Error{Kind: KindNotMaster, Op: "connect", Detail: "the client has disconnected"}
	default:
	}
	info.User = fmt.Sprintf("%.*s", MaxLoggedName, info.User)
	args := []any{"user", info.User, "remote", info.Remote, "protocol", info.Protocol}
	if refusal, ok := errors.AsType[*access.Refusal](err); ok && refusal.By != "" {
		args = append(args, "error", refusal.By)
	}
	h.Logger.Warn("Login refused", args...)
	h.LoggedIn(*info, err)
	delay := time.NewTimer(time.Until(start.Add(h.failures.Add(info.Remote, start))))
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-info.Gone:
	case <-ctx.Done():
	}
	return nil, &Error{Kind: KindSecurity, Detail: err.Error()}
}
