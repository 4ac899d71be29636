package amqp

// A State is a delivery state [AMQP 3.4]: *Received, an outcome (*Accepted, *Rejected, *Released,
// *Modified), *Declared or *TransactionalState.
type State interface {
	Composite
	state()
}

// Received reports how much of a message has been received.
type Received struct {
	SectionNumber uint32
	SectionOffset uint64
}

// Accepted is the outcome of a message that was processed.
type Accepted struct{}

// Rejected is the outcome of a message that is invalid.
type Rejected struct{ Error *Error }

// Released is the outcome of a message that was not and will not be processed.
type Released struct{}

// Modified is the outcome of a message that was not processed and should be redelivered with
// changes.
type Modified struct {
	DeliveryFailed     bool // count this delivery as a failed attempt
	UndeliverableHere  bool // do not redeliver the message on this link
	MessageAnnotations Map  // to be merged into the message's annotations
}

// Type returns TypeReceived.
func (*Received) Type() Type { return TypeReceived }

// Type returns TypeAccepted.
func (*Accepted) Type() Type { return TypeAccepted }

// Type returns TypeRejected.
func (*Rejected) Type() Type { return TypeRejected }

// Type returns TypeReleased.
func (*Released) Type() Type { return TypeReleased }

// Type returns TypeModified.
func (*Modified) Type() Type { return TypeModified }

func (*Received) state()           {}
func (*Accepted) state()           {}
func (*Rejected) state()           {}
func (*Released) state()           {}
func (*Modified) state()           {}
func (*Declared) state()           {}
func (*TransactionalState) state() {}

func (r *Received) fields(c *coder) {
	c.required("section-number", &r.SectionNumber)
	c.required("section-offset", &r.SectionOffset)
}

func (*Accepted) fields(*coder) {}

func (r *Rejected) fields(c *coder) { c.optional("error", &r.Error) }

func (*Released) fields(*coder) {}

func (m *Modified) fields(c *coder) {
	c.optional("delivery-failed", &m.DeliveryFailed)
	c.optional("undeliverable-here", &m.UndeliverableHere)
	c.optional("message-annotations", &m.MessageAnnotations)
}
