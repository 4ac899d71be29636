package cli

import (
	"cmp"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestOnlyAnOmissionIsRefused(t *testing.T) {
	const (
		open   = `<broker/>`
		logins = `<broker brokerName="${name:a}"><plugins><simpleAuthenticationPlugin anonymousAccessAllowed="${open:true}"><users>
			<authenticationUser username="ann" password="${pw:default}" groups="${group:admins}"/></users></simpleAuthenticationPlugin></plugins></broker>`
		client = "ACTIVEMQ_CONNECTION_USER=bob ACTIVEMQ_CONNECTION_PASSWORD=s3cret"
		web    = "ACTIVEMQ_WEB_USER=admin ACTIVEMQ_WEB_PASSWORD=s3cret"
		zk     = "--zk=127.0.0.1:1 "
	)
	for name, c := range map[string]struct{ file, first, edited, second, refusal string }{
		"unchanged":            {logins, "-Dpw=s3cret SHLVL_OF_TEST=1", "", "-Dpw=s3cret", ""},
		"edited file":          {logins, "-Dpw=s3cret --log-level=debug", open, "", ""},
		"other value":          {logins, "-Dopen=false", "", "-Dopen=true", ""},
		"other source":         {logins, "-Dpw=s3cret", "", "pw=s3cret", ""},
		"harmless property":    {logins, "-Dname=b", strings.Replace(logins, "ann", "bob", 1), "", ""},
		"bin":                  {open, "--bin-time=100h", "", "", ""},
		"logins into the file": {open, client + " " + web, strings.Replace(logins, ":true", ":false", 1), "", ""},
		"flag to variable":     {open, zk + "--zk-path=/a", "", zk + "QUORATE_ZK_PATH=/b", ""},
		"client login":         {open, client, "", "", "ACTIVEMQ_CONNECTION_USER"},
		"console login":        {open, web, "", "", "ACTIVEMQ_WEB_USER"},
		"password":             {logins, "pw=s3cret", "", "", "repeat pw"},
		"group and an edit":    {logins, "-Dgroup=users", logins + "\n", "", "repeat -Dgroup"},
		"anonymous access":     {logins, "open=false", "", "", "repeat open"},
		"token":                {open, zk + "QUORATE_SECURITY_TOKEN=s3cret0123456789", "", zk, "repeat QUORATE_SECURITY_TOKEN"},
		"path":                 {open, zk + "--zk-path=/a", "", zk, "repeat --zk-path"},
	} {
		dir := t.TempDir()
		start := func(xml, inputs, refusal string) {
			t.Run(name, func(t *testing.T) {
				args := []string{"--data", dir, "--config", ca.File(t, dir, "a.xml", []byte(xml))}
				for input := range strings.FieldsSeq(inputs) {
					if name, value, _ := strings.Cut(input, "="); name[0] != '-' {
						t.Setenv(name, value)
					} else {
						args = append(args, input)
					}
				}
				s := settingsOf(new(cobra.Command))
				parsed := s.set.Parse(args)
				cfg, _, err := s.load(nil)
				if err = cmp.Or(parsed, err); err != nil {
					t.Fatal(err)
				}
				if err := s.checkOmitted(io.Discard, cfg, false); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
					t.Errorf("got %v, want %q", err, refusal)
				}
				err = s.recordStart(cfg)
				if text, _ := os.ReadFile(recordPath(cfg)); err != nil || strings.Contains(string(text), "s3cret") {
					t.Errorf("%v: %s", err, text)
				}
			})
		}
		start(c.file, c.first, "")
		start(cmp.Or(c.edited, c.file), c.second, c.refusal)
	}
}
