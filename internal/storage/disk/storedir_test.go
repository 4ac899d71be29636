package disk

import "testing"

// Existing stores use these names, so a change would hide their data.
func TestNamesAreStable(t *testing.T) {
	got := [...]string{LogDir, StateDir, SnapshotDir, SpillDir}
	if want := [...]string{"log", "store", "snapshot", "spill"}; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
