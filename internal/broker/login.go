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

// LogIn implements Broker.LogIn. The delay after a wrong password ends with ctx.
func (h *Host) LogIn(ctx context.Context, info ConnInfo) (*Login, error) {
	return h.authenticate(ctx, &info)
}

// Connect authenticates a client, calls open, and reports the outcome of the login. The Principal is nil if
// access control is off, or if info is Trusted or AsOwner. open must handle or refuse those two.
func (h *Host) Connect(ctx context.Context, info ConnInfo, out Outlet, open func(ConnInfo, *Principal, Outlet) (Conn, error)) (Conn, error) {
	l, err := h.authenticate(ctx, &info)
	if err != nil {
		return nil, err
	}
	if info.Provisional {
		info.Login = l
	}
	c, err := open(info, l.principal, out)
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

// A Principal is an authenticated user together with the access configuration that authenticated
// the user. A change of the configuration replaces the principal.
type Principal struct {
	Guard *access.Guard
	User  *access.Identity

	// AnyTopic lets a scheduled message create its topic. A topic that existed when the message
	// was scheduled may have been evicted, or may date from a release that stored no topics.
	AnyTopic bool

	Record  string // set if an edge has authenticated the user; see access.Identity.Record
	Final   bool   // AccessChanged does not refresh it: the principal serves one piece of deferred work, or its user was removed
	Closing bool   // the connection is being closed, and its user may be able to log in again
}

// ErrTokenExpired is the cause of the error with which a connection ends when its token expires.
var ErrTokenExpired = errors.New("the token has expired")

// checkToken returns an error if the user has logged in with a token that must end the connection by now. p may be nil.
func (p *Principal) checkToken(now time.Time) error {
	if p == nil {
		return nil
	}
	if at, closes := p.User.Expiry(); closes && !now.Before(at) {
		return &Error{Kind: KindSecurity, Detail: "User " + p.User.User + " has to log in again", Err: ErrTokenExpired}
	}
	return nil
}
