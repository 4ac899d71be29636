package amqp

// The terminus durability levels, which determine the state that survives the loss of a link [AMQP
// 3.5.5].
const (
	DurableNone      uint32 = 0
	DurableUnsettled uint32 = 2
)

// The expiry policies, which determine when an unused terminus expires [AMQP 3.5.6].
const (
	ExpireNever Symbol = "never"
)

// The distribution modes of a source [AMQP 3.5.7].
const (
	DistributionCopy Symbol = "copy"
)

// LifetimePolicy is the key of the dynamic node property whose value is a lifetime policy, such as
// &DeleteOnClose{}.
const LifetimePolicy Symbol = "lifetime-policy"

// Source is the terminus from which a link's messages originate [AMQP 3.5.3].
type Source struct {
	Address               Opt[string] // absent if Dynamic requests a new node
	Durable               uint32      // DurableNone, …
	ExpiryPolicy          Symbol      // "": ExpireSessionEnd
	Timeout               uint32      // seconds
	Dynamic               bool
	DynamicNodeProperties Map
	DistributionMode      Symbol // "": the node's default
	Filter                Map    // a nil map is absent; values are Described
	DefaultOutcome        State
	Outcomes              []Symbol
	Capabilities          []Symbol
}

// Type returns TypeSource.
func (*Source) Type() Type { return TypeSource }

func (s *Source) fields(c *coder) {
	c.optional("address", &s.Address)
	c.optional("durable", &s.Durable)
	c.optional("expiry-policy", &s.ExpiryPolicy)
	c.optional("timeout", &s.Timeout)
	c.optional("dynamic", &s.Dynamic)
	c.optional("dynamic-node-properties", &s.DynamicNodeProperties)
	c.optional("distribution-mode", &s.DistributionMode)
	c.optional("filter", &s.Filter)
	c.optional("default-outcome", &s.DefaultOutcome)
	c.optional("outcomes", &s.Outcomes)
	c.optional("capabilities", &s.Capabilities)
}

// Target is the terminus to which a link's messages are sent [AMQP 3.5.4].
type Target struct {
	Address               Opt[string] // absent if each message has its own address, or if Dynamic requests a new node
	Durable               uint32
	ExpiryPolicy          Symbol
	Timeout               uint32
	Dynamic               bool
	DynamicNodeProperties Map
	Capabilities          []Symbol
}

// Type returns TypeTarget.
func (*Target) Type() Type { return TypeTarget }

func (t *Target) fields(c *coder) {
	c.optional("address", &t.Address)
	c.optional("durable", &t.Durable)
	c.optional("expiry-policy", &t.ExpiryPolicy)
	c.optional("timeout", &t.Timeout)
	c.optional("dynamic", &t.Dynamic)
	c.optional("dynamic-node-properties", &t.DynamicNodeProperties)
	c.optional("capabilities", &t.Capabilities)
}

// The lifetime policies of a dynamic node [AMQP 3.5.10 to 3.5.13].
type (
	DeleteOnClose             struct{}
	DeleteOnNoLinks           struct{}
	DeleteOnNoMessages        struct{}
	DeleteOnNoLinksOrMessages struct{}
)

// Type returns TypeDeleteOnClose.
func (*DeleteOnClose) Type() Type { return TypeDeleteOnClose }

// Type returns TypeDeleteOnNoLinks.
func (*DeleteOnNoLinks) Type() Type { return TypeDeleteOnNoLinks }

// Type returns TypeDeleteOnNoMessages.
func (*DeleteOnNoMessages) Type() Type { return TypeDeleteOnNoMessages }

// Type returns TypeDeleteOnNoLinksOrMessages.
func (*DeleteOnNoLinksOrMessages) Type() Type { return TypeDeleteOnNoLinksOrMessages }

func (*DeleteOnClose) fields(*coder)             {}
func (*DeleteOnNoLinks) fields(*coder)           {}
func (*DeleteOnNoMessages) fields(*coder)        {}
func (*DeleteOnNoLinksOrMessages) fields(*coder) {}
