package console

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestRemoveNotesKeepsCodesAndTextsTogether(t *testing.T) {
	var original Status
	original.AddNote(NoteExposedQueues, "first")
	original.AddNote(NoteSlowDisk, "second")
	s := original
	s.RemoveNotes(NoteExposedQueues)
	if !slices.Equal(s.Notes, []string{"second"}) || !slices.Equal(s.NoteCodes, []NoteCode{NoteSlowDisk}) {
		t.Errorf("the remaining notes are %q with the codes %q", s.Notes, s.NoteCodes)
	}
	if original.Notes[0] != "first" || !original.HasNote(NoteExposedQueues) {
		t.Errorf("the original has changed: %q with the codes %q", original.Notes, original.NoteCodes)
	}
}

func TestManualListsEveryNoteCode(t *testing.T) {
	source, err := os.ReadFile("status_notes.go")
	if err != nil {
		t.Fatal(err)
	}
	manual, err := os.ReadFile("../../docs/reference/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	codes := regexp.MustCompile(`NoteCode = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(codes) == 0 {
		t.Fatal("status_notes.go declares no code")
	}
	for _, code := range codes {
		if !strings.Contains(string(manual), "| `"+code[1]+"` |") {
			t.Errorf("docs/reference/cluster.md lacks the code %s", code[1])
		}
	}
}
