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
	askAgain = 10 * time.Second
	// firstAnswer is how long clients wait at most until a directory has been asked for the first time.
	firstAnswer = 5 * time.Second
)

// An asking is about permissions that a directory has.
type asking struct {
	n     *Node
	ctx   context.Context      // of the node
	from  *access.DirectoryMap // who has told what holds; nil: nobody yet
	next  time.Time
	wrong string // why the directory could not be asked
}

// An answer is what a directory has said, or why it has not.
type answer struct {
	of    *access.Guard // that was to be renewed
	guard *access.Guard
	left  []string
	err   error
}

// due returns what the directory is to be asked for now, nil for nothing.
func (a *asking) due(now time.Time) *access.Guard {
	old := a.n.guard.Load()
	if old == nil || old.Directory == nil || now.Before(a.next) {
		return nil
	}
	if a.from != nil && a.from.Same(old.Directory) && old.Directory.Every() == 0 {
		a.answered()
		return nil
	}
	return old
}

func (a *asking) answered() { a.n.permitted.Do(func() { close(a.n.asked) }) }

// ask asks the directory, which may take long.
func (a *asking) ask(old *access.Guard) answer {
	g, left, err := old.Renewed(a.ctx)
	return answer{old, g, left, err}
}

// take has an answer hold. While there is none, what was known holds.
func (a *asking) take(now time.Time, got answer) {
	defer a.answered()
	old := a.n.guard.Load()
	if a.ctx.Err() != nil || old == nil || old.Directory == nil {
		return
	}
	g, left, err := got.guard, got.left, got.err
	if old != got.of { // the files have changed meanwhile
		if !old.Directory.Same(got.of.Directory) {
			return
		}
		if err == nil {
			g = &access.Guard{Login: old.Login, Permissions: g.Permissions, Directory: old.Directory}
		}
	}
	if err != nil {
		a.next = now.Add(askAgain)
		a.fail(err)
		return
	}
	a.next, a.wrong = now.Add(old.Directory.Every()), ""
	first := a.from == nil
	a.from = g.Directory
	if changes := g.Changes(old); first || len(changes) > 0 {
		a.n.log.Info(fmt.Sprintf("Permissions were read from the directory: %s", strings.Join(changes, "; ")))
		a.n.takeGuard(g)
		for _, what := range left {
			a.n.log.Warn("An entry of the directory gives no right", "reason", what)
		}
	}
}

func (a *asking) fail(err error) {
	if text := err.Error(); text != a.wrong {
		a.wrong = text
		holds := "those from before hold"
		if a.from == nil {
			holds = "nobody may do anything until they are"
		}
		a.n.log.Error("Permissions cannot be read from the directory: "+holds, "error", err)
	}
}

// keep has a guard that was read from files take over what is known of permissions, if the same
// directory has them. Another directory is asked at once.
func (a *asking) keep(g, old *access.Guard) (*access.Guard, error) {
	if g.Directory == nil {
		a.from = nil // what holds from now on is no directory's
		return g, nil
	}
	if a.from != nil && g.Directory.Same(a.from) {
		return &access.Guard{Login: g.Login, Permissions: old.Permissions, Directory: g.Directory}, nil
	}
	renewed, _, err := g.Renewed(a.ctx)
	if err == nil {
		a.from, a.next = g.Directory, time.Time{}
	}
	return renewed, err
}

// awaitPermissions has clients wait until a directory was asked once: else the first ones would be
// refused what they may do.
func (n *Node) awaitPermissions(ctx context.Context) {
	if g := n.guard.Load(); g == nil || g.Directory == nil {
		return
	}
	late := time.NewTimer(firstAnswer)
	defer late.Stop()
	select {
	case <-n.asked:
	case <-late.C:
	case <-n.stop:
	case <-ctx.Done():
	}
}
