package store

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Errors of proposals and reads.
var (
	// ErrRefused indicates that the batch is not in the log and never will be.
	ErrRefused = errors.New("rejected before it reached the log")
	// ErrUnknown indicates that leadership was lost while the batch was in flight. The batch may or
	// may not be applied later.
	ErrUnknown = errors.New("outcome unknown")
	// ErrTooLarge indicates that a message, name or transaction exceeds a limit.
	ErrTooLarge = errors.New(wording.TooLarge)
	// ErrInvalid indicates an invalid argument in a batch, such as an unknown lane or kind.
	ErrInvalid = errors.New("invalid operation")
	// ErrLevel indicates that the batch needs a higher format level than the log has
	// recorded. See Batch.Level.
	ErrLevel = errors.New("not yet supported by all nodes of the cluster")
	// ErrNotFound indicates that the message does not exist.
	ErrNotFound = errors.New("no such message")
	// ErrClosed indicates that the store is closed.
	ErrClosed = errors.New("store closed")
	// ErrCorrupt indicates that the index is inconsistent.
	ErrCorrupt = errors.New("store corrupt")
)

// A Code is the result code of an operation.
type Code uint8

const (
	Done        Code = iota // the operation took effect
	NoQueue                 // the queue does not exist (move: either queue; enqueue: all targets)
	NoMessage               // the message is not in the queue
	Duplicate               // duplicate detection has seen the sequence number or message ID
	NoStage                 // the staged transaction was dropped or is not complete
	NoUpload                // the upload was dropped or is not complete
	OutOfPlace              // a part or staged piece is out of sequence
	NoJob                   // the job does not exist or has a different due time
	NotEmpty                // the queue has pending messages
	Locked                  // a prepared branch removes the message, or needs the queue
	KnownBranch             // the branch is in a different state; see Outcome.Branch
	NoBranch                // the branch is unknown or was forgotten
)

func (c Code) String() string {
	switch c {
	case Done:
		return "done"
	case NoQueue:
		return "no queue"
	case NoMessage:
		return "no message"
	case Duplicate:
		return "duplicate"
	case NoStage:
		return "no staged transaction"
	case NoUpload:
		return "no upload"
	case OutOfPlace:
		return "out of sequence"
	case NoJob:
		return "no job"
	case NotEmpty:
		return "not empty"
	case Locked:
		return "locked by a prepared transaction"
	case KnownBranch:
		return "branch in another state"
	case NoBranch:
		return "no branch"
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// An Outcome is the result of one operation.
type Outcome struct {
	Code    Code
	Created bool        // create: the queue is new
	Branch  BranchState // for KnownBranch, the state of the branch
	Bin     QueueID     // bin: the bin queue with the messages, or 0 if there were none; remove, shift: the bin queue that held the message, or 0
	Queue   QueueID     // create: the queue's ID; enqueue: the first target; otherwise the queue that the operation named
	Seqs    []Seq       // enqueue, fire: one per target, 0 if the queue does not exist; move, shift: one element
	Job     JobID       // schedule, fire, unschedule: the job
	Index   wal.Index   // log entry of the operation

	// Messages is the number of messages that a purge or a deletion removed from the queue, whether
	// or not they were moved to the bin.
	Messages uint64
}

// A Result has an outcome for each operation, in the order in which they were
// added to the batch.
type Result struct {
	Ops []Outcome
}

// resultMemory allocates for many results at once. They are short-lived and refer to nothing else, so they keep no other memory.
type resultMemory struct {
	results  []Result
	outcomes []Outcome
	seqs     []Seq
}

// newResult returns a Result with capacity for n outcomes.
func (m *resultMemory) newResult(n int) *Result {
	r := &carve(&m.results, 1)[0]
	r.Ops = carve(&m.outcomes, n)[:0]
	return r
}

// carve returns n zero elements of a block, and replaces the block if it has too few.
func carve[T any](block *[]T, n int) []T {
	const blockLen = 64
	if n > len(*block) {
		*block = make([]T, max(n, blockLen))
	}
	part := (*block)[:n:n]
	*block = (*block)[n:]
	return part
}
