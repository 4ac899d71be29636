package nemesis

import (
	"slices"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// MustServe reports whether the current faults leave a healthy majority that the clients can use. The
// answer depends on the injected faults, not on the nodes' opinion of their health.
func (w *World) MustServe() bool {
	master := w.Master()
	w.mu.Lock()
	quorum, excused := len(w.members)/2+1, w.crowd || w.config
	healthy := slices.DeleteFunc(slices.Clone(w.members), func(n *proc.Node) bool {
		return w.busy[n] || slices.Contains(w.lost, n) || slices.Contains(w.moved, n)
	})
	w.mu.Unlock()
	if excused || master != nil && w.hidesFromClients(master) {
		return false
	}
	return w.completes([]int{hosts.Machine}, healthy, quorum)
}

// hidesFromClients reports whether the clients have a bad link to a master that still reaches a slave.
// The cluster cannot see that fault.
func (w *World) hidesFromClients(master *proc.Node) bool {
	m := w.host(master)
	return w.Net.Link(m, hosts.Machine) != hosts.Intact &&
		slices.ContainsFunc(w.Members(), func(n *proc.Node) bool { return n != master && w.Net.Link(m, w.host(n)) != hosts.Cut })
}

// completes reports whether count of the candidates have intact links to each other and to the group.
func (w *World) completes(group []int, candidates []*proc.Node, count int) bool {
	for i, n := range candidates {
		fits := !slices.ContainsFunc(group, func(h int) bool { return w.Net.Link(h, w.host(n)) != hosts.Intact })
		if fits && (count == 1 || w.completes(append(slices.Clip(group), w.host(n)), candidates[i+1:], count-1)) {
			return true
		}
	}
	return false
}
