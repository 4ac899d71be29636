package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
)

const (
	// askAgain is how long after a failure a directory is asked for permissions again.
	ldapRetryInterval = 10 * time.Second
	// firstAnswer is how long clients wait at most until a directory has been asked for the first time.
	ldapStartupTimeout = 5 * time.Second
)

// An asking is about permissions that a directory has.
type ldapPoller struct {
	n       *Node
	ctx     context.Context      // of the node
	source  *access.DirectoryMap // who has told what holds; nil: nobody yet
	next    time.Time
	lastErr string // why the directory could not be asked
}

// An answer is what a directory has said, or why it has not.
type ldapResult struct {
	base    *access.Guard // that was to be renewed
	guard   *access.Guard
	skipped []string
	err     error
}

// due returns what the directory is to be asked for now, nil for nothing.
func (a *ldapPoller) due(now time.Time) *access.Guard {
	old := a.n.guard.Load()
	if old == nil || old.Directory == nil || now.Before(a.next) {
		return nil
	}
	if a.source != nil && a.source.Same(old.Directory) && old.Directory.Every() == 0 {
		a.markQueried()
		return nil
	}
	return old
}

func (a *ldapPoller) markQueried() { a.n.ldapQueriedOnce.Do(func() { close(a.n.ldapQueried) }) }

// ask asks the directory, which may take long.
func (a *ldapPoller) query(old *access.Guard) ldapResult {
	g, skipped, err := old.Renewed(a.ctx)
	return ldapResult{old, g, skipped, err}
}

// take has an answer hold. While there is none, what was known holds.
func (a *ldapPoller) apply(now time.Time, result ldapResult) {
	defer a.markQueried()
	old := a.n.guard.Load()
	if a.ctx.Err() != nil || old == nil || old.Directory == nil {
		return
	}
	g, skipped, err := result.guard, result.skipped, result.err
	if old != result.base { // the files have changed meanwhile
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
		a.n.log.Info(fmt.Sprintf("Permissions were read from the directory: %s", strings.Join(changes, "; ")))
		a.n.applyGuard(g)
		for _, reason := range skipped {
			a.n.log.Warn("An entry of the directory gives no right", "reason", reason)
		}
	}
}

func (a *ldapPoller) logFailure(err error) {
	if text := err.Error(); text != a.lastErr {
		a.lastErr = text
		effect := "those from before hold"
		if a.source == nil {
			effect = "nobody may do anything until they are"
		}
		a.n.log.Error("Permissions cannot be read from the directory: "+effect, "error", err)
	}
}

// keep has a guard that was read from files take over what is known of permissions, if the same
// directory has them. Another directory is asked at once.
func (a *ldapPoller) carryOver(g, old *access.Guard) (*access.Guard, error) {
	if g.Directory == nil {
		a.source = nil // what holds from now on is no directory's
		return g, nil
	}
	if a.source != nil && g.Directory.Same(a.source) {
		return &access.Guard{Login: g.Login, Permissions: old.Permissions, Directory: g.Directory}, nil
	}
	renewed, _, err := g.Renewed(a.ctx)
	if err == nil {
		a.source, a.next = g.Directory, time.Time{}
	}
	return renewed, err
}

// awaitPermissions has clients wait until a directory was asked once: else the first ones would be
// refused what they may do.
func (n *Node) awaitPermissions(ctx context.Context) {
	if g := n.guard.Load(); g == nil || g.Directory == nil {
		return
	}
	late := time.NewTimer(ldapStartupTimeout)
	defer late.Stop()
	select {
	case <-n.ldapQueried:
	case <-late.C:
	case <-n.stop:
	case <-ctx.Done():
	}
}
