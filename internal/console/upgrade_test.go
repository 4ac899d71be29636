package console

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestFormerPathsReachTheAPI(t *testing.T) {
	s := New(&fakeNode{}, slog.New(slog.DiscardHandler))
	s.Mount("/api/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { writeJSON(w, http.StatusOK, r.URL.RequestURI()) }))
	c := run(t, filepath.Join(t.TempDir(), "s"), s)
	for former, want := range map[string]string{"/status": "/api/v1/cluster", "/transfer": "/api/v1/cluster/transfer", "/explain?destination=q": "/api/v1/explain?destination=q"} {
		var got string
		if err := c.Ask(t.Context(), http.MethodGet, former, nil, &got); err != nil || got != want {
			t.Errorf("%s arrives as %q, want %q: %v", former, got, want, err)
		}
	}
}

func TestFormerNodeReportsWithoutItsDisk(t *testing.T) {
	routes := http.NewServeMux()
	routes.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusServiceUnavailable, map[string]string{"error": "the disk is full"})
	})
	routes.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, Status{Role: Failed}) })
	routes.HandleFunc("GET /explain", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusOK, Explanation{Destination: r.FormValue("destination")})
	})
	path := filepath.Join(t.TempDir(), "s")
	socket, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: socket, Config: &http.Server{Handler: routes}}
	server.Start()
	defer server.Close()
	c := NewClient(path)
	if st, err := c.Status(t.Context()); err != nil || st.Role != Failed {
		t.Errorf("status %+v, %v", st, err)
	}
	d := message.Destination{Kind: message.Topic, Name: "a b&c"}
	if x, err := c.Explain(t.Context(), d); err != nil || x.Destination != d.String() {
		t.Errorf("explanation %+v, %v", x, err)
	}
}
