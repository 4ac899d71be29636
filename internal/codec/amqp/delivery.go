package amqp

// Transfer carries a message, or part of a message, as the payload of its frame [AMQP 2.7.5].
type Transfer struct {
	Handle        uint32
	DeliveryID    Opt[uint32] // required in the first transfer of a delivery
	DeliveryTag   []byte      // required in the first transfer of a delivery; nil is absent
	MessageFormat Opt[uint32]
	Settled       Opt[bool]
	More          bool // other transfers of the same delivery follow
	RcvSettleMode Opt[uint8]
	State         State
	Resume        bool
	Aborted       bool
	Batchable     bool
}

// Type returns TypeTransfer.
func (*Transfer) Type() Type { return TypeTransfer }

func (t *Transfer) fields(c *coder) {
	c.required("handle", &t.Handle)
	c.optional("delivery-id", &t.DeliveryID)
	c.optional("delivery-tag", &t.DeliveryTag)
	c.optional("message-format", &t.MessageFormat)
	c.optional("settled", &t.Settled)
	c.optional("more", &t.More)
	c.optional("rcv-settle-mode", &t.RcvSettleMode)
	c.optional("state", &t.State)
	c.optional("resume", &t.Resume)
	c.optional("aborted", &t.Aborted)
	c.optional("batchable", &t.Batchable)
}

// Disposition reports the state of a range of deliveries [AMQP 2.7.6].
type Disposition struct {
	Role      bool // role of the peer that sends this frame
	First     uint32
	Last      Opt[uint32] // absent: same as First
	Settled   bool
	State     State
	Batchable bool
}

// Type returns TypeDisposition.
func (*Disposition) Type() Type { return TypeDisposition }

func (d *Disposition) fields(c *coder) {
	c.required("role", &d.Role)
	c.required("first", &d.First)
	c.optional("last", &d.Last)
	c.optional("settled", &d.Settled)
	c.optional("state", &d.State)
	c.optional("batchable", &d.Batchable)
}
