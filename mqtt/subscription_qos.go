package mqtt

import (
	"fmt"
	"slices"
	"strings"
)

// An unacknowledged message must be resent with its original QoS, even if the client has since
// subscribed with another QoS [MQTT-4.4.0-1]. The broker does not record which messages were sent.
// All messages that were prefetched when the QoS changed therefore keep the former QoS.

// formerNote is the prefix of the note of a formerQoS: "former QUEUE LAST QOS FILTER".
const formerNote = "former "

// A formerQoS is an earlier QoS of a stored subscription. It applies to messages with sequence
// numbers up to last.
type formerQoS struct {
	queue, last uint64
	qos         byte
}

func (f formerQoS) note(filter string) string {
	return fmt.Sprintf(formerNote+"%d %d %d %s", f.queue, f.last, f.qos, filter)
}

// parseFormerQoS decodes a note. ok is false for another note.
func parseFormerQoS(note string) (f formerQoS, filter string, ok bool) {
	if !strings.HasPrefix(note, formerNote) {
		return f, "", false
	}
	fields := strings.SplitN(note, " ", 5)
	if _, err := fmt.Sscanf(note, formerNote+"%d %d %d", &f.queue, &f.last, &f.qos); err != nil || len(fields) < 5 {
		return f, "", false
	}
	return f, fields[4], true
}

// maxQoS returns the highest QoS allowed for the message at queue and seq. connection.mu is held.
func (s *subscription) maxQoS(queue, seq uint64) byte {
	qos, last := s.currentQoS, uint64(0)
	for _, f := range s.former {
		if f.queue == queue && seq <= f.last && (last == 0 || f.last < last) {
			qos, last = f.qos, f.last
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
	c.forgetFormer(s, func(f formerQoS) bool { return f.queue != queue || first == 0 || f.last < first })
	c.mu.Lock()
	f := formerQoS{queue, max(last, s.highestSeq), s.currentQoS}
	needed := qos != f.qos && f.qos > 0 && f.last > 0 && !slices.ContainsFunc(s.former, func(o formerQoS) bool { return o.last >= f.last })
	if s.currentQoS = qos; needed {
		s.former = append(s.former, f)
	}
	c.mu.Unlock()
	if !needed {
		return nil
	}
	return c.bc.Note(c.clientID, f.note(s.filter), nil)
}

// forgetFormer deletes the former QoS values of a subscription for which obsolete returns true.
func (c *connection) forgetFormer(s *subscription, obsolete func(formerQoS) bool) {
	var notes []string
	c.mu.Lock()
	s.former = slices.DeleteFunc(s.former, func(f formerQoS) bool {
		remove := obsolete(f)
		if remove {
			notes = append(notes, f.note(s.filter))
		}
		return remove
	})
	c.mu.Unlock()
	if len(notes) > 0 && c.awaitLog() == nil { // a note may not be committed yet
		c.bc.Forget(c.clientID, notes, nil)
	}
}
