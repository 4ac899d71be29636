package web_test

import (
	"context"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/stuck"
	"github.com/quorate/quorate/internal/testkit/window"
)

// TestPages works with every page as somebody does who has never seen the console: queues stand still for
// reasons in random order, and are found and repaired with what the pages offer.
func TestPages(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("make compat runs this")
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
		for _, c := range s.Broker.Connections() { // who waited has got something by now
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

// TestPagesMeanWhatIsTicked has the ticked message go before a button is pressed. That must not come to mean all others.
func TestPagesKeepToTheSelection(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("make compat runs this")
	}
	s := open(t, false)
	page := window.Open(t.Context(), t)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/orders")
	page.Click("td.tick input")
	page.See(".meant", "the 1 ticked")
	if got, err := s.Broker.Remove(t.Context(), "orders", broker.Selection{Most: 1}); got.Done != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	page.See(".meant", "has gone")
	page.Press("Remove …")
	page.See("dialog", "not here any more")
	page.Confirm()
	page.See(".meant", "all that match")
	page.Click("td.tick input")
	page.Press("Remove …")
	page.Confirm()
	page.See("dialog h2", "1 done")
	page.Confirm()
	page.See(".empty", "no message is here")
	page.See(".meant", "all that match") // the page itself has taken it
}

// repair does what the first reason offers.
func repair(page *window.Window, code string) {
	switch code {
	case "selector":
		page.Press("Move …")
		page.Enter("name", "elsewhere")
		page.See("dialog h2", "2 done")
		page.Confirm()
	case "transaction":
		page.Click(".reason a")
		page.Press("Commit …")
		page.Confirm()
		page.See("td", "committed by an operator")
	default:
		page.Click(".reason .actions button:enabled")
		page.Absent(".reason." + code)
	}
}

// everyPage looks at each view in both themes and on a phone: nothing stands out at the side, and Tab reaches
// something that can be seen.
func everyPage(page *window.Window, address string) {
	page.Call("/topics", `{"name":"prices"}`)
	page.Call("/subscriptions", `{"client":"ann","name":"all","topic":"prices"}`)
	page.Call("/queues/later/messages", `{"properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
	page.Call("/queues/"+strings.Repeat("long", 60)+"/messages", `{"text":"`+strings.Repeat("word", 500)+`","properties":{"a\u202eb":"<i>"}}`)
	page.Call("/queues/elsewhere/purge", `{}`)
	for _, theme := range []string{"light", "dark"} {
		for _, width := range []int64{1180, 390} {
			page.Do(emulation.SetDeviceMetricsOverride(width, 800, 1, width < 500),
				emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}))
			for view, ready := range map[string]string{"cluster": "this node", "queues": "orders", "queues/elsewhere": "", "topics": "prices", "subscriptions": "ann", "connections": "", "scheduled": "later",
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
