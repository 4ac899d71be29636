package broker

// An Outcome is a Result with additional details.
type Outcome struct {
	Result Result
	Cause  string // recorded in the dead letter for Rejected and Poisoned, and in the trace for Skipped

	// Skipped says, with Consumed, that no application saw the messages because the subscription
	// does not apply to them. They are counted as ledger.Skipped.
	Skipped bool

	// NoReply says that the client gets no answer when done is called. The broker then does not flush the
	// log for this request alone. A nil done implies it.
	NoReply bool

	// Note is stored for the connection's client id, in the log entry that removes the messages. It requires
	// Settle with Consumed and without a transaction. A closed connection stores no note.
	Note string
}

// A Result is the client's outcome for deliveries.
type Result uint8

// The results. Received, Retrying and Kept leave the deliveries outstanding.
const (
	Consumed Result = iota // remove the messages permanently
	Received               // the client will settle the deliveries later; their prefetch credit is returned now
	Retrying               // processing failed and the client retries by itself; counts as a failed delivery
	Kept                   // like Received, but a later Settle of a range skips the delivery; only a Settle of that delivery alone settles it
	Unread                 // the application never saw the messages; requeue them without the redelivered flag or a count
	Returned               // the application may have seen the messages; requeue them with the redelivered flag
	Failed                 // requeue with one more failed delivery, or dead-letter beyond the redelivery limit
	Rejected               // dead-letter at once, or treat as Failed if the policy has a redelivery delay
	Poisoned               // dead-letter at once, because the client has exhausted its retries
	Expired                // the client found the messages expired; dead-letter them
	Tried                  // requeue with one more failed delivery; the client, not the broker, applies the redelivery limit
)

// Open reports whether the deliveries stay outstanding.
func (r Result) Open() bool { return r == Received || r == Retrying || r == Kept }

// CauseDuplicate begins the Outcome.Cause of a message that a client library has rejected only because it has seen
// the message before. The message may be unprocessed, so the bin keeps a stored one that has no dead letter queue.
// In its own queue it would be rejected again and again, and would fill that queue.
const CauseDuplicate = "the client rejected the message as a duplicate"
