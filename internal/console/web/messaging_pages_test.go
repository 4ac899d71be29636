package web_test

import (
	"fmt"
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

// A messagingPage is a browser at a console that has a bin.
type messagingPage struct {
	*window.Window
	console *testConsole
}

func openMessaging(t *testing.T, users *access.Users) messagingPage {
	page := messagingPage{openBrowser(t), openFor(t, users, nil, func(c *master.Config) { c.Bin = master.Bin{Keep: time.Hour} })}
	page.Look("light", 1280, 800)
	page.Visit(strings.TrimPrefix(page.console.url, "http://"), "#/queues")
	page.See("h1", "Queues")
	return page
}

// open shows a view without loading the page again.
func (p messagingPage) open(view string) { p.Run(fmt.Sprintf(`location.hash = %q`, view)) }

// bodies waits until the list shows exactly these messages.
func (p messagingPage) bodies(all ...string) {
	p.Until(`[...document.querySelectorAll(".preview")].map(e => e.textContent).join() === %s`, strings.Join(all, ","))
}

// filter enters a filter, as a user does before pressing Enter.
func (p messagingPage) filter(name, text string) {
	p.Until(`(e => e && (e.value = %s, e.dispatchEvent(new Event("change", {bubbles: true}))))(document.querySelector(%s))`, text, "main [name="+name+"]")
}

func TestPagesKeepFormsOpenAndReportResults(t *testing.T) {
	page := openMessaging(t, nil)
	page.Press("New queue …")
	page.Submit("name", "orders.>")
	page.Problem("name", "wildcards")
	page.Enter("name", "orders")
	page.See("dialog h2", "Created the queue orders")
	page.Until(`document.querySelectorAll("dialog button").length === 1`)
	page.Click("dialog a")

	page.Press("Send …")
	page.Choose("dialog [name=text]", "[INFO] payment received")
	for lines, problem := range map[string]string{"region": "name=value", "=x": "name=value", "a:Int=2": "none of the types", "a=1\na:int=2": "twice", "region:int=x": "region"} {
		page.Submit("properties", lines)
		page.Problem("properties", problem)
	}
	page.Choose("dialog [name=properties]", "region:int=1")
	page.Submit("priority", "12")
	page.Problem("priority", "priority")
	page.EveryLook("send")
	page.Enter("priority", "5")
	page.Report("Sent the message to queue://ordersIts message ID is ID:")
	page.Click(".messages td a")
	page.Until(`document.querySelector("pre")?.textContent === "[INFO] payment received"`)
	page.Do(chromedp.NavigateBack())

	t.Log("a wrong filter leaves no rows to act on")
	page.bodies("[INFO] payment received")
	page.filter("selector", "order-17")
	page.Problem("selector", "selector")
	page.bodies()
	page.EveryLook("selector")
	page.filter("selector", "region = 1")
	page.Absent(".problem")

	t.Log("a move asks before it creates a queue")
	page.Press("Move …")
	page.Submit("name", "orders.>")
	page.Problem("name", "wildcard")
	page.Submit("name", "/queue/orders")
	page.Problem("name", "already in queue://orders")
	page.Submit("name", "ordres")
	page.Problem("name", "queue://ordres does not exist")
	page.EveryLook("move")
	page.Click("dialog .consent input")
	page.Submit("name", "archive")
	page.Problem("name", "queue://archive does not exist")
	page.Consent()
	page.Report("Moved 1 message to queue://archive")
	if _, exists := page.console.Broker.Destination(destination("ordres")); exists {
		t.Error("the mistyped queue exists")
	}

	page.open("#/subscriptions")
	page.Press("New subscription …")
	page.Choose("dialog [name=client]", "ann")
	page.Choose("dialog [name=topic]", "queue://orders")
	page.Submit("name", " ")
	page.Problem("name", "blank")
	page.Submit("name", "all")
	page.Problem("topic", "not a topic")
	page.Enter("topic", "prices")
	page.Report("Created the subscription all of client ann")
	page.Call("/topics/prices/messages", `{"text":"a price"}`)
	page.See("tr", "offlinefor at least")
	page.See(`td[data-label="Oldest message"]`, " s")
	page.EveryLook("subscribers")
	page.Click("td a")
	page.See(".tile", "Stateoffline")
	page.EveryLook("subscription")
	page.Press("Delete …")
	page.Confirm()
	page.Report("This removed 1 message. You can undo this")
	page.See(".empty", "No durable subscriptions")
}

func TestPagesReportAPartialRestoreAndCloseAConnection(t *testing.T) {
	page := openMessaging(t, nil)
	q := &stuck.Queue{TB: t, Station: page.console.Station, Name: "payments.settlement.europe"}
	q.Subscribe(q.Connect("billing"), broker.Spec{Prefetch: 1})
	for range 3 {
		page.console.Send(t, q.Name, "1")
	}
	page.See("td a", q.Name)
	page.EveryLook("queues")
	page.Call("/queues/"+q.Name+"/purge", "{}")
	page.open("#/bin")
	page.Press("Restore")
	page.Report("Restored 2 of 3 messages") // the consumer holds the first one
	page.open("#/connections")
	page.See("td", "billing")
	page.EveryLook("connections")
	page.Press("Close …")
	page.See("dialog h2", "Close the connection of billing")
	page.Confirm()
	page.Report("Closed the connection of billing")
}

func TestPagesShowAndRestoreOneEntryForEachOperation(t *testing.T) {
	page := openMessaging(t, nil)
	for i := range 4 {
		page.Call("/queues/orders/messages", fmt.Sprintf(`{"text":"m%d","persistent":%t}`, i, i%2 == 0))
	}
	page.open("#/queues/orders")
	page.Press("Purge …")
	page.Confirm()
	page.See("dialog", "Purged the queue ordersThis removed 4 messages. You can undo this from the bin for a limited time. Its entry is ")
	page.Click("dialog a")
	page.See("tbody tr:only-child", "orderspurged")
	page.EveryLook("bin")
	page.Click("td a")
	page.bodies("m0", "m1", "m2", "m3")
	page.EveryLook("bin-entry")
	page.Click("tr:nth-child(2) td a")
	page.See("pre", "m1")
	page.open("#/bin")
	page.Press("Restore")
	page.See("dialog h2", "Restored 4 messages to orders")
	page.Click("dialog a")
	page.bodies("m0", "m1", "m2", "m3")
}

func TestPagesTellScheduledMessagesApart(t *testing.T) {
	users := access.NewUsers()
	users.AddChosen("admin", "admin", "operator") // the browser's login
	page := openMessaging(t, users)
	page.Call("/queues/later/messages", `{"text":"now"}`)
	page.Call("/queues/other/messages", `{"text":"other","properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
	page.open("#/queues/later")
	for i, body := range []string{"first", "second"} {
		page.Press("Send …")
		page.Choose("dialog [name=text]", body)
		page.Enter("delay", fmt.Sprint(3600+i))
		page.Report("Scheduled the message for queue://later")
	}
	page.Click(`main a[href^="#/scheduled"]`)
	page.bodies("first", "second")
	page.EveryLook("scheduled")
	page.Click("td a")
	page.See("pre", "first")
	page.Do(chromedp.NavigateBack())

	page.Press("Reschedule …")
	page.Until(`document.activeElement.name === "at"`)
	page.Do(chromedp.KeyEvent("\b"))
	page.Click("dialog button[value=yes]")
	page.Problem("at", "whole date and time")
	page.Submit("at", "2020-01-01T00:00")
	page.Problem("at", "has passed")
	page.Consent()
	page.Report("is due now")
	page.bodies("second")
	page.Press("Remove …")
	page.See("dialog p", "Only a user with the role admin can undo this")
	page.Confirm()
	page.Report("Only a user with the role admin can undo this")
	page.open("#/bin")
	page.See("tr:not(:has(button:enabled))", "scheduled messagesremoved")
	page.Click("td a")
	page.See("tr", "queue://later, due")
}

func TestPagesEraseWhatTheSearchSelects(t *testing.T) {
	page := openMessaging(t, nil)
	for _, body := range []string{"ann 1", "ann 2", "bob"} {
		page.console.Send(t, "orders", body)
	}
	page.console.Consume(t, "orders", 1)
	page.open("#/search")
	page.Press("Erase …")
	page.Report("An erasure needs")
	page.Choose("[name=text]", "ann")
	page.Press("Erase …")
	page.See("dialog", "(history: 1, pending: 1). Body contains: “ann”.")
	page.Confirm()
	page.Report("Erased 2 messages")
	page.open("#/queues/orders")
	page.bodies("bob")
}

func TestPagesFindMessages(t *testing.T) {
	page := openMessaging(t, nil)
	for i := range 45 {
		page.console.Send(t, "orders", fmt.Sprintf("<%d>", i))
	}
	for _, queue := range []string{"orders", "bills"} {
		page.Call("/queues/"+queue+"/messages", `{"text":"wanted","correlationId":"it's"}`)
	}
	page.open("#/queues/orders")
	page.See(".preview", "<0>")
	page.Until(`document.querySelector(".messages td").getBoundingClientRect().bottom < innerHeight`)
	page.EveryLook("queue")

	t.Log("ticks survive a turn of the page, and the page survives a visit to a message")
	page.Click("td.tick input")
	page.Until(`(e => (e.click(), e.click(), true))([...document.querySelectorAll(".messages button")].find(e => e.textContent === "Next"))`)
	page.See(".preview", "<20>")
	page.Click("td.tick input")
	page.See(".meant", "2 selected")
	page.Press("Remove …")
	page.Confirm()
	page.Report("Removed 2 messages from orders")
	page.Click(".messages td a")
	page.See("h1", "/ message")
	page.Do(chromedp.NavigateBack())
	page.See(".preview", "<21>")
	page.Press("Previous")
	page.See(".preview", "<1>")

	page.open("#/search")
	page.See(".matches h2", "45 messages in 2 queues")
	page.EveryLook("search")

	t.Log("an action uses what the form shows, also before a search")
	page.Choose("[name=queues]", "*")
	page.Press("Remove …")
	page.Report("now covers other queues")
	page.See(".matches h2", "45 messages in 2 queues")
	page.Choose("[name=correlationId]", "it's")
	page.Press("Remove …")
	page.See("dialog", "Remove 1 message of orders")
	page.See("dialog", "Correlation ID: “it's”")
	page.Confirm()
	page.Report("Removed 1 message from orders")
	page.See(".matches h2", "1 message in 1 queue")
	page.Click(".matches a")
	page.See("h1", "Queues / bills")
	page.bodies("wanted")
	page.open("#/search?selector=order-17")
	page.Problem("selector", "selector")

	t.Log("every address shows a page")
	for _, name := range []string{".", "..", "100%"} {
		page.console.Send(t, name, "in "+name)
		page.open("#/queues/" + name)
		page.bodies("in " + name)
	}
	page.Click(".skip")
	page.Until(`document.activeElement.id === "main" && location.hash === "#/queues/100%%"`)
	for _, view := range []string{"bin/99", "topics/none", "subscriptions/none", "scheduled/none", "queues/orders/0-99-0", "queues/none"} {
		page.open("#/bin")
		page.Absent(".missing-subject")
		page.open("#/" + view)
		page.See(".missing-subject .absence", "")
	}
	page.Until(`!/Loading|Purge/.test(document.querySelector("main").innerText)`)
}

// During an upgrade, a slave serves its new pages, and the master lacks some of their routes.
func TestPagesTellAnOlderMasterFromAMissingQueue(t *testing.T) {
	page := openMessaging(t, nil)
	page.Run(`{ const send = fetch; fetch = (url, init) => send(url.replace(/\/bin\/1\/messages/, "/unknown"), init) }`)

	page.open("#/bin/1")
	page.See("#notice", "until the master is upgraded")
	page.Absent(".missing-subject")
}
