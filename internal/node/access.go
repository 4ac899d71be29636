package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// watchAccess reloads logins and permissions when one of their files or the LDAP permissions
// change.
func (n *Node) watchAccess(ctx context.Context) error {
	if n.guard.Load() == nil && n.realm.Load() == nil {
		return nil
	}
	w := &accessWatch{n: n, paths: accessFiles(n.cfg), ldap: ldapPoller{n: n, ctx: ctx}} // the files may have changed since they were loaded
	n.reload.access.Store(w)
	t := time.NewTicker(platform.WatchPeriod)
	defer t.Stop()
	var pending chan ldapResult // non-nil during an LDAP query, so that a hanging server does not delay file changes
	for {
		if pending == nil {
			w.mu.Lock()
			g := w.ldap.due(time.Now())
			w.mu.Unlock()
			if g != nil {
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
			w.mu.Lock()
			w.ldap.apply(time.Now(), got)
			w.mu.Unlock()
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
	n *Node

	mu      sync.Mutex // held from reading the files until they are applied
	paths   []string
	files   platform.WatchedFiles
	lastErr string         // last reload error, to log it only once
	report  *config.Report // of the last poll that was applied, to log each warning only once

	ldap ldapPoller
}

// poll reloads the files if they have changed. A reload that fails changes nothing and is retried
// on the next poll, because the cause may be a file that is not watched yet, or a file's access
// mode.
func (w *accessWatch) poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.files.Changed(w.paths) {
		return
	}
	cfg, err := w.n.readConfig()
	if !w.files.Still(w.paths) {
		return // the reload may have seen a partial change
	}
	if err == nil {
		_, err = w.apply(cfg)
	}
	if err != nil {
		if text := err.Error(); text != w.lastErr {
			w.lastErr = text
			w.n.log.Error("Cannot reload the changed logins and permissions: the previous settings remain in effect", "error", err)
		}
		return
	}
	w.files.Take()
	for _, text := range newWarnings(cmp.Or(w.report, w.n.cfg.Report()), cfg.Report()) {
		w.n.log.Warn(text)
	}
	w.lastErr, w.report = "", cfg.Report()
	if paths := accessFiles(cfg); !slices.Equal(paths, w.paths) {
		w.paths = paths
		w.files.Forget() // reload once more, because the new files were not watched during this reload
	}
}

// apply puts the logins and permissions of cfg into effect. After an error, nothing has changed.
func (w *accessWatch) apply(cfg *config.Config) (changes []console.ConfigChange, err error) {
	if err := w.checkComplete(cfg); err != nil {
		return nil, err
	}
	changes, guard := w.n.accessChanges(cfg), w.n.guard.Load()
	if guard != nil {
		if guard, err = w.ldap.carryOver(cfg.Access, guard); err != nil {
			return nil, err
		}
	}
	w.n.useTokenIssuers(cfg)
	policy := *cmp.Or(cfg.Console.Policy, new(webaccess.Policy))
	policy.Jolokia = cmp.Or(policy.Jolokia, w.n.jolokiaRules()) // the file may be missing for a moment
	w.n.latestPolicy.Store(&policy)
	if w.n.realm.Load() != nil { // the users of a newly imported jetty.xml wait for a restart, like its ports and TLS settings
		w.n.realm.Store(cfg.Console.Users)
	}
	if guard != nil {
		if texts := w.n.applyGuard(guard); len(texts) > 0 {
			w.n.log.Info("Reloaded logins and permissions: " + strings.Join(texts, "; "))
		}
	}
	return changes, nil
}

// pauseAccess keeps the watcher from applying the files, which could be newer than those that the caller reads. It returns
// the function that applies the logins and permissions of a configuration, and the function that ends the pause.
func (n *Node) pauseAccess() (apply func(*config.Config) ([]console.ConfigChange, error), resume func()) {
	w := n.reload.access.Load()
	if w == nil {
		return func(*config.Config) ([]console.ConfigChange, error) { return nil, nil }, func() {}
	}
	w.mu.Lock()
	return func(cfg *config.Config) ([]console.ConfigChange, error) {
		w.files.Forget() // the files that it has last loaded are no longer in effect
		return w.apply(cfg)
	}, w.mu.Unlock
}

// checkAccess returns the error with which a reload would refuse the logins and permissions of cfg.
func (n *Node) checkAccess(cfg *config.Config) error {
	w := n.reload.access.Load()
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.checkComplete(cfg)
	if old := n.guard.Load(); err == nil && old != nil {
		trial := w.ldap
		_, err = trial.carryOver(cfg.Access, old)
	}
	return err
}

// accessChanges compares the logins and permissions in the files of cfg with those in effect.
func (n *Node) accessChanges(cfg *config.Config) (all []console.ConfigChange) {
	compare := func(element string, old, next *access.Guard) {
		if old == nil || next == nil {
			return
		}
		if next.Directory != nil { // the permissions are not in the files
			next = &access.Guard{Login: next.Login, Permissions: old.Permissions, Directory: next.Directory}
		}
		for _, text := range next.Changes(old) {
			all = append(all, console.ConfigChange{Action: string(config.Changed), Element: element, Setting: "(" + text + ")", Effect: string(config.Immediately)})
		}
	}
	compare("logins and permissions", n.guard.Load(), cfg.Access)
	compare("console users", n.realm.Load(), cfg.Console.Users)
	return append(all, n.jolokiaChanges(cfg, config.Immediately)...)
}

// jolokiaChanges returns the change of jolokia-access.xml, if it has the given effect. For a node without logins,
// config.Diff compares that file.
func (n *Node) jolokiaChanges(cfg *config.Config, effect config.Effect) []console.ConfigChange {
	old, next := n.jolokiaRules(), cmp.Or(cfg.Console.Policy, new(webaccess.Policy)).Jolokia
	action, needs := config.Changed, config.Immediately
	if next == nil {
		action, needs = config.Removed, config.Restart
	}
	if needs != effect || old.Equal(next) || n.guard.Load() == nil && n.realm.Load() == nil {
		return nil
	}
	return []console.ConfigChange{{Action: string(action), Element: "jolokia-access.xml", Effect: string(effect)}}
}

// jolokiaRules returns the rules of jolokia-access.xml that are in effect.
func (n *Node) jolokiaRules() *webaccess.Jolokia {
	return cmp.Or(n.latestPolicy.Load(), n.cfg.Console.Policy, new(webaccess.Policy)).Jolokia
}

func (n *Node) operatorMaySend(record string) bool {
	return web.MaySend(n.consoleConfig(nil), record)
}

func (n *Node) operatorRefresher(record string) func(context.Context) (string, error) {
	return web.Refresher(record, n.guard.Load(), n.realm.Load())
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
	return w.n.checkProtectionsKept(cfg.Access)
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
		e.relay.AccessChanged()
	}
	return g.Changes(old)
}
