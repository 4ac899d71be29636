// Package orphan marks the topic messages that a bridge both forwards and dead-letters, because it knows no subscriber.
package orphan

// Cause is a part of the cause of such a dead letter. Brokers of different releases exchange it, so it must not change.
const Cause = "the receiving cluster has no subscriber"

// Mark ends the Sender of a forwarded orphan. That copy thus has duplicate keys of its own.
const Mark = "?"
