package mapping

import (
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// The positions of fields in the properties section [AMQP 3.2.4].
const (
	fieldID     = 0
	fieldUserID = 1
	fieldExpiry = 8
)

const (
	propJob    = "scheduledJobId"
	propReplay = "QuorateReplay"
)

// changed reports whether the broker has changed the expiration or the properties of a message from an AMQP client.
func (o outgoing) changed() bool {
	n := o.m.Native
	return n.Expiration != o.m.Expiration || n.Properties != len(o.m.Properties)
}

// fired reports whether the scheduler has delivered the message.
func (o outgoing) fired() bool {
	_, ok := o.m.Property(propJob)
	return ok
}

// lacksReplyType reports whether Qpid JMS could send a reply to the wrong kind of destination. Without the annotation,
// it ignores the prefix of the reply address, and assumes the kind of its consumer's destination.
func (o outgoing) lacksReplyType() bool {
	if o.m.ReplyTo.IsZero() || o.m.ReplyTo.Kind == message.Queue && o.to().Kind <= message.Queue {
		return false
	}
	_, ok := o.m.Property(prefixAnnotation + string(annotationReplyTo))
	return !ok
}

func (o outgoing) needsUpdate() bool { return o.changed() || o.fired() || o.lacksReplyType() }

// repeats reports whether the sender has requested a repeating schedule.
func repeats(w *wire.Message) bool {
	return slices.ContainsFunc(slices.Concat(w.MessageAnnotations, w.ApplicationProperties), func(p wire.Pair) bool {
		switch keyText(p.Key) {
		case "x-opt-delivery-cron", prefixScheduled + "CRON":
			return p.Value != nil && p.Value != ""
		case "x-opt-delivery-repeat", prefixScheduled + "REPEAT":
			n, ok := asInt(p.Value)
			return !ok && p.Value != nil || n != 0
		}
		return false
	})
}

// update adds the broker's properties, such as the failure cause of a dead-lettered message, to the
// encoded sections, and sets the current expiration. All other values keep their encoding.
// Each delivery of a repeating job gets its own id and the job's id. It loses its schedule, so that a forwarded
// copy starts no further job.
func (o outgoing) update(sections []byte) []byte {
	w, err := wire.DecodeLeniently(sections)
	if err == nil && o.lacksReplyType() && lookUp(w.MessageAnnotations, string(annotationReplyTo)) == nil {
		sections = wire.Splice(sections, w.Sections, wire.TypeMessageAnnotations, func(all [][]byte) [][]byte {
			return append(all, wire.AppendValue(nil, annotationReplyTo), wire.AppendValue(nil, destinationType(o.m.ReplyTo)))
		})
		w, err = wire.DecodeLeniently(sections)
	}
	if err != nil {
		return sections
	}
	repetition := o.fired() && repeats(w)
	if !repetition && !o.changed() {
		return sections
	}
	if repetition {
		sections = withoutSchedule(sections, w)
		if w, err = wire.DecodeLeniently(sections); err != nil {
			return sections
		}
	}
	if added := o.added(w.ApplicationProperties, repetition); added != nil {
		sections = wire.Splice(sections, w.Sections, wire.TypeApplicationProperties, func(all [][]byte) [][]byte { return append(all, added...) })
	}
	p := w.Properties
	if p != nil && p.MessageID != nil && o.hasNewID(p.MessageID, repetition) {
		sections = withField(sections, w, fieldID, o.m.ID)
		if w, err = wire.DecodeLeniently(sections); err != nil {
			return sections
		}
	}
	if p == nil || !p.AbsoluteExpiryTime.Set || int64(p.AbsoluteExpiryTime.Value) == o.m.Expiration {
		return sections
	}
	if o.m.Expiration == 0 {
		return withField(sections, w, fieldExpiry, nil)
	}
	return withField(sections, w, fieldExpiry, wire.Timestamp(o.m.Expiration))
}

// hasNewID reports whether the broker has replaced the id that the sender chose, for a repetition or in a replay.
func (o outgoing) hasNewID(sent any, repetition bool) bool {
	if _, replayed := o.m.Property(propReplay); replayed {
		id, ok := jmsID(sent)
		return ok && id != o.m.JMSMessageID()
	}
	return repetition && o.m.Native.ID == ""
}

// withoutSchedule returns sections without the annotations and properties that describe a job. w is the decoded form of sections.
func withoutSchedule(sections []byte, w *wire.Message) []byte {
	ofJob := func(p wire.Pair) bool {
		name := keyText(p.Key)
		return name == propJob || strings.HasPrefix(name, prefixScheduled) || strings.HasPrefix(name, "x-opt-delivery-")
	}
	remove := func(section wire.Type, pairs wire.Map) {
		if !slices.ContainsFunc(pairs, ofJob) {
			return
		}
		sections = wire.Splice(sections, w.Sections, section, func(all [][]byte) (kept [][]byte) {
			for i, pair := range slices.Collect(slices.Chunk(all, 2)) {
				if i >= len(pairs) || !ofJob(pairs[i]) {
					kept = append(kept, pair...)
				}
			}
			return kept
		})
	}
	remove(wire.TypeApplicationProperties, w.ApplicationProperties) // the later section first
	remove(wire.TypeMessageAnnotations, w.MessageAnnotations)
	return sections
}

// added returns the encoded keys and values of the properties that the sender did not send.
// The job id of a single delay is left out if it is the only change, so that the message keeps its bytes.
func (o outgoing) added(sent wire.Map, repetition bool) (elements [][]byte) {
	known := map[string]bool{propJob: !repetition && o.m.Native.Properties == len(o.m.Properties)}
	for _, p := range sent {
		known[jms.Text(p.Key)] = true
	}
	for _, p := range o.m.Properties {
		if known[p.Name] || strings.HasPrefix(p.Name, prefix) || strings.HasPrefix(p.Name, prefixScheduled) || p.Name == message.BrokerPath {
			continue
		}
		known[p.Name] = true
		elements = append(elements, wire.AppendValue(nil, validUTF8(p.Name)), wire.AppendValue(nil, toAMQP(p.Value)))
	}
	return elements
}

// withField returns sections with one field of the properties section set to v. w is the decoded
// form of sections.
func withField(sections []byte, w *wire.Message, field int, v any) []byte {
	return wire.Splice(sections, w.Sections, wire.TypeProperties, func(all [][]byte) [][]byte {
		for len(all) <= field {
			all = append(all, wire.AppendValue(nil, nil))
		}
		all[field] = wire.AppendValue(nil, v)
		return all
	})
}
