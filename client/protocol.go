package client

// A protocol is what a client speaks with its brokers. It turns what the client does
// into packets, which hold for every connection: some are sent again on the next one.
// Its methods may be called by any goroutine.
type protocol interface {
	// login logs in on a new connection.
	login(l *connection) (codec, error)

	// send sends a message, as the client's number so many or in a transaction.
	send(m *Message, number uint64, tx *Tx, r receipt) (packet, error)
	// subscribe begins a subscription, unsubscribe ends it and can delete its queue.
	subscribe(s *Subscription) (packet, error)
	unsubscribe(s *Subscription, deletes bool, r receipt) packet
	// settle acknowledges a delivery or refuses it. tx may be nil.
	settle(d *Delivery, refused bool, tx *Tx, r receipt) packet
	transact(tx *Tx, s step, r receipt) packet
	// bye is the last request of a connection, which has these subscriptions.
	disconnect(subs []*Subscription, r receipt) packet
}

// A packet is a request in the words of the protocol that made it.
type packet any

// A receipt names a request whose outcome is waited for. Zero is none.
type receipt int32

// A step is what happens to a transaction.
type step uint8

const (
	begin step = iota
	commit
	abort
)

// A conversation is a protocol on one connection. One goroutine reads, and one at a time
// appends.
type codec interface {
	// read waits for what the broker says next.
	read() (incoming, error)
	// append appends the bytes of a packet. They have to reach the broker in the order in
	// which they were appended. After an error b is as it was: the broker cannot take the
	// packet.
	append(b []byte, p packet) ([]byte, error)
}

// What a client hears is a delivery, or the outcome of a request, or nothing that
// matters.
type incoming struct {
	delivery *Delivery
	number   int          // of the delivery's subscription
	receipt  receipt      // of the request, if the broker named one
	refused  *ServerError // why it was refused; nil: it was confirmed
	last     bool         // the connection ends with it
}
