package selector

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// laws lists pairs of equivalent selectors. For every message, both must have the same result:
// true, false or unknown.
var laws = []struct {
	name string
	pair func(g *generator) (left, right string)
}{
	{"De Morgan, AND", func(g *generator) (string, string) {
		a, b := g.condition(3), g.condition(3)
		return fmt.Sprintf("NOT ((%s) AND (%s))", a, b), fmt.Sprintf("NOT (%s) OR NOT (%s)", a, b)
	}},
	{"De Morgan, OR", func(g *generator) (string, string) {
		a, b := g.condition(3), g.condition(3)
		return fmt.Sprintf("NOT ((%s) OR (%s))", a, b), fmt.Sprintf("NOT (%s) AND NOT (%s)", a, b)
	}},
	{"double negation", func(g *generator) (string, string) {
		a := g.condition(4)
		return a, "NOT NOT (" + a + ")"
	}},
	{"AND and OR commute", func(g *generator) (string, string) {
		a, b, word := g.condition(3), g.condition(3), g.of("AND", "OR")
		return fmt.Sprintf("(%s) %s (%s)", a, word, b), fmt.Sprintf("(%s) %s (%s)", b, word, a)
	}},
	{"OR distributes over AND", func(g *generator) (string, string) {
		a, b, c := g.condition(2), g.condition(2), g.condition(2)
		return fmt.Sprintf("(%s) OR (%s) AND (%s)", a, b, c), fmt.Sprintf("((%s) OR (%s)) AND ((%s) OR (%s))", a, b, a, c)
	}},
	{"BETWEEN", func(g *generator) (string, string) {
		x, low, high := g.operand(2), g.operand(2), g.operand(2)
		return fmt.Sprintf("%s BETWEEN %s AND %s", x, low, high), fmt.Sprintf("%s >= %s AND %s <= %s", x, low, x, high)
	}},
	{"NOT BETWEEN", func(g *generator) (string, string) {
		x, low, high := g.operand(2), g.operand(2), g.operand(2)
		return fmt.Sprintf("%s NOT BETWEEN %s AND %s", x, low, high), fmt.Sprintf("%s < %s OR %s > %s", x, low, x, high)
	}},
	{"mirrored comparisons", func(g *generator) (string, string) {
		x, y, i := g.operand(3), g.operand(3), g.pick(2)
		return x + []string{" < ", " <= "}[i] + y, y + []string{" > ", " >= "}[i] + x
	}},
	{"not equal", func(g *generator) (string, string) {
		x, y := g.any(3), g.any(3)
		return fmt.Sprintf("%s <> %s", x, y), fmt.Sprintf("NOT %s = %s", x, y)
	}},
	{"IN", func(g *generator) (string, string) {
		x, list := g.name(), g.strings()
		some := strings.ReplaceAll(list, ", ", " OR "+x+" = ")
		// For a value that is not a string, both IN and NOT IN are unknown.
		return fmt.Sprintf("%s IN (%s)", x, list),
			fmt.Sprintf("%s LIKE '%%' AND (%s = %s) OR %s NOT LIKE '%%' AND NULL", x, x, some, x)
	}},
	{"NOT before or inside", func(g *generator) (string, string) {
		x, predicate := g.name(), g.of("IN ('x', '5')", "LIKE '%5%'", "IS NULL")
		if before, ok := strings.CutPrefix(predicate, "IS "); ok {
			return fmt.Sprintf("%s IS NOT %s", x, before), fmt.Sprintf("NOT %s %s", x, predicate)
		}
		return fmt.Sprintf("%s NOT %s", x, predicate), fmt.Sprintf("NOT (%s %s)", x, predicate)
	}},
	{"comments and parentheses", func(g *generator) (string, string) {
		a := g.condition(4)
		return a, "-- first\n((/* it */" + a + ")) -- last"
	}},
}

// TestLaws checks the laws for random selectors and messages.
func TestLaws(t *testing.T) {
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		for i, law := range laws {
			t.Run(law.name, func(t *testing.T) {
				random := rand.New(rand.NewPCG(n, uint64(i)))
				for range 500 {
					checkLaw(t, law.pair, &generator{bytesOf(random, 200)}, &generator{bytesOf(random, 6)})
				}
			})
		}
	})
}

func checkLaw(t *testing.T, pair func(*generator) (string, string), g, m *generator) {
	t.Helper()
	prefix := g.prefix()
	left, right := pair(g)
	message := m.message()
	l, err := truthFor(prefix+left, message)
	if err != nil {
		t.Fatal(err)
	}
	r, err := truthFor(prefix+right, message)
	if err != nil {
		t.Fatal(err)
	}
	if l != r {
		t.Fatalf("for %v\n%2d %s\n%2d %s", message, l, left, r, right)
	}
}

func bytesOf(random *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}
