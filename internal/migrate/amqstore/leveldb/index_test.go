package leveldb

import (
	"errors"
	"testing"
)

// The Java library of ActiveMQ 5.15.3 wrote this index, with one table for each of the groups "a z", "x", "m x", "c" and
// the deletion of m, "b c" and "b c". It compacted the deletion into level 1, and left the older write in level 0.
// Unlike a snapshot, the index has an empty write-ahead log, so its tables may be an earlier state.
func TestOlderWriteInAHigherLevel(t *testing.T) {
	exists := map[string]bool{}
	err := readIndex("testdata/overtaken", func(key, value []byte) error {
		exists[string(key)] = value != nil
		return nil
	})
	if !errors.Is(err, errEmptyLog) || exists["m"] || !exists["x"] {
		t.Errorf("keys %v, error %v", exists, err)
	}
}
