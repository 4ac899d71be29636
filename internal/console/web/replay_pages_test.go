package web_test

import (
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/internal/testkit/window"
)

// TestPagesReplay downloads and replays consumed messages, and continues a replay that another program has left unfinished.
func TestPagesReplay(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	s := open(t, false)
	page, address := window.Open(t.Context(), t), strings.TrimPrefix(s.url, "http://")
	page.Visit(address, "#/queues")
	page.Call("/queues/orders/messages", `{"text":"<i>order 1</i>","correlationId":"a","properties":{"rate":{"double":2},"10":"]}\"\\","9":1}}`)
	page.Call("/queues/orders/messages", `{"text":"order 2"}`)
	s.Consume(t, "orders", 2)

	page.Visit(address, "#/queues/orders")
	page.Click(`a[href="#/queues/orders/consumed"]`)
	page.Run(`URL.createObjectURL = (blob) => (blob.text().then((text) => (window.saved = text)), "#")`)
	page.Run(`HTMLAnchorElement.prototype.click = function () { this.download || HTMLElement.prototype.click.call(this) }`) // the browser must not write a file
	page.Click(".consumed td a")
	page.See("pre", "<i>order 1</i>")
	page.See(".facts tr", "rate2double")
	page.See(".facts tr", "Consumed byworker")
	page.Click(`h1 a[href$="/consumed"]`)
	page.See(".consumed td", "<i>order 1</i>")

	t.Log("no action runs with a half-typed time")
	for _, action := range []string{"Download", "Replay …", "Search"} {
		page.Run(`document.querySelector("[name=until]").focus()`)
		page.Do(chromedp.KeyEvent("0101"))
		page.Press(action)
		page.Problem("until", "whole date and time")
		page.Until(`!window.saved && !document.querySelector("dialog")`)
		page.Run(`document.querySelector(".problem").remove()`)
	}
	page.Choose("[name=until]", "2099-01-01T00:00")
	page.Choose("[name=from]", "0020-01-01T00:00")
	page.Press("Download")
	page.Problem("from", "with the year")
	page.EveryLook("consumed-problem")
	page.Choose("[name=from]", "")
	page.Press("Replay …")
	page.Problem("from", "beginning of its period")
	page.Choose("[name=from]", "2020-01-01T00:00")

	page.Press("Download")
	page.See("dialog", "2 message(s) saved as orders-consumed.jsonl")
	page.Confirm()
	page.Until(`window.saved?.split("\n").length === 3 && window.saved.includes(%s)`, `"rate":{"double":2}`)
	page.Run(`fetch(location.origin + "/api/v1/queues/orders/consumed?whole=true").then((r) => r.text()).then((text) => (window.sent = text))`)
	page.Until(`window.sent.includes("[" + window.saved.trim().replace("\n", ",") + "]")`)

	page.Choose("input[name=correlationId]", "a")
	page.Choose("input[name=text]", "order 1")
	page.Press("Replay …")
	page.Submit("to", "auto.>")
	page.Problem("to", "wildcard")
	page.Choose("dialog [name=ids]", "Assign new IDs, for consumers that drop duplicates")
	page.Enter("to", "repair")
	page.See("dialog", "Correlation ID: “a”. Body contains: “order 1”. The copies get new IDs.")
	page.See("dialog", "Replay 1 message(s) to queue://repair?")
	page.See("dialog", "queue://repair does not exist")
	page.Confirm()
	page.See("dialog", "1 message(s) sent to queue://repair")
	page.Confirm()
	page.Absent(".replays .card")

	page.Call("/replays", `{"queue":"orders","from":"2020-01-01T00:00:00Z","to":"repair","text":"order"}`)
	page.See(".replays output", "0 of 2 sent: unfinished")
	page.EveryLook("consumed")
	page.Press("Continue")
	page.See("dialog", "2 message(s) sent to queue://repair")
	page.Confirm()

	page.Run(`location.hash = "#/queues/repair"`)
	page.See("td", "order 2")
	page.Press("Download")
	page.See("dialog", "3 message(s) saved as repair.jsonl")
	page.Until(`window.saved.match(/"QuorateReplay":/g)?.length === 3`)
	page.Confirm()
	page.Click(".messages td a")
	page.Click(`main a[href^="#/trace"]`)
	page.See(".trace tr", "queue://repairuser adminreplayed: An operator replayed")
}
