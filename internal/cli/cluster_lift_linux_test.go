package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestConfigCheckKnowsTheRequiredLogins(t *testing.T) {
	data := t.TempDir()
	file := func(name, plugins string) string {
		return ca.File(t, data, name, fmt.Appendf(nil, `<broker dataDirectory="%s">%s<transportConnectors>
			<transportConnector name="stomp" uri="stomp://127.0.0.1:0"/></transportConnectors></broker>`, data, plugins))
	}
	open, closed := file("open.xml", ""), file("closed.xml", `<plugins><simpleAuthenticationPlugin><users>
		<authenticationUser username="ann" password="secret" groups="users"/></users></simpleAuthenticationPlugin></plugins>`)
	check := func(when, file string, want int) {
		t.Helper()
		if out, errs, code := quorate(t, "config", "check", file); code != want || strings.Contains(errs, "requires logins") != (want == 1) {
			t.Errorf("%s: exit status %d: %s%s", when, code, out, errs)
		}
	}
	check("without a node", open, 0)
	must(t, "start", "--wait=2m", "--console=off", "--config", closed)
	defer quorate(t, "stop", "--data", data)
	check("with a running node", open, 1)
	check("with the node's file", closed, 0)
	must(t, "cluster", "lift", "logins", "--yes", "--data", data)
	check("after the command", open, 0)
}
