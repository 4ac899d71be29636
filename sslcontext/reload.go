package sslcontext

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/filewatch"
)

// Watch reads the files again when they change, until ctx ends. Connections that are
// open stay so. It also says when a certificate comes to its end.
func (c *Context) Watch(ctx context.Context, log *slog.Logger) {
	w := c.watcher(log)
	t := time.NewTicker(filewatch.Period)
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

// A watcher looks at the files.
type watcher struct {
	c         *Context
	log       *slog.Logger
	files     filewatch.Files
	lastError string // why they could not be read
	logged    []Remark
}

func (c *Context) watcher(log *slog.Logger) *watcher {
	return &watcher{c: c, log: log, files: c.files, logged: c.Remarks(time.Now())}
}

// look reads the files if they have changed. If one of them cannot be read, nothing changes
// until it can.
func (w *watcher) poll(now time.Time) {
	if w.files.Changed(w.c.settings.paths()) && w.read() {
		w.files.Take()
	}
	remarks := w.c.Remarks(now)
	for _, r := range remarks {
		if !slices.Contains(w.logged, r) {
			w.log.Warn("Certificates need to be looked at", "remark", r)
		}
	}
	w.logged = remarks
}

func (w *watcher) read() bool {
	m, err := load(&w.c.settings)
	if err != nil {
		if text := err.Error(); text != w.lastError {
			w.lastError = text
			w.log.Error("Certificates have changed and cannot be read: those from before hold", "error", err)
		}
		return false
	}
	w.lastError = ""
	changes := m.changes(w.c.material.Swap(m))
	const most = 10
	switch {
	case changes == nil:
		changes = []string{"nothing"}
	case len(changes) > most:
		changes = append(changes[:most:most], fmt.Sprintf("and %d more", len(changes)-most))
	}
	w.log.Info("Certificates were read again", "changed", strings.Join(changes, "; "))
	return true
}

// paths returns the files that there are.
func (s *Settings) paths() []string {
	return slices.DeleteFunc([]string{s.KeyStore.Path, s.TrustStore.Path, s.Revoked}, func(p string) bool { return p == "" })
}

// changes tells what is different from before.
func (m *material) changes(before *material) (out []string) {
	describe := func(label string, now, then []*x509.Certificate) {
		for _, c := range now {
			if !slices.ContainsFunc(then, c.Equal) {
				out = append(out, fmt.Sprintf("%s %s, valid until %s, is new", label, subjectName(c), c.NotAfter.Format(time.DateOnly)))
			}
		}
		for _, c := range then {
			if !slices.ContainsFunc(now, c.Equal) {
				out = append(out, fmt.Sprintf("%s %s, valid until %s, is gone", label, subjectName(c), c.NotAfter.Format(time.DateOnly)))
			}
		}
	}
	describe("the certificate of", m.own(), before.own())
	describe("the trust in", m.trusted, before.trusted)
	if now, then := m.revoked.count(), before.revoked.count(); now != then {
		out = append(out, fmt.Sprintf("%d certificates are revoked, and were %d", now, then))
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
