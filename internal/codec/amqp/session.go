package amqp

// Begin starts a session on the channel of its frame [AMQP 2.7.2].
type Begin struct {
	RemoteChannel       Opt[uint16] // in a reply: the channel of the peer's Begin
	NextOutgoingID      uint32
	IncomingWindow      uint32
	OutgoingWindow      uint32
	HandleMax           Opt[uint32] // the highest handle; absent: no limit
	OfferedCapabilities []Symbol
	DesiredCapabilities []Symbol
	Properties          Map
}

// Type returns TypeBegin.
func (*Begin) Type() Type { return TypeBegin }

func (b *Begin) fields(c *coder) {
	c.optional("remote-channel", &b.RemoteChannel)
	c.required("next-outgoing-id", &b.NextOutgoingID)
	c.required("incoming-window", &b.IncomingWindow)
	c.required("outgoing-window", &b.OutgoingWindow)
	c.optional("handle-max", &b.HandleMax)
	c.optional("offered-capabilities", &b.OfferedCapabilities)
	c.optional("desired-capabilities", &b.DesiredCapabilities)
	c.optional("properties", &b.Properties)
}

// Flow reports the flow control state of a session and, if Handle is set, of a link [AMQP 2.7.4].
type Flow struct {
	NextIncomingID Opt[uint32] // absent until the peer's Begin has been received
	IncomingWindow uint32
	NextOutgoingID uint32
	OutgoingWindow uint32
	Handle         Opt[uint32] // if absent, the link fields below do not apply
	DeliveryCount  Opt[uint32]
	LinkCredit     Opt[uint32]
	Available      Opt[uint32]
	Drain          bool
	Echo           bool
	Properties     Map
}

// Type returns TypeFlow.
func (*Flow) Type() Type { return TypeFlow }

func (f *Flow) fields(c *coder) {
	c.optional("next-incoming-id", &f.NextIncomingID)
	c.required("incoming-window", &f.IncomingWindow)
	c.required("next-outgoing-id", &f.NextOutgoingID)
	c.required("outgoing-window", &f.OutgoingWindow)
	c.optional("handle", &f.Handle)
	c.optional("delivery-count", &f.DeliveryCount)
	c.optional("link-credit", &f.LinkCredit)
	c.optional("available", &f.Available)
	c.optional("drain", &f.Drain)
	c.optional("echo", &f.Echo)
	c.optional("properties", &f.Properties)
}

// End ends a session [AMQP 2.7.8].
type End struct{ Error *Error }

// Type returns TypeEnd.
func (*End) Type() Type { return TypeEnd }

func (e *End) fields(c *coder) { c.optional("error", &e.Error) }
