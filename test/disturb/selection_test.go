package disturb

import (
	"cmp"
	"flag"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

var (
	partFlag        = flag.String("part", "table", "the parts to run: table, failovers")
	appsFlag        = flag.String("apps", "*", "the applications of the table, as patterns with commas")
	disturbanceFlag = flag.String("disturbances", "*", "the disturbances of the table, as patterns with commas")
	systemsFlag     = flag.String("systems", "*", "the columns of the table: activemq, one, three")
	clientFlag      = flag.String("client", "", "the version of ActiveMQ's client; the default changes with the disturbance")
)

func skipUnlessChosen(t *testing.T, part string) {
	if os.Getenv("QUORATE_DISTURB") == "" {
		t.Skip("make suite NAME=disturb runs this")
	}
	if !slices.Contains(choose(t, *partFlag, []string{"table", "failovers"}, func(name string) string { return name }), part) {
		t.Skipf("ARGS='-part %s' selects this", part)
	}
	if !slices.Contains(clientVersions, chosenClient(latestActiveMQ)) {
		t.Fatalf("-client must be one of %v", clientVersions)
	}
}

func chosenClient(otherwise string) string { return cmp.Or(*clientFlag, otherwise) }

// choose returns the items whose names match one of the patterns. Each pattern must match an item.
func choose[T any](t *testing.T, patterns string, items []T, name func(T) string) (chosen []T) {
	var names []string
	unused := strings.Split(patterns, ",")
	for _, item := range items {
		matches := func(pattern string) bool {
			match, err := path.Match(pattern, name(item))
			must(t, err)
			return match
		}
		if slices.ContainsFunc(strings.Split(patterns, ","), matches) {
			chosen = append(chosen, item)
		}
		names, unused = append(names, name(item)), slices.DeleteFunc(unused, matches)
	}
	if len(unused) > 0 {
		t.Fatalf("%q matches none of %v", unused[0], names)
	}
	return chosen
}
