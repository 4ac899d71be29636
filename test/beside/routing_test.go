package beside

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A routing script has a configuration and the steps of its clients. "$" stands for a prefix that
// separates it from the other scripts on the same broker.
//
//	mirror first|last       the position of a <mirroredQueue postfix=".M"> among the interceptors; a second has ".N"
//	rule XML                a virtual destination of the first interceptor
//	outer-rule XML          a virtual destination of the second interceptor
//	policy XML
//	subscribe NAME DESTINATION [via=PROTOCOL] [selector=S] [durable] [answer=none|reject|expire]
//	send NAME DESTINATION [k=N] [persistent] [transacted] [expires] [via=stomp transformation=T body=B]
//	close NAME
//
// A later consumer has a higher priority, so that no two consumers compete. Only OpenWire receivers acknowledge.

const (
	routingVersion = "5.18.3"
	batchSize      = 50 // scripts for each start of a broker
	resultMark     = "-- ActiveMQ " + routingVersion + " --\n"
)

var (
	update       = flag.Bool("update", false, "record ActiveMQ's results in testdata/routing")
	scriptPrefix = regexp.MustCompile(`\bs\d+x\b`)
	mirrorLine   = regexp.MustCompile(`(?m)^mirror .*`)
)

// TestRoutingCases compares Quorate with the results of ActiveMQ that testdata/routing has recorded.
func TestRoutingCases(t *testing.T) {
	files, err := filepath.Glob("testdata/routing/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	batches, activeMQ := map[string][]string{}, &embedded{owner: t}
	for _, file := range files {
		mirror := mirrorLine.FindString(readFile(t, file))
		batches[mirror] = append(batches[mirror], file)
	}
	for mirror, files := range batches {
		t.Run(cmp.Or(mirror, "no mirror"), func(t *testing.T) {
			scripts, theirs := make([]string, len(files)), make([]string, len(files))
			for i, file := range files {
				scripts[i], theirs[i], _ = strings.Cut(readFile(t, file), resultMark)
			}
			if *update {
				theirs = activeMQ.play(t, scripts)
				for i, file := range files {
					writeFile(t, file, scripts[i]+resultMark+theirs[i])
				}
			}
			for i, ours := range playQuorate(t, scripts) {
				if diff := unlisted(scripts[i], theirs[i], ours); diff != "" {
					t.Errorf("%s (- ActiveMQ, + Quorate):\n%s", files[i], diff)
				}
			}
		})
	}
}

// TestRoutingSeeds compares the brokers on QUORATE_ROUTING generated scripts. It keeps ActiveMQ's
// results in .cache. To keep a failure as a case, shorten its script, save it in testdata/routing,
// and run TestRoutingCases with QUORATE_BESIDE=1 and -update.
func TestRoutingSeeds(t *testing.T) {
	count, err := strconv.ParseUint(os.Getenv("QUORATE_ROUTING"), 10, 64)
	if err != nil {
		t.Skip("make suite NAME=routing runs this test against a real ActiveMQ")
	}
	harness := readFile(t, "Routing.java") + readFile(t, "routing_clients_test.go") + routingXML
	cached := func(script string) string {
		return fmt.Sprintf("../../.cache/beside/%s/routing/%x", routingVersion, sha256.Sum256([]byte(harness+script)))
	}
	activeMQ, start := &embedded{owner: t}, seed.Of(t)%1e9/batchSize*batchSize
	for first := start; first < start+count; first += batchSize {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			var scripts, missing []string
			for n := range uint64(batchSize) {
				scripts = append(scripts, generate(first+n))
				if _, err := os.Stat(cached(scripts[n])); err != nil {
					missing = append(missing, scripts[n])
				}
			}
			if len(missing) > 0 {
				for i, result := range activeMQ.play(t, missing) {
					writeFile(t, cached(missing[i]), result)
				}
			}
			for i, ours := range playQuorate(t, scripts) {
				if diff := unlisted(scripts[i], readFile(t, cached(scripts[i])), ours); diff != "" {
					t.Errorf("seed %d (- ActiveMQ, + Quorate):\n%s%s", first+uint64(i), scripts[i], diff)
				}
			}
		})
	}
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

