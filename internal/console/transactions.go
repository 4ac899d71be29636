package console

import "time"

// A Transaction is an XA transaction branch. The branch is either prepared, or an operator has
// completed it heuristically and its transaction manager has not learned the outcome yet.
type Transaction struct {
	Name    string    `json:"name"`            // format id, global id and branch qualifier; the last two in hex
	State   string    `json:"state,omitempty"` // how an operator completed the branch; empty if it is prepared
	Since   time.Time `json:"since"`
	Sends   int       `json:"sends"`   // messages that a commit enqueues
	Removes int       `json:"removes"` // messages that a commit removes; they are locked until then
}
