package web_test

import (
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/window"
)

// TestPagesAccountForMessages follows the links from the lists to each balance, and from a
// message to its trace.
func TestPagesAccountForMessages(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	s := open(t, false)
	page, address := window.Open(t.Context(), t), strings.TrimPrefix(s.url, "http://")
	const id, queue = `ID:<b id="markup">/a?b=c&d#e%`, "<i>in</i>"
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	if _, err := s.Broker.Post(t.Context(), &message.Message{ID: id, Destination: message.Destination{Kind: message.Queue, Name: queue}, Persistent: true,
		Properties: []message.Property{{Name: "traceparent", Value: "00-" + traceID + "-00f067aa0ba902b7-01"}, {Name: "tracestate", Value: "a=" + queue}}}); err != nil {
		t.Fatal(err)
	}
	page.Visit(address, "#/queues")
	page.Call("/queues/<i>in<%2Fi>/move", `{"all":true,"to":"queue://out"}`)
	page.Call("/subscriptions", `{"client":"c/1?","name":"red/all","topic":"prices","selector":"color = 'red'"}`)
	page.Call("/topics/prices/messages", `{"properties":{"color":"red"}}`)
	page.Call("/topics/prices/messages", `{}`)
	follow := func(text string) {
		page.Until(`(e => e && (e.click(), true))([...document.querySelectorAll("main a")].find(e => e.textContent === %s))`, text)
	}

	page.See("td", "moved 1")
	follow(queue)
	page.See(".balance tr", "Left: moved1An operator moved the message")
	page.See(".balance tr", "Unaccounted0")
	page.Visit(address, "#/topics")
	follow("prices")
	page.See(".balance tr", "Not enqueued: no_subscription1")
	page.Visit(address, "#/subscriptions")
	follow("red/all")
	page.See(".balance tr", "Pending1")

	page.Visit(address, "#/queues/out")
	page.Click(`td a[href^="#/queues/out/"]`)
	follow("Trace this message")
	page.See(".trace tr", "leftqueue://"+queue+"user adminmoved: An operator moved")
	page.See(".trace tr", "queue://outpendingfirst sent to queue://"+queue)
	page.See(".trace h2", "History since")
	page.Absent("#markup, main i")
	page.Until(`document.querySelector("input[type=search]").value === %s`, id)
	page.See(".trace tr", "-00f067aa0ba902b7-01a="+queue)
	follow(traceID)
	page.See(".trace tr", id+"leftqueue://"+queue)
	page.See(".trace tr", id+"queue://outpending")
	page.Absent("#markup, main i")

	page.Until(`document.querySelector("input[type=search]").value = "ID:other"`)
	page.Press("Trace")
	page.See(".trace li", "does not prove that the message never arrived")
}