const routingXML = `<beans xmlns="http://www.springframework.org/schema/beans">
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="beside" dataDirectory="${data}" useJmx="false" useShutdownHook="false">
<destinationInterceptors>${first}
<virtualDestinationInterceptor><virtualDestinations>
<compositeTopic name="marker" forwardOnly="false"><forwardTo><queue physicalName="marker"/></forwardTo></compositeTopic>${rule}</virtualDestinations></virtualDestinationInterceptor>
<virtualDestinationInterceptor><virtualDestinations><virtualTopic name="VirtualTopic.>"/>${outer-rule}</virtualDestinations></virtualDestinationInterceptor>
${last}</destinationInterceptors>
<destinationPolicy><policyMap><policyEntries>
<policyEntry topic="marker" advisoryForDelivery="true"/><policyEntry queue=">"/>${policy}
</policyEntries></policyMap></destinationPolicy>
<transportConnectors>${connectors}</transportConnectors>
</broker></beans>`

// A batch is the configuration and the steps of several scripts.
type batch struct {
	file      string
	addresses map[string]string
	steps     [][]string // the first step of each script, then the second, and so on
	scripts   int
}

func newBatch(t *testing.T, scripts []string) *batch {
	parts := map[string]string{"data": t.TempDir()}
	b := &batch{file: filepath.Join(parts["data"], "activemq.xml"), addresses: map[string]string{}, scripts: len(scripts)}
	for i, script := range scripts {
		prefix, step := fmt.Sprintf("s%dx", i), 0
		for line := range strings.Lines(strings.ReplaceAll(script, "$", prefix)) {
			switch verb, rest, _ := strings.Cut(line, " "); verb {
			case "#":
			case "mirror":
				for n, position := range strings.Fields(rest) {
					parts[position] = fmt.Sprintf(`<mirroredQueue prefix="" postfix=".%c"/>`, 'M'+n)
				}
			case "rule", "outer-rule", "policy":
				parts[verb] += rest
			default:
				if step == len(b.steps) {
					b.steps = append(b.steps, nil)
				}
				b.steps[step] = append(b.steps[step], verb+" "+prefix+"."+rest)
				step++
			}
		}
	}
	ports, err := proc.Ports(5)
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"console", "tcp", "stomp", "amqp", "mqtt"} {
		if b.addresses[name] = fmt.Sprintf("127.0.0.1:%d", ports[i]); i > 0 {
			parts["connectors"] += fmt.Sprintf(`<transportConnector name=%q uri="%[1]s://%s%s"/>`, name, b.addresses[name],
				map[string]string{"amqp": "?wireFormat.idleTimeout=0"}[name])
		}
	}
	text := os.Expand(routingXML, func(name string) string { return parts[name] })
	// With optimizedDispatch, ActiveMQ dispatches before it answers, so no marker overtakes a message.
	writeFile(t, b.file, strings.ReplaceAll(text, "<policyEntry ", `<policyEntry optimizedDispatch="true" expireMessagesPeriod="0" `))
	return b
}

// play runs the steps, and returns the result of each script.
func (b *batch) play(t *testing.T, counters func() []record) []string {
	c := connect(t, b.addresses)
	for n, step := range b.steps {
		for _, line := range step {
			words, options := strings.Fields(line), parseRecord(line)
			options["priority"] = strconv.Itoa(n)
			switch words[0] {
			case "subscribe":
				c.subscribe(words[1], words[2], options)
			case "send":
				c.send(words[1], words[2], options)
			case "close":
				c.close(words[1])
			default:
				t.Fatalf("unknown step %q", line)
			}
		}
		c.settle()
	}
	byPrefix := map[string][]record{}
	for _, r := range append(append(c.seen, c.refused...), counters()...) {
		prefix := scriptPrefix.FindString(r["by"] + r["of"])
		byPrefix[prefix] = append(byPrefix[prefix], r)
	}
	results := make([]string, b.scripts)
	for i := range results {
		prefix := fmt.Sprintf("s%dx", i)
		results[i] = strings.ReplaceAll(strings.Join(formatRecords(byPrefix[prefix]), ""), prefix, "$")
	}
	return results
}

// embedded controls Routing.java, which starts on first use and ends with its owner.
type embedded struct {
	owner *testing.T
	in    io.Writer
	out   *bufio.Scanner
}

func (e *embedded) play(t *testing.T, scripts []string) []string {
	if e.in == nil {
		t.Setenv("ACTIVEMQ", routingVersion)
		cmd := java(e.owner.Context(), classes(t), "-XX:+UseSerialGC", "--add-opens=java.base/java.util=ALL-UNNAMED",
			"--add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED", "Routing")
		in, err1 := cmd.StdinPipe()
		out, err2 := cmd.StdoutPipe()
		if err := cmp.Or(err1, err2); err != nil {
			t.Fatal(err)
		}
		e.in, e.out, cmd.Stderr = in, bufio.NewScanner(out), os.Stderr
		run(e.owner, cmd)
	}
	b := newBatch(t, scripts)
	e.ask(t, "start "+b.file)
	defer e.ask(t, "stop")
	return b.play(t, func() []record { return e.ask(t, "counters") })
}

func (e *embedded) ask(t *testing.T, command string) (answer []record) {
	_, err := fmt.Fprintln(e.in, command)
	for err == nil && e.out.Scan() {
		if e.out.Text() == "" {
			return answer
		}
		answer = append(answer, parseRecord(e.out.Text()))
	}
	t.Fatalf("ActiveMQ has ended at %q: %v", command, err)
	return nil
}

func playQuorate(t *testing.T, scripts []string) []string {
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	b := newBatch(t, scripts)
	cmd := exec.CommandContext(t.Context(), bin, "console", "--config", b.file, "--console", b.addresses["console"])
	cmd.Env, cmd.Stderr = slices.Concat(os.Environ(), proc.ConsoleLogin, []string{"GOMAXPROCS=2"}), os.Stderr
	run(t, cmd)
	return b.play(t, func() []record { return consoleCounters(t, "http://admin:admin@"+b.addresses["console"]) })
}

// consoleCounters returns the counters in Jolokia, and checks that the XML lists have the same values.
func consoleCounters(t *testing.T, url string) (all []record) {
	get := func(path string, decode func([]byte, any) error, into any) {
		response, err := http.Get(url + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err = cmp.Or(err, decode(body, into)); err != nil {
			t.Fatalf("%s: %v: %.200s", path, err, body)
		}
	}
	const attributes = "destinationName=*/Name,ConsumerCount,DequeueCount,DispatchCount,EnqueueCount,ExpiredCount,InFlightCount,ProducerCount,QueueSize"
	for _, kind := range []struct{ prefix, list, query string }{
		{"queue://", "queues", "destinationType=Queue," + attributes},
		{"topic://", "topics", "destinationType=Topic," + attributes},
		{"", "subscribers", "endpoint=Consumer,consumerId=Durable*,*/SubscriptionName,DequeueCounter,DispatchedCounter,DispatchedQueueSize,EnqueueCounter,PendingQueueSize"},
	} {
		var beans struct{ Value map[string]map[string]any }
		get("/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=beside,"+kind.query, json.Unmarshal, &beans)
		byName := map[string]record{}
		for _, bean := range beans.Value {
			r := record{"": "counters"}
			r.add("", bean)
			name := r["Name"] + r["SubscriptionName"]
			delete(r, "Name")
			delete(r, "SubscriptionName")
			if r["of"], byName[name] = kind.prefix+name, r; !strings.HasPrefix(name, "ActiveMQ.") {
				all = append(all, r)
			}
		}
		var list struct {
			Rows []struct {
				Name         string `xml:"name,attr"`
				Subscription string `xml:"subscriptionName,attr"`
				Stats        struct {
					All []xml.Attr `xml:",any,attr"`
				} `xml:"stats"`
			} `xml:",any"`
		}
		if get("/admin/xml/"+kind.list+".jsp", xml.Unmarshal, &list); len(list.Rows) != len(byName) {
			t.Errorf("the XML list has %d %s, and Jolokia has %d", len(list.Rows), kind.list, len(byName))
		}
		for _, row := range list.Rows {
			for _, a := range row.Stats.All {
				name := strings.Replace(a.Name.Local, "size", "queueSize", 1)
				r := byName[row.Name+row.Subscription]
				if want := r[strings.ToUpper(name[:1])+name[1:]]; a.Value != want && !strings.HasPrefix(row.Name, "ActiveMQ.") {
					t.Errorf("%s of %s is %s in the XML list, and %s in Jolokia", name, r["of"], a.Value, want)
				}
			}
		}
	}
	return all
}
