// Package client is a Go client for Quorate and ActiveMQ Classic with automatic failover. When the
// master changes, the client reconnects, restores its subscriptions, and resends unconfirmed
// messages. Each message has a sequence number, so the broker can discard duplicates.
//
// Create a client with [Dial]. The URL selects the brokers and the protocol, either OpenWire
// (ActiveMQ's native protocol) or STOMP 1.2. Only a failover: URL enables reconnecting. The API is
// the same for both protocols, but STOMP cannot carry everything. The error then matches
// [errors.ErrUnsupported].
//
// # Destinations
//
// A destination is written as for the quorate command: queue://orders, /queue/orders or just orders,
// and topic://prices or /topic/prices. A comma-separated list addresses several destinations at once.
// A received message names them in the form /queue/orders.
//
// A name such as /temp-queue/answers creates a temporary destination of the client. After a reconnect, an OpenWire
// client creates these again if they have a subscription, or are among the 1,000 that it has used last.
//
// # Messages
//
// The body of a [Message] is bytes, text or a map. A [Delivery] can also be a JMS stream or object,
// and its [BodyKind] says which.
//
// Headers are strings. The standard STOMP and ActiveMQ headers (persistent, priority, expires,
// correlation-id, reply-to, type, JMSXGroupID, AMQ_SCHEDULED_DELAY and so on) have their usual meaning.
//
// Properties and the entries of a map have these types:
//
//	Go                          Java
//	bool, string, []byte, nil   boolean, String, byte[], null
//	int8, int16, int32, int64   byte, short, int, long
//	float32, float64            float, double
//	Char                        char
//	map[string]any, []any       Map, List
//
// An int is sent as an int32 if it fits, and otherwise as an int64. Any other type is refused.
//
// # Sending
//
// [Client.Send] returns when the broker has confirmed the message. Quorate confirms a persistent
// message once a majority of the nodes has it on disk. [Client.SendAsync] keeps several messages in
// flight. [Client.Request] waits for the answer that a responder sends with [Delivery.Reply].
//
// # Receiving
//
// [Client.Consume] calls a function for each message, and acknowledges the message afterwards.
//
// For more control, [Client.Subscribe] creates a [Subscription], and [Subscription.Receive] returns its next
// [Delivery]. Acknowledge each delivery with [Delivery.Ack], or in a transaction with [Tx.Ack].
// After a failover, the broker redelivers unacknowledged messages with the redelivered flag set.
//
// # Concurrency
//
// A Client is safe for concurrent use. It has one connection at a time and runs three goroutines: a
// reader, a writer, and a goroutine that reconnects.
package client
