package web_test

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/stuck"
	"github.com/quorate/quorate/internal/testkit/window"
)

// incident records eight minutes of history. Two consumers keep up with the queue "orders" until
// one of them stops acknowledging and the other disconnects. It returns the time of the first sample
// with a backlog.
func incident(t *testing.T, s *testConsole) (began time.Time) {
	const step, samples, healthy = 5 * time.Second, 96, 60
	q := &stuck.Queue{TB: t, Station: s.Station, Name: "orders"}
	stops, leaves := q.Connect("<i>billing</i>"), q.Connect("shipping")
	q.Subscribe(stops, broker.Spec{Prefetch: 1})
	q.Subscribe(leaves, broker.Spec{Prefetch: 1})
	start := time.Now().Truncate(step).Add(-(samples - 1) * step)
	for i := range samples {
		if i == healthy {
			leaves.Conn.Close()
		}
		for range 4 + i%3 {
			s.Send(t, q.Name, "order")
			if i < healthy {
				acknowledgeNext(t, stops, leaves)
			}
		}
		s.Model.SampleHistory(t.Context(), start.Add(time.Duration(i)*step), step)
	}
	s.Adjust(func(st *console.Status) {
		st.Failovers = []console.Failover{{At: start.Add(2 * time.Minute), Term: 3, Master: "node1:61619", Cause: console.CauseCrash, Gap: 40}}
	})
	return start.Add(healthy * step)
}

// acknowledgeNext acknowledges the next delivery to either client, and waits for the outcome.
func acknowledgeNext(t *testing.T, a, b *stuck.Client) {
	var d *broker.Delivery
	select {
	case d = <-a.Got:
	case d = <-b.Got:
	}
	done := make(chan error, 1)
	d.Sub.Ack(d, false, nil, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// firstRateIsUnknown checks that one reading of the counters does not appear as a rate of 0.
const firstRateIsUnknown = `import(new URL("spark.js", document.querySelector("script[type=module]").src)).then(({ Rates }) => {
	const rates = new Rates();
	rates.note("q", [5, 3]);
	return rates.text("q") === "Measuring …";
})`

// TestPagesShowHistory finds the start of a backlog and the consumer that stopped, and checks the
// charts in both themes at desktop and phone width.
func TestPagesShowHistory(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	s := open(t, false)
	page, address := window.Open(t.Context(), t), strings.TrimPrefix(s.url, "http://")
	began := incident(t, s)
	const depth = `.chart[data-title="Pending messages"]`

	page.Look("light", 1180, 900)
	page.Visit(address, "#/queues/orders")
	page.See(depth+" .note", "The backlog began at about "+began.Format(time.DateTime))
	page.See(`td[data-label="Client"]`, "<i>billing</i> of orders")
	page.See(`td[data-label="Last acknowledgement"]`, " ago, at ")
	page.See(`.chart[data-title="Exits by reason"] .legend`, "acknowledged")
	page.Until(firstRateIsUnknown)
	page.See(".tile", "0 in, 0 out")

	pointAt(page, depth, began.Add(time.Minute))
	page.See(depth+" figcaption", began.Add(time.Minute).Format(time.DateTime))
	page.See(depth+" .legend", "Pending 64")
	page.See(`.chart[data-title="Consumers"] .legend`, "Consumers 1") // the charts share the pointer
	pointAt(page, depth, began.Add(-3*time.Minute))
	page.See(depth+" .note", "Failover to node1:61619")
	page.See(`.chart[data-title="Consumers"] .legend`, "Consumers 2")

	page.Until(hasColor, depth, "14,124,102")
	page.Click("#theme")
	page.Until(hasColor, depth, "60,194,162")
	page.Click(depth + " .legend button")
	page.Until("!"+hasColor, depth, "60,194,162")
	page.Until(`(localStorage.removeItem("theme"), true)`)

	page.Press("24 hours")
	page.See(`.history[data-range="24h"]`, "")
	page.Visit(address, "#/cluster")
	page.See(`.history[data-range="24h"] .chart[data-title="Replication lag"] .legend`, "node2:61619")
	page.Press("10 minutes")
	page.See(`.history[data-range="10m"] .chart[data-title="Free disk space"][data-marks="1"] .legend`, "node1:61619")

	for _, view := range []string{"cluster", "queues", "queues/orders"} {
		page.Visit(address, "#/"+view)
		for theme, line := range map[string]string{"light": "14,124,102", "dark": "60,194,162"} {
			for _, width := range []int64{1180, 390} {
				page.Look(theme, width, 900)
				page.Until(hasColor, depth, line)
				page.Until(`[...document.querySelectorAll(".plot")].every(e => Math.abs(e.querySelector("canvas").clientWidth - e.clientWidth) <= 1)`)
			}
		}
		page.EveryLook("history-" + path.Base(view))
	}

	s.Send(t, "new", "not sampled yet")
	page.Visit(address, "#/queues/new")
	page.See(".coverage", "begins with the next sample")
	s.Demote()
	page.Visit(address, "#/cluster")
	page.See(depth+" .note", "The backlog began")
}

// hasColor is a condition for Window.Until: the canvas of a chart has an opaque pixel with a color.
const hasColor = `((canvas, color) => canvas && new Uint32Array(canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data.buffer)
	.some(p => p >>> 24 === 255 && [p & 255, p >> 8 & 255, p >> 16 & 255].join() === color))(document.querySelector(%s + " canvas"), %s)`

// pointAt moves the mouse to a time in a chart of the last 10 minutes.
func pointAt(page *window.Window, chart string, at time.Time) {
	// Requests for the history are held from here on, so that the chart does not move under the pointer.
	page.Until(`(window.realFetch ??= fetch, window.fetch = (url, init) => (url.includes("/history?range=10m") ? Promise.reject(new Error("held")) : realFetch(url, init)))`)
	place := page.Get(chromedp.Evaluate[[2]float64](fmt.Sprintf(`(plot => {
		plot.scrollIntoView({block: "center"});
		const box = plot.getBoundingClientRect(), start = Date.parse(plot.closest(".history").dataset.start) / 1000;
		return [box.left + box.width * (%d - start) / 595, box.top + box.height / 2];
	})(document.querySelector(%q))`, at.Unix(), chart+" .u-over")))
	page.Do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, place[0], place[1]))
}
