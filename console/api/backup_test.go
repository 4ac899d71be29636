package api

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// timed notes until when each part of an answer has to be written.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	until time.Time
	parts int
}

func (w *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	w.until = t
	return nil
}

func (w *deadlineRecorder) Write(b []byte) (int, error) {
	if time.Until(w.until) > writeIdleTimeout/2 {
		w.parts++
	}
	w.until = time.Time{}
	return w.ResponseRecorder.Write(b)
}

// A big file may take as long as a slow line needs: only a client that reads nothing has to end.
func TestStreamBodyExtendsDeadline(t *testing.T) {
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	streamBody(w, io.NopCloser(strings.NewReader(strings.Repeat("x", 1<<20))))
	if w.Body.Len() != 1<<20 || w.parts < 2 {
		t.Errorf("%d bytes, of which %d parts had time of their own", w.Body.Len(), w.parts)
	}
}
