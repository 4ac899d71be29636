package web

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
)

const (
	loginCacheTTL      = 30 * time.Second // a login is not proved again for so long: each request has one
	loginAuditInterval = time.Hour        // … and stands in the audit log once in so long
	maxCachedLogins    = 1000
)

type digest [sha256.Size]byte

// logins remembers who has logged in, since each request does.
type loginCache struct {
	failures access.Failures

	mu      sync.Mutex
	entries map[digest]*cachedLogin
}

// A known login is one that was right.
type cachedLogin struct {
	user                  model.User    // without the password
	groups                []string      // or roles, for the constraints of jetty.xml
	guard                 *access.Guard // that it was right by
	realm                 *access.Guard // likewise
	verifiedAt, auditedAt time.Time
	expires               time.Time // of its token; zero for a password
}

var digestKey = func() []byte {
	b := make([]byte, sha256.Size)
	rand.Read(b) // which ends the process if the system has no random numbers
	return b
}()

func digestOf(name, password, from string) (d digest) {
	mac := hmac.New(sha256.New, digestKey)
	fmt.Fprintf(mac, "%q %q %s", name, password, from)
	mac.Sum(d[:0])
	return d
}

// errLogin says that nobody has logged in, in the same words whatever is wrong.
var errLogin = errors.New("user name or password is invalid")

// challenge asks the client for a login.
func challenge(w http.ResponseWriter, r *http.Request, err error) {
	w.Header().Set("WWW-Authenticate", `Basic realm="ActiveMQRealm", charset="UTF-8"`)
	if _, given := bearer(r); given {
		w.Header().Set("WWW-Authenticate", `Bearer realm="ActiveMQRealm", error="invalid_token"`) // [RFC 6750 3]
	}
	closeWith(w, err, http.StatusUnauthorized)
}

// enter returns who has sent a request. A wrong login is answered late, as at the ports for clients.
func (s *Server) authenticate(r *http.Request) (cachedLogin, error) {
	name, password, given := credentials(r)
	if !given {
		return cachedLogin{}, errors.New("log in with user name and password")
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	now, guard, realm := time.Now(), s.guard(), s.cfg.Realm()
	if isDefaultLogin(name, password) && !isLocalRequest(r) {
		s.rejectLogin(r, name, now, errDefaultLogin)
		return cachedLogin{}, errDefaultLogin
	}
	id := digestOf(name, password, fmt.Sprint(host, isLocalRequest(r)))
	k, ok := s.logins.lookup(id, guard, realm, now)
	if !ok {
		var cause error
		if k, cause = s.verifyLogin(r, name, password, guard, realm, now); cause != nil {
			s.rejectLogin(r, name, now, cause)
			return cachedLogin{}, errLogin
		}
		if isDefaultLogin(name, password) { // a directory's passwords are not known at the start
			s.warnOfDefault.Do(func() {
				if DefaultLoginWarning(realm, guard) == "" {
					s.cfg.Logger.Warn(defaultLoginWarning(password))
				}
			})
		}
		if !s.logins.add(id, k, now) {
			s.cfg.Model.Changed(console.Change{User: k.user.Name, Source: r.RemoteAddr, Do: "login", On: "console"})
		}
	}
	u := &k.user
	u.Source, u.Foreign = r.RemoteAddr, checkOrigin(r)
	if u.OfBroker {
		u.Password = password
	}
	return k, nil
}

func (s *Server) guard() *access.Guard {
	if s.cfg.Guard == nil {
		return nil
	}
	return s.cfg.Guard()
}

// refuse notes a failed login, and waits.
func (s *Server) rejectLogin(r *http.Request, name string, started time.Time, cause error) {
	const longest = 200
	name = fmt.Sprintf("%.*s", longest, name)
	text := "Login refused"
	if errors.Is(cause, errDefaultLogin) {
		text += ": " + cause.Error()
	}
	args := []any{"user", name, "remote", r.RemoteAddr, "protocol", s.cfg.Scheme}
	if no, ok := errors.AsType[*access.Refusal](cause); ok && no.By != "" {
		args = append(args, "error", no.By)
	}
	s.cfg.Logger.Warn(text, args...)
	s.cfg.Model.Changed(console.Change{User: name, Source: r.RemoteAddr, Do: "login refused", On: "console"})
	timer := time.NewTimer(time.Until(started.Add(s.logins.failures.Add(r.RemoteAddr, started))))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.Context().Done():
	}
}

