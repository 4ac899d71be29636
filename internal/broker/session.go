package broker

import (
	"iter"
	"time"

	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

// ConnStoredSession admits a client to the persistent session of its client id, and changes that session.
type ConnStoredSession interface {
	// OwnerNote returns the note that makes the connection's user the owner of a session.
	// It returns "" if the broker has no logins.
	OwnerNote() string

	// OwnsSession reports whether the notes of a session name the connection's user as its owner.
	// It reports true if the broker has no logins.
	OwnsSession(notes []string) bool

	// RefuseSession logs why the user may not use the stored session of the connection's client id,
	// and returns the error for the client.
	RefuseSession(cause error) error

	// TakenOver reports whether another connection has taken over the client id.
	TakenOver() bool

	// MayStoreSession returns an error if there is no memory for another stored session, or for another
	// subscription of one.
	MayStoreSession() error

	// MayStoreSubscription returns an error if the persistent sessions together have reached the limit
	// on subscriptions, so that no further SubscriptionNote may be added.
	MayStoreSubscription() error

	// ReserveSubscriptions charges the user in advance for the consumers that a persistent session is
	// about to resume (Spec.Resumed). count returns the number of these consumers, excluding those of
	// unshared durable subscriptions. count is called only if a limit per user is configured. The
	// caller calls release after it has subscribed the last of these consumers.
	//
	// An error refuses the whole session, which stays stored. A user who has no consumers yet is never
	// refused. Otherwise, lowering the limit could make the session's messages unreachable forever.
	ReserveSubscriptions(count func() int) (release func(), err error)

	// ChangeSession changes the stored session of the connection's client id in one log entry. It fails if the
	// connection has lost the client id. If refused is not nil, it has an error or nil for each target, and
	// nothing has changed.
	ChangeSession(change session.Change, done func(refused []error, err error))
}

// ConnNotes stores the state of a session as notes, which survive a failover.
type ConnNotes interface {
	// Note stores a note, which is a named record of session state, for an owner.
	Note(owner, name string, done func(error)) error

	// NoteUnlessTakenOver is like Note for the connection's client id, but leaves no note if another
	// connection has taken over the client id. That connection may have missed the note.
	NoteUnlessTakenOver(name string, done func(error)) error

	// SendOnce is like Send, but uses the note identified by owner and name to detect duplicates. It
	// stores the note and the message in one log entry. While the note exists, a repeated message is
	// confirmed and otherwise ignored. If the message has no stored target, the note is kept only in
	// memory until a planned transfer.
	SendOnce(owner, name string, m *message.Message, done func(error)) error

	// Notes returns the sorted names of an owner's notes. It first waits for the changes that an
	// earlier connection has proposed.
	Notes(owner string) ([]string, error)

	// SortNotes sorts notes of an owner in the order in which they entered the log.
	SortNotes(owner string, names []string)

	// Forget deletes notes of an owner. Names without a note are ignored.
	Forget(owner string, names []string, done func(error))
}

// ConnWill manages the Will of a connection.
type ConnWill interface {
	// SetWill sets the will of a connection that has a client id. w is nil if the client has no will. A
	// protocol with wills calls SetWill once for each connection, before it accepts the client.
	//
	// SetWill first publishes the pending will of the client's previous connection, and waits for that.
	// It discards that will instead if the will has a delay and the client continues its session.
	SetWill(w *Will, continues bool) error

	// RevokeWill discards the will of the connection, including one that SetWill sets later. It has no
	// effect after Close. It does not block, and an Outlet may call it.
	RevokeWill()

	// LimitWillDelay reduces the delay of the connection's will to at most d. It has no effect after
	// Close.
	LimitWillDelay(d time.Duration)

	// DelayedWill returns the destination of a delayed will that SetWill would discard or publish early.
	// The destination is zero if the client has no such will, or if the will belongs to the same user.
	DelayedWill() (message.Destination, error)
}

// A Will is a message that the master publishes after a connection has closed, unless the protocol
// has revoked the will. The master publishes a will at most once, with the permissions that the
// user has at that time, and never after the client's next connection has called SetWill. The order
// matters because many clients report their status in a retained message, which a late will would
// overwrite.
type Will struct {
	// Message must have an ID. Its timestamp and time to live start again when it is published.
	Message *message.Message
	// Delay is how long the master waits for the client to return.
	Delay time.Duration
}

// ConnRetained reads retained messages.
type ConnRetained interface {
	// Retained returns the retained messages of the topics that match d and that the user may read,
	// sorted by topic. d may have wildcards. The result is nil if no topic matches. The iterator reads
	// each message from the store on demand.
	Retained(d message.Destination) iter.Seq2[Retained, error]
}

// A Retained is the retained message of a topic. It is read-only.
type Retained struct {
	*message.Message
	// Recent means that the message arrived after ConnRetained.Retained was called. Every non-durable
	// subscription that existed at the time of that call also receives it as a normal message.
	Recent bool
}

// OwnerNotePrefix starts the note that names the user who owns a persistent (MQTT) session. The owner
// is stored as a note of the session's client id, because notes are replicated.
const OwnerNotePrefix = "owner "

// CheckWill returns the error for a will that the connection cannot have. w may be nil.
func (c *Client) CheckWill(w *Will) error {
	if w != nil && (w.Message == nil || c.info.ClientID == "") {
		return Errorf(KindInvalidArgument, "set a will", "a will needs a message, and a connection with a client id")
	}
	return nil
}
