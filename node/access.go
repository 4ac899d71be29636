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
	w := accessWatch{n: n, paths: accessFiles(n.cfg), ldap: ldapPoller{n: n, ctx: ctx}} // which may have changed since they were read
	t := time.NewTicker(filewatch.Period)
	defer t.Stop()
	var pending chan ldapResult // while a directory is being asked: a silent one holds no change of the files up
	for {
		if pending == nil {
			if g := w.ldap.due(time.Now()); g != nil {
				pending = make(chan ldapResult, 1)
				go func() { pending <- w.ldap.query(g) }()
			}
		}
		select {
		case <-ctx.Done():
			if pending != nil {
				<-pending
			}
			return nil
		case got := <-pending:
			pending = nil
			w.ldap.apply(time.Now(), got)
		case <-t.C:
			if n.env.Reload != nil {
				w.poll()
			}
		}
	}
}

func accessFiles(cfg *config.Config) []string { return append([]string{cfg.File}, cfg.AccessFiles...) }

// An accessWatch looks at the files of logins and permissions.
type accessWatch struct {
	n       *Node
	paths   []string
	files   filewatch.Files
	lastErr string // why they could not be taken up

	ldap ldapPoller
}

// look reads the files again if they have changed. What cannot be taken up as a whole changes
// nothing, and is tried again: the reason may be a file that nobody looks at yet, or the rights
// to one.
func (w *accessWatch) poll() {
	if !w.files.Changed(w.paths) {
		return
	}
	cfg, err := w.n.env.Reload()
	if !w.files.Still(w.paths) {
		return // what was read may be half of a change
	}
	if err == nil {
		err = w.checkComplete(cfg)
	}
	if guard := w.n.guard.Load(); err == nil && guard != nil {
		cfg.Access, err = w.ldap.carryOver(cfg.Access, guard)
	}
	if err != nil {
		if text := err.Error(); text != w.lastErr {
			w.lastErr = text
			w.n.log.Error("Logins and permissions have changed and cannot be taken up: those from before hold", "error", err)
		}
		return
	}
	w.files.Take()
	w.lastErr = ""
	w.n.useTokenIssuers(cfg)
	w.n.realm.Store(cfg.Console.Users)
	if w.n.guard.Load() != nil {
		if changes := w.n.applyGuard(cfg.Access); len(changes) > 0 {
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
func (w *accessWatch) checkComplete(cfg *config.Config) error {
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
func (n *Node) applyGuard(g *access.Guard) []string {
	old := n.guard.Swap(g)
	if b, err := n.masterBroker(); err == nil {
		b.AccessChanged()
	}
	return g.Changes(old)
}
