package mqtt

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/session"
)

// An unacknowledged message must be resent with its original QoS, even if the client has since
// subscribed with another QoS [MQTT-4.4.0-1]. The broker does not record which messages were sent.
// All messages that were prefetched when the QoS changed therefore keep the former QoS.

// maxQoS returns the highest QoS allowed for the message at queue and seq. connection.mu is held.
func (s *subscription) maxQoS(queue, seq uint64) byte {
	qos, last := s.currentQoS, uint64(0)
	for _, f := range s.former {
		if f.Queue == queue && seq <= f.Last && (last == 0 || f.Last < last) {
			qos, last = f.QoS, f.Last
		}
	}
	return qos
}

// changeQoS sets the QoS of a subscription's future messages. It also deletes the former QoS values
// that no longer apply to any pending message.
func (c *connection) changeQoS(s *subscription, qos byte) error {
	if !c.persistent || s.live() || s.group != "" || qos == s.currentQoS && len(s.former) == 0 {
		return nil
	}
	queue, first, last, err := s.sub.Prefetched()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.former = slices.DeleteFunc(s.former, func(f session.Former) bool { return f.Queue != queue || first == 0 || f.Last < first })
	f := session.Former{Queue: queue, Last: max(last, s.highestSeq), QoS: s.currentQoS}
	if qos != f.QoS && f.QoS > 0 && f.Last > 0 && !slices.ContainsFunc(s.former, func(o session.Former) bool { return o.Last >= f.Last }) {
		s.former = append(s.former, f)
	}
	s.currentQoS = qos
	return nil
}
