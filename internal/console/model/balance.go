package model

import (
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/console"
)

// BalanceOf converts a balance to its form in the JSON API.
func BalanceOf(b ledger.Balance) *console.Balance {
	out := &console.Balance{Enqueued: b.Enqueued, Recovered: b.Recovered, Pending: b.Pending, Unaccounted: b.Unaccounted()}
	out.Exits, out.NotEnqueued = map[string]uint64{}, map[string]uint64{}
	for reason, n := range b.Exits() {
		out.Exits[reason.String()] = n
	}
	for reason, n := range b.NotEnqueued() {
		out.NotEnqueued[reason.String()] = n
	}
	return out
}
