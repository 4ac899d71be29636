package backup

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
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

// A node's response cannot make a backup write outside its directory.
func TestFileNameWithPath(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"files":[{"name":"../../../outside"}]}`)
	}))
	defer node.Close()
	fs := vfs.NewMem()
	_, err := open(t, fs).Make(t.Context(), &Remote{Client: node.Client(), URL: node.URL}, Options{})
	if names, _ := fs.List("/"); err == nil || len(names) != 1 {
		t.Errorf("the disk has %v: %v", names, err)
	}
}
