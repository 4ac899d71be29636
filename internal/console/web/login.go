package web

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/audit"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
)

const (
	loginCacheTTL      = 30 * time.Second // how long a verified login is cached; every request carries credentials
	loginAuditInterval = time.Hour        // a login is written to the audit log at most once in this interval
	maxCachedLogins    = 1000
)

type digest [sha256.Size]byte

// A loginCache holds verified logins, so that not every request has to verify its password.
type loginCache struct {
	failures access.Failures

	mu      sync.Mutex
	entries map[digest]*cachedLogin
}

// A cachedLogin is a successfully verified login.
type cachedLogin struct {
	user                  model.User    // without the password
	groups                []string      // groups or realm roles, for the constraints of jetty.xml
	guard                 *access.Guard // the broker's users when the login was verified
	realm                 *access.Guard // the console's users when the login was verified
	verifiedAt, auditedAt time.Time
	identity              *access.Identity // nil for generatedAdmin and without a login
	generated             bool             // the user is generatedAdmin
}

var digestKey = func() []byte {
	b := make([]byte, sha256.Size)
	rand.Read(b) // crashes the process if the system cannot supply random numbers
	return b
}()

func digestOf(name, password, from string) (d digest) {
	mac := hmac.New(sha256.New, digestKey)
	fmt.Fprintf(mac, "%q %q %s", name, password, from)
	mac.Sum(d[:0])
	return d
}

// loginID returns the key of a login in the loginCache.
func loginID(r *http.Request, name, password string) digest {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return digestOf(name, password, host)
}

// errNoLogin is the response to a request without credentials.
var errNoLogin = errors.New("authentication required: send a user name and password. " + loginHint)

// errLogin is the response to a failed login. The text does not reveal the cause.
var errLogin = errors.New("user name or password is invalid, or the password is one of ActiveMQ's defaults. " + loginHint)

// challenge responds with status 401 and asks the client to authenticate.
func challenge(w http.ResponseWriter, r *http.Request, err error) {
	w.Header().Set("WWW-Authenticate", `Basic realm="ActiveMQRealm", charset="UTF-8"`)
	if _, given := bearer(r); given {
		w.Header().Set("WWW-Authenticate", `Bearer realm="ActiveMQRealm", error="invalid_token"`) // [RFC 6750 3]
	}
	closeWith(w, err, http.StatusUnauthorized)
}

// authenticate returns the user that sent a request. The response to a failed login is delayed, as
// on the client ports.
func (s *Server) authenticate(r *http.Request) (cachedLogin, error) {
	name, password, given := credentials(r)
	if !given || isLoggedOut(name, password) {
		return cachedLogin{}, errNoLogin
	}
	now, guard, realm := time.Now(), s.guard(), s.cfg.Realm()
	id := loginID(r, name, password)
	k, ok := s.logins.lookup(id, guard, realm, now)
	if !ok {
		var cause error
		if k, cause = s.verifyLogin(r, name, password, guard, realm, now); cause != nil {
			s.rejectLogin(r, name, now, cause)
			return cachedLogin{}, errLogin
		}
		if !s.logins.add(id, k, now) {
			s.cfg.Model.Changed(console.Change{User: k.user.Name, Source: r.RemoteAddr, Do: audit.Login, On: "console"})
		}
	}
	if k.user.OfBroker {
		k.user.Password = password
	}
	return k, nil
}

func (s *Server) guard() *access.Guard {
	if s.cfg.Guard == nil {
		return nil
	}
	return s.cfg.Guard()
}

// rejectLogin logs and audits a failed login, and then delays the response.
func (s *Server) rejectLogin(r *http.Request, name string, started time.Time, cause error) {
	const longest = 200
	name = fmt.Sprintf("%.*s", longest, name)
	args := []any{"user", name, "remote", r.RemoteAddr, "protocol", s.cfg.Scheme}
	if no, ok := errors.AsType[*access.Refusal](cause); ok && no.By != "" {
		args = append(args, "error", no.By)
	}
	s.cfg.Logger.Warn("Login refused", args...)
	s.cfg.Model.Changed(console.Change{User: name, Source: r.RemoteAddr, Do: audit.LoginRefused, On: "console"})
	timer := time.NewTimer(time.Until(started.Add(s.logins.failures.Add(r.RemoteAddr, started))))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.Context().Done():
	}
}

// verifyLogin checks credentials against the generated login, the console's realm, and then the broker's users.
// The error is for the log and must not reach the client.
func (s *Server) verifyLogin(r *http.Request, name, password string, guard, realm *access.Guard, now time.Time) (k cachedLogin, cause error) {
	k.guard, k.realm = guard, realm
	if name == GeneratedUser && s.cfg.Generated(password) {
		return generatedAdmin, nil
	}
	a := access.Attempt{User: name, Password: password, Suspect: s.logins.failures.Suspect(r.RemoteAddr, now), Gone: r.Context().Done()}
	cause = errLogin
	if realm != nil {
		id, err := realm.Enter(a)
		if err == nil && realm.UsesStock(a) {
			err = errStockPassword
		}
		if err == nil && id.Proven() {
			k.identify(id, true)
			return k, nil
		}
		cause = withReason(cause, err)
	}
	if guard == nil {
		return k, cause
	}
	id, err := guard.Enter(a)
	if err != nil || !id.Proven() { // anonymous and guest logins cannot use the console
		return k, withReason(cause, err)
	}
	if hasRole(id) && guard.UsesStock(a) {
		return k, errStockPassword
	}
	k.identify(id, false)
	return k, nil
}

