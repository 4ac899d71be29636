package permissions

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	limitedAdmin = "public,admins" // the groups of an administrator without permissions below "shop"
	jolokia      = "/api/jolokia/"
	brokerBean   = "org.apache.activemq:type=Broker,brokerName=localhost"
	allMessages  = `{"all":true}`
)

// withShop returns a fixture in which the destinations below "shop" have a message, a subscription, a job, a bin entry and a consumer.
func withShop(t *testing.T) *fixture {
	f := newFixture(t, limitedAdmin)
	f.post(message.Message{Destination: queue("shop.stock"), ID: "wanted"})
	f.must(f.Broker.CreateDurable(f.context(), store.Subscription{Client: clientID, Name: "news", Topic: "shop.news"}))
	f.post(message.Message{Destination: topic("shop.news")})
	scheduleOne(f)
	f.post(message.Message{Destination: queue("shop.old")})
	f.must(f.Broker.Purge(master.WithReview(f.context(), new(master.Review)), "shop.old"))
	_, err := f.connect("root", broker.ConnInfo{}).Subscribe(broker.Spec{Destination: queue("shop.idle")})
	f.must(err)
	return f
}

// shopState describes all that a request could change below "shop".
func (f *fixture) shopState() (state []string) {
	for _, d := range f.Broker.Destinations() {
		if strings.HasPrefix(d.Destination.Name, "shop.") {
			state = append(state, fmt.Sprint(d.Destination, d.Durable, d.Pending, d.Enqueued, d.Paused))
		}
	}
	for _, j := range f.jobs() {
		state = append(state, fmt.Sprint(j.At))
	}
	for _, d := range f.Broker.InBin() {
		state = append(state, fmt.Sprint(d.ID, d.Messages))
	}
	return state
}

// TestRoleGivesNoDestination takes the routes from the API's own description, so that it covers a new one too.
func TestRoleGivesNoDestination(t *testing.T) {
	f := withShop(t)
	do, before := f.console(), f.shopState()
	do("ann", "GET", "/api/v1/openapi.json", "")
	var api struct{ Paths map[string]map[string]any }
	f.must(json.Unmarshal([]byte(f.answer), &api))
	if len(api.Paths) < 50 {
		t.Fatalf("the API has only %d paths", len(api.Paths))
	}
	names := strings.NewReplacer("/queues/{name}", "/queues/shop.stock", "/topics/{name}", "/topics/shop.news", "/scheduled/{id}", "/scheduled/"+f.jobs()[0].ID,
		"/bin/{id}", fmt.Sprint("/bin/", f.Broker.InBin()[0].ID), "{", "", "}", "")
	bodies := map[string]string{
		"remove": allMessages, "retry": allMessages, "move": `{"all":true,"to":"queue://public.loot"}`, "copy": `{"all":true,"to":"queue://public.loot"}`,
		"messages": `{"text":"x"}`, "queues": `{"name":"shop.new"}`, "topics": `{"name":"shop.new"}`, "history": `{"ids":["wanted"]}`,
		"subscriptions": `{"client":"c","name":"n","topic":"shop.news"}`, "erasures": `{"destination":">","all":true}`,
	}
	for pattern, methods := range api.Paths {
		if strings.HasSuffix(pattern, "/cluster/transfer") { // the fixture would become a slave
			continue
		}
		for method := range methods {
			method, path, body := strings.ToUpper(method), "/api/v1"+strings.TrimPrefix(names.Replace(pattern), "/api/v1"), ""
			switch method {
			case "POST":
				body = bodies[path[strings.LastIndex(path, "/")+1:]]
			case "PUT":
				body = `{"at":"2100-01-01T00:00:00Z"}`
			}
			if strings.Contains(path, "/subscription") && method != "POST" {
				path += "?client=" + clientID + "&name=news"
			} else if strings.HasSuffix(path, "/trace") {
				path += "?id=wanted"
			}
			if do("ann", method, path, body) < 300 && strings.Contains(f.answer, "shop.") {
				t.Errorf("%s %s shows %s", method, path, f.answer)
			}
		}
	}
	stock := brokerBean + ",destinationType=Queue,destinationName=shop.stock"
	for _, path := range []string{
		"/metrics?per_object=true", "/admin/xml/queues.jsp", "/admin/xml/topics.jsp", "/admin/xml/subscribers.jsp",
		jolokia + "read/org.apache.activemq:*", jolokia + "search/org.apache.activemq:*", jolokia + "list",
		jolokia + "read/" + brokerBean + ",service=JobScheduler,name=JMS/AllJobs",
	} {
		if status := do("ann", "GET", path, ""); status != http.StatusOK || strings.Contains(f.answer, "shop.") {
			t.Errorf("%s: %d %.2000s", path, status, f.answer)
		}
		if do("root", "GET", path, ""); !strings.Contains(f.answer, "shop.") {
			t.Errorf("%s shows root no destination: %.500s", path, f.answer)
		}
	}
	for _, path := range []string{"shop.stock?view=rss", "shop/stock", "shop.stock?msgId=x"} {
		if status := do("ann", "GET", "/admin/queueBrowse/"+path, ""); status != http.StatusForbidden {
			t.Errorf("the feed %s: %d %.500s", path, status, f.answer)
		}
	}
	for _, operation := range []string{
		stock + "/purge", brokerBean + "/removeQueue/shop.stock", brokerBean + "/addQueue/shop.new", brokerBean + "/resetStatistics",
		brokerBean + "/destroyDurableSubscriber/" + clientID + "/news", brokerBean + ",service=JobScheduler,name=JMS/removeAllJobs()",
	} {
		do("ann", "GET", jolokia+"exec/"+operation, "")
	}
	do("ann", "POST", "/api/v1/topics/"+management+"/messages", `{"properties":{"AMQ_SCHEDULER_ACTION":"REMOVEALL"}}`)
	if after := f.shopState(); !slices.Equal(before, after) || f.exists("public.loot") {
		t.Errorf("the state has changed from\n%q to\n%q", before, after)
	}
}

