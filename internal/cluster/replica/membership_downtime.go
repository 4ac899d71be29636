package replica

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// A spare node replaces a member after the member has been down for a configured time. A node that
// has just started has never seen that member and cannot measure its downtime. Every node therefore
// sends its peers the downtime of each member once a second. Without this exchange, a rolling
// restart would reset the downtime.

// maxDowntime is longer than any value that an operator would configure.
const maxDowntime = 100 * 365 * 24 * time.Hour

// sendDowntimes sends every peer the known downtime of each member. An entry is a node ID and the
// downtime in milliseconds, 0 for a connected member.
func (l *loop) sendDowntimes() {
	if l.table == nil {
		return
	}
	payload := []byte{kindDowntimes}
	l.n.mu.Lock()
	for _, s := range l.table.Members {
		if downtime, known := l.n.downtimeLocked(ID(s.ID)); known && !s.Vacant {
			payload = binary.AppendUvarint(payload, s.ID)
			payload = binary.AppendUvarint(payload, uint64(downtime.Milliseconds()))
		}
	}
	l.n.mu.Unlock()
	if len(payload) == 1 {
		return
	}
	for _, p := range l.n.mesh.Peers() {
		l.n.mesh.Send(p.ID, link.Bulk, append([]byte(nil), payload...))
	}
}

// downtimeLocked returns how long a node has been disconnected, or 0 if it is connected. The second
// result reports whether the downtime is known.
func (n *Node) downtimeLocked(id ID) (time.Duration, bool) {
	if q := n.mu.peers[id]; q != nil {
		if q.up {
			return 0, true
		}
		return max(link.Now()-q.since, 1), true
	}
	since, known := n.mu.downSince[id]
	return max(link.Now()-since, 1), known
}

// handleDowntimes records the downtimes that a peer reports for nodes that this node has never
// seen. If two reports differ, the shorter downtime wins.
func (n *Node) handleDowntimes(payload []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for d := (varint.Reader{B: payload}); len(d.B) > 0; {
		id, millis := ID(d.Uvarint()), d.Uvarint()
		if d.Bad || millis > uint64(maxDowntime.Milliseconds()) || len(n.mu.downSince) > 1000 {
			return
		}
		downtime := time.Duration(millis) * time.Millisecond
		if n.mu.peers[id] != nil || downtime == 0 {
			delete(n.mu.downSince, id)
			continue
		}
		if n.mu.downSince == nil {
			n.mu.downSince = make(map[ID]time.Duration)
		}
		since := link.Now() - downtime
		if prev, ok := n.mu.downSince[id]; !ok || since > prev {
			n.mu.downSince[id] = since
		}
	}
}
