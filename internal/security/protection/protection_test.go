package protection

import "testing"

func TestNext(t *testing.T) {
	for name, c := range map[string]struct {
		from    State
		members Census
		want    State
	}{
		"single node":                     {Unknown, Census{Have: 1}, Required},
		"single node without it":          {Unknown, Census{Lack: 1}, Unknown},
		"a member is down":                {Unknown, Census{Have: 2, Down: 1}, Required},
		"before the last restart":         {Unknown, Census{Have: 2, Lack: 1}, Unknown},
		"one of two":                      {Unknown, Census{Have: 1, Down: 1}, Unknown},
		"all members have lost it":        {Required, Census{Lack: 3}, Required},
		"before the first removal":        {Lifted, Census{Have: 3}, Lifted},
		"after the first removal":         {Lifted, Census{Have: 2, Lack: 1}, Removed},
		"the node without it is down":     {Removed, Census{Have: 2, Down: 1}, Removed},
		"all members have it again":       {Removed, Census{Have: 3}, Required},
		"a later release wrote the state": {"other", Census{Have: 3}, "other"},
	} {
		if got := c.from.Next(c.members); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