func TestRoleAppliesWithinPermissions(t *testing.T) {
	f := withShop(t)
	do := f.console()
	for _, r := range []struct {
		method, path, body string
		want               int
	}{
		{"POST", "/queues", `{"name":"public.a"}`, 204},
		{"POST", "/queues/public.a/messages", `{"text":"x"}`, 200},
		{"GET", "/queues/public.a/messages", "", 200},
		{"POST", "/queues/shop.stock/batch", `[{"text":"x"}]`, 403},
		{"GET", "/queues/shop.stock/tap", "", 403},
		{"GET", "/queues/shop.stock/consumed", "", 403},
		{"POST", "/replays", `{"queue":"shop.stock","from":"2000-01-01T00:00:00Z","to":"public.a"}`, 403},
		{"POST", "/replays", `{"queue":"public.a","from":"2000-01-01T00:00:00Z","to":"shop.stock"}`, 403},
		{"POST", "/replays", `{"queue":"public.a","from":"2000-01-01T00:00:00Z"}`, 200},
		{"POST", "/queues/public.a/move", `{"all":true,"to":"queue://shop.stock"}`, 403},
		{"POST", "/queues/public.a/copy", `{"all":true,"to":"queue://public.b,shop.stock"}`, 403},
		{"POST", "/queues/public.a/move", `{"all":true,"to":"queue://public.new"}`, 403}, // it would create shop.created
		{"POST", "/queues/public.a/move", `{"all":true,"to":"queue://public.b"}`, 200},
		{"POST", "/queues/public.b/purge", "", 200},
		{"DELETE", "/queues/public.a", "", 200},
		{"GET", "/overview", "", 200},
		{"POST", "/copies", "", 403},
		{"GET", "/log?from=1", "", 403},
		{"GET", "/audit", "", 403},
		{"POST", "/site/promote", "{}", 403},
	} {
		if got := do("ann", r.method, "/api/v1"+r.path, r.body); got != r.want {
			t.Errorf("%s %s %s: got %d %s, want %d", r.method, r.path, r.body, got, f.answer, r.want)
		}
	}
	bin := f.Broker.InBin()
	if got := do("ann", "POST", fmt.Sprintf("/api/v1/bin/%d/restore", bin[len(bin)-1].ID), ""); got != 200 || len(f.messages("public.b")) != 1 {
		t.Errorf("restoring her own purge: got %d %s", got, f.answer)
	}
	if got := do("operator", "GET", "/api/v1/queues/shop.stock/messages", ""); got != 200 {
		t.Errorf("a user of the console only: got %d", got)
	}
}

func TestOnlyAnOperatorReadsConsumedMessages(t *testing.T) {
	f := withShop(t)
	do := f.console()
	const ofQueue = "/api/v1/queues/shop.stock/consumed?text=alice"
	for _, path := range []string{ofQueue, "/api/v1/subscription/consumed?name=news&client=" + clientID} {
		if monitor, operator := do("monitor", "GET", path, ""), do("operator", "GET", path, ""); monitor != 403 || operator != 200 {
			t.Errorf("%s: a monitor gets %d, and an operator %d", path, monitor, operator)
		}
	}
	do("operator", "GET", ofQueue, "")
	reads := slices.DeleteFunc(f.Changes(), func(c console.Change) bool { return c.Do != "read consumed messages" })
	if len(reads) != 2 || reads[0].User != "operator" || reads[0].On != "queue://shop.stock" {
		t.Errorf("the audit log has %+v, want one record for each source", reads)
	}
}

func TestRetrySkipsForbiddenOrigins(t *testing.T) {
	f := newFixture(t, limitedAdmin)
	for _, origin := range []string{"shop.received", "public.answers"} {
		f.post(message.Message{Destination: queue("ActiveMQ.DLQ"), Original: queue(origin), Properties: []message.Property{{Name: "dlqDeliveryFailureCause", Value: "rejected"}}})
	}
	f.console()("ann", "POST", "/api/v1/queues/ActiveMQ.DLQ/retry", allMessages)
	for name, want := range map[string]int{"shop.received": 0, "public.answers": 1, "ActiveMQ.DLQ": 1} {
		if got := len(f.messages(name)); got != want {
			t.Errorf("%s has %d messages, want %d", name, got, want)
		}
	}
}

func TestJobOfConsoleUserNeedsPermission(t *testing.T) {
	for groups, target := range map[string]string{allGroups: "shop.received", limitedAdmin: "ActiveMQ.DLQ"} {
		f := newFixture(t, allGroups, func(c *master.Config) {
			console := web.Config{Guard: c.Access}
			c.OperatorMaySend = func(record string) bool { return web.MaySend(console, record) }
			c.OperatorPrincipal = func(record string) *broker.Principal { return web.PrincipalOf(console, record) }
		})
		f.console()("ann", "POST", "/api/v1/queues/shop.received/messages", `{"text":"x","properties":{"AMQ_SCHEDULED_DELAY":3600000}}`)
		f.setGroupsOfAnn(groups)
		f.must(f.Broker.Reschedule(f.context(), f.jobs()[0].ID, time.Now()))
		f.await("a message in "+target, func() bool { return len(f.messages(target)) == 1 })
	}
}
