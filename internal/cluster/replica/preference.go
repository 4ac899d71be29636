package replica

import "github.com/quorate/quorate/internal/base/varint"

// Preference is a node's report about its setting as the preferred master. This package only
// carries the report.
type Preference uint8

// The preferences.
const (
	NotPreferred        Preference = iota
	Preferred                      // the master should transfer leadership to this node
	PreferenceSuspended            // the node is preferred, but an operator has transferred leadership away from it
)

// SetPreference sets the preference that Status shows, and that other nodes see in PeerStatus.
func (n *Node) SetPreference(p Preference) {
	n.mu.Lock()
	old := n.mu.preference
	n.mu.preference = p
	n.mu.Unlock()
	if old != p {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// readPreference decodes a Preference. A value of a later version counts as NotPreferred.
func readPreference(d *varint.Reader) Preference {
	if v := d.Uvarint(); v <= uint64(PreferenceSuspended) {
		return Preference(v)
	}
	return NotPreferred
}
