package web_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/stuck"
	"github.com/quorate/quorate/internal/testkit/window"
)

func openBrowser(t *testing.T) *window.Window {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	return window.Open(t.Context(), t)
}

// TestPagesGroupDeadLetters finds out why 500 messages were dead-lettered, and retries them.
func TestPagesGroupDeadLetters(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	deadLetter := func(queue string, causes ...string) {
		(&stuck.Queue{TB: t, Station: s.Station, Name: queue}).DeadLetter(causes...)
	}
	var timeouts []string
	for i := range 500 {
		timeouts = append(timeouts, fmt.Sprintf("java.lang.Throwable: Delivery[7] exceeds redelivery policy limit:RedeliveryPolicy {destination = null, maximumRedeliveries = 6}, "+
			"cause:java.sql.SQLTimeoutException: order %d is locked", 1000+i))
	}
	deadLetter("orders", timeouts...)
	deadLetter("orders", "<i>no stock</i>", "<i>no stock</i>")
	deadLetter("bills", "<i>no stock</i>")

	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/queues/ActiveMQ.DLQ")
	page.See(".dead-letters tbody tr:first-child", "order # is locked")
	page.See(".dead-letters .number", "500")
	page.Absent("main i")
	page.EveryLook("dead-letters")
	page.Choose(".dead-letters select", "exact")
	page.See(".tally", "452 are in smaller groups")
	page.Choose(".dead-letters select", "similar")
	page.See(".dead-letters .number", "500")

	page.Click(`.dead-letters button[title^="Retry"]`)
	page.See("dialog h2", "Retry 500 messages")
	deadLetter("late", "arrives while the dialog is open")
	page.Confirm()
	page.See("dialog h2", "Returned 500 messages")
	page.Confirm()
	page.See(".tally", "Counted 4 message")
	page.Click(`.dead-letters button[title^="Remove"]`)
	page.See("dialog h2", "Remove 2 messages")
	page.See("dialog p", "Original destination: orders. Cause: <i>no stock</i>")
	page.Confirm()
	page.See("dialog h2", "Removed 2 messages")
	for queue, want := range map[string]uint64{"orders": 500, "ActiveMQ.DLQ": 2} {
		if d, _ := s.Broker.Destination(destination(queue)); d.Pending != want {
			t.Errorf("%s has %d messages, want %d", queue, d.Pending, want)
		}
	}
}

// TestPagesLogOut answers the browser's login prompt like a user. After a logout the browser must
// prompt again, and another user must be able to log in.
func TestPagesLogOut(t *testing.T) {
	page, s := openBrowser(t), open(t, true)
	var user atomic.Value // the answer to the next prompt
	var prompts atomic.Int32
	page.Prompt(func() *fetch.AuthChallengeResponse {
		prompts.Add(1)
		name := user.Load().(string)
		return &fetch.AuthChallengeResponse{Response: fetch.AuthChallengeResponseResponseProvideCredentials, Username: name, Password: name + "s"}
	})
	logOut := func() {
		page.Click("#logout")
		page.See("h1", "You are logged out")
	}
	user.Store("admin")
	page.Do(chromedp.Navigate(s.url + "/admin/#/queues"))
	page.See("#user", "admin (admin)")
	logOut()
	page.EveryLook("logout")
	if n := prompts.Load(); n != 1 {
		t.Errorf("%d prompts before the second login, want 1", n)
	}

	user.Store("monitor")
	page.Do(chromedp.Navigate(s.url + "/admin/?again#/audit"))
	page.See("#user", "monitor (monitor)")
	page.See("main", "requires the role admin")
	page.Click(`nav a[href="#/configuration"]`)
	page.See("main", "ConfigurationThis page requires the role admin")
	logOut()

	t.Log("a login in the URL ends too")
	page.Do(chromedp.Navigate(strings.Replace(s.url, "://", "://operator:operators@", 1) + "/admin/"))
	page.See("#user", "operator (operator)")
	logOut()
	user.Store("admin")
	page.Do(chromedp.Navigate(s.url + "/"))
	page.See("#user", "admin (admin)")

	var records []string
	for _, c := range slices.CompactFunc(s.Changes(), func(a, b console.Change) bool { return a.User == b.User && a.Do == b.Do }) {
		records = append(records, c.User+" "+c.Do)
	}
	if got, want := strings.Join(records, ", "), "admin login, admin logout, monitor login, monitor logout, operator login, operator logout, admin login"; got != want {
		t.Errorf("the audit log has %s, want %s", got, want)
	}
}
