package relaywire

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/internal/broker/queue"
)

// TestReleasedEncodings guards the numbers and the field order that released nodes use.
func TestReleasedEncodings(t *testing.T) {
	origin := Origin{Flags: DeliveryEnd | DeliveryHoldsCredit, Queue: 7, Place: queue.Place{Lane: 1, Seq: 2, Sub: 3}, Delay: 6}
	request := Request{Kind: RequestSuspend, Flags: FlagBarrier, Number: 1, Conn: 2, Line: 3, Sub: 4, Tx: 5, Args: [4]int64{1, -1}, Text: "t", Value: []byte("v"), IDs: []uint64{5, 7}}
	for want, got := range map[string][]byte{
		"0d800201020304050201000001740176020502": request.AppendFields(nil),
		"090807a1644b696e6405":                   (&Answer{Number: 9, Flags: AnswerCommitted, Err: &Error{Kind: 5}}).AppendFields(nil),
		"0102034804050607010203":                 (&Delivery{Origin: origin, Conn: 1, Sub: 2, ID: 3, Count: 4, Size: 5}).AppendFields(nil),
		"0348040701020300":                       (&Claim{Origin: origin, ID: 3, Count: 4}).Append(nil),
		"a2644b696e640a64436f6e6e01":             Encode(Notice{Kind: NoticeExposed, Conn: 1}),
	} {
		if fmt.Sprintf("%x", got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}
