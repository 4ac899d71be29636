package master

import (
	"slices"

	"github.com/quorate/quorate/internal/base/timing"
)

// recheckLDAPLoop calls recheckLDAP until the broker stops.
func (t *connTable) recheckLDAPLoop() {
	for t.master.cfg.Access != nil && timing.Sleep(t.master.ctx, groupsMaxAge) == nil {
		t.recheckLDAP()
	}
}

// recheckLDAP closes the connections whose LDAP users were removed or have lost a group. It looks up one user at a time.
// While a server is unreachable, the connections of its users keep their groups.
func (t *connTable) recheckLDAP() {
	ms, byRecord := t.master, map[string][]*localConn{}
	for _, c := range t.list() {
		if record := c.UserRecord(); record != "" {
			byRecord[record] = append(byRecord[record], c)
		}
	}
	for record, conns := range byRecord {
		guard := ms.cfg.Access()
		ask := guard.Refresher(record)
		if ask == nil {
			continue
		}
		current, err := ask(ms.ctx)
		if err != nil {
			if ms.ctx.Err() == nil && ms.host.ShouldLog("group lookup") {
				ms.cfg.Logger.Warn("Cannot check the groups of connected LDAP users", "err", err)
			}
			return
		}
		before, now := guard.Resume(record), guard.Resume(current)
		lost := func(group string) bool { return !slices.Contains(now.Groups, group) }
		if before == nil || now != nil && !slices.ContainsFunc(before.Groups, lost) { // AccessChanged handles a user whom the files refuse
			continue
		}
		for _, c := range conns {
			c.DemandLogin(guard)
		}
	}
}
