package node

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// The commands of release 0.5 recognize these notes by their words, and a node of that release sends them without codes.
// Package console has the same patterns as those commands, so each text alone must still lead to its code.
func TestNotesKeepTheWordsOfTheLastRelease(t *testing.T) {
	n := &Node{cfg: &config.Config{}}
	n.cfg.Store.Replicas, n.fingerprint.text = 3, "users=1"
	st := replica.Status{
		Founded: true, Table: &membership.Table{Replicas: 3}, Unfit: "its disk is full", Refused: "it was replaced",
		Strangers: []replica.Stranger{{MemberName: "c", Settled: true}},
		Peers:     []replica.PeerStatus{{MemberName: "b", Address: "b:1", Up: true, Settings: "users=2"}},
	}
	var edge edgeRole
	edge.mu.cut = 1

	var s console.Status
	addIneligibility(&s, &st)
	addLostQuorum(&s, &st)
	n.addMemberNotes(&s, &st)
	n.addConfigMismatches(&s, &st)
	edge.addDrainNotes(&s)

	want := []console.NoteCode{console.NoteIneligible, console.NoteNoQuorum, console.NoteJoinRefused, console.NoteOtherCluster, console.NoteConfigDiffers, console.NoteDrain}
	if !slices.Equal(s.NoteCodes, want) {
		t.Fatalf("the notes %q have the codes %q, want %q", s.Notes, s.NoteCodes, want)
	}
	for code, text := range s.AllNotes() {
		if old := (console.Status{Notes: []string{text}}); !old.HasNote(code) {
			t.Errorf("a command of release 0.5 would not recognize the note %s: %s", code, text)
		}
	}
}
