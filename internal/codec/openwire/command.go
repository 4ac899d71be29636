package openwire

// A Command is a top-level structure that a peer sends and that may require a response.
type Command interface {
	Data
	Header() *Head
}

// Head is the common header of all commands except WireFormatInfo.
type Head struct {
	CommandID        int32 // a Response refers to this ID
	ResponseRequired bool
}

// Header returns h. It lets every type that embeds a Head implement Command.
func (h *Head) Header() *Head { return h }

func (h *Head) fields(c *coder) {
	c.int(&h.CommandID)
	c.bool(&h.ResponseRequired)
}