// identify sets the user of a login.
func (k *cachedLogin) identify(id *access.Identity, inRealm bool) {
	k.groups, k.identity = id.Groups, id
	if inRealm {
		k.user = roleOf(id, realmRoles)
		k.user.Record = ofRealm + id.Record()
		k.user.OfBroker = k.guard != nil && k.guard.SharesModuleOf(id)
		k.user.Client = k.user.Client || k.user.OfBroker
		return
	}
	k.user = roleOf(id, groupRoles)
	k.user.Client, k.user.OfBroker, k.user.Record = true, true, id.Record()
}

// expiry is access.Identity.Expiry.
func (k *cachedLogin) expiry() (at time.Time, closes bool) {
	if k.identity == nil {
		return at, false
	}
	return k.identity.Expiry()
}

// renewLogin returns the current permissions of an earlier login, by the rules for a client's open connection. It verifies no
// credential, so failed logins and slow servers cannot delay a revocation.
func (s *Server) renewLogin(earlier *cachedLogin) (cachedLogin, error) {
	if earlier.generated {
		return *earlier, nil
	}
	k := cachedLogin{guard: s.guard(), realm: s.cfg.Realm()}
	guard, inRealm := k.guard, strings.HasPrefix(earlier.user.Record, ofRealm)
	if inRealm {
		guard = k.realm
	}
	if earlier.identity != nil && guard != nil {
		if id := guard.Login.Again(earlier.identity); id != nil {
			k.identify(id, inRealm)
			return k, nil
		}
	}
	return k, errLogin
}

// resume sets the user from a model.User.Record, and reports whether that user can still log in.
func (k *cachedLogin) resume(record string) bool {
	guard := k.guard
	text, inRealm := strings.CutPrefix(record, ofRealm)
	if inRealm {
		guard = k.realm
	}
	if guard == nil || text == "" {
		return false
	}
	id := guard.Resume(text)
	if id == nil {
		return false
	}
	k.identify(id, inRealm)
	k.user.Record = record // a resumed identity does not know how its user logged in
	return true
}

// ofRealm starts the model.User.Record of a user of the console's realm.
const ofRealm = "realm "

// recordedLogin returns the current permissions for a model.User.Record, and reports whether that user can still
// log in. Release 0.4 has recorded only the name of its default user, who existed while no users were configured.
func (s *Server) recordedLogin(record string) (cachedLogin, bool) {
	k := cachedLogin{guard: s.guard(), realm: s.cfg.Realm()}
	noUsers := k.guard == nil && k.realm == nil
	if record == ofGenerated || record == GeneratedUser && noUsers {
		return generatedAdmin, true
	}
	known := k.resume(record)
	return k, known
}

// Refresher is access.Guard.Refresher for a model.User.Record. guard has the broker's users and realm the
// console's. Both may be nil.
func Refresher(record string, guard, realm *access.Guard) func(context.Context) (string, error) {
	text, inRealm := strings.CutPrefix(record, ofRealm)
	if inRealm {
		guard = realm
	}
	if guard == nil {
		return nil
	}
	ask := guard.Refresher(text)
	if ask == nil || !inRealm {
		return ask
	}
	return func(ctx context.Context) (string, error) {
		current, err := ask(ctx)
		if err != nil {
			return "", err
		}
		return ofRealm + current, nil
	}
}

// withReason returns err if it carries the reason why a login module refused the login. Otherwise
// it returns the earlier error.
func withReason(earlier, err error) error {
	if no, ok := errors.AsType[*access.Refusal](err); ok && no.By != "" {
		return err
	}
	return earlier
}

// groupRoles maps the groups of broker users to console roles. Other groups grant no role.
var groupRoles = func() map[string]model.Role {
	all := map[string]model.Role{"operator": model.Operator, "operators": model.Operator, "monitor": model.Monitor, "monitors": model.Monitor}
	for _, group := range access.AdminGroups {
		all[group] = model.Admin
	}
	return all
}()

// realmRoles maps the roles of the console's own users to console roles. It extends groupRoles.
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

// lookup returns a cached login. It ignores an entry that has expired, or that was verified before
// the users of the broker or the console were reloaded. A token is always verified again, because its
// key may have been withdrawn. So is the generated login, which may have been reset.
func (l *loginCache) lookup(id digest, by, realm *access.Guard, now time.Time) (cachedLogin, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.entries[id]
	if k == nil || k.guard != by || k.realm != realm || now.Sub(k.verifiedAt) > loginCacheTTL {
		return cachedLogin{}, false
	}
	expires, _ := k.expiry()
	return *k, expires.IsZero() && !k.generated
}

// add caches a login, and reports whether the login was already audited within loginAuditInterval.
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
