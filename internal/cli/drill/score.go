package drill

import (
	"fmt"
	"time"
)

// A Score is the result of one drill, and one line of the history file. The JSON names end with
// their unit, so that they can be used as metric names.
type Score struct {
	Time         time.Time `json:"time"`
	Drill        string    `json:"drill"`
	Broker       string    `json:"broker"`
	Fault        string    `json:"fault"` // transfer, restart, kill, watch or none
	Replicas     int       `json:"replicas"`
	MasterBefore string    `json:"master_before"`
	MasterAfter  string    `json:"master_after"` // if no local node reports the master, the address that the producer last connected to
	Duration     float64   `json:"duration_seconds"`
	Rate         float64   `json:"rate_messages_per_second"`

	ConfirmGap  float64 `json:"longest_confirmation_gap_seconds"`
	DeliveryGap float64 `json:"longest_delivery_gap_seconds"`
	MaxGap      float64 `json:"max_gap_seconds"` // the longest gap with which the drill still passes

	// JavaTimeout is how long ActiveMQ's Java client waits for a silent node at most, and 0 if it waits
	// without a limit. It is nil for a drill over STOMP.
	JavaTimeout *float64 `json:"java_client_timeout_seconds,omitempty"`

	Sent         int `json:"sent_messages"`
	Confirmed    int `json:"confirmed_messages"`
	Unknown      int `json:"unknown_messages"` // neither confirmed nor refused by the end of the drill
	Refused      int `json:"refused_messages"`
	Lost         int `json:"lost_messages"`                 // confirmed but never delivered
	Redelivered  int `json:"redelivered_messages"`          // delivered again with the redelivered flag and no confirmed acknowledgement
	Doubled      int `json:"doubled_messages"`              // delivered again without the redelivered flag
	DoubledAcked int `json:"doubled_acknowledged_messages"` // delivered again after a confirmed acknowledgement
	OutOfOrder   int `json:"out_of_order_messages"`
	NeverSent    int `json:"never_sent_messages"` // received from the drill's queue but not sent by the drill

	Refusal  string   `json:"refusal,omitempty"` // the error of the last refused message
	OK       bool     `json:"ok"`
	Problems []string `json:"problems,omitempty"`
}

// Evaluate sets OK and Problems. failure is the error, if any, that kept the drill from running as
// planned.
func (s *Score) Evaluate(failure error) {
	s.Problems = nil
	if failure != nil {
		s.Problems = append(s.Problems, failure.Error())
	}
	for _, c := range []struct {
		n    int
		text string
	}{
		{s.Lost, "confirmed but not delivered"},
		{s.Doubled, "delivered again without the redelivered flag"},
		{s.DoubledAcked, "delivered again after a confirmed acknowledgement"},
		{s.OutOfOrder, "out of order"},
		{s.NeverSent, "received but not sent by this drill"},
		{s.Refused, "refused: " + s.Refusal},
		{s.Unknown, "neither confirmed nor refused"},
	} {
		if c.n > 0 {
			s.Problems = append(s.Problems, fmt.Sprintf("%d %s", c.n, c.text))
		}
	}
	if gap := max(s.ConfirmGap, s.DeliveryGap); gap > s.MaxGap {
		s.Problems = append(s.Problems, fmt.Sprintf("a gap of %v exceeds the limit of %v", Seconds(gap), Seconds(s.MaxGap)))
	}
	if s.Confirmed == 0 && len(s.Problems) == 0 {
		s.Problems = append(s.Problems, "no message was confirmed, so nothing was measured")
	}
	s.OK = len(s.Problems) == 0
}

// Seconds converts a number of seconds to a duration that is rounded to milliseconds, for display.
func Seconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond)
}
