package test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/window"
)

// TestBrowser uses the web console in a browser: on the master, on a slave, and during a failover.
func TestBrowser(t *testing.T) {
	t.Parallel()
	c, consoles := withConsoles(t, proc.Setup{LongTimeouts: true})
	ctx := timeout(t, 15*time.Minute)
	page := window.Open(ctx, t)
	master := c.Master(ctx)
	slave := c.Nodes[0]
	if slave == master {
		slave = c.Nodes[1]
	}

	t.Log("create a queue; send, read and remove a message")
	const body = `<b id="markup">{"is": "text"}</b>`
	page.Visit(consoles[master], "#/queues")
	page.Press("New queue …")
	page.Enter("name", "orders/<i>eu</i>")
	page.Report("Created the queue")
	page.See("td a", "orders/<i>eu</i>")
	page.Click("td a")
	page.See(".reason.empty", "no pending messages")
	page.Press("Send …")
	page.Until(`(e => e && (e.value = %s, true))(document.querySelector("dialog [name=properties]"))`, "rate:float=1.1")
	page.Enter("text", body)
	page.Report("Sent the message")
	page.See(".preview", body)
	page.See(".reason", "has no consumers")
	page.Click("td a")
	page.Press("Text")
	page.See("pre", body)
	page.See(".facts tr", "rate1.1float")
	page.Absent("#markup")
	page.Do(chromedp.NavigateBack())
	page.Press("Remove …")
	page.Confirm()
	page.See("dialog h2", "Removed 1 message")
	page.Confirm()
	page.See(".reason.empty", "no pending messages")

	t.Log("each view lists its objects")
	page.Call("/topics", `{"name":"prices"}`)
	page.Call("/subscriptions", `{"client":"ann","name":"all","topic":"prices"}`)
	page.Call("/queues/later/messages", `{"properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
	prepareXABranch(ctx, t, master.OpenWire)
	for _, view := range [][3]string{
		{"#/topics", "Topics", "prices"}, {"#/subscriptions", "Durable subscribers", "ann"}, {"#/connections", "Connections", "painter"},
		{"#/queues/paint", "paint", "painter"},
		{"#/scheduled", "Scheduled messages", "queue://later"}, {"#/transactions", "Prepared transactions", "prepared"},
	} {
		page.Visit(consoles[master], view[0])
		page.See("h1", view[1])
		page.See("td", view[2])
	}
	page.Press("Roll back …")
	page.Confirm()
	page.Report("Rolled back")
	page.See("td", "rolled back by an operator")

	t.Log("messages that cannot be moved do not prevent moving the others")
	page.Call("/queues/orders/messages", `{"properties":{"order":1234567890123456789}}`)
	page.Visit(consoles[master], "#/queues/orders")
	page.Run(`{
		const real = window.fetch, parts = [{done: 0, busy: 0, left: 1000}, {done: 7, busy: 0, left: 1000}];
		const problem = {code: "incomplete", error: "any words", detail: "1000 skipped"};
		window.fetch = async (url, init) => {
			if (url.includes("/count?")) return Response.json({messages: 1007});
			if (url.includes("/preview/")) return Response.json({});
			return url.includes("/move?") ? Response.json({...problem, done: parts.shift()}, {status: 409}) : real(url, init);
		};
	}`)
	page.Press("Move …")
	page.Enter("name", "elsewhere")
	page.See("dialog", "Moved 7 of 1,007 messages to queue://elsewhere1000 skipped")
	page.Confirm()
	page.Click("td a")
	page.See("td", "1234567890123456789")

	t.Log("a slave shows the queues of the master")
	page.Visit(consoles[slave], "#/queues")
	page.See("td a", "orders/<i>eu</i>")
	page.Visit(consoles[slave], "#/cluster")
	page.See("tbody", master.Link)
	page.See(".badge.master", "master")
	for _, nodes := range []int{2, 4, 5} {
		page.Run(fmt.Sprintf(`{
			const real = window.real ??= window.fetch;
			window.fetch = async (url, init) => {
				const answer = await real(url, init);
				if (!url.includes("/cluster?")) return answer;
				const s = await answer.json();
				return Response.json({...s, members: Array.from({length: %d}, (_, i) => s.members[i %% s.members.length])});
			};
		}`, nodes))
		page.Until(`document.querySelectorAll(".picture g").length == %s`, fmt.Sprint(nodes))
		page.Until(`(frame => [...document.querySelectorAll(".picture g")].map(n => n.getBoundingClientRect())
			.every(n => n.top >= frame.top && n.bottom <= frame.bottom))(document.querySelector(".picture svg").getBoundingClientRect())`)
	}
	page.Run(`window.fetch = window.real`)

	t.Log("the page stays open while the master is killed")
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	page.See(".badge.missing", "missing")
	page.Visit(consoles[c.Master(ctx)], "#/queues")
	page.See("td a", "orders/<i>eu</i>")

	t.Log("a message removed before the failover is restored exactly once on the new master")
	page.Visit(consoles[c.Master(ctx)], "#/bin")
	page.See("td", "orders/<i>eu</i>")
	page.Press("Restore")
	page.See("dialog h2", "Restored 1 message")
	page.Confirm()
	page.See(".empty", "No entries found")
	page.Visit(consoles[c.Master(ctx)], "#/queues/orders%2F%3Ci%3Eeu%3C%2Fi%3E")
	page.See(".preview", body)
}

// withConsoles starts three nodes and waits until the cluster is complete. It returns the address of
// each node's console.
func withConsoles(t *testing.T, s proc.Setup) (*proc.Cluster, map[*proc.Node]string) {
	t.Helper()
	s.Nodes, s.OpenWire = 3, true
	c := proc.New(t, s)
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	consoles := make(map[*proc.Node]string)
	for i, n := range c.Nodes {
		consoles[n] = fmt.Sprintf("127.0.0.1:%d", ports[i])
		n.Args = append(n.Args, "--console", consoles[n])
	}
	ctx := timeout(t, patience)
	startComplete(ctx, t, c)
	for _, n := range c.Nodes {
		awaitConsole(ctx, t, n)
	}
	return c, consoles
}

// prepareXABranch connects a client and leaves an XA branch in the prepared state.
func prepareXABranch(ctx context.Context, t *testing.T, address string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	p, err := peer.Open(ctx, conn, peer.Options{Login: wire.ConnectionInfo{ClientID: "painter"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	x := &wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}
	step := func(s wire.TransactionStep) wire.Command {
		return &wire.TransactionInfo{ConnectionID: p.ID(), TransactionID: x, Step: s}
	}
	m := &wire.Message{Kind: wire.TypeMessage, ProducerID: p.Producer(1), Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "orders"}, Persistent: true,
		MessageID: &wire.MessageID{ProducerID: p.Producer(1), ProducerSequenceID: 1}, TransactionID: x}
	plain := *m
	plain.Destination, plain.TransactionID = &wire.Destination{Kind: wire.TypeQueue, Name: "paint"}, nil
	plain.MessageID = &wire.MessageID{ProducerID: p.Producer(1), ProducerSequenceID: 2}
	for _, c := range []wire.Command{step(wire.Begin), m, step(wire.End), step(wire.Prepare), &plain} {
		if err := p.Ask(ctx, c); err != nil {
			t.Fatalf("%T: %v", c, err)
		}
	}
}
