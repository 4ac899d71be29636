package session

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// released has notes from a released store, with the leftovers of interrupted changes.
var released = []string{"owner ann", "for 60", "for 10", "left 9 5", "left 7 0", "about 1 0 0 false false a b", "about 2 32768 7 true false a b",
	"former 3 4 1 a b", "owed a b", "owed gone", "share 1 $share/g/t", "in 5 0000abcd", "out 3 1 32769", "out 3 257 32769"}

func TestReleasedNotes(t *testing.T) {
	s := Parse(released)
	var c Change
	c.Rewrite(released, s.Notes())
	want := Change{Remove: []string{"for 10", "left 7 0", "about 1 0 0 false false a b", "owed gone", "out 3 1 32769"}}
	if !reflect.DeepEqual(c, want) || s.ExpiresAt(0) != 5009 {
		t.Errorf("the change is %+v, and the session expires at %d", c, s.ExpiresAt(0))
	}
}

func FuzzParse(f *testing.F) {
	f.Add(strings.Join(released, "\n"))
	f.Add("about 0 0 0 false false #\nowed #\nowed #3 2 32770\nabout 9\nshare")
	f.Fuzz(func(t *testing.T, text string) {
		s := Parse(strings.Split(text, "\n"))
		if again := Parse(s.Notes()); !slices.Equal(again.Notes(), s.Notes()) {
			t.Errorf("%q returns as %q", s.Notes(), again.Notes())
		}
	})
}
