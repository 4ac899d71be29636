package web_test

import (
	"bufio"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/internal/testkit/window"
)

// TestHawtio browses, moves and purges with a real Hawtio, in its view of the JMX operations.
func TestHawtio(t *testing.T) {
	tools := os.Getenv("QUORATE_MONITORS")
	if tools == "" {
		t.Skip("make suite NAME=monitoring installs Hawtio and runs this test")
	}
	s := open(t, false)
	s.Send(t, "orders", "first order")
	s.Send(t, "orders", "second order")
	hawtio, page := startHawtio(t, filepath.Join(tools, "../hawtio")), window.Open(t.Context(), t)
	page.Do(chromedp.Navigate(hawtio + "/robots.txt"))
	page.Run(fmt.Sprintf(`localStorage["connect.connections"] = JSON.stringify({q: {id: "q", name: "q", scheme: "http", host: "admin:admin@127.0.0.1", port: %s, path: "/api/jolokia"}})`,
		withoutFetchMetadata(t, s.url).Port()))
	page.Do(chromedp.Navigate(hawtio + "/jmx?con=q"))
	for _, label := range []string{"Expand all", "orders", "Operations"} {
		page.Until(`(e => e && (e.click(), true))([...document.querySelectorAll("a, button")].find(e => e.textContent.trim() === %s))`, label)
	}
	execute := func(signature, result string, arguments ...string) {
		t.Helper()
		form := fmt.Sprintf(`li[aria-labelledby="operation %s"]`, signature)
		page.Click(form + " button")
		for i, text := range arguments { // React notices only the prototype's setter
			page.Until(`(e => e && (Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, "value").set.call(e, %s), e.dispatchEvent(new Event("input", {bubbles: true}))))(document.querySelector(%s))`,
				text, fmt.Sprintf(`%s input[id$="-%d"]`, form, i))
		}
		page.Click(form + " form button")
		page.See(form, result)
	}
	pending := func(orders, archive uint64) {
		t.Helper()
		for name, want := range map[string]uint64{"orders": orders, "archive": archive} {
			if d, _ := s.Broker.Destination(destination(name)); d.Pending != want {
				t.Fatalf("%s has %d messages, want %d", name, d.Pending, want)
			}
		}
	}
	execute("browse()", "second order")
	execute("moveMatchingMessagesTo(java.lang.String,java.lang.String,int)", "result", "TRUE", "archive", "1")
	pending(1, 1)
	execute("purge()", "operation successful")
	pending(0, 1)
}

// startHawtio runs the web application in dir until the test ends, and returns its URL.
func startHawtio(t *testing.T, dir string) string {
	t.Helper()
	server := osexec.CommandContext(t.Context(), "java", "-Dhawtio.authenticationEnabled=false", "-Dhawtio.localAddressProbing=false", "-Dhawtio.proxyAllowlist=127.0.0.1",
		"-cp", filepath.Join(dir, "*"), "../../../test/clients/hawtio/Host.java", filepath.Join(dir, "hawtio-war.war"), t.TempDir())
	server.Stderr = t.Output()
	out, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test has killed it
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if port, found := strings.CutPrefix(lines.Text(), "port "); found {
			return "http://127.0.0.1:" + port + "/hawtio"
		}
	}
	t.Fatalf("Hawtio has ended: %v", lines.Err())
	return ""
}

// withoutFetchMetadata returns a way to a console on which requests lose Sec-Fetch-Site. A browser sends that header to a
// Hawtio on the loopback interface, but not to one on another host without TLS, and Hawtio 5.4 removes it.
func withoutFetchMetadata(t *testing.T, console string) *url.URL {
	t.Helper()
	relay := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL.Scheme, p.Out.URL.Host, _ = strings.Cut(console, "://")
		p.Out.Header.Del("Sec-Fetch-Site")
		p.Out.Header["X-Forwarded-For"] = p.In.Header["X-Forwarded-For"]
	}})
	t.Cleanup(relay.Close)
	address, err := url.Parse(relay.URL)
	if err != nil {
		t.Fatal(err)
	}
	return address
}
