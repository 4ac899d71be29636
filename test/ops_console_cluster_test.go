package test

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/window"
)

// holdMessages subscribes a STOMP client that acknowledges nothing, and returns a function that reads up to a frame
// with the given text.
func holdMessages(t *testing.T, address, clientID, destination string, prefetch int) (await func(text string)) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	frames := bufio.NewReader(conn)
	await = func(text string) {
		t.Helper()
		for frame := ""; !strings.Contains(frame, text); {
			if err = conn.SetReadDeadline(time.Now().Add(patience)); err == nil {
				frame, err = frames.ReadString(0)
			}
			if err != nil {
				t.Fatalf("%s has not received %q after %q: %v", clientID, text, frame, err)
			}
		}
	}
	fmt.Fprintf(conn, "CONNECT\naccept-version:1.2\nclient-id:%s\n\n\x00SUBSCRIBE\nid:1\ndestination:%s\nack:client\nactivemq.prefetchSize:%d\nreceipt:1\n\n\x00",
		clientID, destination, prefetch)
	await("RECEIPT")
	return await
}

// TestConsoleShowsTheCluster follows transfers, a crash and an outage on one slave's console.
func TestConsoleShowsTheCluster(t *testing.T) {
	proc.OnlyIfLong(t)
	ctx := timeout(t, 15*time.Minute)
	c, consoles := withConsoles(t, proc.Setup{LongTimeouts: true,
		Elements: `<systemUsage><systemUsage><storeUsage><storeUsage limit="900000 gb"/></storeUsage></systemUsage></systemUsage>`})
	first := c.Master(ctx)
	second, watcher := c.Others(first)[0], c.Others(first)[1]
	page := window.Open(ctx, t)
	open := func(view string) { page.Run(fmt.Sprintf("location.hash = %q", view)) }
	publish := func(n int) {
		for range n {
			page.Call("/topics/prices/messages", `{"text":"a price"}`)
		}
	}
	transfer := func(to *proc.Node) {
		page.Press("Transfer leadership …")
		page.Enter("to", to.Link)
	}
	page.Visit(consoles[watcher], "#/configuration")
	page.See("#node", watcher.Link+" (slave)")
	page.See("tr", "lowered from 900000 gb")
	page.EveryLook("lowered-limit")

	t.Log("a closed client learns the reason")
	await := holdMessages(t, first.Stomp, "billing", "/queue/orders", 1)
	open("#/connections")
	page.See("td", "billing")
	page.Run(`fetch(location.origin + "/api/v1/connections").then(r => r.json())
		.then(l => fetch(location.origin + "/api/v1/connections/" + encodeURIComponent(l.items[0].id), {method: "DELETE"}))`)
	await("message:Closed by an operator.")

	t.Log("a transfer reports the messages that a subscriber has lost")
	holdMessages(t, first.Stomp, "ticker", "/topic/prices", 100)
	publish(30)
	open("#/cluster")
	transfer(second)
	page.See("dialog h2", "30 message(s) were discarded")
	page.See("dialog p", "master is now "+second.Link)
	page.EveryLook("transfer-loss")
	page.Confirm()
	page.See("tr", "by an operator; 30 message(s) discarded")

	t.Log("a transfer that would discard a backlog needs a confirmation")
	waitAllReady(ctx, t, c)
	holdMessages(t, second.Stomp, "ticker", "/topic/prices", 1)
	publish(5)
	page.See("tr", first.Link+"version")
	page.Press("Transfer leadership …")
	page.Until(`(e => e && (e.value = %s, e.form.requestSubmit(), true))(document.querySelector("dialog [name=to]"))`, first.Link)
	page.See("dialog h2", "Discard messages?")
	page.Click("dialog button.danger")
	page.See("dialog h2", "5 message(s) were discarded")
	page.Confirm()

	t.Log("the audit log has the records of both masters")
	open("#/audit?kind=changes&search=discarded")
	page.See("tr", "30 messages were discarded")
	page.See("tr", "5 messages were discarded")
	page.Choose("input[type=search]", "billing")
	page.See("tr", "disconnect")
	waitAllReady(ctx, t, c)
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	page.Choose("input[type=search]", "")
	page.See(".warnings", "The records of "+first.Link+" are missing")
	page.See(".alert.fragile", first.Link)
	page.EveryLook("cluster-audit")
	open("#/cluster")
	page.See("tr", "lost its network"+first.Link)
	page.EveryLook("cluster-crash")

	if err := second.Kill(); err != nil {
		t.Fatal(err)
	}
	open("#/queues")
	page.See(".alert.outage", "Start or reconnect 1 of these nodes")
	page.See("#notice", "cannot be loaded")
	c.Start(first, second)
	page.Absent(".alert")
	page.See("td", "orders")
}

// The other nodes notice a frozen master only after a second, and that second is downtime.
func TestDowntimeIncludesTheDetection(t *testing.T) {
	proc.OnlyIfLong(t)
	ctx := timeout(t, patience)
	c := proc.New(t, proc.Setup{Nodes: 3})
	frozen := startComplete(ctx, t, c)
	awaitStatus(ctx, t, frozen, "all members are upgraded", func(st console.Status) bool { return len(st.Notes) == 0 || st.Members[0].Key != "" })
	if err := frozen.Pause(); err != nil {
		t.Fatal(err)
	}
	var f console.Failover
	awaitStatus(ctx, t, c.Others(frozen)[0], "the failover is listed", func(st console.Status) bool {
		if len(st.Failovers) > 0 {
			f = st.Failovers[0]
		}
		return f.Previous == frozen.Link
	})
	if t.Logf("%+v", f); f.Cause != console.CauseCrash || f.Gap < 900 {
		t.Errorf("got %+v, want a crash that includes the leader timeout", f)
	}
	if err := frozen.Resume(); err != nil {
		t.Fatal(err)
	}
}
