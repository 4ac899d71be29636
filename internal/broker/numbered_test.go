package broker

import "testing"

// The result is part of the stored names of producers, so it must not change.
func TestCutNumber(t *testing.T) {
	for id, want := range map[string]int64{
		"ID:host:7": 7, "ID:host:0": 0, "ID:host:9223372036854775807": 1<<63 - 1,
		"ID:host:9223372036854775808": -1, "ID:host:07": -1, "ID:host:+7": -1, "ID:host:-7": -1, "ID:host:1_0": -1, "ID:host:": -1, "7": -1, "": -1,
	} {
		wantBefore := "ID:host"
		if want < 0 {
			wantBefore = id
		}
		if before, n := cutNumber(id); before != wantBefore || n != want {
			t.Errorf("cutNumber(%q) = %q, %d, want %q, %d", id, before, n, wantBefore, want)
		}
	}
}
