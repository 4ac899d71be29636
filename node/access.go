package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/filewatch"
)

// watchAccess takes up logins and permissions anew when one of their files has changed, or what a
// directory has.
func (n *Node) watchAccess(ctx context.Context) error {
	if n.guard.Load() == nil && n.realm.Load() == nil {
		return nil
	}
	w := accessWatch{n: n, paths: accessFiles(n.cfg), asking: asking{n: n, ctx: ctx}} // which may have changed since they were read
	t := time.NewTicker(filewatch.Period)
	defer t.Stop()
	var asked chan answer // while a directory is being asked: a silent one holds no change of the files up
	for {
		if asked == nil {
			if g := w.asking.due(time.Now()); g != nil {
				asked = make(chan answer, 1)
				go func() { asked <- w.asking.ask(g) }()
			}
		}
		select {
		case <-ctx.Done():
			if asked != nil {
				<-asked
			}
			return nil
		case got := <-asked:
			asked = nil
			w.asking.take(time.Now(), got)
		case <-t.C:
			if n.world.Reload != nil {
				w.look()
			}
		}
	}
}

func accessFiles(cfg *config.Config) []string { return append([]string{cfg.File}, cfg.AccessFiles...) }

// An accessWatch looks at the files of logins and permissions.
type accessWatch struct {
	n     *Node
	paths []string
	files filewatch.Files
	wrong string // why they could not be taken up

	asking asking
}

// look reads the files again if they have changed. What cannot be taken up as a whole changes
// nothing, and is tried again: the reason may be a file that nobody looks at yet, or the rights
// to one.
func (w *accessWatch) look() {
	if !w.files.Changed(w.paths) {
		return
	}
	cfg, err := w.n.world.Reload()
	if !w.files.Still(w.paths) {
		return // what was read may be half of a change
	}
	if err == nil {
		err = w.whole(cfg)
	}
	if guard := w.n.guard.Load(); err == nil && guard != nil {
		cfg.Access, err = w.asking.keep(cfg.Access, guard)
	}
	if err != nil {
		if text := err.Error(); text != w.wrong {
			w.wrong = text
			w.n.log.Error("Logins and permissions have changed and cannot be taken up: those from before hold", "error", err)
		}
		return
	}
	w.files.Take()
	w.wrong = ""
	w.n.useTokenIssuers(cfg)
	w.n.realm.Store(cfg.Console.Users)
	if w.n.guard.Load() != nil {
		if changes := w.n.takeGuard(cfg.Access); len(changes) > 0 {
			w.n.log.Info("Logins and permissions have changed: " + strings.Join(changes, "; "))
		}
	}
	if paths := accessFiles(cfg); !slices.Equal(paths, w.paths) {
		w.paths = paths
		w.files.Forget() // they are read once more, since the new ones were not looked at
	}
}

// whole returns why a configuration is not all that there was: without a property file the
// passwords that are its defaults would hold.
func (w *accessWatch) whole(cfg *config.Config) error {
	if cfg.Access == nil && w.n.guard.Load() != nil || cfg.Console.Users == nil && w.n.realm.Load() != nil {
		return errors.New("they are gone from the configuration, which takes a restart")
	}
	for _, f := range cfg.AccessMissing {
		if slices.Contains(w.paths, f) {
			return fmt.Errorf("%s cannot be read any more", f)
		}
	}
	return nil
}

// takeGuard has new logins and permissions hold, for open connections too. It returns what is
// different.
func (n *Node) takeGuard(g *access.Guard) []string {
	old := n.guard.Swap(g)
	if b, err := n.master(); err == nil {
		b.AccessChanged()
	}
	return g.Changes(old)
}
