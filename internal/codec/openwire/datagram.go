package openwire

// ActiveMQ's UDP transport uses these commands to split long commands and to request lost ones.

// PartialCommand is a part of a command that was too long for a datagram.
type PartialCommand struct {
	CommandID int32
	Part      []byte
	Last      bool
}

// ReplayCommand requests the retransmission of commands.
type ReplayCommand struct {
	Head
	FirstNakNumber, LastNakNumber int32
}

// Type returns TypePartialCommand or TypeLastPartialCommand.
func (x *PartialCommand) Type() Type {
	if x.Last {
		return TypeLastPartialCommand
	}
	return TypePartialCommand
}

// Type returns TypeReplayCommand.
func (x *ReplayCommand) Type() Type { return TypeReplayCommand }

func (x *PartialCommand) fields(c *coder) {
	c.int(&x.CommandID)
	c.bytes(&x.Part)
}

func (x *ReplayCommand) fields(c *coder) {
	x.Head.fields(c)
	c.int(&x.FirstNakNumber)
	c.int(&x.LastNakNumber)
}
