package test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/window"
)

// An operator knows only HAProxy's address, and never reloads the page. The master is killed in the
// middle of a retry's dialog, and between a purge and its undoing.
func TestAnyNodeKillsWithConsoleBehindHAProxy(t *testing.T) {
	failoverRounds(t, "QUORATE_FAILOVER_KILLS")
	ctx := timeout(t, 15*time.Minute)
	c, consoles := withConsoles(t, proc.Setup{LongTimeouts: true, Extra: `securityToken="test"`})
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	addresses := map[string]string{"bind :8161": "bind " + address}
	for i, n := range c.Nodes {
		addresses[fmt.Sprintf("10.0.1.%d:8161", i+1)] = consoles[n]
	}
	runHAProxy(ctx, t, "console", addresses)
	page := window.Open(ctx, t)
	eventually(ctx, t, "HAProxy listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	open := func(view string) { page.Run(fmt.Sprintf("location.hash = %q", view)) }
	picture := func(name string) {
		if dir := os.Getenv("QUORATE_PICTURES"); dir != "" {
			page.Do(chromedp.EmulateViewport(1280, 700))
			png := page.Get(chromedp.CaptureScreenshot())
			if err := os.WriteFile(filepath.Join(dir, "balanced-"+name+".png"), png, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	kill := func() *proc.Node {
		master := c.Master(ctx)
		if err := master.Kill(); err != nil {
			t.Fatal(err)
		}
		return master
	}
	wantOrders := func(n string) { page.Until(`document.querySelectorAll(".preview").length == %s`, n) }

	page.Visit(address, "#/queues")
	page.See("#user", "admin")
	page.Run(`window.loadedOnce = true`)
	page.Call("/subscriptions", `{"client":"ann","name":"all","topic":"prices"}`)
	page.Call("/topics/prices/messages", `{"text":"a price"}`)
	for i := range 3 {
		page.Call("/queues/orders/messages", fmt.Sprintf(`{"text":"order %d","correlationId":"c%[1]d","timeToLiveMillis":1}`, i))
	}
	page.See("td a", "ActiveMQ.DLQ")
	open("#/queues/ActiveMQ.DLQ")
	wantOrders("3")
	page.Until(`(e => e && (e.click(), true))([...document.querySelectorAll(".meant ~ button")].find(e => e.textContent === %s))`, "Retry …")
	page.See("dialog h2", "Retry 3 messages")
	killed := kill()
	page.Confirm()
	page.See("dialog h2", "Returned 3 messages")
	page.Confirm()
	open("#/cluster")
	page.See(".badge.missing", "missing")
	picture("cluster")
	c.Start(killed)
	waitAllReady(ctx, t, c)

	open("#/queues/orders")
	wantOrders("3")
	page.Press("Purge …")
	page.See("dialog p", "removes 3 message")
	page.Confirm()
	page.Report("This removed 3 messages")
	wantOrders("0")
	open("#/bin")
	page.See("td", "orders")
	killed = kill()
	page.Press("Restore")
	page.See("dialog h2", "Restored 3 message")
	page.Confirm()

	open("#/search")
	wantOrders("3")
	picture("search")
	page.Do(chromedp.SetValue(chromedp.CSS("[name=correlationId]"), "c1"))
	page.Press("Search")
	wantOrders("1")
	page.Click(`td[data-label="Message ID"] a`)
	page.See("pre", "order 1")
	page.Click(`main a[href^="#/trace"]`)
	page.See("h2", "(incomplete)")
	picture("trace")
	open("#/subscriptions/all?client=ann")
	page.See(".preview", "a price")
	picture("subscription")
	page.Click("td a")
	page.See("pre", "a price")
	open("#/audit")
	page.See(".warnings", killed.Link)
	page.See("td", "bring back")
	picture("audit")
	open("#/backups")
	page.See(".tile", "none recorded")
	picture("backups")
	open("#/configuration")
	page.See(".configuration option:checked", c.Master(ctx).Link)
	page.See(".tile", "Honoured")
	picture("configuration")
	c.Start(killed)
	waitAllReady(ctx, t, c)
	kill()
	page.See("option:checked", c.Master(ctx).Link) // a page about the master moves to the next one
	page.Until(`window.loadedOnce && document.querySelector("#notice").hidden`)
}
