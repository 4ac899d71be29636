package web_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/fetch"
)

func TestPagesEndWithTheLogin(t *testing.T) {
	page, s := openBrowser(t), open(t, true)
	s.Send(t, "orders", "1")
	queues := strings.Replace(s.url, "://", "://monitor:monitors@", 1) + "/admin/#/queues"
	page.Load(queues)
	page.See("td", "orders")

	t.Log("a logout in another tab")
	other := page.NewTab()
	other.Load(queues)
	other.See("#user", "monitor")
	other.Click("#logout")
	page.See("main", "logged out in another tab")
	page.Absent("td")
	other.See("h1", "You are logged out")

	t.Log("a login that the node no longer accepts")
	other.Load(queues)
	other.See("td", "orders")
	other.Run(`window.fetch = async () => new Response("", {status: 401})`)
	other.See("h1", "Your login has ended")
	other.Absent("td")
}

func TestPagesLetAUserWithoutARoleLogOut(t *testing.T) {
	page, s := openBrowser(t), open(t, true)
	var user atomic.Value // the answer to the next prompt
	page.Prompt(func() *fetch.AuthChallengeResponse {
		name := user.Load().(string)
		return &fetch.AuthChallengeResponse{Response: fetch.AuthChallengeResponseResponseProvideCredentials, Username: name, Password: name + "s"}
	})
	user.Store("stranger")
	page.Load(s.url + "/")
	page.See("#reason", "stranger has no console role: add the user to the group")
	page.EveryLook("no-role")
	user.Store("monitor")
	page.Press("Log out")
	page.See("h1", "You are logged out")
	page.Load(s.url + "/")
	page.See("#user", "monitor (monitor)")
}
