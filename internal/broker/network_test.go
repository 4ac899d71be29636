package broker

import "testing"

func TestBrokerIDs(t *testing.T) {
	one, other := Neighbour{Name: "a@b", Lineage: "1"}, Neighbour{Name: "a@b", Lineage: "2"}
	restored := Neighbour{Name: "a@b", Lineage: "1", Recovery: "r"}
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{one.IDFor(other), other.IDFor(one), false},
		{one.IDFor(other), restored.IDFor(other), true}, // it takes the place of its original
		{one.IDFor(restored), restored.IDFor(one), false},
		{one.ID(), "a@b", true},
		{"a@b", restored.IDFor(one), true},
		{"a", "a@b", false},
	} {
		if got := MayBeSame(c.a, c.b); got != c.same {
			t.Errorf("MayBeSame(%q, %q) = %v", c.a, c.b, got)
		}
	}
}
