package forward

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var ann = Caller{Name: "ann", Source: "192.0.2.1:9", Port: "https"}

func pass(t *testing.T, r *http.Request, h http.HandlerFunc) (*httptest.ResponseRecorder, error) {
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer near.Close()
	serving.Go(func() { Serve(t.Context(), "node2", far, h) })
	w := httptest.NewRecorder()
	return w, Pass(w, WithCaller(r, ann), near)
}

func TestLongRequestKeepsItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const target = "/queues/a%2Fb/%2E%2E?selector=a;b"
		r := httptest.NewRequest("POST", target, strings.NewReader("body"))
		r.SetBasicAuth("ann", "secret")
		r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString([]byte(`{"name":"root","port":"socket"}`)))
		w, err := pass(t, r, func(w http.ResponseWriter, r *http.Request) {
			if c := CallerOf(r.Context()); c.Name != "ann" || c.Origin() != "192.0.2.1:9 via node2" || r.RequestURI != target || r.Header.Get("Authorization") != "" {
				t.Errorf("%+v requests %s with %v", c, r.RequestURI, r.Header)
			}
			body, _ := io.ReadAll(r.Body)
			<-time.After(time.Hour)
			w.Write(body)
		})
		if err != nil || w.Body.String() != "body" {
			t.Errorf("got %q, %v", w.Body, err)
		}
	})
}

// Jolokia changes the broker with GET, which an HTTP client usually repeats.
func TestUnansweredRequestIsNotRepeated(t *testing.T) {
	executed := 0
	w, err := pass(t, httptest.NewRequest("GET", "/", nil), func(http.ResponseWriter, *http.Request) {
		executed++
		panic(http.ErrAbortHandler)
	})
	if err == nil || executed != 1 || w.Body.Len() > 0 {
		t.Errorf("executed %d times: %q, %v", executed, w.Body, err)
	}
}

func TestRefusalOfAnUnreadBodyArrives(t *testing.T) {
	w, err := pass(t, httptest.NewRequest("POST", "/", strings.NewReader(strings.Repeat("x", 1<<20))), http.NotFound)
	if err != nil || w.Code != http.StatusNotFound {
		t.Errorf("got %d, %v", w.Code, err)
	}
}

func FuzzCaller(f *testing.F) {
	f.Add([]byte(`{"name":"ann","port":"http","Via":"x"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if c, err := parseCaller(base64.StdEncoding.EncodeToString(text)); c.Via != "" || (err == nil) != (c.Port != "") {
			t.Errorf("got %+v, %v", c, err)
		}
	})
}
