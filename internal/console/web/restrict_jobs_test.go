package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/testkit/station"
)

// recordOfJob sends a request that schedules a message, and returns the record that the broker checks before the delivery.
func recordOfJob(t *testing.T, beans string, e exchange) string {
	t.Helper()
	s, records := restrictedBy(t, beans, ""), make(chan string, 1)
	s.Station = station.New(t, master.Config{Name: "localhost", OperatorMaySend: func(record string) bool {
		select {
		case records <- record:
		default:
		}
		return true
	}})
	s.Send(t, "orders", "text")
	if status, body := s.withoutBrokerLogins().send(e); status != 200 || strings.Contains(body, "error") {
		t.Fatalf("%s: got %d %s", e.request, status, body)
	}
	return <-records
}

func (s *restricted) jobContinues(record string) bool {
	return web.MaySend(web.Config{Realm: s.slaveConfig.Realm, Policy: s.slaveConfig.Policy}, record)
}

// A job continues exactly as long as the console accepts the request that has scheduled it.
func TestJobIsJudgedLikeItsRequest(t *testing.T) {
	const delay, application = "AMQ_SCHEDULED_DELAY=1", `<bean class="org.eclipse.jetty.webapp.WebAppContext"><property name="contextPath" value=%q/></bean>`
	closed := func(path string) string { return mapping(path, "admin", "true", "") }
	open := func(path string) string { return mapping(path, "", "false", "") }
	jobs := map[exchange]string{}
	for _, e := range []exchange{
		{request: "POST /api/message/pay/out?type=queue&" + delay},
		{request: "POST /api/message/x.css?type=queue&" + delay},
		{request: "PUT /api/message/orders?type=queue&" + delay},
		{request: "POST /api/v1/queues/a%2F%20b/messages", body: `{"properties":{"AMQ_SCHEDULED_DELAY":1}}`},
		{request: "GET /api/jolokia/exec/" + queueMBean + "/sendTextMessageWithProperties/password=secret," + delay},
		{request: fmt.Sprintf(`{"type":"exec","mbean":%q,"operation":"sendTextMessageWithProperties","arguments":[%q]}`, queueMBean, delay)},
	} {
		for user, beans := range map[string]string{"": open("/"), "op": "", "root": ""} {
			e.user = user
			if jobs[e] = recordOfJob(t, beans, e); strings.Contains(jobs[e], "secret") {
				t.Errorf("the record contains an argument: %s", jobs[e])
			}
		}
	}
	for i, files := range [][2]string{
		{}, {open("/")}, {closed("/")}, {closed("*.action")}, {closed("/admin/*")}, {closed("/api/jolokia/exec/*")}, {closed("/api/message/*")},
		{closed("/") + open("*.css")}, {closed("/") + open("/api/jolokia")}, {closed("/") + open("/api/jolokia/exec/*")},
		{closed("/") + mapping("/api/message/orders", "user", "true", "")}, {open("/api/message/*") + closed("/api/message/pay.out")},
		{mapping("/api/*", "admin", "true", `<property name="method" value="PUT"/>`)},
		{includedAddresses("127.0.0.1")}, {includedAddresses("127.0.0.1") + mapping("/api/*", "", "true", "")},
		{open("/api/*") + fmt.Sprintf(application, "/admin")}, {fmt.Sprintf(application, "/api")},
		{"", "<http><method>post</method></http>"},
		{"", "<deny><mbean><name>org.apache.activemq:destinationName=orders,*</name><operation>send*</operation></mbean></deny>"},
		{"", "<deny><mbean><name>org.apache.activemq:destinationName=other,*</name><operation>send*</operation></mbean></deny>"},
	} {
		s := restrictedBy(t, files[0], files[1]).withoutBrokerLogins()
		for e, record := range jobs {
			if status, _ := s.send(e); s.jobContinues(record) != (status == 200) {
				t.Errorf("files %d: %q gets %d for %s, unlike its job", i, e.user, status, e.request)
			}
		}
	}
}

// A constraint on one destination stops the jobs for that destination, however their requests have named it.
func TestJobStopsForEverySpelling(t *testing.T) {
	open := mapping("/", "admin", "true", "") + mapping("/api/message/*", "", "false", "")
	before, after := restrictedBy(t, open, ""), restrictedBy(t, open+mapping("/api/message/pay", "admin", "true", ""), "")
	for name, continues := range map[string]bool{"/other?": true, "?destination=other&": true, "/pay?": false, "/other?destination=pay&": false, "/pay,other?": false} {
		record := recordOfJob(t, open, by("", "POST /api/message"+name+"AMQ_SCHEDULED_DELAY=1", 0))
		if was, is := before.jobContinues(record), after.jobContinues(record); !was || is != continues {
			t.Errorf("%s may send: %v before the reload, %v after it", name, was, is)
		}
	}
}
