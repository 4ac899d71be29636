package replica

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/replica/link"
)

// How long the holder of a seat has been away decides when a spare node takes its
// place. A node that has just started never saw it, so the others tell: each says,
// once a second, how long it has been without a link to whom. Otherwise the time
// would begin anew whenever the nodes are restarted one after the other.

// longestAbsence is more than anybody configures.
const maxDowntime = 100 * 365 * 24 * time.Hour

// tellAbsences tells the others which holders of seats are away, and since when.
// An encoded absence is an identity and the milliseconds, 0 for one with a link.
func (l *loop) sendDowntimes() {
	if l.table == nil {
		return
	}
	payload := []byte{kindDowntimes}
	l.n.mu.Lock()
	for _, s := range l.table.Seats {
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

// absentLocked returns for how long a node has been without a link, 0 if it has
// one, and whether that is known.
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

// heardAbsences takes over what a peer says of nodes that this one never saw. Of
// two that differ the shorter absence holds.
func (n *Node) handleDowntimes(payload []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for d := (decoder{b: payload}); len(d.b) > 0; {
		id, millis := ID(d.uvarint()), d.uvarint()
		if d.bad || millis > uint64(maxDowntime.Milliseconds()) || len(n.mu.downSince) > 1000 {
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
