package drill

import (
	"fmt"
	"time"
)

// A score is what a drill gave, and one line of its history. Names end with
// their unit, so that they can become metrics as they are.
type Score struct {
	Time         time.Time `json:"time"`
	Drill        string    `json:"drill"`
	Broker       string    `json:"broker"`
	Fault        string    `json:"fault"` // transfer, restart, kill, watch or none
	Replicas     int       `json:"replicas"`
	MasterBefore string    `json:"master_before"`
	MasterAfter  string    `json:"master_after"` // its STOMP address if no node of this machine knows it
	Duration     float64   `json:"duration_seconds"`
	Rate         float64   `json:"rate_messages_per_second"`

	ConfirmGap  float64 `json:"longest_confirmation_gap_seconds"`
	DeliveryGap float64 `json:"longest_delivery_gap_seconds"`
	MaxGap      float64 `json:"max_gap_seconds"` // what was asked for

	Sent         int `json:"sent_messages"`
	Confirmed    int `json:"confirmed_messages"`
	Unknown      int `json:"unknown_messages"` // no answer until the end
	Refused      int `json:"refused_messages"`
	Lost         int `json:"lost_messages"`                 // confirmed, and never delivered
	Redelivered  int `json:"redelivered_messages"`          // again, with the mark, not acknowledged before
	Doubled      int `json:"doubled_messages"`              // again, without the mark
	DoubledAcked int `json:"doubled_acknowledged_messages"` // again, after a confirmed acknowledgement
	OutOfOrder   int `json:"out_of_order_messages"`
	NeverSent    int `json:"never_sent_messages"` // in the queue of the drill, and not its own

	Refusal  string   `json:"refusal,omitempty"` // why one was refused
	OK       bool     `json:"ok"`
	Problems []string `json:"problems,omitempty"`
}

// judge sets the verdict. failure is what kept the drill from going as planned.
func (s *Score) Evaluate(failure error) {
	s.Problems = nil
	if failure != nil {
		s.Problems = append(s.Problems, failure.Error())
	}
	for _, c := range []struct {
		n    int
		what string
	}{
		{s.Lost, "confirmed and not delivered"},
		{s.Doubled, "delivered again without the redelivered mark"},
		{s.DoubledAcked, "delivered again after a confirmed acknowledgement"},
		{s.OutOfOrder, "out of order"},
		{s.NeverSent, "in the queue that nobody of this drill sent"},
		{s.Refused, "refused: " + s.Refusal},
		{s.Unknown, "without an answer until the end"},
	} {
		if c.n > 0 {
			s.Problems = append(s.Problems, fmt.Sprintf("%d %s", c.n, c.what))
		}
	}
	if gap := max(s.ConfirmGap, s.DeliveryGap); gap > s.MaxGap {
		s.Problems = append(s.Problems, fmt.Sprintf("a gap of %v, more than %v", Seconds(gap), Seconds(s.MaxGap)))
	}
	if s.Confirmed == 0 && len(s.Problems) == 0 {
		s.Problems = append(s.Problems, "no message was confirmed, so nothing was measured")
	}
	s.OK = len(s.Problems) == 0
}

// seconds is for people: whole milliseconds.
func Seconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond)
}
