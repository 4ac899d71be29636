package model

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/console/audit"
)

// An AuditSearch selects one page of the audit log.
type AuditSearch struct {
	Before string // see audit.Query
	Limit  int    // 0 selects StandardPage
	Text   string // must match a field, ignoring case; see Matches
	User   string // the exact user name; empty: any
	Kind   string // a key of auditKinds
}

func isLogin(r *audit.Record) bool {
	return r.What == audit.Login || r.What == audit.LoginRefused || r.What == audit.Logout
}

var auditKinds = map[string]func(*audit.Record) bool{
	"":         func(*audit.Record) bool { return true },
	"changes":  func(r *audit.Record) bool { return !isLogin(r) },
	"logins":   isLogin,
	"failures": func(r *audit.Record) bool { return r.Error != "" || r.What == audit.LoginRefused },
}

// CheckAuditSearch returns an error if the search is invalid, or if the user may not read the audit log.
func (s *Session) CheckAuditSearch(q AuditSearch) error {
	if _, _, err := s.Configuration(); err != nil {
		return err
	}
	if auditKinds[q.Kind] == nil {
		return fmt.Errorf("%w: kind=%.100q must be changes, logins or failures", ErrBad, q.Kind)
	}
	return nil
}

// AuditLog returns records of this node's audit log, newest first. The user needs the role admin.
func (s *Session) AuditLog(q AuditSearch) (audit.Page, error) {
	cfg, _, err := s.Configuration()
	if err = cmp.Or(err, s.CheckAuditSearch(q)); err != nil {
		return audit.Page{}, err
	}
	hasKind := auditKinds[q.Kind]
	if q.Limit == 0 {
		q.Limit = StandardPage
	}
	text := strings.ToLower(q.Text)
	page, err := audit.Read(cfg.Audit.File, audit.Query{Before: q.Before, Limit: q.Limit, Match: func(r *audit.Record) bool {
		return hasKind(r) && (q.User == "" || q.User == r.User) && hasText(r, text)
	}})
	if errors.Is(err, audit.ErrPosition) {
		err = fmt.Errorf("%w: %w", ErrBad, err)
	}
	return page, err
}

func hasText(r *audit.Record, text string) bool {
	for _, field := range [...]string{r.User, r.Source, r.What, r.Protocol, r.On, r.Result, r.Error} {
		if Matches(text, strings.ToLower(field)) {
			return true
		}
	}
	return false
}
