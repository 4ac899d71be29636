package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/access"
)

// partAccess is the name under which nodes exchange the fingerprint of their guards.
const partAccess = "users and permissions"

// A fingerprint summarizes the configuration that affects the broker's behaviour. Nodes send it to
// each other with their reports.
type fingerprint struct {
	mu     sync.Mutex
	hashes map[string]string // by part
	text   string            // "part=hash" for each part, separated by commas
}

// update replaces the hashes of some parts.
func (f *fingerprint) update(hashes map[string]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hashes == nil {
		f.hashes = map[string]string{}
	}
	maps.Copy(f.hashes, hashes)
	var entries []string
	for _, part := range slices.Sorted(maps.Keys(f.hashes)) {
		entries = append(entries, part+"="+f.hashes[part])
	}
	f.text = strings.Join(entries, ",")
}

func (f *fingerprint) updateAccess(g *access.Guard) {
	f.update(map[string]string{partAccess: g.Fingerprint()})
}

// String returns the text that nodes exchange.
func (f *fingerprint) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.text
}

// differingParts compares the texts of two fingerprints. It ignores a part that only one of them
// has, because the nodes may run different versions.
func differingParts(own, other string) (parts []string) {
	theirs := strings.Split(other, ",")
	for entry := range strings.SplitSeq(own, ",") {
		part, _, _ := strings.Cut(entry, "=")
		if slices.ContainsFunc(theirs, func(e string) bool { return e != entry && strings.HasPrefix(e, part+"=") }) {
			parts = append(parts, part)
		}
	}
	return parts
}

// addConfigMismatches adds the connected nodes whose configurations differ from this node's to s.
func (n *Node) addConfigMismatches(s *console.Status, st *replica.Status) {
	own := n.fingerprint.String()
	for _, p := range st.Peers {
		if parts := differingParts(own, p.Settings); p.Up && len(parts) > 0 {
			s.ConfigMismatches = append(s.ConfigMismatches, console.ConfigMismatch{Node: p.MemberName, Parts: parts})
		}
	}
	slices.SortFunc(s.ConfigMismatches, func(a, b console.ConfigMismatch) int { return strings.Compare(a.Node, b.Node) })
	for _, m := range s.ConfigMismatches {
		s.AddNote(console.NoteConfigDiffers, fmt.Sprintf("the configurations of %s and %s differ, so a failover can change the broker's behaviour: %s", s.Node, m.Node, strings.Join(m.Parts, ", ")))
	}
}
