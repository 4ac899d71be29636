package cli

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/config"
)

// A syntax error must not start the existing store without the users of the file.
func TestUnreadableInstallationIsNotSkipped(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("data/store", 0o700), os.WriteFile("data/store/IDENTITY", nil, 0o600), os.WriteFile("activemq.xml", []byte("<beans>"), 0o600)); err != nil {
		t.Fatal(err)
	}
	var src config.Sources
	if _, err := completeSources(&src, &home.Home{Config: "activemq.xml"}, nil); err != nil || src.File == "" {
		t.Errorf("the file is skipped: %v", err)
	}
}

// ActiveMQ's stop and status need no file name, even if the broker was started with one.
func TestNodeOfNamedFileIsFound(t *testing.T) {
	root, program := t.TempDir(), os.Args[0]
	t.Chdir(root)
	os.Args[0] = "activemq"
	defer func() { os.Args[0] = program }()
	for _, name := range []string{"mq/conf/activemq.xml", "mq/data/store/IDENTITY", "a/conf/a.xml", "own/conf/a.xml", "own/data/kahadb/IDENTITY"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("<broker/>"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("ACTIVEMQ_HOME", filepath.Join(root, "mq"))
	for _, c := range []struct {
		base, running string
		found         bool
	}{{"a", "mq", false}, {"own", "own", true}, {"own", "mq", false}, {"gone", "mq", false}} {
		t.Setenv("ACTIVEMQ_BASE", filepath.Join(root, c.base))
		data := filepath.Join(root, c.running, "data")
		pid, err := daemon.LockPIDFile(filepath.Join(data, "quorate.pid"))
		if err != nil || pid.Write() != nil {
			t.Fatal(err)
		}
		s := settingsOf(new(cobra.Command))
		for _, locate := range []func() (*config.Config, error){func() (*config.Config, error) { return s.locate(nil) }, new(sockets).configuration} {
			if cfg, err := locate(); (err == nil) != c.found || c.found && cfg.DataDir != data {
				t.Errorf("%+v: %v", c, err)
			}
		}
		if _, _, err := s.load(nil); err == nil {
			t.Errorf("%+v: a node can start with the file of ACTIVEMQ_HOME", c)
		}
		pid.Release()
	}
}

func TestStoreKeepsItsLoginsWithoutItsFile(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.xml")
	start := []string{"start", "--wait", "2m", "--data", data, "--stomp", "127.0.0.1:0", "--console", "off"}
	runWith := func(plugins string) {
		if err := os.WriteFile(file, []byte("<broker>"+plugins+"</broker>"), 0o600); err != nil {
			t.Fatal(err)
		}
		must(t, append(start, "--config", file, "--store", filepath.Join(data, "store"))...)
		must(t, "cluster", "lift", "--yes", "--data", data)
		must(t, "stop", "--data", data)
	}
	runWith(`<plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="a" groups="g"/></users></simpleAuthenticationPlugin></plugins>`)
	for _, dryRun := range []string{"--dry-run", "--dry-run=false"} {
		if out, text, code := quorate(t, append(start, dryRun)...); code != 1 || !strings.Contains(out+text, "last ran with the logins") {
			t.Errorf("start %s: status %d: %s%s", dryRun, code, out, text)
			quorate(t, "stop", "--data", data)
		}
	}
	runWith("")
	must(t, append(start, "--dry-run")...)
}

// The bin/env of a home without activemq.xml applies, unless it would replace the store.
func TestScriptAppliesWithExportedConf(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("bin/env is a shell script")
	}
	for script, refused := range map[string]bool{"ACTIVEMQ_OPTS=-Dopen=false": false, "ACTIVEMQ_DATA=big": true} {
		root := t.TempDir()
		t.Chdir(root)
		for name, text := range map[string]string{"mq/bin/env": script, "mq/data/store/IDENTITY": "", "etc/activemq.xml": "<broker/>"} {
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		src := config.Sources{Environ: []string{"ACTIVEMQ_HOME=" + root + "/mq", "ACTIVEMQ_CONF=" + root + "/etc"}}
		_, err := applyInstallation(&src)
		if (err != nil) != refused || !locatesNode(err) || !hasStore(&src) || !refused && len(src.Options) != 1 {
			t.Errorf("%s: got the options %q and %v", script, src.Options, err)
		}
	}
}
