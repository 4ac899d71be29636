package mapping

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// An Original is the AMQP encoding of a message outside the broker, where it accompanies the message's JMS form.
// Somebody may edit the JMS form before Restore joins the two again.
type Original struct {
	Encoded     []byte // the sections without the header; empty if they are the body of the JMS form
	WithoutBody bool   // Encoded omits the body sections, because the JMS body reproduces them
}

// OriginalOf returns the encoding of a stored message, or false if it keeps none. converted is jms.Convert(m).
func OriginalOf(m, converted *message.Message) (Original, bool) {
	if (outgoing{m: converted}).packed() {
		return Original{}, hasMappedFields(converted)
	}
	n := m.Native
	if n == nil || n.Form == message.Lost {
		return Original{}, false
	}
	sections := outgoing{m: m}.appendKept(nil)
	w, err := wire.DecodeLeniently(sections)
	if err != nil {
		return Original{}, false
	}
	around, body := incoming{m: converted, w: w}.splitSections(sections)
	if bytes.Equal(body, outgoing{m: converted}.appendBody(nil)) {
		return Original{slices.Concat(around.Before, around.After), true}, true
	}
	return Original{Encoded: sections}, true
}

// hasMappedFields reports whether a packed message shows its sections as properties, which the raw transformer does not do.
func hasMappedFields(m *message.Message) bool {
	w, err := wire.DecodeLeniently(m.Body)
	if err != nil {
		return false
	}
	mapped := packedForm(w, m.Body).Properties
	_, shown := m.Property(mapped[min(1, len(mapped)-1)].Name) // the first is propNative
	return shown
}

func packedForm(w *wire.Message, sections []byte) *message.Message {
	i := incoming{m: &message.Message{Format: message.Bytes, Body: sections, Persistent: true}, w: w}
	i.add(propNative, true)
	i.fields()
	i.pack()
	return i.m
}

// Restore returns the JMS form m with its AMQP encoding, and with user as the user-id.
//
// It is a three-way merge. Each value in which m differs from the JMS form of the encoding replaces its counterpart in the
// sections, and all other values keep their bytes. If the body has changed its kind, the encoding is dropped.
func (o Original) Restore(m *message.Message, user string) (*message.Message, error) {
	isPacked := (outgoing{m: m}).packed()
	sections := o.Encoded
	if isPacked {
		sections = m.Body
	} else if len(sections) == 0 && !o.WithoutBody || !typeFitsBody(m) {
		return m, nil
	}
	d, err := decodeDraft(sections)
	if err != nil {
		return nil, err
	}
	var was *message.Message
	if isPacked {
		was = packedForm(d.w, sections)
	} else if was, err = d.setBody(m, o.WithoutBody); err != nil || was == nil {
		return m, err
	}
	d.merge(was, m)
	headerEdited := d.w.Header != nil && (was.Priority != m.Priority || was.Persistent != m.Persistent)
	if isPacked && headerEdited { // other messages get their header on delivery
		d.sections = append(wire.AppendMessage(nil, &wire.Message{Header: outgoing{m: m}.header()}), wire.WithoutHeader(d.sections)...)
	}
	if sections, err = WithUser(d.sections, user); err != nil {
		return nil, fmt.Errorf("replace the user-id in the AMQP sections: %w", err)
	}
	if d, err = decodeDraft(sections); err != nil {
		return nil, err
	}
	return d.attachTo(m, isPacked)
}

// A draft is a message's sections while Restore edits them.
type draft struct {
	sections []byte
	w        *wire.Message
}

func decodeDraft(sections []byte) (draft, error) {
	w, err := wire.DecodeLeniently(sections)
	if err != nil {
		return draft{}, fmt.Errorf("invalid AMQP sections: %w", err)
	}
	return draft{sections, w}, nil
}

// setBody gives the draft the body of m, and returns the draft's JMS form. It returns nil if that has another kind of body.
func (d *draft) setBody(m *message.Message, missing bool) (_ *message.Message, err error) {
	i := incoming{m: new(message.Message), w: d.w}
	if !missing {
		if !i.body(false) || i.m.Format != m.Format {
			return nil, nil
		}
		if i.m.Encoding == m.Encoding && bytes.Equal(i.m.Body, m.Body) {
			i.fields()
			return i.m, nil
		}
	}
	around, _ := i.splitSections(d.sections)
	if *d, err = decodeDraft(append(outgoing{m: m}.appendBody(slices.Clip(around.Before)), around.After...)); err != nil {
		return nil, err
	}
	i = incoming{m: new(message.Message), w: d.w}
	if !i.body(false) || i.m.Format != m.Format && (len(m.Body) > 0 || d.w.Body != nil) {
		return nil, nil
	}
	i.fields()
	return i.m, nil
}

