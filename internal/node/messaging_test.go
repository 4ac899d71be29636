package node

import (
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/config"
)

func TestBudgetHoldsTheConfiguredLimits(t *testing.T) {
	const destinations, transaction = 1_000_000, 1 << 30
	cfg := &config.Config{MemoryLimit: limits.BaseMemory}
	if n := brokerLimits(cfg).Budget.Size(); n != limits.BaseMemory {
		t.Errorf("the default budget has %d bytes", n)
	}
	cfg.Quotas.Destinations = destinations
	if !brokerLimits(cfg).Budget.Account(budget.Objects).Fits(destinations * (limits.QueueBytes + 100)) {
		t.Error("usage.maxDestinations cannot be reached")
	}
	cfg.Quotas.Destinations, cfg.Usage.Transaction = 0, transaction
	if !brokerLimits(cfg).Budget.Account(budget.Transactions).Fits(transaction) {
		t.Error("usage.transactionLimit cannot be reached")
	}
}
