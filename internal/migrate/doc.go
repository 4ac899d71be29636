// Package migrate moves messages from one broker to another while applications use both: from
// ActiveMQ to a Quorate cluster, or in the opposite direction. It needs only the OpenWire port of
// the old broker. [Import] sends the contents of a stopped ActiveMQ's store instead.
//
// # Exactly-once transfer
//
// The messages of a queue move in batches. Each batch is an XA branch at the old broker and a local
// transaction at the new broker:
//
//  1. The branch acknowledges the messages at the old broker and is prepared. No other consumer can
//     receive them, even after a crash.
//  2. One transaction at the new broker sends the messages and a record. The record is a message to
//     the queue [Records] that contains the name of the branch.
//  3. The branch is committed, and the record is deleted.
//
// The commit at the new broker therefore decides the outcome. After an interruption, the next run
// lists the prepared branches of the old broker, commits those that have a record, and rolls back
// the others. The command keeps no state in files, so it can continue on another machine.
//
// # Moving to ActiveMQ
//
// ActiveMQ delivers a published message to all subscriptions of its topic, and applies its virtual
// destinations again. See subscription_merge.go, subscription_filter.go and fanout.go.
//
// # Recipients of later messages
//
// Besides the configuration, this state decides who receives a message after the move:
//
//   - Queues and durable subscriptions move even if they are empty.
//   - Shared subscriptions are reported if the new broker is ActiveMQ; see movable.
//   - The subscriptions of bridges are imported or reported; see reportBridges.
//   - A bridge that still feeds an old Quorate broker is reported; see reportIncoming.
//   - Cached selectors and retained messages do not move, so [Survey] warns of them.
//   - Consumers, their message groups and temporary destinations end with their connections.
//
// # Scheduled messages
//
// A scheduled message cannot be removed from a broker's scheduler in a transaction. See
// schedule.go. It stays at the old broker while it could miss a recipient at the new one; see hold.
package migrate
