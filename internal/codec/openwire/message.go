package openwire

// A Message is the wire representation of a message of any type.
type Message struct {
	Head
	Kind                  Type // TypeMessage to TypeBlobMessage
	ProducerID            *ProducerID
	Destination           *Destination
	TransactionID         TransactionID
	OriginalDestination   *Destination
	MessageID             *MessageID
	OriginalTransactionID TransactionID
	GroupID               string
	GroupSequence         int32
	CorrelationID         string
	Persistent            bool
	Expiration            int64 // milliseconds since 1970; 0 is never
	Priority              uint8
	ReplyTo               *Destination
	Timestamp             int64 // milliseconds since 1970
	JMSType               string
	Content               []byte // the body; see body.go
	Properties            []byte // see DecodeMap
	DataStructure         Data   // the body of an advisory
	TargetConsumerID      *ConsumerID
	Compressed            bool // see Inflate
	RedeliveryCounter     int32
	BrokerPath            []*BrokerID
	Arrival               int64 // milliseconds since 1970
	UserID                string
	ReceivedByDFBridge    bool
	Droppable             bool
	Cluster               []*BrokerID
	BrokerInTime          int64 // milliseconds since 1970
	BrokerOutTime         int64 // milliseconds since 1970
	FirstForConsumer      bool  // first message of its group for this consumer

	// Fields of a blob message, whose body is stored externally.
	RemoteBlobURL   string
	MimeType        string
	DeletedByBroker bool

	// Blank marks the string headers that are empty rather than null.
	Blank Blank

	// Excess is the frame size in bytes if the frame exceeded the Reader's limit, and 0 otherwise.
	// Such a message has no Content or Properties. Excess is never encoded.
	Excess int
}

// Blank is a set of string headers that are empty rather than null.
type Blank uint8

// String headers that an application can set.
const (
	BlankGroupID Blank = 1 << iota
	BlankCorrelationID
	BlankJMSType
	BlankUserID
)

// Type returns the kind of the message.
func (x *Message) Type() Type { return x.Kind }

func (x *Message) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ProducerID)
	cached(c, &x.Destination)
	cached(c, &x.TransactionID)
	cached(c, &x.OriginalDestination)
	nested(c, &x.MessageID)
	cached(c, &x.OriginalTransactionID)
	x.string(c, &x.GroupID, BlankGroupID)
	c.int(&x.GroupSequence)
	x.string(c, &x.CorrelationID, BlankCorrelationID)
	c.bool(&x.Persistent)
	c.long(&x.Expiration)
	c.byte(&x.Priority)
	nested(c, &x.ReplyTo)
	c.long(&x.Timestamp)
	x.string(c, &x.JMSType, BlankJMSType)
	c.bytes(&x.Content)
	c.bytes(&x.Properties)
	nested(c, &x.DataStructure)
	cached(c, &x.TargetConsumerID)
	c.bool(&x.Compressed)
	c.int(&x.RedeliveryCounter)
	list(c, &x.BrokerPath)
	c.long(&x.Arrival)
	x.string(c, &x.UserID, BlankUserID)
	c.bool(&x.ReceivedByDFBridge)
	if c.since(2) {
		c.bool(&x.Droppable)
	}
	if c.since(3) {
		list(c, &x.Cluster)
		c.long(&x.BrokerInTime)
		c.long(&x.BrokerOutTime)
	}
	if c.since(10) {
		c.bool(&x.FirstForConsumer)
	}
	if x.Kind == TypeBlobMessage {
		c.string(&x.RemoteBlobURL)
		c.string(&x.MimeType)
		c.bool(&x.DeletedByBroker)
	}
}

// string encodes or decodes a header for which the empty string differs from null.
func (x *Message) string(c *coder, p *string, blank Blank) {
	if !c.flag(*p != "" || x.Blank&blank != 0) {
		return
	}
	if c.utf(p); !c.writing && *p == "" {
		x.Blank |= blank
	}
}
