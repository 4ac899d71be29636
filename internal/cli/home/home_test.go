package home

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tree creates files in a temporary directory. A content that starts with "-> " creates a symbolic
// link.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if target, link := strings.CutPrefix(text, "-> "); link {
			err = errors.Join(err, os.Symlink(target, path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(strings.ReplaceAll(text, "ROOT", root)), 0o755))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestFind checks that Find behaves like the start script of ActiveMQ 5.15.3. ROOT is a placeholder
// for the test directory.
func TestFind(t *testing.T) {
	files := map[string]string{
		"mq/bin/activemq": "", "mq/conf/activemq.xml": "", "mq/bin/env": "ACTIVEMQ_OPTS=\"$ACTIVEMQ_OPTS -Dfrom=env -Dconf='$ACTIVEMQ_CONF'\"",
		"usr/bin/quorate": "", "usr/bin/env": "a binary", "usr/bin/activemq": "-> ../../mq/bin/activemq",
		"linked/conf/activemq.xml": "", "linked/bin/activemq": "-> ../../usr/bin/quorate",
		"other/conf/activemq.xml": "", "etc/xml/activemq.xml": "",
		"later/conf/activemq.xml": "", "later/bin/activemq": "", "later/bin/setenv": "ACTIVEMQ_DATA=ROOT/big",
		"machine/activemq": "ACTIVEMQ_HOME=ROOT/other", "machine/activemq-instance-b": "ACTIVEMQ_BASE=ROOT/b\nACTIVEMQ_CONF=$ACTIVEMQ_BASE/conf\nACTIVEMQ_DATA=$ACTIVEMQ_BASE/data",
		"b/conf/activemq.xml": "", "mq/bin/activemq-instance-b": "-> activemq",
		"dangling/conf/activemq.xml": "-> gone", "unmounted/conf": "-> gone", "mounted/conf/activemq.xml/x": "", "usr/conf": "",
		"moved/bin/activemq": "", "moved/bin/env": "ACTIVEMQ_CONF=ROOT/etc/xml",
		"user/.activemqrc": "export EXTRA='two words'",
	}
	root := tree(t, files)
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		name, program, environ, defaults string
		config, data, options, settings  string
	}{
		{name: "the program's directory", program: "mq/bin/activemq", config: "mq/conf", options: "-Dfrom=env -Dconf=ROOT/mq/conf", settings: "mq/bin/env"},
		{name: "a link to the program", program: "usr/bin/activemq", config: "mq/conf", options: "-Dfrom=env -Dconf=ROOT/mq/conf", settings: "mq/bin/env"},
		{name: "the program is a link", program: "linked/bin/activemq", config: "linked/conf"},
		{name: "no installation", program: "usr/bin/quorate"},
		{name: "a dangling file", program: "dangling/bin/activemq", config: "dangling/conf"},
		{name: "a dangling directory", program: "unmounted/bin/activemq", config: "unmounted/conf"},
		{name: "a directory as the file", program: "mounted/bin/activemq", config: "mounted/conf"},
		{name: "a missing ACTIVEMQ_CONF", program: "linked/bin/activemq", environ: "ACTIVEMQ_CONF=ROOT/gone", config: "gone"},
		{name: "a missing ACTIVEMQ_BASE", program: "linked/bin/activemq", environ: "ACTIVEMQ_BASE=ROOT/gone", config: "gone/conf"},
		{name: "ACTIVEMQ_HOME", program: "usr/bin/quorate", environ: "ACTIVEMQ_HOME=ROOT/other", config: "other/conf"},
		{name: "ACTIVEMQ_BASE", program: "mq/bin/activemq", environ: "ACTIVEMQ_BASE=ROOT/other", config: "other/conf", options: "-Dfrom=env -Dconf=ROOT/other/conf", settings: "mq/bin/env"},
		{name: "ACTIVEMQ_CONF", program: "linked/bin/activemq", environ: "ACTIVEMQ_CONF=ROOT/etc/xml", config: "etc/xml"},
		{name: "ACTIVEMQ_DATA", program: "linked/bin/activemq", environ: "ACTIVEMQ_DATA=ROOT/big", config: "linked/conf", data: "big"},
		{name: "the old name of ACTIVEMQ_DATA", program: "linked/bin/activemq", environ: "ACTIVEMQ_DATA_DIR=ROOT/big", config: "linked/conf", data: "big"},
		{name: "ACTIVEMQ_OPTS", program: "linked/bin/activemq", environ: `ACTIVEMQ_OPTS=-Da="1 2" -Xmx1g`, config: "linked/conf", options: "-Da=1 2 -Xmx1g"},
		{name: "bin/env moves conf", program: "moved/bin/activemq", config: "etc/xml", settings: "moved/bin/env"},
		{name: "bin/setenv", program: "later/bin/activemq", config: "later/conf", data: "big", settings: "later/bin/setenv"},
		{name: "system settings take precedence", program: "mq/bin/activemq", defaults: "machine", config: "mq/conf", settings: "machine/activemq"},
		{name: "system settings name the installation", program: "usr/bin/quorate", defaults: "machine", config: "other/conf", settings: "machine/activemq"},
		{name: "user settings", program: "mq/bin/activemq", environ: "HOME=ROOT/user", config: "mq/conf", settings: "user/.activemqrc"},
		{name: "an instance", program: "mq/bin/activemq-instance-b", defaults: "machine", config: "b/conf", settings: "machine/activemq-instance-b"},
	} {
		in := func(text string) string { return strings.ReplaceAll(text, "ROOT", root) }
		at := func(name string) string {
			if name == "" {
				return ""
			}
			return filepath.Join(root, name)
		}
		s := Search{Program: at(c.program), Environ: []string{"PATH=" + os.Getenv("PATH"), in(c.environ)}, Defaults: filepath.Join(root, "nothing", c.defaults)}
		if c.defaults != "" {
			s.Defaults = at(c.defaults)
		}
		h, err := Find(s)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		got := []string{h.Config, variables(h.Environ)["ACTIVEMQ_DATA"], strings.Join(h.Options, " "), h.Settings}
		want := []string{"", at(c.data), in(c.options), at(c.settings)}
		if c.config != "" {
			want[0] = at(c.config + "/activemq.xml")
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %q\nwant %q", c.name, got, want)
		}
	}
}

