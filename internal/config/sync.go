package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// guaranteed is the sync mode that Quorate always uses: a majority flushes a message to disk before
// it is confirmed.
const guaranteed = "quorum_disk"

// syncWords are the modes of ActiveMQ's replicated store.
var syncWords = []string{"local_mem", "local_disk", "remote_mem", "remote_disk", "quorum_mem", guaranteed}

// parseSync parses a list of sync modes. ActiveMQ silently drops an unknown mode; here it is an
// error.
func parseSync(text string) ([]string, error) {
	words := strings.FieldsFunc(strings.ReplaceAll(strings.ToLower(text), "-", "_"), func(r rune) bool {
		return strings.ContainsRune(",;", r) || unicode.IsSpace(r)
	})
	for _, w := range words {
		if !slices.Contains(syncWords, w) {
			return nil, fmt.Errorf("%q is not a sync mode: expected %s", w, strings.Join(syncWords, ", "))
		}
	}
	if len(words) == 0 {
		words = []string{"local_mem"} // ActiveMQ's meaning of an empty list
	}
	return words, nil
}