// prove asks the realm of the console, then the broker, who somebody is. The error is for the log only.
func (s *Server) verifyLogin(r *http.Request, name, password string, guard, realm *access.Guard, now time.Time) (k cachedLogin, cause error) {
	k.guard, k.realm = guard, realm
	if realm == nil && guard == nil { // nobody has set any up
		k.user = model.User{Name: name, Role: model.Admin, Client: true}
		k.groups = []string{"admin", "admins"}
		if name != "admin" || password != "admin" {
			return k, errLogin
		}
		return k, nil
	}
	a := access.Attempt{User: name, Password: password, Suspect: s.logins.failures.Suspect(r.RemoteAddr, now), Gone: r.Context().Done()}
	cause = errLogin
	if realm != nil {
		id, err := realm.Enter(a)
		if err == nil && id.Proven() {
			k.user, k.groups = roleOf(id, realmRoles), id.Groups
			k.expires, _ = id.Expiry()
			return k, nil
		}
		cause = withReason(cause, err)
	}
	if guard == nil {
		return k, cause
	}
	id, err := guard.Enter(a)
	if err != nil || !id.Proven() { // guests are not for the console
		return k, withReason(cause, err)
	}
	k.user, k.groups = roleOf(id, groupRoles), id.Groups
	k.expires, _ = id.Expiry()
	k.user.Client, k.user.OfBroker = true, true
	return k, nil
}

// withReason returns err if it says why a login module refused, and otherwise the earlier error.
func withReason(earlier, err error) error {
	if no, ok := errors.AsType[*access.Refusal](err); ok && no.By != "" {
		return err
	}
	return earlier
}

// groupRoles are what groups of the broker's users mean here. All others give no role: who may use some queues is
// not to see all of them.
var groupRoles = map[string]model.Role{
	"admin": model.Admin, "admins": model.Admin, "administrators": model.Admin,
	"operator": model.Operator, "operators": model.Operator, "monitor": model.Monitor, "monitors": model.Monitor,
}

// realmRoles are what roles of the console's own users mean beside these.
var realmRoles = func() map[string]model.Role {
	all := maps.Clone(groupRoles)
	all["user"], all["users"] = model.Monitor, model.Monitor
	return all
}()

func roleOf(id *access.Identity, roles map[string]model.Role) model.User {
	u := model.User{Name: id.User}
	for _, g := range id.Groups {
		u.Role = max(u.Role, roles[g])
		u.Client = u.Client || g == "user" || g == "users" || roles[g] == model.Admin
	}
	return u
}

// remember returns a login that was right a moment ago.
func (l *loginCache) lookup(id digest, by, realm *access.Guard, now time.Time) (cachedLogin, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.entries[id]
	if k == nil || k.guard != by || k.realm != realm || now.Sub(k.verifiedAt) > loginCacheTTL || !k.expires.IsZero() && !now.Before(k.expires) {
		return cachedLogin{}, false
	}
	return *k, true
}

// add remembers a login, and reports whether it was noted lately.
func (l *loginCache) add(id digest, k cachedLogin, now time.Time) (audited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k.verifiedAt, k.auditedAt = now, now
	if old := l.entries[id]; old != nil && now.Sub(old.auditedAt) < loginAuditInterval {
		k.auditedAt, audited = old.auditedAt, true
	}
	if len(l.entries) >= maxCachedLogins {
		clear(l.entries)
	}
	l.entries[id] = &k
	return audited
}
