package message

// This file marks the topic messages that a bridge both forwards and dead-letters, because it knows no subscriber.

// OrphanCause is a part of the cause of such a dead letter. Brokers of different releases exchange it, so it must not change.
const OrphanCause = "the receiving cluster has no subscriber"

// OrphanMark ends the Sender of a forwarded orphan. That copy thus has duplicate keys of its own.
const OrphanMark = "?"
