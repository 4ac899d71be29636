package console

import (
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

// TestEarlierVersion checks the error when a node of an earlier version does not support a request.
func TestEarlierVersion(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	node := &http.Server{Handler: http.NotFoundHandler()}
	ended := make(chan error, 1)
	go func() { ended <- node.Serve(ln) }()
	err = NewClient(socket).Ask(t.Context(), http.MethodGet, "/api/v1/destinations", nil, new([]string))
	if err == nil || !strings.Contains(err.Error(), "earlier version") {
		t.Errorf("got error %v", err)
	}
	node.Close()
	<-ended
}
