package cli

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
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
	for name, c := range map[string]struct{ file, first, second, refusal string }{
		"unchanged":            {logins, "-Dpw=s3cret SHLVL_OF_TEST=1", "-Dpw=s3cret", ""},
		"edited file":          {open, "-Dpw=s3cret --log-level=debug", "", ""},
		"other value":          {logins, "-Dopen=false", "-Dopen=true", ""},
		"other source":         {logins, "-Dpw=s3cret", "pw=new", ""},
		"harmless property":    {logins, "-Dname=b", "", ""},
		"plugin in a comment":  {"<!--" + logins + "-->" + open, "pw=s3cret", "", ""},
		"small bin":            {open, "--bin-time=1h", "", ""},
		"flag to variable":     {open, zk + "--zk-path=/a", zk + "QUORATE_ZK_PATH=/b", ""},
		"unused profile":       {logins, "SPRING_PROFILES_ACTIVE=live", "", ""},
		"bin":                  {open, "--bin-time=100h", "", "repeat --bin-time,"},
		"profile":              {staged, "SPRING_PROFILES_ACTIVE=live", "", "repeat SPRING_PROFILES_ACTIVE,"},
		"client login":         {open, client, "", "ACTIVEMQ_CONNECTION_USER"},
		"console login":        {open, web, "", "ACTIVEMQ_WEB_USER"},
		"password":             {logins, "pw=s3cret name=b", "", "repeat pw,"},
		"password of two ways": {logins, "pw=s3cret -Dpw=s3cret", "", "repeat them,"},
		"one of two options":   {logins, "ACTIVEMQ_OPTS=-Dpw=s3cret", "ACTIVEMQ_OPTS=-Dname=b", "repeat -Dpw,"},
		"unchanged default":    {logins, "ACTIVEMQ_OPTS=-Dpw=stock -Dpw=s3cret", "ACTIVEMQ_OPTS=-Dpw=stock", "repeat -Dpw,"},
		"other option":         {logins, "ACTIVEMQ_OPTS=-Dpw=s3cret", "ACTIVEMQ_OPTS=-Dpw=new", ""},
		"property to option":   {logins, "-Dpw=s3cret", "ACTIVEMQ_OPTS=-Dpw=new", ""},
		"group":                {logins, "-Dgroup=users", "", "repeat -Dgroup,"},
		"anonymous access":     {logins, "open=false", "", "repeat open,"},
		"token":                {open, zk + "QUORATE_SECURITY_TOKEN=s3cret0123456789", zk, "repeat QUORATE_SECURITY_TOKEN,"},
		"path":                 {open, zk + "--zk-path=/a", zk, "repeat --zk-path,"},
	} {
		dir := t.TempDir()
		t.Run(name, func(t *testing.T) { restartWith(t, dir, c.file, c.first, c.second, c.refusal) })
	}
}

// withInputs calls f with the settings of a start that has the flags and variables in inputs.
func withInputs(t *testing.T, inputs string, f func(*settings, *config.Config)) {
	t.Run("start", func(t *testing.T) {
		var args []string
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
		f(s, cfg)
	})
}

