package node

import (
	"context"
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/testkit/balances"
)

// checkBalances fails the test if the node is the master and a message balance is wrong.
func checkBalances(t testing.TB, cfg *config.Config) {
	t.Helper()
	if err := balances.Check(context.Background(), cfg.AdminSocket); err != nil {
		t.Error(err)
	}
}
