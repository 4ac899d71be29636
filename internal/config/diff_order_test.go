package config

import (
	"maps"
	"testing"
)

// Both patterns match a.b.c and are equally specific, so the later entry applies.
func TestDiffReportsAnOrderThatMatters(t *testing.T) {
	const a, b = `<policyEntry queue="a.*.>" maxQueueMessages="1"/>`, `<policyEntry queue="*.b.>"/>`
	load := func(entries string) *Config { return loadBroker(t, "", policyEntries(entries)) }
	want := `changed|policyEntry queue="*.b.>"|overrides|a.*.>||immediately
changed|policyEntry queue="a.*.>"|overrides||*.b.>|immediately`
	for _, next := range []string{b + a, a + b + a} {
		if got := diffText(load(a+b), load(next)); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", next, got, want)
		}
	}
	if maps.Equal(load(a+b).Fingerprints(), load(b+a).Fingerprints()) {
		t.Error("the order does not change the fingerprints")
	}
	const c = `<policyEntry queue="c.*.>"/><policyEntry topic="*.b.>"/>`
	if got := diffText(load(a+c), load(c+a)); got != "" {
		t.Errorf("an order without an effect is reported:\n%s", got)
	}
}
