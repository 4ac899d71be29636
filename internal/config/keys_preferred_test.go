package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestPreferred(t *testing.T) {
	for _, c := range []struct {
		value     string
		preferred bool
		refusal   string
	}{
		{"true", true, ""},
		{"false", false, ""},
		{"a:1", true, ""},
		{"b:1", false, ""},
		{"d:1", false, "not one of the peers a:1, b:1, c:1"},
		{"ture", false, "expected true, false, or a member name"},
	} {
		cfg, _, err := Load(Sources{Flags: map[string]string{"data": t.TempDir(), "peers": "a:1,b:1,c:1", "self": "a:1"}, Environ: []string{"QUORATE_PREFERRED=" + c.value}})
		if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: error %v, want %q", c.value, err, c.refusal)
		}
		if err != nil {
			continue
		}
		if summary := cfg.Summary()[0]; cfg.Store.IsPreferred() != c.preferred || strings.Contains(summary, "preferred master") != c.preferred {
			t.Errorf("%s: IsPreferred is %v, and the summary is %q", c.value, cfg.Store.IsPreferred(), summary)
		}
	}
}

func TestPreferredSingleNode(t *testing.T) {
	cfg, report, err := Load(Sources{Flags: map[string]string{"data": t.TempDir(), "preferred": "true"}})
	if err != nil {
		t.Fatal(err)
	}
	warned := slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.key == "store.preferred" && f.Warning })
	if cfg.Store.IsPreferred() || !warned {
		t.Errorf("IsPreferred is %v, and the findings are %v", cfg.Store.IsPreferred(), report.Findings)
	}
}
