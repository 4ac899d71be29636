package combination

import (
	"math/rand/v2"
	"slices"
)

// A pair is two values of different features, in the order of the feature table.
type pair struct{ feature1, value1, feature2, value2 string }

// validPairs returns every pair that some valid scenario contains.
func validPairs() (pairs []pair) {
	for i, f := range features {
		for _, g := range features[i+1:] {
			for _, v := range f.values {
				for _, w := range g.values {
					if (Settings{f.name: v, g.name: w}).completable() {
						pairs = append(pairs, pair{f.name, v, g.name, w})
					}
				}
			}
		}
	}
	return pairs
}

// coveringArray returns rows that together contain every valid pair. Each row starts from an
// uncovered pair, and each further feature gets the value that covers the most new pairs.
func coveringArray(rng *rand.Rand) (rows []Settings) {
	pairs := shuffled(rng, validPairs())
	uncovered := map[pair]bool{}
	for _, p := range pairs {
		uncovered[p] = true
	}
	for _, p := range pairs {
		if !uncovered[p] {
			continue
		}
		row := Settings{p.feature1: p.value1, p.feature2: p.value2}
		fill(rng, row, func(f feature) []string {
			values := shuffled(rng, f.values)
			slices.SortStableFunc(values, func(a, b string) int {
				return gain(uncovered, row, f.name, b) - gain(uncovered, row, f.name, a)
			})
			return values
		})
		for f, v := range row {
			for g, w := range row {
				delete(uncovered, pair{f, v, g, w})
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func gain(uncovered map[pair]bool, row Settings, name, value string) (n int) {
	for g, w := range row {
		if uncovered[pair{name, value, g, w}] || uncovered[pair{g, w, name, value}] {
			n++
		}
	}
	return n
}

// randomRow returns a valid row. The share of defaults varies between rows, because one feature can
// hide the fault of another.
func randomRow(rng *rand.Rand) Settings {
	defaults := 0.6 * rng.Float64()
	// Choose the protocols first. Otherwise the many options that only the Java client has would
	// force most rows to use OpenWire.
	row := Settings{"consumer": pick(rng, "stomp", "openwire", "openwire", "openwire", "amqp", "mqtt")}
	row["producer"] = pick(rng, "stomp", "stomp", "openwire", "openwire", "amqp", "amqp", "mqtt")
	fill(rng, row, func(f feature) []string {
		values := shuffled(rng, f.values)
		if rng.Float64() < defaults {
			return append([]string{f.values[0]}, values...)
		}
		return values
	})
	return row
}

// fill assigns to each absent feature the first candidate value that keeps the row valid.
func fill(rng *rand.Rand, row Settings, candidates func(feature) []string) {
	for _, f := range shuffled(rng, features) {
		if _, ok := row[f.name]; ok {
			continue
		}
		for _, v := range candidates(f) {
			if row[f.name] = v; row.completable() {
				break
			}
		}
	}
}

func shuffled[T any](rng *rand.Rand, list []T) []T {
	list = slices.Clone(list)
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }
