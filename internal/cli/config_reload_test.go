package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

func TestConfigDiffAndReload(t *testing.T) {
	data := t.TempDir()
	file := filepath.Join(t.TempDir(), "broker.xml")
	write := func(attributes, policy string) {
		t.Helper()
		xml := fmt.Sprintf(`<broker %s><destinationPolicy><policyMap><policyEntries><policyEntry queue=">" %s/></policyEntries></policyMap></destinationPolicy></broker>`, attributes, policy)
		if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(command string, code int, texts ...string) {
		t.Helper()
		out, errs, got := quorate(t, "config", command, "--data", data)
		for _, text := range texts {
			if got != code || !strings.Contains(out+errs, text) {
				t.Errorf("config %s: exit status %d, want %d and %q:\n%s%s", command, got, code, text, out, errs)
			}
		}
	}
	logged := func(text string) int {
		raw, err := os.ReadFile(filepath.Join(data, "node.log"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(raw), text)
	}
	write(`logLevel="error"`, "")
	must(t, "start", "--wait", "2m", "--config", file, "--data", data, "--stomp", "127.0.0.1:0", "--console", "off", "--log-file", filepath.Join(data, "node.log"))
	defer must(t, "stop", "--data", data)
	expect("diff", 0, "no changes")

	write(`logLevel="info" advisorySupport="false"`, `queuePrefetch="1"`)
	expect("diff", 1, "changed messaging.advisorySupport: true -> false [needs a restart]", "for queue://>:\n  changed queuePrefetch: 1000 -> 1 [applies to new consumers]")
	expect("reload", 1, "remains in effect", "advisorySupport")
	write(`logLevel="info"`, `queuePrefetch="many"`)
	expect("reload", 1, "remains in effect", "broker.xml:1")
	if n := logged("| INFO "); n != 0 {
		t.Errorf("the log has %d INFO lines at the level error", n)
	}

	write(`logLevel="info"`, `queuePrefetch="1"`)
	expect("reload", 0, "changed log.level: error -> info", "reloaded")
	expect("diff", 0, "no changes")
	write(`logLevel="info"`, `queuePrefetch="2"`)
	expect("reload", 0, "queuePrefetch: 1 -> 2")
	if n := logged("Reloaded the configuration"); n != 2 {
		t.Errorf("the log reports %d reloads, want 2", n)
	}

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, flag := range []string{"--stomp=" + taken.Addr().String(), "--log-file=" + filepath.Join(data, "missing", "node.log"), "--log-file=" + data} {
		if out, _, code := quorate(t, "restart", "--data", data, flag); code != 1 || out != "the node keeps running\n" {
			t.Errorf("restart %s: status %d: %s", flag, code, out)
		}
	}
	for range 3 {
		must(t, "message", "send", "q", "text", "--data", data)
	}
	for policy, want := range map[string]string{`maxQueueMessages="1O0"`: "is invalid", `maxQueueMessages="1" overflow="dropOldest"`: "would drop"} {
		write(`logLevel="info"`, policy)
		if _, text, code := quorate(t, "restart", "--data", data); code != 1 || !strings.Contains(text, want) {
			t.Errorf("restart with %s: status %d: %s", policy, code, text)
		}
	}
	write(`logLevel="info"`, `maxQueueMessages="1" overflow="dropOldest"`)
	other := filepath.Join(filepath.Dir(file), "other.xml")
	if err := os.Rename(file, other); err != nil {
		t.Fatal(err)
	}
	write(`logLevel="info"`, "")
	if _, text, code := quorate(t, "restart", "--config", other, "--data", data, "--stomp", "127.0.0.1:0", "--console", "off"); code != 1 || !strings.Contains(text, "would drop") {
		t.Errorf("restart with another file: status %d: %s", code, text)
	}
	write(`logLevel="info"`, `maxQueueMessages="1" overflow="dropOldest"`)
	expect("diff", 1, "for queue://>, queue://q:", "queue://q: 2 of 3 pending messages", "needs --force")
	expect("reload", 1, "remains in effect", "--force")
	must(t, "config", "reload", "--force", "--data", data)
}

func TestRestartChecksTheLimitsOfPlaceholders(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	const xml = `<broker><destinationPolicy><policyMap><policyEntries><policyEntry queue="q" maxQueueMessages="${limit:1}" overflow="dropOldest"/></policyEntries></policyMap></destinationPolicy></broker>`
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--config", file, "--stomp", "127.0.0.1:0", "--console", "off"}
	must(t, append([]string{"start", "--wait", "2m", "--data", data, "-Dlimit=10"}, flags...)...)
	defer must(t, "stop", "--data", data)
	for range 3 {
		must(t, "message", "send", "q", "text", "--data", data)
	}
	for _, lower := range [][]string{{"-Dlimit=2"}, flags} {
		if _, text, code := quorate(t, append([]string{"restart", "--data", data}, lower...)...); code != 1 || !strings.Contains(text, "would drop") {
			t.Errorf("restart %s: status %d: %s", lower, code, text)
		}
	}
	must(t, "restart", "--wait", "2m", "--data", data, "-Dlimit=3")
}

func TestShorterRetentionNeedsForce(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	const xml = `<broker schedulerSupport="${jobs:true}" offlineDurableSubscriberTimeout="${idle:3600000}"
rejectDurableConsumers="${reject:false}" useVirtualDestSubs="true" useVirtualDestSubsOnCreation="${demand:true}" advisorySupport="${advise:true}">
<systemUsage><systemUsage binTime="${keep:24h}" binLimit="${limit:10mb}"/></systemUsage>
<transportConnectors><transportConnector uri="mqtt://127.0.0.1:0?transport.subscriptionStrategy=mqtt-${strategy:virtual-topic}-subscriptions"/></transportConnectors></broker>`
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "start", "--wait", "2m", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", "off")
	defer must(t, "stop", "--data", data)
	must(t, "subscription", "create", "c", "s", "t", "--data", data)
	must(t, "message", "send", "topic://t", "text", "--data", data)
	const sessionQueue = "Consumer.dev:AT_LEAST_ONCE.VirtualTopic.t"
	must(t, "message", "send", sessionQueue, "text", "--data", data)
	must(t, "message", "send", "later", "text", "--property", "AMQ_SCHEDULED_DELAY=3600000", "--data", data)
	for range 12 {
		must(t, "message", "send", "q", strings.Repeat("x", 100_000), "--data", data)
	}
	must(t, "queue", "purge", "q", "--data", data)
	for flag, want := range map[string]string{"-Didle=60000": "c:s", "-Didle=50000": sessionQueue, "-Dkeep=0": "12 messages in the bin", "-Dlimit=1mb": "12 messages in the bin", "-Djobs=false": "scheduled messages",
		"-Dstrategy=default": "stored MQTT sessions", "-Dreject=true": "no client can read", "-Ddemand=false": "can miss a backlog", "-Dadvise=false": "can miss a backlog"} {
		if _, text, code := quorate(t, "restart", "--data", data, flag); code != 1 || !strings.Contains(text, want) {
			t.Errorf("restart %s: status %d: %s", flag, code, text)
		}
	}
	must(t, "restart", "--wait", "2m", "--data", data, "-Didle=7200000", "-Dkeep=1h", "-Dlimit=5mb")
}

func TestNewRouteOfAFullQueueNeedsForce(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	write := func(limit int, route string) {
		text := fmt.Sprintf(`<broker><destinationPolicy><policyMap><policyEntries><policyEntry queue="q" maxQueueMessages="%d"/></policyEntries></policyMap></destinationPolicy>
<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>%s</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors></broker>`, limit, route)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const route = `<compositeQueue name="q"><forwardTo><topic physicalName="unread"/></forwardTo></compositeQueue>`
	write(1, "")
	must(t, "start", "--wait", "2m", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", "off")
	defer must(t, "stop", "--data", data)
	must(t, "message", "send", "q", "text", "--data", data)
	write(1, route)
	for _, command := range [][]string{{"config", "reload"}, {"restart"}} {
		if out, text, code := quorate(t, append(command, "--data", data)...); code != 1 || !strings.Contains(out+text, "would drop pending messages") {
			t.Errorf("%v: status %d: %s%s", command, code, out, text)
		}
	}
	write(9, "")
	must(t, "config", "reload", "--data", data)
	write(9, route)
	must(t, "config", "reload", "--data", data)
}

func TestNarrowerBridgeNeedsForce(t *testing.T) {
	far, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	write := func(ttl string) {
		xml := `<broker><networkConnectors><networkConnector name="east" uri="static:(tcp://` + far.Addr().String() + `)" networkTTL="` + ttl + `">
			<staticallyIncludedDestinations><topic physicalName="t?forceDurable=true"/></staticallyIncludedDestinations></networkConnector></networkConnectors></broker>`
		if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(want string, args ...string) {
		t.Helper()
		if out, text, code := quorate(t, append(args, "--data", data)...); code != 1 || !strings.Contains(out+text, want) {
			t.Errorf("%s: status %d: %s%s", args, code, out, text)
		}
	}
	write("${ttl:3}")
	flags := []string{"--config", file, "--stomp", "127.0.0.1:0", "--console", "off"}
	must(t, append([]string{"start", "--wait", "2m", "--data", data}, flags...)...)
	defer must(t, "stop", "--data", data)
	refused("would drop", "restart", "-Dttl=2")
	write("2")
	refused(`networkConnector "east" would relay fewer messages of the topics t:`, "config", "diff")
	refused("would drop", "config", "reload")
	refused("would drop", "restart")
	refused("would drop", append([]string{"restart"}, flags...)...)
	must(t, "config", "reload", "--force", "--data", data)
	write("3")
	must(t, "config", "reload", "--data", data)
	write("${ttl:2}")
	if err := os.Rename(file, file+".moved"); err != nil {
		t.Fatal(err)
	}
	refused("would drop", append([]string{"restart", "--config", file + ".moved"}, flags[2:]...)...)
	must(t, append([]string{"start", "--dry-run", "--" + checkDropsFlag, "--data", data, "--config", file + ".moved", "-Dttl=3"}, flags[2:]...)...)
	if err := os.WriteFile(file+".moved", []byte(`<broker><plugins><discardingDLQBrokerPlugin dropOnly="a.*"/></plugins></broker>`), 0o600); err != nil {
		t.Fatal(err)
	}
	refused(`"east" would relay fewer`, append([]string{"restart", "--config", file + ".moved"}, flags[2:]...)...)
}

func TestRemovedPathSeparatorIsRefused(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	write := func(plugins string) {
		if err := os.WriteFile(file, []byte("<broker><plugins>"+plugins+"</plugins></broker>"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("<destinationPathSeparatorPlugin/>")
	start := []string{"start", "--wait", "2m", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", "off"}
	must(t, start...)
	defer must(t, "stop", "--data", data)
	refused := func(args ...string) {
		t.Helper()
		if out, text, code := quorate(t, args...); code == 0 || !strings.Contains(out+text, `the path separator "/"`) {
			t.Fatalf("%s: status %d: %s%s", args[0], code, out, text)
		}
	}
	write("")
	refused("restart", "--data", data)
	must(t, "message", "send", "orders/eu", "the node keeps running", "--data", data)
	backups := t.TempDir()
	must(t, "backup", backups, "--data", data)
	must(t, "stop", "--data", data)
	refused(start...)
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	must(t, "restore", backups, "--data", data, "--config", file)
	refused(start...)
	write(`<destinationPathSeparatorPlugin pathSeparator="none"/>`)
	must(t, start...)
	write("")
	must(t, "restart", "--wait", "2m", "--data", data)
}

func TestRestartChecksBridgesWithoutAMaster(t *testing.T) {
	address := func() string { return fmt.Sprint("127.0.0.1:", freePort(t)) }
	data, file, self := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml"), address()
	xml := `<broker><networkConnectors><networkConnector uri="static:(tcp://` + address() + `)" networkTTL="${ttl:3}">
		<staticallyIncludedDestinations><topic physicalName="t?forceDurable=true"/></staticallyIncludedDestinations></networkConnector></networkConnectors></broker>`
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "start", "--wait", "1ms", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", "off",
		"--bind", self, "--peers", self+","+address()+","+address())
	defer must(t, "stop", "--data", data)
	answers := func() bool {
		_, _, code := quorate(t, "config", "diff", "--data", data)
		return code == 0
	}
	if !waitUntil(t.Context(), 2*time.Minute, answers) {
		t.Fatal("the node has not opened its socket")
	}
	must(t, "start", "--dry-run", "--"+checkDropsFlag, "--data", data, "--config", file, "-Dttl=4")
	if out, text, code := quorate(t, "restart", "--data", data, "-Dttl=1"); code != 1 || !strings.Contains(text, "would drop") {
		t.Errorf("status %d: %s%s", code, out, text)
	}
}

// A node that cannot answer must still be restartable.
func TestRestartWarnsIfTheNodeCannotCheckDrops(t *testing.T) {
	if _, text, code := quorate(t, "start", "--dry-run", "--"+checkDropsFlag, "--data", t.TempDir()); code != 0 || !strings.Contains(text, "cannot check") {
		t.Errorf("status %d: %s", code, text)
	}
}

// connector gives a node a client port, without which it does not become ready.
const connector = `<transportConnectors><transportConnector name="stomp" uri="stomp://127.0.0.1:0"/></transportConnectors>`

// servingBroker is the smallest configuration of a node that becomes ready.
const servingBroker = "<broker>" + connector + "</broker>"

func TestRestartKeepsTheStore(t *testing.T) {
	data, dir, file := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	if err := os.WriteFile(file, []byte(servingBroker), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "start", "--wait", "2m", "--data", data, "--config", file, "--console", "off", "--store", dir)
	defer must(t, "stop", "--data", data)
	must(t, "start", "--dry-run", "--"+checkDropsFlag, "--data", data, "--config", file, "--store", t.TempDir()) // nothing is stored yet
	must(t, "message", "send", "q", "text", "--data", data)
	for _, flag := range []string{"--config=" + file, "--store=" + filepath.Join(data, "new")} {
		if _, text, code := quorate(t, "restart", "--data", data, "--console", "off", flag); code != 1 || !strings.Contains(text, "empty store") {
			t.Errorf("restart %s: status %d: %s", flag, code, text)
		}
	}
	must(t, "restart", "--wait", "2m", "--data", data, "--config", file, "--console", "off", "--force")
}

func TestRestartKeepsScheduledMessages(t *testing.T) {
	data, earlier, address := t.TempDir(), t.TempDir(), fmt.Sprint("127.0.0.1:", freePort(t))
	link := filepath.Join(data, "link")
	if err := errors.Join(os.Mkdir(filepath.Join(earlier, "log"), 0o700), os.Symlink("store", link)); err != nil {
		t.Fatal(err)
	}
	must(t, "start", "--wait", "2m", "--data", data, "--stomp", address, "--console", "off")
	defer must(t, "stop", "--data", data)
	must(t, "producer", "--broker-url", "stomp://"+address, "--count", "1", "--destination", "/topic/t", "--header", "AMQ_SCHEDULED_DELAY:86400000")
	for dir, want := range map[string]int{filepath.Join(data, "new"): 1, earlier: 1, link: 0} {
		if _, text, code := quorate(t, "start", "--dry-run", "--"+checkDropsFlag, "--data", data, "--stomp", address, "--store", dir); code != want {
			t.Errorf("%s: status %d: %s", dir, code, text)
		}
	}
}

// A node that waits for its disk cannot count its messages. A recovered node has their only copy.
func TestRestartKeepsAStoreOfUnknownContents(t *testing.T) {
	data := t.TempDir()
	next := &config.Config{AdminSocket: filepath.Join(data, "quorate.sock")}
	next.Store.Dir = filepath.Join(data, "new")
	socket, err := console.Listen(next.AdminSocket)
	if err != nil {
		t.Fatal(err)
	}
	routes := http.NewServeMux()
	routes.HandleFunc("/api/v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"replicas":1,"store":{"directory":%q}}`, data)
	})
	server := &httptest.Server{Listener: socket, Config: &http.Server{Handler: routes}}
	server.Start()
	defer server.Close()
	for _, next.Store.Replicas = range []int{1, 3} {
		if err := checkDrops(t.Context(), io.Discard, next); err == nil {
			t.Errorf("replicas=%d: the restart may abandon the store", next.Store.Replicas)
		}
	}
}

func TestRenameWithADuplexConnectorIsRefused(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	remote := fmt.Sprint("127.0.0.1:", freePort(t))
	write := func(name string, duplex bool) {
		xml := fmt.Appendf(nil, `<broker brokerName=%q><networkConnectors><networkConnector uri="static:(tcp://%s)" duplex="%t"/></networkConnectors></broker>`, name, remote, duplex)
		if err := os.WriteFile(file, xml, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(args ...string) {
		t.Helper()
		if out, text, code := quorate(t, args...); code == 0 || !strings.Contains(out+text, `the brokerName "east"`) {
			t.Fatalf("%s: status %d: %s%s", args[0], code, out, text)
		}
	}
	write("east", true)
	start := []string{"start", "--wait", "2m", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", "off"}
	must(t, start...)
	defer must(t, "stop", "--data", data)
	write("west", true)
	refused("restart", "--data", data)
	backups := t.TempDir()
	must(t, "backup", backups, "--data", data)
	must(t, "stop", "--data", data)
	refused(start...)
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	must(t, "restore", backups, "--broker", "east", "--data", data, "--config", file)
	refused(start...)
	write("west", false)
	must(t, start...)
	write("west", true)
	must(t, "restart", "--wait", "2m", "--data", data)
}
