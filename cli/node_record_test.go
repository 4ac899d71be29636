package cli

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestOnlyAnOmissionIsRefused(t *testing.T) {
	const (
		open   = `<broker/>`
		logins = `<broker brokerName="${name:a}"><plugins><simpleAuthenticationPlugin anonymousAccessAllowed="${open:true}"><users>
			<authenticationUser username="ann" password="${pw:default}" groups="${group:admins}"/></users></simpleAuthenticationPlugin></plugins></broker>`
		staged = `<beans><beans profile="live"><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
			<property name="properties"><props><prop key="pw">s3cret</prop></props></property></bean></beans>` + logins + `</beans>`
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
		"plugin in a comment":  {logins, "pw=s3cret", "<!--" + logins + "-->" + open, "", ""},
		"bin":                  {open, "--bin-time=100h", "", "", ""},
		"logins into the file": {open, client + " " + web, strings.Replace(logins, ":true", ":false", 1), "", ""},
		"flag to variable":     {open, zk + "--zk-path=/a", "", zk + "QUORATE_ZK_PATH=/b", ""},
		"unused profile":       {logins, "SPRING_PROFILES_ACTIVE=live", "", "", ""},
		"profile":              {staged, "SPRING_PROFILES_ACTIVE=live", "", "", "repeat SPRING_PROFILES_ACTIVE"},
		"client login":         {open, client, "", "", "ACTIVEMQ_CONNECTION_USER"},
		"in a pod":             {open, client, "", "KUBERNETES_SERVICE_HOST=api", ""},
		"console login":        {open, web, "", "", "ACTIVEMQ_WEB_USER"},
		"password":             {logins, "pw=s3cret", "", "", "repeat pw"},
		"group and an edit":    {logins, "-Dgroup=users", logins + "\n", "", "repeat -Dgroup"},
		"anonymous access":     {logins, "open=false", "", "", "repeat open"},
		"token":                {open, zk + "QUORATE_SECURITY_TOKEN=s3cret0123456789", "", zk, "repeat QUORATE_SECURITY_TOKEN"},
		"path":                 {open, zk + "--zk-path=/a", "", zk, "repeat --zk-path"},
	} {
		dir := t.TempDir()
		t.Run(name, func(t *testing.T) {
			startWith(t, dir, c.file, c.first, "")
			startWith(t, dir, cmp.Or(c.edited, c.file), c.second, c.refusal)
		})
	}
}

