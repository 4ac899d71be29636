package node

import (
	"slices"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/store"
)

// membersUpgraded reports whether all voters and learners are connected and report store.FormatLevel.
// A member that is down may return with the previous release.
func membersUpgraded(st replica.Status) bool {
	if st.Table == nil {
		return false
	}
	ids := slices.Clone(st.Learners)
	for _, s := range st.Table.Members {
		if !s.Vacant {
			ids = append(ids, replica.ID(s.ID))
		}
	}
	upgraded := map[replica.ID]bool{st.ID: true}
	for _, p := range st.Peers {
		upgraded[p.ID] = p.Up && p.Reads >= store.FormatLevel
	}
	return !slices.ContainsFunc(ids, func(id replica.ID) bool { return !upgraded[id] })
}
