package console

import "testing"

func TestInService(t *testing.T) {
	for name, c := range map[string]struct {
		st   Status
		want bool
	}{
		"slave without an edge":      {Status{Role: Slave, Ready: true}, true},
		"election without an edge":   {Status{Role: Electing}, false},
		"accepting slave":            {Status{Role: Slave, Ready: true, Edge: EdgeAccepting}, true},
		"holding during an election": {Status{Role: Electing, Edge: EdgeAccepting}, true},
		"catching up":                {Status{Role: Slave, Edge: EdgeAccepting}, false},
		"stopping":                   {Status{Role: Stopping, Edge: EdgeAccepting}, false},
		"slave with closed ports":    {Status{Role: Slave, Ready: true, Edge: EdgeClosed}, false},
		"draining master":            {Status{Role: Master, Ready: true, Edge: EdgeDraining}, false},
		"drained slave":              {Status{Role: Slave, Ready: true, Edge: EdgeDrained}, false},
	} {
		if got := c.st.InService(); got != c.want {
			t.Errorf("%s: in service is %v", name, got)
		}
	}
}
