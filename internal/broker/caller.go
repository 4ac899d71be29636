package broker

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A Caller is the client and the user that a request comes from. It is enough to check a permission, and cannot act
// on a connection. FullConn documents the methods that it provides.
type Caller struct {
	Principal atomic.Pointer[Principal] // nil for an internal connection, or if access control is off
	Ctx       context.Context           // done when the caller has gone

	info ConnInfo
}

// NewCaller returns a Caller that has no connection.
func NewCaller(ctx context.Context, info ConnInfo, p *Principal) *Caller {
	c := &Caller{Ctx: ctx, info: info}
	c.Principal.Store(p)
	return c
}

// ID returns ConnInfo.ID.
func (c *Caller) ID() string { return c.info.ID }

func (c *Caller) Info() *ConnInfo { return &c.info }

func (c *Caller) UserID() string {
	if p := c.Principal.Load(); p != nil {
		return p.User.Principal
	}
	return c.info.User
}

func (c *Caller) Sender() string {
	if p := c.Principal.Load(); p != nil {
		return KeyOfUser(p.User, "")[:SenderLength]
	}
	return ""
}

func (c *Caller) OwnerNote() string {
	if c.Principal.Load() == nil {
		return ""
	}
	return OwnerNotePrefix + c.UserRecord()
}

func (c *Caller) OwnsSession(notes []string) bool {
	return c.Principal.Load() == nil || slices.ContainsFunc(notes, func(note string) bool {
		record, ok := strings.CutPrefix(note, OwnerNotePrefix)
		return ok && c.Principal.Load().User.Matches(record)
	})
}

func (c *Caller) ReadableTopics(pattern string) (parts []string) {
	p, whole := c.Principal.Load(), access.Destination{Kind: access.Topic, Name: pattern}
	isOnePattern := !strings.Contains(pattern, ",") && CheckName("subscribe", message.Destination{Kind: message.Topic, Name: pattern}) == nil
	if p == nil || !isOnePattern || p.Guard.CheckAll(p.User, access.Read, whole) == nil {
		return nil
	}
	for _, entry := range p.Guard.Permissions.Granted(p.User, access.Read, whole) {
		for granted := range strings.SplitSeq(entry, ",") {
			if wildcard.Overlap(pattern, granted) {
				parts = append(parts, wildcard.Intersect(pattern, granted))
			}
		}
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// UserRecord returns the stored form of the connection's user, or "" if permissions are not checked.
func (c *Caller) UserRecord() string {
	if c.Principal.Load() == nil {
		return ""
	}
	return c.Principal.Load().User.Record()
}

// Migrates reports whether the connection's id is that of a migration or an import. The master refuses such an id
// unless the user may migrate.
func (c *Caller) Migrates() bool { return strings.HasPrefix(c.info.ID, MigrationConnPrefix) }
