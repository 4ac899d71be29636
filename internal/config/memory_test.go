package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/limits"
)

func TestDefaultsOfKeysMatchTheMemoryTable(t *testing.T) {
	for _, s := range slices.Concat(limits.Buffers, limits.Sizes, []limits.Share{{Key: "store.generationSize", Base: limits.GenerationLog(0)}}) {
		if s.Key != "" && !slices.ContainsFunc(keys, func(k Key) bool { return k.Name == s.Key && k.Default == FormatBytes(s.Base) }) {
			t.Errorf("the default of %s is not %s", s.Key, FormatBytes(s.Base))
		}
	}
}

func TestConfiguredSizesOverrideTheMemoryTable(t *testing.T) {
	cfg, _, err := Load(Sources{Flags: map[string]string{"data": t.TempDir(), "memory": "160mb", "transaction-limit": "128mb", "trace-limit": "0"}})
	if err != nil {
		t.Fatal(err)
	}
	if u := cfg.Usage; u.Memory != 32*mib || u.Handover != 32*mib || cfg.Store.CacheSize != 8*mib || u.Transaction != 128*mib || u.TraceLimit != 0 {
		t.Errorf("usage %+v, cache %d", u, cfg.Store.CacheSize)
	}
	table := strings.Join(cfg.MemoryTable(), "\n")
	for _, want := range []string{"take up to 124 mb", " 20 mb  recent log entries", " 32 mb  unsent log entries", "messages of up to 50 mb", "108 mb  conversion", "128 mb  one transaction (usage.transactionLimit)"} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}

func TestMemoryTableFollowsTheTransactionLimit(t *testing.T) {
	for limit, want := range map[string]string{"8mb": "320 mb  connections", "248mb": "600 mb  connections"} {
		cfg, _, err := Load(Sources{Flags: map[string]string{"data": t.TempDir(), "memory": "320mb", "transaction-limit": limit}})
		if err != nil {
			t.Fatal(err)
		}
		if table := strings.Join(cfg.MemoryTable(), "\n"); !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}
