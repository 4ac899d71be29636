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
// uncovered pair. Two features with many values need the most rows, so their pairs come first and
// weigh more.
func coveringArray(rng *rand.Rand) (rows []Settings) {
	pairs := shuffled(rng, validPairs())
	uncovered := weights{}
	for _, p := range pairs {
		f, _ := featureNamed(p.feature1)
		g, _ := featureNamed(p.feature2)
		uncovered[p] = len(f.values) * len(g.values)
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return uncovered[b] - uncovered[a] })
	for _, p := range pairs {
		if uncovered[p] == 0 {
			continue
		}
		row, order := Settings{p.feature1: p.value1, p.feature2: p.value2}, shuffled(rng, features)
		slices.SortStableFunc(order, func(f, g feature) int { return len(g.values) - len(f.values) })
		fill(row, order, func(f feature) []string { return uncovered.ranked(rng, row, f) })
		for f, v := range row {
			for g, w := range row {
				delete(uncovered, pair{f, v, g, w})
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// weights holds the weight of each uncovered pair.
type weights map[pair]int

// costly lists the values that need much processor time. They lose a tie.
var costly = map[string][]string{"network": {"two-hops", "hub"}, "oldBroker": {"activemq"}, "payload": {"large"}}

// ranked returns the values of a feature, ordered by the weight that they add to a row.
func (u weights) ranked(rng *rand.Rand, row Settings, f feature) []string {
	values, gain := shuffled(rng, f.values), map[string]int{}
	for _, v := range values {
		for g, w := range row {
			gain[v] += u[pair{f.name, v, g, w}] + u[pair{g, w, f.name, v}]
		}
	}
	for _, v := range costly[f.name] {
		gain[v]--
	}
	slices.SortStableFunc(values, func(a, b string) int { return gain[b] - gain[a] })
	return values
}

// randomRow returns a valid row. The share of defaults varies between rows, because one feature can
// hide the fault of another.
func randomRow(rng *rand.Rand) Settings {
	defaults := 0.6 * rng.Float64()
	// Choose the protocols first. Otherwise the many options that only the Java client has would
	// force most rows to use OpenWire.
	row := Settings{"consumer": pick(rng, "stomp", "openwire", "openwire", "openwire", "amqp", "mqtt")}
	row["producer"] = pick(rng, "stomp", "stomp", "openwire", "openwire", "amqp", "amqp", "mqtt")
	fill(row, shuffled(rng, features), func(f feature) []string {
		values := shuffled(rng, f.values)
		if rng.Float64() < defaults {
			return append([]string{f.values[0]}, values...)
		}
		return values
	})
	return row
}

// fill assigns to each absent feature the first candidate value that keeps the row valid.
func fill(row Settings, order []feature, candidates func(feature) []string) {
	for _, f := range order {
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
