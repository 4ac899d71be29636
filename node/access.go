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

// watchAccess reloads logins and permissions when one of their files or the LDAP permissions
// change.
func (n *Node) watchAccess(ctx context.Context) error {
	if n.guard.Load() == nil && n.realm.Load() == nil {
		return nil
	}
	w := accessWatch{n: n, paths: accessFiles(n.cfg), ldap: ldapPoller{n: n, ctx: ctx}} // the files may have changed since they were loaded
	t := time.NewTicker(filewatch.Period)
	defer t.Stop()
	var pending chan ldapResult // non-nil during an LDAP query, so that a hanging server does not delay file changes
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

// An accessWatch polls the files that define logins and permissions.
type accessWatch struct {
	n       *Node
	paths   []string
	files   filewatch.Files
	lastErr string // last reload error, to log it only once

	ldap ldapPoller
}

// poll reloads the files if they have changed. A reload that fails changes nothing and is retried
// on the next poll, because the cause may be a file that is not watched yet, or a file's access
// mode.
func (w *accessWatch) poll() {
	if !w.files.Changed(w.paths) {
		return
	}
	cfg, err := w.n.readConfig()
	if !w.files.Still(w.paths) {
		return // the reload may have seen a partial change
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
			w.n.log.Error("Cannot reload the changed logins and permissions: the previous settings remain in effect", "error", err)
		}
		return
	}
	w.files.Take()
	w.lastErr = ""
	w.n.useTokenIssuers(cfg)
	w.n.realm.Store(cfg.Console.Users)
	if w.n.guard.Load() != nil {
		if changes := w.n.applyGuard(cfg.Access); len(changes) > 0 {
			w.n.log.Info("Reloaded logins and permissions: " + strings.Join(changes, "; "))
		}
	}
	if paths := accessFiles(cfg); !slices.Equal(paths, w.paths) {
		w.paths = paths
		w.files.Forget() // reload once more, because the new files were not watched during this reload
	}
}

// checkComplete returns an error if cfg lacks logins or files that the running configuration has. A
// missing file is an error because, without a property file, the default values of its properties
// would become valid passwords.
func (w *accessWatch) checkComplete(cfg *config.Config) error {
	if cfg.Access == nil && w.n.guard.Load() != nil || cfg.Console.Users == nil && w.n.realm.Load() != nil {
		return errors.New("authentication was removed from the configuration, which requires a restart")
	}
	for _, f := range cfg.AccessMissing {
		if slices.Contains(w.paths, f) {
			return fmt.Errorf("%s is no longer readable", f)
		}
	}
	return nil
}

// applyGuard puts new logins and permissions into effect, including for open connections. It
// returns a description of the changes.
func (n *Node) applyGuard(g *access.Guard) []string {
	old := n.guard.Swap(g)
	n.fingerprint.updateAccess(g)
	if b, err := n.masterBroker(); err == nil {
		b.AccessChanged()
	}
	if e := n.edge.Load(); e != nil {
		e.relay.Broker().AccessChanged()
	}
	return g.Changes(old)
}
