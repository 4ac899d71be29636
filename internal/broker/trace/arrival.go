package trace

import "github.com/quorate/quorate/internal/storage/history"

// An Arrival says how an operator has brought back or repeated a message. It is zero for any other event. The log has
// its number as the reason of a note.
type Arrival uint8

// The arrivals.
const (
	Replayed Arrival = history.ReasonReplayed
	Restored Arrival = history.ReasonRestored
	Copied   Arrival = history.ReasonCopied
)

var arrivals = map[Arrival]struct{ name, description string }{
	Replayed: {"replayed", "An operator replayed the message from the history."},
	Restored: {"restored", "An operator restored the message from the bin."},
	Copied:   {"copied", "An operator copied the message from a queue."},
}

// arrivalOf returns the Arrival that the reason of a note stands for.
func arrivalOf(reason uint8) Arrival {
	if _, known := arrivals[Arrival(reason)]; !known {
		return 0
	}
	return Arrival(reason)
}

// String returns the name of the arrival, such as "replayed", or "" for the zero value.
func (a Arrival) String() string { return arrivals[a].name }

// Description returns one sentence that explains the arrival to an operator.
func (a Arrival) Description() string { return arrivals[a].description }

// By returns the label of an operator whose messages all arrive in this way. user is empty if the name is not known.
func (a Arrival) By(user string) *Label {
	l := Actor(Client{User: user}, 0)
	l.arrival = a
	return l
}

// Arrival returns how the messages of an actor arrive. l may be nil.
func (l *Label) Arrival() Arrival {
	if l == nil {
		return 0
	}
	return l.arrival
}
