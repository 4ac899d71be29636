package access

import "testing"

func TestWildcardGrantsPowersOnlyToAdministrators(t *testing.T) {
	for _, c := range []struct {
		pattern, group  string // an empty pattern stands for the default entry
		bridge, migrate bool
	}{
		{">", "apps", false, false},
		{"*.*", "apps", false, false},
		{"Quorate.>", "movers", true, true},
		{"", "apps", false, false},
		{">", "admins", true, true},
		{"orders.>", "admins", false, false},
		{"Quorate.Bridge", "apps", true, false},
		{"Quorate.Migration.>", "apps", false, true},
	} {
		e := Entry{Kind: Queue, Pattern: c.pattern, Write: []string{c.group}}
		p := &Permissions{Entries: []Entry{e}}
		if c.pattern == "" {
			p = &Permissions{Default: &e}
		}
		id := &Identity{Groups: []string{c.group}, Named: true}
		for name, want := range map[string]bool{BridgeQueue: c.bridge, MigrationQueue: c.migrate, MigrationQueue + ".Imported": c.migrate} {
			if d := (Destination{Queue, name}); p.Ask(id, Write, d).Allowed != want || p.AskAll(id, Write, d).Allowed != want {
				t.Errorf("%q for %s: want %t for %s", c.pattern, c.group, want, name)
			}
		}
		for _, other := range []string{">", "Quorate.Bridges"} {
			if c.pattern == ">" && !p.AskAll(id, Write, Destination{Queue, other}).Allowed {
				t.Errorf("%s may not write to %s", c.group, other)
			}
		}
	}
}
