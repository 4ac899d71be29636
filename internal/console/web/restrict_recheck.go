package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// recheckAfter is the age at which the admission of a request is checked again.
const recheckAfter = 100 * time.Millisecond

// An admission is the right of a running request. A client could otherwise begin a request early, and complete it after
// the removal of its user.
type admission struct {
	s        *Server
	head     *http.Request // without its body
	commands []string      // of Jolokia
	user     model.User
	jolokia  string
	cancel   context.CancelCauseFunc

	mu                sync.Mutex
	login             cachedLogin
	renews            bool // enter renews login instead of verifying the credential
	checked, verified time.Time
	lapsed            error
}

// supervise returns r with a context and a body that fail once its admission has lapsed. rules preceded that admission.
// The caller calls end after the request.
func (s *Server) supervise(r *http.Request, a *admission, rules accessRules) (_ *http.Request, end func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	request := webaccess.RequestOf(ctx)
	a.s, a.head, a.cancel, a.checked = s, r.Clone(new(*request).Into(ctx)), cancel, time.Now()
	a.head.Body, a.verified = http.NoBody, a.checked
	request.Recheck = func() error { return a.check(true) }
	if r = r.WithContext(ctx); r.ContentLength != 0 {
		r.Body = recheckedBody{r.Body, request.Recheck}
	}
	var watch sync.WaitGroup
	watch.Go(func() {
		for timing.Sleep(ctx, recheckAfter) == nil {
			if now := s.accessRules(); now != rules {
				rules = now
				_ = a.check(false) // ctx has the error
			}
		}
	})
	return r, func() { cancel(nil); watch.Wait() }
}

// accessRules identifies the loaded users and restrictions.
type accessRules struct {
	guard, realm *access.Guard
	policy       *webaccess.Policy
}

func (s *Server) accessRules() accessRules {
	return accessRules{s.guard(), s.cfg.Realm(), s.cfg.LatestPolicy()}
}

// check admits the request again. The credential counts only after a wait that the client controls, because its expiry must
// not end a backup or a long move. It is verified as often as that of a cached login, which finds a removed LDAP user or key.
func (a *admission) check(afterWait bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lapsed != nil || afterWait && time.Since(a.checked) < recheckAfter {
		return a.lapsed
	}
	if a.renews = !afterWait || time.Since(a.verified) <= loginCacheTTL; !a.renews {
		a.verified = time.Now()
	}
	now, by := a.s.enter(noResponse{}, a.head, a)
	expires, closes := a.login.expiry()
	expired := afterWait && closes && !time.Now().Before(expires)
	if now == nil || expired || !now.User.Covers(&a.user) || by.Jolokia != a.jolokia {
		a.lapsed = fmt.Errorf("%w: the login or its permissions have changed during the request", model.ErrForbidden)
		a.cancel(a.lapsed)
	}
	a.checked = time.Now()
	return a.lapsed
}

// A recheckedBody fails once its sender has lost the permission for the request.
type recheckedBody struct {
	io.ReadCloser
	recheck func() error
}

func (b recheckedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if lapsed := b.recheck(); lapsed != nil {
		return 0, lapsed
	}
	return n, err
}

// noResponse discards a response.
type noResponse struct{}

func (noResponse) Header() http.Header         { return http.Header{} }
func (noResponse) Write(p []byte) (int, error) { return len(p), nil }
func (noResponse) WriteHeader(int)             {}
