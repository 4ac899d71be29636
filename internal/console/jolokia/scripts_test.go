package jolokia_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

type reply struct {
	Status    int
	Timestamp int64
	Request   any
	Value     json.RawMessage
}

// agent returns a node, and a function that sends it a GET.
func agent(t *testing.T) (*station.Station, func(path string) reply) {
	s := station.New(t, master.Config{Name: "localhost"})
	h := s.As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler())
	return s, func(path string) (r reply) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/jolokia"+path, nil))
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil {
			t.Fatalf("%s: %.300s: %v", path, w.Body, err)
		}
		return r
	}
}

const onOrders = "/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders/"

func TestIfModifiedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, get := agent(t)
		known := get("/list?maxDepth=2").Timestamp
		want := func(status int, path string) {
			t.Helper()
			r := get(fmt.Sprintf("%s?maxDepth=2&ifModifiedSince=%d", path, known))
			if known = r.Timestamp; r.Status != status {
				t.Errorf("%s: status %d, want %d", path, r.Status, status)
			}
		}
		want(304, "/LIST")
		s.Send(t, "orders", "1")
		want(200, "/list")
		time.Sleep(time.Second) // virtual time
		want(200, "/list")      // two different lists had the previous timestamp
		s.Send(t, "orders", "2")
		want(304, "/list")
		want(304, "/search/*:*")
	})
}

// The names and values are those of ActiveMQ 5.18.3 with Jolokia 1.6.2.
func TestBrowseMessages(t *testing.T) {
	s, get := agent(t)
	orders := message.Destination{Kind: message.Queue, Name: "orders"}
	for _, m := range []*message.Message{
		{Destination: orders, Persistent: true, Format: message.Text, Body: []byte("hi"), Properties: []message.Property{{Name: "region", Value: "EU"}, {Name: "n", Value: int16(3)}}},
		{Destination: orders, Persistent: true, Format: message.Bytes, Body: []byte(strings.Repeat("\xfe", 300))},
	} {
		if _, err := s.Model.With(model.User{Role: model.Admin}).Send(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	got := string(get(onOrders + "browseMessages()").Value)
	for _, want := range []string{`"text":"hi"`, `"properties":{"region":"EU","n":3}`, `"jMSDeliveryMode":2`, `"jMSMessageID":"ID:`, `"physicalName":"orders"`,
		`"content":{"offset":0,"data":[` + strings.Repeat("-2,", 299) + `-2],"length":300}`, `"bodyLength":300`, `"jMSXMimeType":"jms/bytes-message"`} {
		if !strings.Contains(got, want) {
			t.Errorf("%.80s is not in %s", want, got)
		}
	}
}

func TestOperationsOfLaterReleases(t *testing.T) {
	s, get := agent(t)
	s.Send(t, "orders", "first")
	for _, operation := range []string{"sendTextMessageWithProperties/body=a,b;colour=red/;", "purge(long)/0", "purge(long)/1"} {
		if r := get(onOrders + operation + "?includeRequest=false"); r.Status != 200 || r.Request != nil {
			t.Errorf("%s: %+v", operation, r)
		}
	}
	var rows []struct{ Text, PropertiesText string }
	if err := json.Unmarshal(get(onOrders+"browse").Value, &rows); err != nil || fmt.Sprint(rows) != "[{a,b {colour=red}}]" {
		t.Errorf("the queue has %v: %v", rows, err)
	}
}

// A part of the value must not be sent before the beginning of the response.
func TestLargeReadWithLongTexts(t *testing.T) {
	s, get := agent(t)
	for i := range 80 {
		sub := store.Subscription{Client: "app", Name: fmt.Sprint(i), Topic: "news", Selector: "a = '" + strings.Repeat("x", 15<<10) + "'"}
		if err := s.Broker.CreateDurable(t.Context(), sub); err != nil {
			t.Fatal(err)
		}
	}
	if r := get("/read/org.apache.activemq:endpoint=Consumer,*/Selector"); len(r.Value) < 1<<20 {
		t.Errorf("status %d with %d bytes", r.Status, len(r.Value))
	}
}
