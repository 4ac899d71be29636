package console

import "regexp"

// This file serves commands that ask a node of release 0.5, whose notes have no codes. Delete it together with
// upgrade_notes_test.go in package node, and let its callers read Status.NoteCodes.

// notesOf05 recognizes the notes of release 0.5 by which a command decides.
var notesOf05 = []struct {
	code NoteCode
	text *regexp.Regexp
}{
	{NoteOtherCluster, regexp.MustCompile(` has the store of another cluster`)},
	{NoteJoinRefused, regexp.MustCompile(`^the master refuses to add this node`)},
	{NoteDrain, regexp.MustCompile(`^during the drain: `)},
	{NoteConfigDiffers, regexp.MustCompile(`^the configurations of `)},
	{NoteNoQuorum, regexp.MustCompile(`^no quorum: `)},
	{NoteIneligible, regexp.MustCompile(`^this node is not eligible`)},
	{NoteCertificateExpiry, regexp.MustCompile(`the certificate of .* expire[sd] on `)},
}

// noteCodes returns one code for each note. The code of any other note of release 0.5 is empty.
func (s *Status) noteCodes() []NoteCode {
	if len(s.NoteCodes) == len(s.Notes) {
		return s.NoteCodes
	}
	codes := make([]NoteCode, len(s.Notes))
	for i, text := range s.Notes {
		for _, known := range notesOf05 {
			if known.text.MatchString(text) {
				codes[i] = known.code
				break
			}
		}
	}
	return codes
}
