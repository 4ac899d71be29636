package api

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console/audit"
	"github.com/quorate/quorate/internal/console/model"
)

// AuditRecords is one page of the audit log.
type AuditRecords struct {
	Items   []audit.Entry `json:"items"`             // newest first
	Next    string        `json:"next,omitempty"`    // position of the older records; may be set although Items is empty
	Skipped int           `json:"skipped,omitempty"` // lines that are not valid records
	Reached time.Time     `json:"reached,omitzero"`  // for one node: the time up to which its log has been searched

	Silent map[string]string `json:"silent,omitempty"` // the members whose records are missing, with the reasons
}

var auditRoutes = []route{
	{"GET", "/audit", "read the audit logs of all nodes, newest record first", model.Admin, []parameter{
		{"search", "string", "Returns only records with a field that contains this text, ignoring case. Text with `*` is a pattern for the whole field."},
		{"user", "string", "Returns only the records of this user."},
		{"kind", "string", "`changes`, `logins` or `failures`. Omit the parameter for all records."},
		{"before", "string", "Continues before this position. Pass the field `next` of the previous response. A long search may return `next` without any record."},
		{"limit", "integer", "Maximum number of records. The default is 100 and the maximum is 1000."},
		{"on", "string", "Returns only the records of this member."},
	}, nil, AuditRecords{}, auditLog},
}

func auditLog(c *call) (any, error) {
	limit, err := c.number("limit", model.LongestPage)
	if err != nil {
		return nil, err
	}
	q := model.AuditSearch{Before: c.FormValue("before"), Limit: cmp.Or(limit, model.StandardPage), Text: c.FormValue("search"), User: c.FormValue("user"), Kind: c.FormValue("kind")}
	if c.FormValue("on") != "" {
		return result(c.ownAudit(q))
	}
	return result(c.clusterAudit(q))
}

func (c *call) ownAudit(q model.AuditSearch) (AuditRecords, error) {
	page, err := c.s.AuditLog(q)
	node := c.s.Status().Node
	for i := range page.Records {
		page.Records[i].Node = node
	}
	return AuditRecords{Items: append([]audit.Entry{}, page.Records...), Next: page.Next, Skipped: page.Skipped, Reached: page.Reached}, err
}

// clusterAudit merges the logs of the members. Each of them checks the caller's permissions.
func (c *call) clusterAudit(q model.AuditSearch) (AuditRecords, error) {
	if err := c.s.CheckAuditSearch(q); err != nil {
		return AuditRecords{}, err
	}
	at, err := c.auditCursor(q.Before)
	if err != nil {
		return AuditRecords{}, err
	}
	own := func(member string) (AuditRecords, error) {
		q := q
		q.Before = at.Before[member]
		return c.ownAudit(q)
	}
	question := func(member string) model.Question {
		query := c.URL.Query()
		query.Set("before", at.Before[member])
		query.Set("on", member)
		return model.Question{Path: prefix + "/audit?" + query.Encode()}
	}
	out, pages := AuditRecords{Items: []audit.Entry{}, Silent: at.Silent}, map[string]audit.Page{}
	for _, a := range model.AskEach(c.Context(), c.s.Model, slices.Sorted(maps.Keys(at.Before)), question, own) {
		if a.Err != nil {
			out.Silent[a.Member] = strings.TrimPrefix(a.Err.Error(), model.ErrUnavailable.Error()+": ")
			continue
		}
		pages[a.Member] = audit.Page{Records: a.Value.Items, Next: a.Value.Next, Reached: a.Value.Reached}
		out.Skipped += a.Value.Skipped
	}
	merged, next := audit.Merge(pages, q.Limit)
	if out.Items = append(out.Items, merged...); len(next) > 0 {
		text, err := json.Marshal(auditCursor{next, out.Silent})
		if err != nil {
			return out, err
		}
		out.Next = base64.RawURLEncoding.EncodeToString(text)
	}
	return out, nil
}

// An auditCursor is a position in the merged logs. A member that was silent once stays out of the later pages,
// where its records would be out of order.
type auditCursor struct {
	Before map[string]string `json:"before"` // by member
	Silent map[string]string `json:"silent,omitempty"`
}

// auditCursor parses AuditRecords.Next. An empty text is the newest end of each member's log.
func (c *call) auditCursor(text string) (auditCursor, error) {
	at := auditCursor{Before: map[string]string{}, Silent: map[string]string{}}
	var given auditCursor
	if text != "" {
		data, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil || json.Unmarshal(data, &given) != nil {
			return at, fmt.Errorf("%w: %w: %.100q: use the field next of an earlier response", model.ErrBad, audit.ErrPosition, text)
		}
	}
	for _, member := range c.s.MemberNames() {
		if before, open := given.Before[member]; open || text == "" {
			at.Before[member] = before
		} else if reason, silent := given.Silent[member]; silent {
			at.Silent[member] = reason
		}
	}
	return at, nil
}