// startWith checks and records a start in dir with the file xml, and with the flags and variables in inputs.
func startWith(t *testing.T, dir, xml, inputs, refusal string) {
	t.Run("start", func(t *testing.T) {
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

// ActiveMQ's stock files have the user admin too, so the names of the users prove nothing.
func TestOmissionKeepsThePasswords(t *testing.T) {
	const (
		jaas   = `<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`
		option = "-Djava.security.auth.login.config"
	)
	realm := func(users string) string {
		dir := t.TempDir()
		ca.File(t, dir, "login.config", []byte(`activemq { org.apache.activemq.jaas.PropertiesLoginModule required
			org.apache.activemq.jaas.properties.user="users" org.apache.activemq.jaas.properties.group="groups"; };`))
		ca.File(t, dir, "users", []byte(users))
		ca.File(t, dir, "groups", []byte("admins=admin"))
		return dir
	}
	own := realm("admin=s3cret")
	for input, refusal := range map[string]string{option + "=" + filepath.Join(own, "login.config"): option, "ACTIVEMQ_CONF=" + own: "ACTIVEMQ_CONF"} {
		stock := realm("admin=admin")
		startWith(t, stock, jaas, input, "")
		startWith(t, stock, jaas, "", "repeat "+refusal)
	}
	startWith(t, own, jaas, option+"="+filepath.Join(own, "login.config"), "")
	ca.File(t, own, "users", []byte("ann=s3cret"))
	startWith(t, own, jaas, "", "") // the option named the default
}

func TestOmissionKeepsTheStore(t *testing.T) {
	const xml = `<broker><persistenceAdapter><kahaDB directory="${db:new}"/></persistenceAdapter></broker>`
	for input, refusal := range map[string]string{"--store=old": "repeat --store", "-Ddb=old": "repeat -Ddb"} {
		dir := t.TempDir()
		t.Chdir(dir)
		if err := os.MkdirAll("old/log", 0o700); err != nil {
			t.Fatal(err)
		}
		startWith(t, dir, xml, input, "")
		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		startWith(t, copied, xml, "", "")
		startWith(t, dir, xml, "", refusal)

		startWith(t, dir, xml, input, "")
		t.Chdir(t.TempDir())
		startWith(t, dir, xml, input, "repeat the working directory")

		t.Chdir(dir)
		startWith(t, dir, xml, input, "")
		if err := os.Rename("old", "new"); err != nil {
			t.Fatal(err)
		}
		startWith(t, dir, xml, "", "")
	}
}

func TestVariableThatIsSetIsNotOmitted(t *testing.T) {
	const xml = `<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="${place}"/></users></simpleAuthenticationPlugin></plugins></broker>`
	dir := t.TempDir()
	startWith(t, dir, xml, "place=other", "")
	startWith(t, dir, xml, "place="+dir, "") // like ACTIVEMQ_CONF, once it contains the file
}

func TestDirectoryOfTheFileNeedsNoRepetition(t *testing.T) {
	const xml = `<beans><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
		<property name="location" value="file:${activemq.conf}/secrets"/></bean>
		<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="${pw}"/></users></simpleAuthenticationPlugin></plugins></broker></beans>`
	dir, other := t.TempDir(), t.TempDir()
	ca.File(t, dir, "secrets", []byte("pw=stock"))
	ca.File(t, other, "secrets", []byte("pw=s3cret"))
	startWith(t, dir, xml, "ACTIVEMQ_CONF="+dir+"/.", "")
	startWith(t, dir, xml, "", "")
	startWith(t, dir, xml, "ACTIVEMQ_CONF="+other, "")
	startWith(t, dir, xml, "", "repeat ACTIVEMQ_CONF")
}

func TestOmissionDoesNotSelectTheStockFile(t *testing.T) {
	const xml = `<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="admin" password="PW"/></users></simpleAuthenticationPlugin></plugins></broker>`
	// Each start lists its variables, or moves the installation first. An exclamation mark expects a refusal.
	for name, starts := range map[string][]string{
		"directory":             {"ACTIVEMQ_CONF=own", "!", "ACTIVEMQ_CONF=own/.", "!", "ACTIVEMQ_CONF=own", "ACTIVEMQ_CONF=mq/conf/.", ""},
		"home is no substitute": {"ACTIVEMQ_CONF=own", "! ACTIVEMQ_HOME=mq"},
		"other home":            {"ACTIVEMQ_HOME=other", "!"},
		"named file":            {"QUORATE_CONFIG=own/activemq.xml", "!", "QUORATE_CONFIG=mq/conf/live.xml", "!"},
		"other settings file":   {"HOME=own", "!"},
		"edited settings file":  {"HOME=own", "edit HOME=own"},
		"moved":                 {"ACTIVEMQ_HOME=mq QUORATE_CONFIG=mq/conf/activemq.xml", "move"},
		"moved with own file":   {"QUORATE_CONFIG=mq/conf/live.xml", "! move"},
	} {
		t.Run(name, func(t *testing.T) {
			root, program := t.TempDir(), os.Args[0]
			t.Chdir(root)
			t.Cleanup(func() { os.Args[0] = program })
			for file, text := range map[string]string{"mq/conf/activemq.xml": strings.Replace(xml, "PW", "admin", 1), "mq/conf/live.xml": xml,
				"other/conf/activemq.xml": xml, "own/activemq.xml": xml, "own/.activemqrc": "ACTIVEMQ_CONF=$HOME"} {
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				ca.File(t, root, file, []byte(text))
			}
			os.Args[0] = filepath.Join(root, "mq/bin/quorate")
			for _, inputs := range starts {
				t.Run(inputs, func(t *testing.T) {
					var moved error
					for input := range strings.FieldsSeq(inputs) {
						if name, value, ok := strings.Cut(input, "="); ok {
							t.Setenv(name, root+"/"+value)
						} else if input == "edit" {
							ca.File(t, root, "own/.activemqrc", nil)
						} else if input == "move" {
							os.Args[0], moved = filepath.Join(root, "new/bin/quorate"), os.Rename("mq", "new")
						}
					}
					s := settingsOf(new(cobra.Command))
					parsed := s.set.Parse([]string{"--data", root})
					cfg, _, err := s.load(nil)
					if err = cmp.Or(moved, parsed, err); err != nil {
						t.Fatal(err)
					}
					if err := s.checkOmitted(io.Discard, cfg, false); (err != nil) != strings.HasPrefix(inputs, "!") {
						t.Errorf("got %v", err)
					}
					if err := s.recordStart(cfg); err != nil {
						t.Fatal(err)
					}
				})
			}
		})
	}
}

func TestVariableMayLeaveTheSettingsFile(t *testing.T) {
	t.Setenv("OTHER_pw", "1")
	s := settings{installed: &installation{settings: "bin/env"}, src: config.Sources{Environ: []string{"pw=s3cret"}}}
	if missing := new(startRecord).omitted(s.record(new(config.Config)), "pw", "bin/env"); missing != nil {
		t.Errorf("omitted: %v", missing)
	}
}
