// Package seed provides the seeds of randomized tests, so that a failure can be reproduced.
package seed

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

const (
	variable = "QUORATE_SEED"
	effort   = "QUORATE_EFFORT"
)

// Of returns the seed in QUORATE_SEED, or a random seed if the variable is not set. It logs the
// seed.
func Of(t testing.TB) uint64 {
	t.Helper()
	n := rand.Uint64N(1 << 40) // short enough to type
	if s := os.Getenv(variable); s != "" {
		var err error
		if n, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("%s: %v", variable, err)
		}
	}
	t.Logf("%s=%d", variable, n)
	return n
}

// Long reports whether QUORATE_EFFORT is set, as in the long suites.
func Long() bool { return os.Getenv(effort) != "" }

// Each calls f with runs consecutive seeds, starting at Of(t), and stops at the first failure. Each
// call is a subtest named QUORATE_SEED=n. All randomness in f must derive from n, so that setting
// QUORATE_SEED=n reproduces a failure in the first subtest. QUORATE_EFFORT=k multiplies the number
// of seeds by k for a longer search.
func Each(t *testing.T, runs uint64, f func(t *testing.T, n uint64)) {
	t.Helper()
	first := Of(t)
	if s := os.Getenv(effort); s != "" {
		times, err := strconv.ParseUint(s, 10, 32)
		if err != nil {
			t.Fatalf("%s: %v", effort, err)
		}
		runs *= times
	}
	for i := uint64(0); i < runs && !t.Failed(); i++ {
		t.Run(fmt.Sprintf("%s=%d", variable, first+i), func(t *testing.T) { f(t, first+i) })
	}
}
