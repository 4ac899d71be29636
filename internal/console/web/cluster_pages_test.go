package web_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/window"
)

const nothingLoads = `!document.querySelector("main").innerText.includes("Loading")`

// eachView opens every view of the menu, without loading the page again.
func eachView(page *window.Window, check func()) {
	for _, view := range strings.Fields("queues queues/orders topics subscriptions connections scheduled transactions bin bridges backups cluster") {
		page.Run(`document.querySelector("main").replaceChildren(); location.hash = "#/` + view + `"`)
		page.See("h1", "")
		check()
	}
}

func TestPagesExplainAnOutage(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Adjust(func(st *console.Status) {
		st.Bridges = []console.Bridge{{Connector: "east"}, {Connector: "west"}}
		st.Failovers = []console.Failover{
			{At: time.Now(), Term: 3, Master: "node1:61619", Previous: "node2:61619", Cause: console.CauseTransfer, Gap: 14, Discarded: 30},
			{At: time.Now(), Term: 2, Master: "node2:61619", Previous: "node3:61619", Cause: console.CauseCrash, Gap: 1100},
		}
	})
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/cluster")
	page.See("#node", "served by node1:61619 (master)")
	page.See(".alert.fragile", "one more failure would stop the cluster")
	page.See(".alert.bridges", "All network bridges are down")
	page.See("tr", "30 message(s) discarded")
	page.See("tr", "Crashthe master crashed")
	page.EveryLook("fragile")

	s.Demote()
	s.Adjust(func(st *console.Status) {
		st.Role, st.Ready, st.Master, st.Reason = console.Electing, false, "", "2 of 3 nodes are needed, missing: node1:61619, node3:61619"
		st.Members = []console.Member{{MemberName: "node1:61619"}, {MemberName: "node2:61619", Up: true, Role: console.Electing}, {MemberName: "node3:61619"}}
		st.Notes, st.NoteCodes = []string{"no quorum: " + st.Reason}, []console.NoteCode{console.NoteNoQuorum}
	})
	eachView(page, func() {
		page.See(".alert.outage", "Clients cannot send or receive")
		page.See(".alert.outage", "Start or reconnect 1 of these nodes: node1:61619, node3:61619")
		page.Until(nothingLoads)
	})
	page.See("main button:disabled", "Transfer leadership")
	page.Until(`document.body.innerText.split("nodes are needed").length == 2`)
	page.EveryLook("outage")
	page.Click(`nav a[href="#/queues"]`)
	page.See("#notice", "cannot be loaded")
	page.EveryLook("outage-queues")

	page.Run(`window.fetch = () => Promise.reject(new Error("unplugged"))`)
	page.See(".alert.unreachable", "another node")
}

func TestPagesShowAStandby(t *testing.T) {
	page, s := openBrowser(t), open(t, false)
	s.Demote()
	s.Adjust(func(st *console.Status) {
		st.Role, st.Master, st.Members, st.Guarantee = console.Following, "", nil, "this node accepts no clients"
		st.Site = &console.Site{Leader: "https://east:8161", Last: 90, Behind: 7, BehindMillis: 3000}
	})
	page.Visit(strings.TrimPrefix(s.url, "http://"), "#/cluster")
	page.See(".alert.standby", "serves no clients")
	page.See(".tile", "of https://east:8161")
	page.See(".tile", "Lag3 s7 log entries")
	page.Until(nothingLoads)
	page.EveryLook("standby-cluster")
}
