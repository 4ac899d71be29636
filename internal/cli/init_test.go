package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestInit(t *testing.T) {
	file, err := filepath.Abs("testdata/init.golden")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for _, line := range []string{"init", "init --nodes a, b, c", "init --nodes a,b", "init --nodes a --dir=", "init --nodes a --alias *", "renew --add a_b"} {
		if out, code := runHere(t, strings.Fields(line)...); code != 2 || exists(clusterDirectory) {
			t.Errorf("%s: exit status %d: %s", line, code, out)
		}
	}
	text, _ := runHere(t, "init", "--nodes", "A, 10.0.0.2", "--nodes", "fd00::3")
	golden(t, file, regexp.MustCompile(`\d{4}-\d\d-\d\d`).ReplaceAllString(text, "DATE"))
	if out, code := runHere(t, "init", "--nodes", "a"); code != 1 || !strings.Contains(out, "already exists") {
		t.Errorf("a second init: exit status %d: %s", code, out)
	}

	var result newCluster
	if err := json.Unmarshal([]byte(must(t, "init", "--nodes", "a", "--dir", "other", "--json")), &result); err != nil {
		t.Fatal(err)
	}
	if result.ClientURL != "failover:(ssl://a:61617)" || !exists(result.TrustStore) {
		t.Errorf("the JSON is %+v", result)
	}
	if out := must(t, "renew", "--dir", "other", "--add", "b"); !strings.Contains(out, "for a, b, localhost") {
		t.Errorf("renew: %s", out)
	}
}

func TestConfigCheckShowsProblemsFirst(t *testing.T) {
	file := filepath.Join(t.TempDir(), "broker.xml")
	const xml = `<broker brokerName="a" useJmx="true">
<plugins><simpleAuthenticationPlugin/></plugins>
<transportConnectors><transportConnector uri="gopher://127.0.0.1:70"/></transportConnectors></broker>`
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	const problems = `^broker.xml:3: refused: .*\nbroker.xml:2: warning: .*\nbroker.xml:1: ignored: .*\n`
	for flag, want := range map[string]string{
		"--quiet": problems + `1 refused, 1 warning, 1 ignored, 0 mapped, \d+ honoured`,
		"--all":   problems + `broker.xml:1: honoured: <broker>`,
		"--json":  `(?s)"verdict": "refused".*"verdict": "warning".*"verdict": "ignored".*"verdict": "honoured"`,
	} {
		if out, _, code := quorate(t, "config", "check", flag, file); code != 1 || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: exit status %d:\n%s", flag, code, out)
		}
	}
}
