// Package store holds the durable state of a broker: queues, durable subscriptions, their pending
// messages, the data for duplicate detection, and staged transactions. The replicated log drives
// it.
//
// The log is the only synchronous write on a message's path. A Store applies the log's batches in
// order and keeps recent changes in memory, in generations, which together form the overlay. A full
// generation is closed and written to the index (a Pebble database) in the background. A message
// that is enqueued and removed within one generation never reaches the index. The index holds
// exactly the state at one log index, so recovery opens the index and replays the later log
// entries. DESIGN.md describes the keys, the generations and crash safety.
//
// # Batch format
//
// Operations are grouped into atomic batches. Integers are unsigned varints unless noted. A string
// or byte slice is a length followed by the bytes:
//
//	byte    magic, 0xB7
//	byte    version: 1; 2 for jobs and pauses; 3 for XA and the bin
//	uvarint number of operations
//	per operation:
//	  byte    type, see the table in ops.go
//	  uvarint length of the payload
//	  …       payload, which must be consumed completely
//
// The decoder checks every length against the remaining bytes before it allocates, and validates
// the whole batch before any operation is applied. An unknown operation type or a later batch
// version comes from a newer release. The node then stops with an error instead of skipping the
// batch.
//
// Applying a batch is total and deterministic: it does not depend on the clock, the configuration,
// random numbers or map order. Every operation has a precondition (for example, that the queue
// exists and still contains the message) and produces an Outcome.
package store
