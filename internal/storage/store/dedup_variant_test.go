package store

import "testing"

// The index of variants forgets a family together with its last key.
func TestVariantsAreEvicted(t *testing.T) {
	var s Store
	s.mu.producers, s.mu.sentIDs = newProducers(), newSentIDs()
	p, ids := &s.mu.producers, &s.mu.sentIDs
	p.limit, ids.limit = 2, 2
	for i, key := range []string{Variant("f", "ann"), Variant("f", "bob"), "f", "g"} {
		p.touch(nil, []byte(key)).mark(1)
		p.evict(func(string) {})
		ids.add(key)
		if want := i < 3; s.HasVariant("f", 1, "") != want || s.HasVariant("", 0, "f") != want || s.HasVariant("f", 2, "g") {
			t.Errorf("after %q, the index has %v and %v", key, p.families, ids.families)
		}
	}
	if n := len(p.families) + len(ids.families); n != 0 {
		t.Errorf("%d families are left", n)
	}
}
