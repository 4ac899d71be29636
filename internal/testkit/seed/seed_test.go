package seed

import (
	"slices"
	"testing"
)

func TestOf(t *testing.T) {
	t.Setenv(variable, "18446744073709551615")
	if n := Of(t); n != 1<<64-1 {
		t.Errorf("Of returned %d, want the value of %s", n, variable)
	}
	t.Setenv(variable, "")
	if a, b := Of(t), Of(t); a == b {
		t.Errorf("two random seeds are both %d", a)
	}
}

func TestEach(t *testing.T) {
	t.Setenv(variable, "7")
	t.Setenv(effort, "2")
	var names []string
	Each(t, 1, func(t *testing.T, n uint64) {
		if n != 7+uint64(len(names)) {
			t.Errorf("unexpected seed %d after the subtests %v", n, names)
		}
		names = append(names, t.Name())
	})
	if !slices.Equal(names, []string{"TestEach/QUORATE_SEED=7", "TestEach/QUORATE_SEED=8"}) {
		t.Error(names)
	}
}
