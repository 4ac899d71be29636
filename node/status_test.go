package node

import (
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
)

// A slave that has not caught up is not ready, and its status gives the reason.
func TestSlaveBehind(t *testing.T) {
	n := &Node{cfg: &config.Config{}}
	st := replica.Status{ID: 1, Founded: true, Leader: 2, Behind: "not enough disk space for the snapshot"}
	if r, ready, why := n.state(st, false, false, nil); r != console.Slave || ready || why != st.Behind {
		t.Errorf("%s, ready %v: %q", r, ready, why)
	}
	st.Behind = ""
	if r, ready, why := n.state(st, false, false, nil); r != console.Slave || !ready || why != "" {
		t.Errorf("%s, ready %v: %q", r, ready, why)
	}
}
