package amqp

// Open is the performative that opens a connection [AMQP 2.7.1].
type Open struct {
	ContainerID         string // JMS clients send their client id here
	Hostname            Opt[string]
	MaxFrameSize        Opt[uint32] // largest frame that the sender accepts, in bytes; absent: no limit
	ChannelMax          Opt[uint16] // the highest channel number; absent: 65535
	IdleTimeout         Opt[uint32] // milliseconds without a frame after which the sender closes the connection
	OutgoingLocales     []Symbol
	IncomingLocales     []Symbol
	OfferedCapabilities []Symbol
	DesiredCapabilities []Symbol
	Properties          Map
}

// Type returns TypeOpen.
func (*Open) Type() Type { return TypeOpen }

func (o *Open) fields(c *coder) {
	c.required("container-id", &o.ContainerID)
	c.optional("hostname", &o.Hostname)
	c.optional("max-frame-size", &o.MaxFrameSize)
	c.optional("channel-max", &o.ChannelMax)
	c.optional("idle-time-out", &o.IdleTimeout)
	c.optional("outgoing-locales", &o.OutgoingLocales)
	c.optional("incoming-locales", &o.IncomingLocales)
	c.optional("offered-capabilities", &o.OfferedCapabilities)
	c.optional("desired-capabilities", &o.DesiredCapabilities)
	c.optional("properties", &o.Properties)
}

// Close ends a connection [AMQP 2.7.9].
type Close struct{ Error *Error }

// Type returns TypeClose.
func (*Close) Type() Type { return TypeClose }

func (x *Close) fields(c *coder) { c.optional("error", &x.Error) }
