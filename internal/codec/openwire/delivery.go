package openwire

// MessageDispatch delivers a message to a consumer. A MessageDispatch without a message answers a
// MessagePull that found none, or marks the end of a queue browser.
type MessageDispatch struct {
	Head
	ConsumerID        *ConsumerID
	Destination       *Destination
	Message           *Message
	RedeliveryCounter int32 // nonzero if the message is redelivered
}

// Type returns TypeMessageDispatch.
func (x *MessageDispatch) Type() Type { return TypeMessageDispatch }

func (x *MessageDispatch) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConsumerID)
	cached(c, &x.Destination)
	nested(c, &x.Message)
	c.int(&x.RedeliveryCounter)
}

// AckType is the type of a MessageAck.
type AckType uint8

// Acknowledgement types.
const (
	AckDelivered   AckType = 0 // the client has received the messages: restore credit, remove nothing
	AckPoison      AckType = 1 // the messages go to the dead letter queue
	AckStandard    AckType = 2 // the messages are consumed
	AckRedelivered AckType = 3 // the client will redeliver the messages locally
	AckIndividual  AckType = 4 // only the last message is consumed
	AckUnmatched   AckType = 5 // a topic message does not match the selector
	AckExpired     AckType = 6
)

// MessageAck acknowledges messages in the order of their dispatch.
type MessageAck struct {
	Head
	Destination    *Destination
	TransactionID  TransactionID
	ConsumerID     *ConsumerID
	AckType        AckType
	FirstMessageID *MessageID // nil means the oldest unacknowledged message
	LastMessageID  *MessageID
	MessageCount   int32
	PoisonCause    *Throwable
}

// Type returns TypeMessageAck.
func (x *MessageAck) Type() Type { return TypeMessageAck }

func (x *MessageAck) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.Destination)
	cached(c, &x.TransactionID)
	cached(c, &x.ConsumerID)
	c.byte((*uint8)(&x.AckType))
	nested(c, &x.FirstMessageID)
	nested(c, &x.LastMessageID)
	c.int(&x.MessageCount)
	if c.since(7) {
		c.throwable(&x.PoisonCause)
	}
}

// MessagePull requests one message. Consumers with a prefetch of 0 use it.
type MessagePull struct {
	Head
	ConsumerID    *ConsumerID
	Destination   *Destination
	Timeout       int64 // milliseconds to wait for a message; 0 waits forever, -1 does not wait
	CorrelationID string
	MessageID     *MessageID
}

// Type returns TypeMessagePull.
func (x *MessagePull) Type() Type { return TypeMessagePull }

func (x *MessagePull) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConsumerID)
	cached(c, &x.Destination)
	c.long(&x.Timeout)
	if c.since(3) {
		c.string(&x.CorrelationID)
		nested(c, &x.MessageID)
	}
}

// MessageDispatchNotification notifies a slave that its master has dispatched a message.
type MessageDispatchNotification struct {
	Head
	ConsumerID         *ConsumerID
	Destination        *Destination
	DeliverySequenceID int64
	MessageID          *MessageID
}

// Type returns TypeMessageDispatchNotification.
func (x *MessageDispatchNotification) Type() Type { return TypeMessageDispatchNotification }

func (x *MessageDispatchNotification) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConsumerID)
	cached(c, &x.Destination)
	c.long(&x.DeliverySequenceID)
	nested(c, &x.MessageID)
}
