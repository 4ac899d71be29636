package console

import (
	"context"
	"errors"
	"net/http"
	"regexp"
)

// This file serves a cluster that still has nodes of release 0.5. Delete it together with upgrade_notes_test.go in package
// node. Then let the callers of noteCodes read Status.NoteCodes, remove the calls of AcceptFormerPaths, and replace
// getReport with a plain GET request.

// notesOf05 recognizes the notes of release 0.5 by which a command decides. They have no codes.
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

// formerPaths has the paths that a socket of release 0.5 serves beside the routes of the API.
var formerPaths = map[string]string{
	"/api/v1/cluster":          "/status",
	"/api/v1/cluster/transfer": "/transfer",
	"/api/v1/explain":          "/explain",
}

// AcceptFormerPaths passes a request for a former path to h as one for the API. A slave of release 0.5 forwards
// /transfer to the master. In a downgrade, the commands of that release restart the nodes of this one.
func AcceptFormerPaths(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for path, former := range formerPaths {
			if r.URL.Path == former {
				r = r.Clone(r.Context())
				r.URL.Path = path
			}
		}
		h.ServeHTTP(w, r)
	})
}

// getReport sends a GET request, and tries the former path after a refusal. A node of release 0.5 refuses the whole API
// while it waits for its disk.
func (c *Client) getReport(ctx context.Context, path, query string, out any) error {
	err := c.Ask(ctx, http.MethodGet, path+query, nil, out)
	if _, refused := errors.AsType[*Refusal](err); !refused || c.IsRemote() {
		return err
	}
	if c.Ask(ctx, http.MethodGet, formerPaths[path]+query, nil, out) != nil {
		return err
	}
	return nil
}
