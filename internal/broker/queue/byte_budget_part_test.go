package queue

import (
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
)

func TestSuspendedBytesStopOnlyTheirPart(t *testing.T) {
	shared, woken := NewByteBudget(100, nil), 0
	shared.Join(NewDeliveries(budget.New(120)))
	slow, other := shared.Part(10, func() { woken++ }), shared.Part(10, nil)
	if slow.Fill(100); !other.Full() {
		t.Fatal("unwritten bytes do not count against the shared budget")
	}
	if !slow.Suspend(100) || !slow.Full() || other.Full() {
		t.Fatalf("after Suspend the part is full: %t, and the other part: %t", slow.Full(), other.Full())
	}
	if other.Fill(5); other.Suspend(5) || shared.Used() != 5 {
		t.Errorf("Suspend exceeds the common limit; the shared budget has %d bytes", shared.Used())
	}
	if slow.Release(100); slow.Full() || woken != 1 || !other.Suspend(5) {
		t.Errorf("after Release the part is full: %t, and was woken %d times", slow.Full(), woken)
	}
}
