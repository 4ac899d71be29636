package api

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// deadlineRecorder counts the writes that were preceded by a fresh write deadline.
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

// TestStreamBodyExtendsDeadline checks that each write gets a new deadline. A large file may then
// take any time on a slow network, and only a stalled client is disconnected.
func TestStreamBodyExtendsDeadline(t *testing.T) {
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	streamBody(t.Context(), w, io.NopCloser(strings.NewReader(strings.Repeat("x", 1<<20))))
	if w.Body.Len() != 1<<20 || w.parts < 2 {
		t.Errorf("got %d bytes, and %d writes with a fresh deadline", w.Body.Len(), w.parts)
	}
}

func TestStreamBodyEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := httptest.NewRecorder()
	defer func() {
		if p := recover(); p != http.ErrAbortHandler || w.Body.Len() > 0 {
			t.Errorf("the response has %d bytes, and ended with %v", w.Body.Len(), p)
		}
	}()
	streamBody(ctx, w, io.NopCloser(strings.NewReader("secret")))
}
