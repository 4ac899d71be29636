// Package migrate moves the messages of one broker to another one, while applications use both:
// from an ActiveMQ to a cluster, or back. It needs nothing of the old broker but its port for
// OpenWire.
//
// # Exactly once
//
// Messages move in batches. Each is a branch of a distributed transaction at the old broker, whose
// other part is a local transaction at the new one:
//
//  1. The branch acknowledges the messages at the old broker, and is prepared: nobody else gets
//     them, whatever happens.
//  2. One transaction at the new broker sends them, and with them a record: a message to the queue
//     [Records] with the name of the branch.
//  3. The branch is committed, and the record deleted.
//
// So the new broker decides. Whoever comes after an interruption asks the old broker for the
// branches that are prepared, commits those that have a record, and rolls the others back. There is
// no file that could get lost, and the command may go on from another machine.
//
// # The way back
//
// ActiveMQ gives a published message to all subscriptions of its topic, and applies its virtual
// destinations again. See together.go, audience.go and fanout.go.
//
// # Scheduled messages
//
// The schedule of a broker takes part in no transaction. See schedule.go.
package migrate