// merge applies the differences between two JMS forms to the sections around the body. d.w is out of date afterwards.
func (d *draft) merge(was, m *message.Message) {
	// The broker assigns these values if the sender does not, and they are no edits.
	p := d.w.Properties
	if was.JMSMessageID() == "" {
		was.ID = m.ID
	}
	if p == nil || !p.CreationTime.Set {
		was.Timestamp = m.Timestamp
	}
	if p == nil || !p.AbsoluteExpiryTime.Set {
		was.Expiration = m.Expiration
	}
	base, edited := translateFields(was), translateFields(m)
	d.mergeMap(wire.TypeFooter, d.w.Footer, base.Footer, edited.Footer) // the later section first
	d.mergeMap(wire.TypeApplicationProperties, d.w.ApplicationProperties, base.ApplicationProperties, edited.ApplicationProperties)
	d.mergeProperties(base.Properties, edited.Properties)
	d.mergeMap(wire.TypeMessageAnnotations, d.w.MessageAnnotations, base.MessageAnnotations, edited.MessageAnnotations)
}

// translateFields translates a message without its body and destination. A delivery adds the job id where it is needed.
func translateFields(m *message.Message) *wire.Message {
	c := m.Without(propJob)
	c.Body, c.Destination = nil, message.Destination{}
	return outgoing{d: &broker.Delivery{Message: c}, m: c}.translate()
}

// mergeMap applies the differences between base and edited to the section t, whose entries are sent.
func (d *draft) mergeMap(t wire.Type, sent, base, edited wire.Map) {
	changes := map[string][]byte{} // the new encoded values; nil removes the entry
	for _, p := range base {
		changes[keyText(p.Key)] = nil
	}
	unchanged := encodeValues(base)
	for key, value := range encodeValues(edited) {
		if changes[key] = value; bytes.Equal(value, unchanged[key]) {
			delete(changes, key)
		}
	}
	if len(changes) == 0 {
		return
	}
	d.sections = wire.Splice(d.sections, d.w.Sections, t, func(all [][]byte) (merged [][]byte) {
		replace := func(key string, encodedKey []byte) {
			if changes[key] != nil {
				merged, changes[key] = append(merged, encodedKey, changes[key]), nil
			}
		}
		for i, p := range sent[:min(len(sent), len(all)/2)] {
			if _, changed := changes[keyText(p.Key)]; changed {
				replace(keyText(p.Key), all[2*i])
			} else {
				merged = append(merged, all[2*i], all[2*i+1])
			}
		}
		for _, p := range edited {
			replace(keyText(p.Key), wire.AppendValue(nil, p.Key))
		}
		return merged
	})
}

func encodeValues(m wire.Map) map[string][]byte {
	encoded := make(map[string][]byte, len(m))
	for _, p := range m {
		encoded[keyText(p.Key)] = wire.AppendValue(nil, p.Value)
	}
	return encoded
}

// mergeProperties is mergeMap for the properties section.
func (d *draft) mergeProperties(base, edited *wire.Properties) {
	before, after := encodeFields(base), encodeFields(edited)
	if slices.EqualFunc(before, after, bytes.Equal) {
		return
	}
	d.sections = wire.Splice(d.sections, d.w.Sections, wire.TypeProperties, func(all [][]byte) [][]byte {
		all = withAllFields(all)
		for i := range after {
			if !bytes.Equal(before[i], after[i]) {
				all[i] = after[i]
			}
		}
		return all
	})
}

func encodeFields(p *wire.Properties) (fields [][]byte) {
	section := wire.AppendComposite(nil, p)
	wire.Splice(section, []wire.Section{{Type: wire.TypeProperties, End: len(section)}}, wire.TypeProperties, func(all [][]byte) [][]byte {
		fields = withAllFields(all)
		return nil
	})
	return fields
}

// withAllFields appends the null fields that an encoder may omit from the properties section.
func withAllFields(fields [][]byte) [][]byte {
	const count = 13 // [AMQP 3.2.4]
	for len(fields) < count {
		fields = append(fields, wire.AppendValue(nil, nil))
	}
	return fields
}

// attachTo returns m with the sections, in the form that Accept would choose.
func (d *draft) attachTo(m *message.Message, isPacked bool) (*message.Message, error) {
	c := *m
	c.Properties = slices.Clone(m.Properties)
	var omitted omission
	switch i := (incoming{m: &c, w: d.w}); {
	case isPacked:
		c.Body = d.sections
		omitted = i.pack()
	case i.keepNative(d.sections):
		c.Native.Before, c.Native.After = bytes.Clone(c.Native.Before), bytes.Clone(c.Native.After) // frees the second copy of the body
	default:
		if _, convertible := c.Property(propEncoding); !convertible {
			origin, _ := jms.CheckBody(d.w)
			i.add(propEncoding, origin)
		}
		omitted = i.postpone(d.sections)
	}
	return &c, omitted.check(math.MaxInt64)
}
