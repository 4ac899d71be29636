// Package broker is the API through which the protocols send and receive messages. It never learns
// which protocol calls it.
//
// Package master implements the API with the queues themselves. Package edge implements it on any
// node, by relaying each request to the master. [Host], [Client], [Caller] and [Window] hold the code
// that the two have in common, and a protocol does not need them. DESIGN.md lists the packages below this one.
//
// # Implementing a protocol
//
// A protocol connection implements [Outlet]. [Broker.Connect] authenticates it and returns a [FullConn].
// Start with [Conn], and add the groups of FullConn that the protocol needs.
//
//   - If a request returns no error, it is accepted. done is called exactly once, in the order of
//     the request queue. Respond to the client in done.
//   - Every error has a [Kind]; see [KindOf]. The protocol maps kinds to its codes in one table.
//     After [ErrUnknown] and [ErrNotMaster], close the socket without a response. The client then
//     retries on the next master.
//   - Outlet.Deliver receives the messages and must not block. Delivery.Sub.Value() returns
//     Spec.Value, so the protocol needs no map of subscriptions. After writing a message, call
//     Delivery.Written and set Delivery.Message to nil.
//   - [Subscription.Settle] handles the acknowledgements of all protocols.
//   - Call [Tx.Fail] if a request in a transaction was refused and the client gets no response to it.
//   - Check [Broker.Leased] immediately before each write to the socket, for both messages and
//     responses.
package broker
