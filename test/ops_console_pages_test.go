package test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/window"
)

// An estate is a broker with a connected bridge, a bridge to a broker that is down, a backup and a
// standby site. Every secret in its configuration contains CANARY.
type estate struct {
	t                      *testing.T
	east, west, standby    *siteNode
	backupDir, westAddress string
}

const estateConfiguration = `<broker brokerName="east" useJmx="true" schedulerSupport="true">
  <destinationPolicy><policyMap><policyEntries>
    <policyEntry queue="&gt;" memoryLimit="64mb"/>
    <policyEntry queue="orders.&gt;" queuePrefetch="25" memoryLimit="8mb" optimizedDispatch="true"/>
  </policyEntries></policyMap></destinationPolicy>
  <managementContext><managementContext createConnector="false" jmxPassword="CANARY"/></managementContext>
  <networkConnectors>
    <networkConnector name="to-west" uri="static:(tcp://%s)" userName="bridge" password="CANARY">
      <staticallyIncludedDestinations><queue physicalName="orders.west"/></staticallyIncludedDestinations>
    </networkConnector>
    <networkConnector name="to-north" uri="static:(tcp://%s?jms.password=CANARY)" duplex="true">
      <staticallyIncludedDestinations><queue physicalName="orders.north.&gt;"/></staticallyIncludedDestinations>
    </networkConnector>
  </networkConnectors>
</broker>`

func startEstate(ctx context.Context, t *testing.T) *estate {
	ports, err := proc.Ports(8)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	e := &estate{t: t, backupDir: filepath.Join(t.TempDir(), "nightly"), westAddress: at(6),
		east: &siteNode{t, t.TempDir(), at(0), at(1)}, west: &siteNode{t, t.TempDir(), at(2), at(3)}, standby: &siteNode{t, t.TempDir(), at(4), at(5)}}
	file := filepath.Join(t.TempDir(), "activemq.xml")
	if err := os.WriteFile(file, fmt.Appendf(nil, estateConfiguration, e.westAddress, at(7)), 0o600); err != nil {
		t.Fatal(err)
	}
	chooseConsoleLogin(t)
	e.west.start(ctx, "--broker-name", "west", "--openwire", e.westAddress)
	t.Setenv("QUORATE_SECURITY_TOKEN", "CANARY-CANARY-CANARY")
	e.east.start(ctx, "--config", file)
	// A master is ready before it has started its bridges.
	awaitResponse(ctx, e, e.east, "/bridges", func(r model.BridgeReport) bool { return len(r.Bridges) == 2 })
	for queue, n := range map[string]int{"orders.west": 40, "orders.north.oslo": 30, "orders.north.riga": 12, "orders.local": 5} {
		if err := send(e.east.stomp, "/queue/"+queue, 0, n, 100); err != nil {
			t.Fatal(err)
		}
	}
	e.east.command(ctx, "backup", e.backupDir)
	t.Setenv("QUORATE_FOLLOW_PASSWORD", "admin")
	e.standby.start(ctx, "--follow", "http://"+e.east.console)
	return e
}

// request calls the JSON API of a node as admin, and returns the body of a successful response.
func (e *estate) request(ctx context.Context, n *siteNode, method, path, body string) []byte {
	e.t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, "http://admin:admin@"+n.console+"/api/v1"+path, strings.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		e.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode/100 != 2 || strings.Contains(string(text), "CANARY") {
		e.t.Fatalf("%s %s: %s, %v: %s", method, path, response.Status, err, text)
	}
	return text
}

// awaitResponse repeats a request until its response satisfies done.
func awaitResponse[T any](ctx context.Context, e *estate, n *siteNode, path string, done func(T) bool) {
	e.t.Helper()
	eventually(ctx, e.t, path+" has the expected response", func() error {
		var v T
		text := e.request(ctx, n, http.MethodGet, path, "")
		if err := json.Unmarshal(text, &v); err != nil {
			e.t.Fatal(err)
		}
		if !done(v) {
			return fmt.Errorf("got %s", text)
		}
		return nil
	})
}

