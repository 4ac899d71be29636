package world

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// hasToken reports whether the nodes share a securityToken. Otherwise a node on a new disk needs an approval.
func (w *World) hasToken() bool { return w.seed%2 == 0 }

// approveNodes plays the operator who approves every node that asks the leader to join.
func (w *World) approveNodes() {
	for {
		time.Sleep(500 * ms)
		for _, h := range w.hosts {
			if !h.up() {
				continue
			}
			if st := h.process.node.Status(); st.Role == replica.Leader && len(st.Applicants) > 0 {
				h.approve(st.Applicants[0])
			}
		}
	}
}

func (h *host) approve(a replica.Applicant) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := console.NewClient(h.socket()).Ask(ctx, "POST", "/members", map[string]string{"do": "approve", "node": a.Key.String()}, nil)
	h.w.story.logf(h.name, "is asked to approve %s: %v", a.MemberName, err)
}
