package storedir

import "testing"

// Existing stores use these names, so a change would hide their data.
func TestNamesAreStable(t *testing.T) {
	got := [...]string{Log, State, Snapshot, Spill}
	if want := [...]string{"log", "store", "snapshot", "spill"}; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
