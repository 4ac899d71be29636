package web_test

import (
	"context"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/stuck"
	"github.com/quorate/quorate/internal/testkit/window"
)

// TestPages uses the web console like a first-time user. It stalls queues for each known reason, in
// random order, and fixes each queue using only the controls on the pages. It then visits every
// page.
func TestPages(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	s := open(t, false)
	address := strings.TrimPrefix(s.url, "http://")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	page := window.Open(ctx, t)
	for _, i := range rand.Perm(len(stuck.Ways)) {
		w := &stuck.Ways[i]
		q := &stuck.Queue{TB: t, Station: s.Station, Name: "orders." + w.Code}
		q.Stop(w)
		began := time.Now()
		page.Visit(address, "#/queues")
		page.Until(`(e => e && (e.click(), true))([...document.querySelectorAll("td a")].find(e => e.textContent === %s))`, q.Name)
		page.Absent(".reason.moving")
		page.See(".reason."+w.Code, "")
		repair(page, w.Code)
		t.Logf("%s: repaired after %s", w.Code, time.Since(began).Round(time.Millisecond))
		for _, c := range s.Broker.Connections() { // these clients may have received messages by now
			_ = s.Broker.Disconnect(c.ID)
		}
		good := q.Connect("good")
		q.Subscribe(good, broker.Spec{Prefetch: 10})
		go consume(t.Context(), good)
		page.Visit(address, "#/queues/"+q.Name)
		page.See(".reason.empty", "")
	}
	everyPage(page, address)
}

// TestPagesKeepToTheSelection removes the selected message before a button is pressed. The button
// must not then apply to all other messages.
func TestPagesKeepToTheSelection(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	s := open(t, false)
	page := window.Open(t.Context(), t)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Click("td.tick input")
	page.See(".meant", "1 selected")
	if got, err := s.Broker.Remove(t.Context(), "orders", master.Selection{Most: 1}); got.Done != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	page.See(".meant", "no longer available")
	page.Press("Remove …")
	page.See("dialog", "no longer available")
	page.Confirm()
	page.See(".meant", "all matching")
	page.Click("td.tick input")
	page.Press("Remove …")
	page.Confirm()
	page.Report("Removed 1 message")
	page.See(".empty", "no messages found")
	page.See(".meant", "all matching") // no warning, because the page itself removed the message
}

func TestPagesWarnOfAPurgeThatTheBinCannotKeep(t *testing.T) {
	page := openBrowser(t)
	s := openFor(t, nil, nil, func(c *master.Config) { c.Bin = master.Bin{Keep: time.Hour, Bytes: 1} })
	s.Send(t, "orders", "consumed")
	s.Consume(t, "orders", 1)
	s.Send(t, "orders", "1")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Press("Purge …")
	page.See("dialog p", "cannot be undone. The bin cannot keep")
	page.See("dialog p", "consumed messages stay in the history")
	page.Until(`!document.body.innerText.includes("force")`)
	s.Send(t, "orders", "2")
	page.Confirm()
	page.See("dialog p", "now destroys 2 message")
	// The second half of a double click must not confirm that question.
	page.Until(`(document.querySelector("dialog button[value=yes]").dispatchEvent(new MouseEvent("click", {detail: 2, bubbles: true, cancelable: true})), true)`)
	page.See("dialog[open] p", "now destroys 2 message")
	page.Confirm()
	page.Report("This removed 2 messages. This cannot be undone.")
	page.See(".reason.empty", "")
	page.Click(`a[href$="/consumed"]`)
	page.See(".consumed .preview", "consumed")
}

func TestPagesDeleteOnlyTheConfirmedMessagesOfTheBin(t *testing.T) {
	page := openBrowser(t)
	s := openFor(t, nil, nil, func(c *master.Config) { c.Bin = master.Bin{Keep: time.Hour} })
	remove := func(bodies ...string) {
		for _, body := range bodies {
			s.Send(t, "orders", body)
		}
		if _, err := s.Broker.Remove(t.Context(), "orders", master.Selection{}); err != nil {
			t.Fatal(err)
		}
	}
	remove("1")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/bin")
	page.Press("Delete …")
	page.See("dialog p", "deletes 1 message")
	remove("2", "3")
	page.Confirm()
	page.See("tbody tr:only-child", "View 2")
	if in := s.Broker.InBin(); len(in) == 0 || in[len(in)-1].Messages != 2 {
		t.Errorf("in the bin: %+v", in)
	}
}

