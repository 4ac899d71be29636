package openwire

import (
	"strconv"
	"strings"
)

// A ConnectionID identifies a connection. The client chooses it.
type ConnectionID struct{ Value string }

// A BrokerID identifies a broker.
type BrokerID struct{ Value string }

// A SessionID identifies a session within its connection.
type SessionID struct {
	ConnectionID string
	Value        int64
}

// A ConsumerID identifies a consumer within its session.
type ConsumerID struct {
	ConnectionID string
	SessionID    int64
	Value        int64
}

// A ProducerID identifies a producer within its session.
type ProducerID struct {
	ConnectionID string
	SessionID    int64
	Value        int64
}

// A MessageID identifies a message by its producer and the producer's sequence number.
type MessageID struct {
	TextView           string // the JMSMessageID as text, for example for a message from another protocol
	ProducerID         *ProducerID
	ProducerSequenceID int64
	BrokerSequenceID   int64 // position in the broker's dispatch order; RemoveInfo refers to it
}

// Type returns TypeConnectionID.
func (x *ConnectionID) Type() Type { return TypeConnectionID }

// Type returns TypeBrokerID.
func (x *BrokerID) Type() Type { return TypeBrokerID }

// Type returns TypeSessionID.
func (x *SessionID) Type() Type { return TypeSessionID }

// Type returns TypeConsumerID.
func (x *ConsumerID) Type() Type { return TypeConsumerID }

// Type returns TypeProducerID.
func (x *ProducerID) Type() Type { return TypeProducerID }

// Type returns TypeMessageID.
func (x *MessageID) Type() Type { return TypeMessageID }

func (x *ConnectionID) fields(c *coder) { c.text(&x.Value) }

func (x *BrokerID) fields(c *coder) { c.text(&x.Value) }

func (x *SessionID) fields(c *coder) {
	c.text(&x.ConnectionID)
	c.long(&x.Value)
}

func (x *ConsumerID) fields(c *coder) {
	c.text(&x.ConnectionID)
	c.long(&x.SessionID)
	c.long(&x.Value)
}

func (x *ProducerID) fields(c *coder) {
	c.text(&x.ConnectionID)
	c.long(&x.Value)
	c.long(&x.SessionID)
}

func (x *MessageID) fields(c *coder) {
	if c.since(10) {
		c.string(&x.TextView)
	}
	cached(c, &x.ProducerID)
	c.long(&x.ProducerSequenceID)
	c.long(&x.BrokerSequenceID)
}

func (x *ConnectionID) hash() uint32 { return hash(x.Value, 0, 1) }
func (x *BrokerID) hash() uint32     { return hash(x.Value, 0, 2) }
func (x *SessionID) hash() uint32    { return hash(x.ConnectionID, x.Value, 0) }
func (x *ConsumerID) hash() uint32   { return hash(x.ConnectionID, x.SessionID, x.Value) }
func (x *ProducerID) hash() uint32   { return hash(x.ConnectionID, x.Value, x.SessionID) }

func (x *ConnectionID) equal(d Data) bool { return same(x, d) }
func (x *BrokerID) equal(d Data) bool     { return same(x, d) }
func (x *SessionID) equal(d Data) bool    { return same(x, d) }
func (x *ConsumerID) equal(d Data) bool   { return same(x, d) }
func (x *ProducerID) equal(d Data) bool   { return same(x, d) }

// String returns the identifier as ActiveMQ prints it.
func (x *ConnectionID) String() string { return x.Value }

// String returns the identifier as ActiveMQ prints it.
func (x *BrokerID) String() string { return x.Value }

// String returns the identifier as ActiveMQ prints it: connection:session.
func (x *SessionID) String() string { return join(x.ConnectionID, x.Value) }

// String returns the identifier as ActiveMQ prints it: connection:session:consumer.
func (x *ConsumerID) String() string { return join(x.ConnectionID, x.SessionID, x.Value) }

// String returns the identifier as ActiveMQ prints it: connection:session:producer.
func (x *ProducerID) String() string { return join(x.ConnectionID, x.SessionID, x.Value) }

// String returns the JMSMessageID: TextView if it is set, and connection:session:producer:sequence
// otherwise.
func (x *MessageID) String() string {
	switch {
	case strings.HasPrefix(x.TextView, "ID:"):
		return x.TextView
	case x.TextView != "":
		return "ID:" + x.TextView
	case x.ProducerID == nil:
		return join("", x.ProducerSequenceID)
	}
	return join(x.ProducerID.ConnectionID, x.ProducerID.SessionID, x.ProducerID.Value, x.ProducerSequenceID)
}

func join(s string, numbers ...int64) string {
	var buf [128]byte // avoids a heap allocation for most IDs
	b := append(buf[:0], s...)
	for _, n := range numbers {
		b = strconv.AppendInt(append(b, ':'), n, 10)
	}
	return string(b)
}

// ParseMessageID parses the result of String for an ID without a TextView. It returns false for any
// other string.
func ParseMessageID(s string) (producer ProducerID, sequence int64, ok bool) {
	for _, n := range []*int64{&sequence, &producer.Value, &producer.SessionID} {
		rest, digits, found := strings.CutLast(s, ":")
		if !found {
			return ProducerID{}, 0, false
		}
		v, err := strconv.ParseInt(digits, 10, 64)
		if err != nil || digits[0] == '+' {
			return ProducerID{}, 0, false
		}
		*n, s = v, rest
	}
	producer.ConnectionID = s
	return producer, sequence, true
}