// TestWorkingDirectory checks that a program outside any installation uses the working directory.
func TestWorkingDirectory(t *testing.T) {
	root := tree(t, map[string]string{"conf/activemq.xml": "", "usr/bin/quorate": ""})
	t.Chdir(root)
	h, err := Find(Search{Program: "usr/bin/quorate", Defaults: root})
	if err != nil || h.Config != filepath.Join(root, "conf/activemq.xml") {
		t.Errorf("got %+v, %v", h, err)
	}
}

func TestFindFails(t *testing.T) {
	root := tree(t, map[string]string{
		"syntax/activemq": "ACTIVEMQ_OPTS=\"", "ends/activemq": "exit 0", "quotes/activemq": `ACTIVEMQ_OPTS="-Da='x"`, "none/x": "",
	})
	for defaults, want := range map[string]string{
		"syntax": "syntax/activemq: the shell cannot evaluate it", "ends": "the script exits the shell", "quotes": "the shell cannot evaluate it", "none": "there is no activemq.xml in /nowhere/conf",
	} {
		_, err := Find(Search{Program: "/nowhere/bin/quorate", Environ: []string{"ACTIVEMQ_HOME=/nowhere"}, Defaults: filepath.Join(root, defaults)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q, got %v", defaults, want, err)
		}
	}
}

// ActiveMQ's start script passes JOLOKIA_CONF on even if the settings file does not export it.
func TestJolokiaPolicyOfSettingsFile(t *testing.T) {
	root := tree(t, map[string]string{"conf/activemq.xml": "", "bin/activemq": "", "bin/setenv": "JOLOKIA_CONF=file:strict.xml"})
	h, err := Find(Search{Program: filepath.Join(root, "bin/activemq"), Defaults: root})
	if err != nil || variables(h.Environ)["JOLOKIA_CONF"] != "file:strict.xml" {
		t.Errorf("got %+v, %v", h, err)
	}
}

func TestUnreadableConfInTheWorkingDirectory(t *testing.T) {
	root := tree(t, map[string]string{"work/conf": "-> gone", "usr/bin/quorate": ""})
	t.Chdir(filepath.Join(root, "work"))
	if got := findInstallation(filepath.Join(root, "usr/bin/quorate")); filepath.Base(got) != "usr" {
		t.Errorf("the installation is %s", got)
	}
}
