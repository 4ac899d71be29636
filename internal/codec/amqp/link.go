package amqp

// The roles of a link endpoint [AMQP 2.8.1].
const (
	RoleSender   = false
	RoleReceiver = true
)

// The sender settle modes [AMQP 2.8.2].
const (
	SendUnsettled uint8 = 0
	SendSettled   uint8 = 1
	SendMixed     uint8 = 2 // the default
)

// The receiver settle modes, which determine the side that settles first [AMQP 2.8.3].
const (
	ReceiveFirst  uint8 = 0 // the default
	ReceiveSecond uint8 = 1
)

// Attach creates or resumes a link endpoint [AMQP 2.7.3].
type Attach struct {
	Name                 string
	Handle               uint32
	Role                 bool       // role of the peer that sends this frame: RoleSender or RoleReceiver
	SndSettleMode        Opt[uint8] // absent: SendMixed
	RcvSettleMode        Opt[uint8] // absent: ReceiveFirst
	Source               *Source
	Target               *Target      // nil if the target is absent or is a coordinator
	Coordinator          *Coordinator // the target of a link that controls transactions
	Unsettled            Map
	IncompleteUnsettled  bool
	InitialDeliveryCount Opt[uint32] // required from a sender
	MaxMessageSize       Opt[uint64] // bytes; absent or 0: no limit
	OfferedCapabilities  []Symbol
	DesiredCapabilities  []Symbol
	Properties           Map
}

// Type returns TypeAttach.
func (*Attach) Type() Type { return TypeAttach }

func (a *Attach) fields(c *coder) {
	c.required("name", &a.Name)
	c.required("handle", &a.Handle)
	c.required("role", &a.Role)
	c.optional("snd-settle-mode", &a.SndSettleMode)
	c.optional("rcv-settle-mode", &a.RcvSettleMode)
	c.optional("source", &a.Source)
	c.optional("target", targetField{&a.Target, &a.Coordinator})
	c.optional("unsettled", &a.Unsettled)
	c.optional("incomplete-unsettled", &a.IncompleteUnsettled)
	c.optional("initial-delivery-count", &a.InitialDeliveryCount)
	c.optional("max-message-size", &a.MaxMessageSize)
	c.optional("offered-capabilities", &a.OfferedCapabilities)
	c.optional("desired-capabilities", &a.DesiredCapabilities)
	c.optional("properties", &a.Properties)
}

// A targetField is the target field of an Attach, which holds either a Target or a Coordinator.
type targetField struct {
	target      **Target
	coordinator **Coordinator
}

// Detach detaches a link endpoint from its session [AMQP 2.7.7].
type Detach struct {
	Handle uint32
	Closed bool // the link is closed permanently, and the peer discards its state
	Error  *Error
}

// Type returns TypeDetach.
func (*Detach) Type() Type { return TypeDetach }

func (d *Detach) fields(c *coder) {
	c.required("handle", &d.Handle)
	c.optional("closed", &d.Closed)
	c.optional("error", &d.Error)
}
