package backup

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
)

// A hangingTransport starts a response and then sends nothing.
type hangingTransport struct{}

func (hangingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(blockedReader{r.Context()})}, nil
}

type blockedReader struct{ ctx context.Context }

func (s blockedReader) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

// A request to a node that hangs in the middle of a response times out, so that the caller can try
// another node.
func TestSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Remote{Client: &http.Client{Transport: hangingTransport{}}, URL: "http://node"}
		if _, err := r.Log(t.Context(), 1, ""); !errors.Is(err, errReadTimeout) {
			t.Errorf("the log: %v", err)
		}
		file, err := r.Read(t.Context(), "1", "a.sst")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(file); !errors.Is(err, errReadTimeout) {
			t.Errorf("a file: %v", err)
		}
	})
}
