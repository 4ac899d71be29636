package budget

import "testing"

// fill lets each account take step bytes in turn, until none can.
func fill(all []*Account, step int64) {
	for took := true; took; {
		took = false
		for _, a := range all {
			took = a.Take(step) || took
		}
	}
}

func TestAccountsStayWithinTheBudgetAndLeaveRoom(t *testing.T) {
	for _, holders := range []int{1, 2, 600} {
		b := New(100 << 20)
		var all []*Account
		for range holders {
			all = append(all, b.Account(Transactions))
		}
		fill(all, 1<<10)
		used, each := b.Used(Transactions), all[0].Held()
		if want := b.Size() / 8 * 7 * 3 * int64(holders) / (3*int64(holders) + 1); used > want || used < want*99/100 {
			t.Errorf("%d holders have %d bytes, want %d", holders, used, want)
		}
		if all[0].Fits(1<<10) || !b.Account(Transactions).Take(each/5) {
			t.Errorf("with %d holders, a large one can grow, or a small one cannot", holders)
		}
	}
}

func TestBlockedSendsLeaveHalfOfTheMemory(t *testing.T) {
	b := New(100 << 20)
	var all []*Account
	for range 600 {
		a := b.Account(Requests)
		for a.TakeSpare(64 << 10) {
		}
		all = append(all, a)
	}
	if used := b.Used(Requests); used > b.Size()/4 || all[5].Held() < FreeInput {
		t.Errorf("the queued requests have %d bytes, and those of the sixth connection %d", used, all[5].Held())
	}
	if !b.Account(Requests).Take(8 << 20) {
		t.Error("the queued requests leave no room for a new one")
	}
	if fill(all, 1<<10); b.Used(Requests) > b.Size()/2 || !b.Account(Deliveries).Take(b.Size()/4) {
		t.Errorf("the requests have %d bytes, and leave no room for deliveries", b.Used(Requests))
	}
}