func TestPagesOfferAnOperatorOnlyTheBinEntriesOfExistingQueues(t *testing.T) {
	page, users := openBrowser(t), access.NewUsers()
	users.AddChosen("admin", "admin", "operator") // the browser's login
	s := openFor(t, users, nil, func(c *master.Config) { c.Bin = master.Bin{Keep: time.Hour} })
	for _, name := range []string{"kept", "gone"} {
		s.Send(t, name, "1")
		if err := s.Broker.Purge(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Broker.Delete(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/bin")
	page.See("tr:not(:has(button:enabled))", "gonepurged")
	page.See("tr:not(:has(button:disabled))", "keptpurged")
}

// repair applies the remedy that the page offers for the first reason.
func repair(page *window.Window, code string) {
	switch code {
	case "selector":
		page.Press("Move …")
		page.Submit("name", "elsewhere")
		page.Consent()
		page.Report("Moved 2 messages")
	case "transaction":
		page.Click(".reason a")
		page.Press("Commit …")
		page.Confirm()
		page.Report("Committed")
		page.See("td", "committed by an operator")
	case "paused":
		page.Press("Resume the queue")
		page.Report("Resumed")
	default:
		page.Click(".reason .actions button:enabled")
		page.See("dialog h2", "Close the connection of")
		page.Confirm()
		page.Report("Closed the connection")
		page.Absent(".reason." + code)
	}
}

// everyPage opens each view in both themes, at desktop and phone width. It checks that nothing
// overflows horizontally, and that Tab moves the focus to a visible element.
func everyPage(page *window.Window, address string) {
	page.Call("/topics", `{"name":"prices"}`)
	page.Call("/subscriptions", `{"client":"ann","name":"all","topic":"prices"}`)
	page.Call("/queues/later/messages", `{"properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
	page.Call("/queues/"+strings.Repeat("long", 60)+"/messages", `{"text":"`+strings.Repeat("word", 500)+`","properties":{"a\u202eb":"<i>"}}`)
	page.Call("/queues/elsewhere/purge", `{}`)
	for _, theme := range []string{"light", "dark"} {
		for _, width := range []int64{1180, 390} {
			if page.Look(theme, width, 800); width < 500 {
				page.Do(chromedp.EmulateViewport(width, 800, chromedp.EmulateMobile))
			}
			for view, ready := range map[string]string{"cluster": "TLS", "queues": "orders", "queues/elsewhere": "", "topics": "prices", "subscriptions": "ann", "connections": "", "scheduled": "later",
				"transactions": "committed", "bin": "purged", "queues/" + strings.Repeat("long", 60): "word"} {
				page.Visit(address, "#/"+view)
				page.See("main td, main .empty", ready)
				page.Until(`document.documentElement.scrollWidth <= innerWidth`)
				page.Do(chromedp.KeyEvent("\t"), chromedp.KeyEvent("\t"))
				page.Until(`document.activeElement !== document.body && document.activeElement.getBoundingClientRect().width > 0`)
			}
		}
	}
}

func consume(ctx context.Context, c *stuck.Client) {
	for {
		select {
		case d := <-c.Got:
			d.Sub.Ack(d, false, nil, nil)
		case <-ctx.Done():
			return
		}
	}
}

func TestPagesKeepToTheSelectionAfterACopy(t *testing.T) {
	page := openBrowser(t)
	s := open(t, false)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Click("td.tick input")
	page.Press("Copy …")
	page.Submit("name", "copies")
	page.Consent()
	page.Report("Copied 1 message to queue://copies")
	if got, err := s.Broker.Remove(t.Context(), "orders", master.Selection{Most: 1}); got.Done != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	page.See(".meant", "no longer available")
}

func TestPagesMoveNoMoreThanWasConfirmed(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders?selector=JMSRedelivered%3DFALSE")
	page.See("tbody", "2")
	// The count finds one message, as if a failover made the other one match only afterwards.
	page.Until(`(window.fetch = (real => (url, init) => url.includes("/count?") ?
		real(url, init).then(r => r.json()).then(found => Response.json({...found, messages: 1})) : real(url, init))(window.fetch), true)`)
	page.Until(`(e => (e.click(), e.click(), true))([...document.querySelectorAll("main button")].find(e => e.textContent === "Move …"))`)
	page.See("dialog h2", "Move 1 message of orders")
	page.Submit("name", "other")
	page.Consent()
	page.Report("Moved 1 message")
	page.Absent("dialog") // the second click has opened none
	page.See("tbody tr:only-child", "2")
}

func TestPagesCancelAQuestionWithItsView(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Send(t, "orders", "1")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Press("Purge …")
	page.See("dialog p", "removes 1 message")
	page.Until(`(location.hash = "#/topics", true)`)
	page.Absent("dialog")
}

func TestPagesShowTheNumbersOfAJSONBodyUnchanged(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Send(t, "orders", `{"id":1234567890123456789,"tags":[],"note":"a, {b}"}`)
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Click("tbody td a")
	page.Until(`document.querySelector("pre")?.textContent === %s`, "{\n  \"id\": 1234567890123456789,\n  \"tags\": [],\n  \"note\": \"a, {b}\"\n}")
}

func TestPagesRefuseASelectorAfterAChangeOfMaster(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Send(t, "orders", "1")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders?selector=JMSRedelivered%3DFALSE")
	page.Press("Remove …")
	page.See("dialog p", "removes 1 message")
	page.Until(`(window.fetch = (real => (url, init) => url.includes("/cluster?") ? Promise.resolve(Response.json({term: 99})) : real(url, init))(window.fetch), true)`)
	page.Confirm()
	page.See("dialog p", "The master has changed")
}
