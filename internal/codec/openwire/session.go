package openwire

// SessionInfo creates a session. Session -1 of a connection exists implicitly.
type SessionInfo struct {
	Head
	SessionID *SessionID
}

// Type returns TypeSessionInfo.
func (x *SessionInfo) Type() Type { return TypeSessionInfo }

func (x *SessionInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.SessionID)
}

// ProducerInfo creates a producer.
type ProducerInfo struct {
	Head
	ProducerID    *ProducerID
	Destination   *Destination // nil if each message names its own destination
	BrokerPath    []*BrokerID
	DispatchAsync bool
	WindowSize    int32 // bytes that may be in flight without a ProducerAck; 0 means no limit
}

// Type returns TypeProducerInfo.
func (x *ProducerInfo) Type() Type { return TypeProducerInfo }

func (x *ProducerInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ProducerID)
	cached(c, &x.Destination)
	list(c, &x.BrokerPath)
	if c.since(2) {
		c.bool(&x.DispatchAsync)
	}
	if c.since(3) {
		c.int(&x.WindowSize)
	}
}

// ProducerAck reopens a producer's window by the size of a message that the broker has processed.
type ProducerAck struct {
	Head
	ProducerID *ProducerID
	Size       int32 // bytes
}

// Type returns TypeProducerAck.
func (x *ProducerAck) Type() Type { return TypeProducerAck }

func (x *ProducerAck) fields(c *coder) {
	x.Head.fields(c)
	nested(c, &x.ProducerID)
	c.int(&x.Size)
}

// Special values of RemoveInfo.LastDeliveredSequenceID.
const (
	NothingDelivered = -1
	DeliveredUnknown = -2
)

// RemoveInfo closes a connection, a session, a producer or a consumer.
type RemoveInfo struct {
	Head
	ObjectID Data // *ConnectionID, *SessionID, *ProducerID or *ConsumerID
	// LastDeliveredSequenceID is the highest MessageID.BrokerSequenceID that the
	// application has seen, or one of the constants above.
	LastDeliveredSequenceID int64
}

// Type returns TypeRemoveInfo.
func (x *RemoveInfo) Type() Type { return TypeRemoveInfo }

func (x *RemoveInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ObjectID)
	if c.since(5) {
		c.long(&x.LastDeliveredSequenceID)
	} else if !c.writing {
		x.LastDeliveredSequenceID = DeliveredUnknown
	}
}

// Values of DestinationInfo.OperationType.
const (
	AddDestination    = 0
	RemoveDestination = 1
)

// DestinationInfo creates or deletes a destination. It is also the body of destination advisories.
type DestinationInfo struct {
	Head
	ConnectionID  *ConnectionID
	Destination   *Destination
	OperationType uint8
	Timeout       int64 // milliseconds
	BrokerPath    []*BrokerID
}

// OwnerKey returns the number that identifies the user who owns a temporary destination, or 0. Only Quorate's bridges
// exchange it. They use the field Timeout, which has no meaning when a destination is added.
func (x *DestinationInfo) OwnerKey() int64 { return x.Timeout }

// SetOwnerKey sets the result of OwnerKey.
func (x *DestinationInfo) SetOwnerKey(key int64) { x.Timeout = key }

// Type returns TypeDestinationInfo.
func (x *DestinationInfo) Type() Type { return TypeDestinationInfo }

func (x *DestinationInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConnectionID)
	cached(c, &x.Destination)
	c.byte(&x.OperationType)
	c.long(&x.Timeout)
	list(c, &x.BrokerPath)
}

// FollowingProducer is the ProducerID.Value with which a bridge between Quorate brokers sends a message
// while an earlier one to the same destination is unconfirmed. The receiver keeps the two in order.
const FollowingProducer = 2
