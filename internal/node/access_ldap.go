package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/access"
)

const (
	// ldapRetryInterval is the delay between a failed LDAP query for permissions and the next
	// attempt.
	ldapRetryInterval = 10 * time.Second
	// ldapStartupTimeout is the maximum time that a new master waits for the first LDAP query
	// before it accepts clients.
	ldapStartupTimeout = 5 * time.Second
)

// An ldapPoller periodically reads the permissions from an LDAP server.
type ldapPoller struct {
	n       *Node
	ctx     context.Context      // lifetime of the node
	source  *access.DirectoryMap // origin of the current permissions; nil before the first successful query
	next    time.Time
	lastErr string          // last query error, to log it only once
	skipped map[string]bool // warnings of the last successful query, to log each only once
}

// An ldapResult is the outcome of one LDAP query for permissions.
type ldapResult struct {
	base    *access.Guard // guard that was current when the query started
	guard   *access.Guard
	skipped []string
	err     error
}

// due returns the guard whose permissions must be queried now, or nil if no query is due.
func (a *ldapPoller) due(now time.Time) *access.Guard {
	old := a.n.guard.Load()
	if old == nil || old.Directory == nil || now.Before(a.next) {
		return nil
	}
	if a.source != nil && a.source.Same(old.Directory) && old.Directory.Every() == 0 && !a.next.IsZero() && a.lastErr == "" { // carryOver needs one successful query
		a.markQueried()
		return nil
	}
	return old
}

func (a *ldapPoller) markQueried() { a.n.ldapQueriedOnce.Do(func() { close(a.n.ldapQueried) }) }

// query reads the permissions from the LDAP server. It may block for a long time.
func (a *ldapPoller) query(old *access.Guard) ldapResult {
	g, skipped, err := old.Renewed(a.ctx)
	return ldapResult{old, g, skipped, err}
}

// apply puts the result of a query into effect. After a failed query, the previous permissions
// remain in effect.
func (a *ldapPoller) apply(now time.Time, result ldapResult) {
	defer a.markQueried()
	old := a.n.guard.Load()
	if a.ctx.Err() != nil || old == nil || old.Directory == nil {
		return
	}
	g, skipped, err := result.guard, result.skipped, result.err
	if old != result.base { // the files were reloaded during the query
		if !old.Directory.Same(result.base.Directory) {
			return
		}
		if err == nil {
			g = &access.Guard{Login: old.Login, Permissions: g.Permissions, Directory: old.Directory}
		}
	}
	if err != nil {
		a.next = now.Add(ldapRetryInterval)
		a.logFailure(err)
		return
	}
	a.next, a.lastErr = now.Add(old.Directory.Every()), ""
	first := a.source == nil
	a.source = g.Directory
	if changes := g.Changes(old); first || len(changes) > 0 {
		a.n.log.Info(fmt.Sprintf("Loaded permissions from the LDAP server: %s", strings.Join(changes, "; ")))
		a.n.applyGuard(g)
	}
	a.logSkipped(skipped)
}

// logSkipped logs the new warnings of a query. A warning can arise while the permissions stay the same, as when the server
// withholds a new entry.
func (a *ldapPoller) logSkipped(reasons []string) {
	current := map[string]bool{}
	for _, reason := range reasons {
		if !a.skipped[reason] && !current[reason] {
			a.n.log.Warn("Check the permissions on the LDAP server", "reason", reason)
		}
		current[reason] = true
	}
	a.skipped = current
}

func (a *ldapPoller) logFailure(err error) {
	if text := err.Error(); text != a.lastErr {
		a.lastErr = text
		effect := "the previous permissions remain in effect"
		if a.source == nil {
			effect = "this node serves no clients until a query succeeds"
		}
		a.n.log.Error("Cannot read permissions from the LDAP server: "+effect, "error", err)
	}
}

// carryOver copies the cached LDAP permissions from old to g, which was just loaded from files, if
// both use the same LDAP settings. If the settings differ, carryOver queries the server
// immediately.
func (a *ldapPoller) carryOver(g, old *access.Guard) (*access.Guard, error) {
	if g.Directory == nil {
		a.source = nil // the permissions now come from the files
		return g, nil
	}
	if a.source != nil && g.Directory.Same(a.source) || old.Pending() && g.Directory.Same(old.Directory) {
		return &access.Guard{Login: g.Login, Permissions: old.Permissions, Directory: g.Directory}, nil
	}
	renewed, _, err := g.Renewed(a.ctx)
	if err == nil {
		a.source, a.next = g.Directory, time.Time{}
		if old.Directory != nil && !old.Pending() && old.Permissions.Temp != nil && renewed.Permissions.Temp == nil {
			renewed.Permissions.Temp = old.Permissions.Temp // the next query treats the entries as deleted, and warns
		}
	}
	return renewed, err
}

var errNoPermissions = errors.New("the permissions have not been loaded from the LDAP server")

// awaitPermissions waits until the first LDAP query has finished, for at most ldapStartupTimeout. It reports
// whether the permissions are known.
func (n *Node) awaitPermissions(ctx context.Context) bool {
	if !n.lacksPermissions() {
		return true
	}
	late := time.NewTimer(ldapStartupTimeout)
	defer late.Stop()
	select {
	case <-n.ldapQueried:
	case <-late.C:
	case <-n.stop:
	case <-ctx.Done():
	}
	return !n.lacksPermissions()
}

func (n *Node) lacksPermissions() bool {
	g := n.guard.Load()
	return g != nil && g.Pending()
}