// restartWith checks a restart with the inputs second, of a node that has the inputs first and the file xml in dir.
func restartWith(t *testing.T, dir, xml, first, second, refusal string) {
	t.Helper()
	common := "--data=" + dir + " --config=" + ca.File(t, dir, "a.xml", []byte(xml)) + " "
	var old config.Sources
	withInputs(t, common+first, func(s *settings, _ *config.Config) { old = s.src })
	withInputs(t, common+second, func(s *settings, _ *config.Config) {
		if err := checkOmitted(io.Discard, old, s.src); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("from %q to %q: got %v, want %q", first, second, err, refusal)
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
		restartWith(t, realm("admin=admin"), jaas, input, "", "repeat "+refusal)
	}
	restartWith(t, own, jaas, option+"="+filepath.Join(own, "login.config"), "", "") // the option named the default
	t.Run("relative to another directory", func(t *testing.T) {
		dir := realm("admin=admin")
		next := config.Sources{File: ca.File(t, dir, "a.xml", []byte(jaas)), Define: map[string]string{}}
		old := config.Sources{Define: map[string]string{option[2:]: "own/login.config"}}
		if err := checkOmitted(io.Discard, old, next); err == nil || !strings.Contains(err.Error(), "the logins") {
			t.Errorf("got %v, want a refusal", err)
		}
	})

	root := realm("admin=admin")
	t.Setenv("HOME", root)
	ca.File(t, root, ".activemqrc", []byte(`: ${ACTIVEMQ_OPTS:=`+option+`=$HOME/login.config}`)) // as in ActiveMQ's bin/env
	program := os.Args[0]
	defer func() { os.Args[0] = program }()
	os.Args[0] = "activemq"
	restartWith(t, root, jaas, "", "", "")
	for _, prefix := range []string{"", "ACTIVEMQ_OPTS="} {
		restartWith(t, root, jaas, prefix+option+"="+filepath.Join(own, "login.config"), "", "repeat "+option)
	}
}

func TestDirectoryOfTheFileNeedsNoRepetition(t *testing.T) {
	const xml = `<beans><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
		<property name="location" value="file:${activemq.conf}/secrets"/></bean>
		<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="${pw}"/></users></simpleAuthenticationPlugin></plugins></broker></beans>`
	dir, other := t.TempDir(), t.TempDir()
	ca.File(t, dir, "secrets", []byte("pw=stock"))
	ca.File(t, other, "secrets", []byte("pw=s3cret"))
	restartWith(t, dir, xml, "ACTIVEMQ_CONF="+dir+"/.", "", "")
	restartWith(t, dir, xml, "ACTIVEMQ_CONF="+other, "", "repeat ACTIVEMQ_CONF")
}

func TestKeyStoreMayHaveTwoNames(t *testing.T) {
	const xml = `<broker><sslContext><sslContext keyStore="${activemq.conf}/keys" keyStorePassword="s3cret"/></sslContext>
		<transportConnectors><transportConnector name="tls" uri="ssl://127.0.0.1:0"/></transportConnectors></broker>`
	dir, other, link := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Skip(err)
	}
	for _, conf := range []string{dir, other} {
		ca.File(t, conf, "keys", ca.New(t, "ca").Issue(t, "localhost").Store(t, "s3cret"))
	}
	restartWith(t, dir, xml, "ACTIVEMQ_CONF="+link, "", "")
	restartWith(t, dir, xml, "ACTIVEMQ_CONF="+other, "", "sslContext")
}

func TestSilentNodeKeepsItsStore(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("old/log", 0o700); err != nil {
		t.Fatal(err)
	}
	withInputs(t, "--data=. --store=old", func(_ *settings, cfg *config.Config) {
		if err := cmp.Or(recordStart(cfg), checkDrops(t.Context(), io.Discard, cfg)); err != nil {
			t.Error(err)
		}
	})
	withInputs(t, "--data=.", func(_ *settings, cfg *config.Config) {
		if err := checkDrops(t.Context(), io.Discard, cfg); err == nil || !strings.Contains(err.Error(), "empty store") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestStartReportsWhatItLoses(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("old/log", 0o700); err != nil {
		t.Fatal(err)
	}
	const login = " ACTIVEMQ_CONNECTION_USER=bob ACTIVEMQ_CONNECTION_PASSWORD=s3cret"
	for _, start := range []struct{ inputs, lost string }{
		{"--store=old" + login, ""}, {"--store=old/." + login, ""}, {"--store=old", "the logins"}, {"--store=old", ""}, {"", "the store in "}, {"", ""},
	} {
		withInputs(t, "--data=. "+start.inputs, func(_ *settings, cfg *config.Config) {
			if lost := lostSinceLastStart(cfg); !strings.Contains(lost, start.lost) || (lost == "") != (start.lost == "") {
				t.Errorf("with %q: got %q, want %q", start.inputs, lost, start.lost)
			}
			err := recordStart(cfg)
			if text, _ := os.ReadFile(recordPath(cfg)); err != nil || strings.Contains(string(text), "s3cret") {
				t.Errorf("%v: %s", err, text)
			}
		})
	}
}

func TestOmissionThatChangesAConnectorIsReported(t *testing.T) {
	const xml = `<broker><transportConnectors><transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/></transportConnectors></broker>`
	next := config.Sources{File: ca.File(t, t.TempDir(), "a.xml", []byte(xml)), Flags: map[string]string{}}
	var warnings strings.Builder
	err := checkOmitted(&warnings, config.Sources{Flags: map[string]string{"stomp": "127.0.0.1:61613"}}, next)
	if err != nil || !strings.Contains(warnings.String(), `changes transportConnector name="stomp" bind`) {
		t.Errorf("got %v and the warnings %q", err, warnings.String())
	}
}
