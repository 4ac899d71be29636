package openwire

// ActiveMQ's stores write the following structures to disk. No client sends them.

// JournalTopicAck records an acknowledgement for a durable subscription.
type JournalTopicAck struct {
	Destination       *Destination
	MessageID         *MessageID
	MessageSequenceID int64
	SubscriptionName  string
	ClientID          string
	TransactionID     TransactionID
}

// JournalQueueAck records an acknowledgement for a queue.
type JournalQueueAck struct {
	Destination *Destination
	MessageAck  *MessageAck
}

// JournalTransaction records the end of a transaction.
type JournalTransaction struct {
	TransactionID TransactionID
	Kind          uint8
	WasPrepared   bool
}

// JournalTrace records a diagnostic message.
type JournalTrace struct{ Message string }

// Type returns TypeJournalTopicAck.
func (x *JournalTopicAck) Type() Type { return TypeJournalTopicAck }

// Type returns TypeJournalQueueAck.
func (x *JournalQueueAck) Type() Type { return TypeJournalQueueAck }

// Type returns TypeJournalTransaction.
func (x *JournalTransaction) Type() Type { return TypeJournalTransaction }

// Type returns TypeJournalTrace.
func (x *JournalTrace) Type() Type { return TypeJournalTrace }

func (x *JournalTopicAck) fields(c *coder) {
	nested(c, &x.Destination)
	nested(c, &x.MessageID)
	c.long(&x.MessageSequenceID)
	c.string(&x.SubscriptionName)
	c.string(&x.ClientID)
	nested(c, &x.TransactionID)
}

func (x *JournalQueueAck) fields(c *coder) {
	nested(c, &x.Destination)
	nested(c, &x.MessageAck)
}

func (x *JournalTransaction) fields(c *coder) {
	nested(c, &x.TransactionID)
	c.byte(&x.Kind)
	c.bool(&x.WasPrepared)
}

func (x *JournalTrace) fields(c *coder) { c.string(&x.Message) }
