package client

// A protocol converts the client's operations to the packets of OpenWire or STOMP. Packets are
// independent of the connection, so they can be resent after a reconnect. The methods are safe for
// concurrent use.
type protocol interface {
	// login logs in on a new connection.
	login(l *connection) (codec, error)

	// send returns the packet for a message. The message has the given sequence number, or belongs
	// to tx if tx is not nil.
	send(m outgoing, number uint64, tx *Tx, r receipt) (packet, error)
	// messageID returns the ID of the message in a packet of send, or "" if the broker chooses it.
	messageID(sent packet) string
	// subscribe starts a subscription. unsubscribe ends it, and can delete its queue.
	subscribe(s *Subscription) (packet, error)
	unsubscribe(s *Subscription, deletes bool, r receipt) packet
	// settle acknowledges or rejects a delivery. covered is the result of unsettled.take. tx may be nil.
	settle(d *Delivery, covered []received, refused bool, tx *Tx, r receipt) packet
	transact(tx *Tx, s step, r receipt) packet
	// disconnect returns the last request of a connection that has the given subscriptions.
	disconnect(subs []*Subscription, r receipt) packet
}

// A packet is a request in the representation of the protocol that created it.
type packet any

// A receipt identifies a request that expects a response. Zero means that no response is expected.
type receipt int32

// A step is a transaction operation.
type step uint8

const (
	begin step = iota
	commit
	abort
)

// A codec reads and writes a protocol on one connection. One goroutine calls read, and calls of
// append are serialized.
type codec interface {
	// read waits for the next input from the broker.
	read() (incoming, error)
	// append appends the encoding of a packet. Packets must be written in the order in which they
	// were appended. If the packet cannot be encoded for this broker, append returns b unchanged
	// and an error.
	append(b []byte, p packet) ([]byte, error)
}

// An incoming is one input from the broker: a delivery or the outcome of a request. The zero value
// is input that the client ignores.
type incoming struct {
	delivery *Delivery
	number   int          // number of the delivery's subscription
	receipt  receipt      // identifies the request; 0 if the broker named none
	refused  *ServerError // nil if the request was confirmed
	last     bool         // the connection ends after this input
}
