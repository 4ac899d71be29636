package relaywire

import "testing"

// The types in this test are those into which release 0.4 decodes the frames.
func TestFirstFramesAnnounceAllAbilities(t *testing.T) {
	type hello struct {
		Version                            int
		MasterID                           uint64
		Logins, Exposes, Sessions, Assigns bool
	}
	sent := Hello{Version: 1, MasterID: 2, Logins: true}
	if got, err := Decode[hello](sent.Encode()); err != nil || got != (hello{1, 2, true, true, true, true}) {
		t.Errorf("an edge of 0.4 reads %+v, %v", got, err)
	}
	if got, err := Decode[Hello](sent.Encode()); err != nil || got != sent {
		t.Errorf("an edge reads %+v, %v", got, err)
	}

	type join struct {
		Session      uint64
		Conns        int
		SharesBodies bool
	}
	if got, err := Decode[join](Join{Session: 3, Conns: 4}.Encode()); err != nil || got != (join{3, 4, true}) {
		t.Errorf("a master of 0.4 reads %+v, %v", got, err)
	}
}