// TestOperationsRoutes checks the routes behind the pages for bridges, backups, the configuration
// and the audit log.
func TestOperationsRoutes(t *testing.T) {
	ctx := timeout(t, 3*time.Minute)
	e := startEstate(ctx, t)
	awaitResponse(ctx, e, e.east, "/bridges", func(r model.BridgeReport) bool {
		west, north := r.Bridges[0], r.Bridges[1]
		return west.Forwarded == 40 && west.Backlog.Messages == 0 &&
			!north.Connected && north.Backlog.Messages == 42 && north.Backlog.Largest[0].Destination == "queue://orders.north.oslo"
	})

	t.Log("a paused queue with a remote consumer, and a remote durable subscriber of a broker that is down, have a backlog")
	e.request(ctx, e.east, "POST", "/queues/orders.local/pause", "")
	received := make(chan error, 1)
	go func() { received <- receive(e.west.stomp, "/queue/orders.local", 0, 5) }()
	awaitResponse(ctx, e, e.east, "/bridges", func(r model.BridgeReport) bool { return r.Bridges[0].Backlog.Messages == 5 })
	e.request(ctx, e.east, "POST", "/queues/orders.local/resume", "")
	if err := <-received; err != nil {
		t.Fatal(err)
	}
	e.request(ctx, e.west, "POST", "/subscriptions", `{"client":"ann","name":"all","topic":"prices"}`)
	e.west.command(ctx, "stop")
	chooseConsoleLogin(t)
	e.west.start(ctx, "--broker-name", "west", "--openwire", e.westAddress) // the bridge reads the subscriptions when it connects
	awaitResponse(ctx, e, e.east, "/subscriptions", func(l api.List[api.Subscription]) bool { return l.Total == 1 })
	e.west.command(ctx, "stop")
	e.request(ctx, e.east, "POST", "/topics/prices/messages", `{}`)
	awaitResponse(ctx, e, e.east, "/bridges", func(r model.BridgeReport) bool {
		west := r.Bridges[0]
		return !west.Connected && west.Backlog.Messages == 1 && west.Backlog.Largest[0].Destination == "topic://prices" && r.Unassigned.Messages == 0
	})

	awaitResponse(ctx, e, e.east, "/backups", func(b api.Backups) bool {
		return b.Latest != nil && strings.HasSuffix(b.Latest.Location, e.backupDir) && len(b.Readers) == 2
	})
	awaitResponse(ctx, e, e.standby, "/backups", func(b api.Backups) bool { return b.Latest == nil && len(b.Readers) == 0 })
	awaitResponse(ctx, e, e.east, "/audit?kind=changes&user=admin&search=ORDERS.local", func(a api.AuditRecords) bool {
		return len(a.Items) == 2 && a.Items[0].What == "resume" && a.Items[1].What == "pause"
	})
	configuration := string(e.request(ctx, e.east, "GET", "/configuration", ""))
	for _, want := range []string{`"name":"broker.name","value":"east"`, `"name":"store.securityToken","value":"…"`, `jms.password=…`, `"verdict":"ignored"`} {
		if !strings.Contains(configuration, want) {
			t.Errorf("the configuration lacks %s: %s", want, configuration)
		}
	}
}

// TestPagesForOperations opens the pages for bridges, backups, the configuration, the audit log and
// a policy, in both themes and at both widths.
func TestPagesForOperations(t *testing.T) {
	if os.Getenv("QUORATE_PAGES") == "" {
		t.Skip("set QUORATE_PAGES=1 or run make suite NAME=compat")
	}
	ctx := timeout(t, 15*time.Minute)
	e := startEstate(ctx, t)
	for i := range 60 {
		e.request(ctx, e.east, "POST", "/queues", fmt.Sprintf(`{"name":"<i>spare</i>.%d"}`, i))
	}
	page := window.Open(ctx, t)

	page.Visit(e.east.console, "#/bridges")
	page.See(".bridges tr", "to-north → tcp://")
	page.See(".tile", "Connected1 of 2")
	page.See(".tile", "Backlog42")
	page.EveryLook("bridges")

	page.Click(`a[href="#/queues/orders.north.oslo"]`)
	page.See(".policy summary", "orders.> (activemq.xml:4)")
	page.Click(".policy summary")
	page.See(".policy li", "does not apply: > (activemq.xml:3)")
	page.See(".policy tr", "queuePrefetch25activemq.xml:4")
	page.EveryLook("policy")
	page.Choose(".policy select", "all")
	page.See(".policy tr", "memoryUsage (all destinations)")

	page.Click(`nav a[href="#/backups"]`)
	page.See(".tile", e.backupDir)
	page.See("tr", e.standby.dir)
	page.See("td .status", "replicating")
	page.EveryLook("backups")

	page.Click(`nav a[href="#/configuration"]`)
	page.See("tr", "broker.nameeastactivemq.xml:1")
	page.See("td .status", "ignored")
	page.EveryLook("configuration")
	page.Choose("main select", "all")
	page.See("td", `password="…"`)
	page.Until(`!document.body.textContent.includes("CANARY")`)
	page.Choose("input[type=search]", "zkPath")
	page.Until(`document.querySelectorAll("tbody tr").length == 1`)

	page.Click(`nav a[href="#/audit"]`)
	page.See("td", "queue://<i>spare</i>.59")
	page.Absent("main i")
	page.EveryLook("audit")
	page.Press("Older")
	page.See("td", "complete a backup")
	page.Choose("input[type=search]", "*spare</i>.7")
	page.Until(`document.querySelectorAll("tbody tr").length == 1`)
	page.Choose("main select", "failures")
	page.Absent("tbody tr")

	page.Visit(e.standby.console, "#/backups")
	page.See(".tile", "standbyreplicatingof http://"+e.east.console)
	page.EveryLook("standby")
	e.east.command(ctx, "stop")
	page.See(".tile", "not replicating")
}
