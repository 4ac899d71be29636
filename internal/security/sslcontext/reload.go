package sslcontext

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// Watch reloads the files when they change, until ctx is done. It closes the connections of revoked peers.
// Watch also logs each of [Context.Remarks] once, including those that apply at the start.
func (c *Context) Watch(ctx context.Context, log *slog.Logger) {
	w := c.watcher(log)
	w.warn(time.Now())
	w.run(ctx)
}

func (w *watcher) run(ctx context.Context) {
	t := time.NewTicker(platform.WatchPeriod)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			w.poll(time.Now())
		}
	}
}

// A watcher polls the files for changes.
type watcher struct {
	c         *Context
	log       *slog.Logger
	files     platform.WatchedFiles
	lastError string // last load error that was logged
	logged    []Remark
}

func (c *Context) watcher(log *slog.Logger) *watcher {
	return &watcher{c: c, log: log, files: c.files}
}

// poll reloads the files if they have changed, and logs new warnings. If any file is unusable, the
// previous contents of all files stay in effect.
func (w *watcher) poll(now time.Time) {
	if w.files.Changed(w.c.settings.paths()) && w.read() {
		w.files.Take()
	}
	w.warn(now)
}

func (w *watcher) warn(now time.Time) {
	remarks := w.c.Remarks(now)
	for _, r := range remarks {
		if !slices.Contains(w.logged, r) {
			w.log.Warn("Certificates need attention", "remark", r)
		}
	}
	w.logged = remarks
}

func (w *watcher) read() bool {
	m, err := load(&w.c.settings)
	if err != nil {
		if text := err.Error(); text != w.lastError {
			w.lastError = text
			w.log.Error("Cannot reload the changed certificates; the previous ones remain in use", "error", err)
		}
		return false
	}
	w.lastError = ""
	changes := m.changes(w.c.material.Swap(m))
	w.c.closeRevoked(w.log)
	const most = 10
	switch {
	case changes == nil:
		changes = []string{"nothing"}
	case len(changes) > most:
		changes = append(changes[:most:most], fmt.Sprintf("and %d more", len(changes)-most))
	}
	w.log.Info("Reloaded the certificates", "changed", strings.Join(changes, "; "))
	return true
}

// paths returns the paths of the configured files.
func (s *Settings) paths() []string {
	return slices.DeleteFunc([]string{s.KeyStore.Path, s.TrustStore.Path, s.Revoked}, func(p string) bool { return p == "" })
}

// changes describes the differences between before and m.
func (m *material) changes(before *material) (out []string) {
	describe := func(label string, now, then []*x509.Certificate) {
		for _, c := range now {
			if !slices.ContainsFunc(then, c.Equal) {
				out = append(out, fmt.Sprintf("%s %s, valid until %s, was added", label, subjectName(c), c.NotAfter.Format(time.DateOnly)))
			}
		}
		for _, c := range then {
			if !slices.ContainsFunc(now, c.Equal) {
				out = append(out, fmt.Sprintf("%s %s, valid until %s, was removed", label, subjectName(c), c.NotAfter.Format(time.DateOnly)))
			}
		}
	}
	describe("the certificate of", m.own(), before.own())
	describe("the trusted certificate of", m.trusted, before.trusted)
	if now, then := m.revoked.count(), before.revoked.count(); now != then {
		out = append(out, fmt.Sprintf("%d certificates are revoked (previously %d)", now, then))
	}
	return out
}

func (m *material) own() (out []*x509.Certificate) {
	for i := range m.certificates {
		out = append(out, m.certificates[i].Leaf)
	}
	return out
}

func (r revocations) count() (n int) {
	for _, l := range r {
		n += len(l.revoked)
	}
	return n
}
