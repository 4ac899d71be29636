package node

import (
	"testing"

	"github.com/quorate/quorate/internal/console"
)

func TestIsSplitBrain(t *testing.T) {
	own := console.Status{Master: "a", Members: []console.Member{{MemberName: "a"}, {MemberName: "b"}}}
	for name, c := range map[string]struct {
		remote console.Status
		want   bool
	}{
		"the other site serves":     {console.Status{Node: "x", Master: "y"}, true},
		"the other site is standby": {console.Status{Node: "x"}, false},
		"follow names this cluster": {console.Status{Node: "b", Master: "a"}, false},
	} {
		if got := isSplitBrain(own, c.remote); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
