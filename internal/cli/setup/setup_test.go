package setup

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/quorate/quorate/internal/config"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// contents returns the files below dir by their relative names. A directory has no content.
func contents(dir string) map[string]string {
	all := map[string]string{}
	must(0, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if all[name] = ""; err == nil && e.Type().IsRegular() {
			all[name] = string(must(os.ReadFile(filepath.Join(dir, name))))
		}
		return err
	}))
	return all
}

func generated(t *testing.T, nodes string) string {
	dir := filepath.Join(t.TempDir(), "new", "cluster")
	must(must(NewCluster("orders", nodes, "mq.test")).Write(dir, time.Now()))
	return dir
}

func TestNodes(t *testing.T) {
	for nodes, want := range map[string]string{
		"a,b,c":                         "a:61619,b:61619,c:61619",
		" MQ1.Test. , mq2.test;mq3 , ":  "mq1.test:61619,mq2.test:61619,mq3:61619",
		"a b c":                         "a:61619,b:61619,c:61619",
		"a:7000,tcp://b:7000,c:7000":    "a:7000,b:7000,c:7000",
		"FD00::1,[fd00::2],10.0.0.3":    "[fd00::1]:61619,[fd00::2]:61619,10.0.0.3:61619",
		"localhost":                     "localhost:61619",
		"":                              "names no host",
		"a,b":                           "name 1 or 3 nodes",
		"a,b,c,d":                       "name 3 or 5 nodes",
		"a,b,A":                         "listed twice",
		"a,b,a.":                        "listed twice",
		"10.0.0.1,b,::ffff:10.0.0.1":    "listed twice",
		"a:1,a:2,a:3":                   "quorate demo",
		"127.0.0.1,127.0.0.2,127.0.0.3": "quorate demo",
		"a:7000,b,c":                    "different ports",
		"a:61616,b:61616,c:61616":       "is for clients",
		"a_1,b,c":                       "underscore",
		"0.0.0.0":                       "not an address at which",
		"fe80::1%eth0":                  "not an address at which",
		":7000":                         "has no host",
		`a",b,c`:                        "may contain only",
		"10.0.0.256,b,c":                "four numbers",

		"a b c d e f g h i j k l m n o p q": "at most 15",
	} {
		c, err := NewCluster("orders", nodes, "")
		if err == nil && c.Peers() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %+v, %v; want %s", nodes, c, err, want)
		}
	}
	for _, name := range []string{"", "a--><b", "${a}", "a b"} {
		if _, err := NewCluster(name, "a", ""); err == nil {
			t.Errorf("the name %q is accepted", name)
		}
	}
}

func TestConfigurationIsSecure(t *testing.T) {
	for _, nodes := range []string{"a", "a,10.0.0.2,fd00::3"} {
		src := config.Sources{File: filepath.Join(generated(t, nodes), NodeDir, ConfigFile), Flags: map[string]string{"hostname": "a"}}
		cfg, report, err := config.Load(src)
		if err != nil {
			t.Fatal(err)
		}
		if w := report.Warnings(); len(w) > 0 || slices.ContainsFunc(report.ConfFiles(), func(f config.ConfFile) bool { return !f.Read }) {
			t.Errorf("%s: warnings %v, files %v", nodes, w, report.ConfFiles())
		}
		plain := slices.ContainsFunc(cfg.Transports, func(c config.Connector) bool { return !strings.HasSuffix(c.URLScheme(), "ssl") })
		if ports := cfg.Console.Ports; plain || len(ports) != 1 || ports[0].TLS == nil {
			t.Errorf("%s: a port has no TLS: %v, %v", nodes, cfg.Transports, ports)
		}
		if len(cfg.Store.SecurityToken) < 32 || len(cfg.Access.Protections()) != 2 {
			t.Errorf("%s: token %q, protections %v", nodes, cfg.Store.SecurityToken, cfg.Access.Protections())
		}
	}
}

func TestEachSecretIsInOnePrivateFile(t *testing.T) {
	dir := generated(t, "a,b,c")
	files := contents(dir)
	for name, pattern := range map[string]string{
		AdminFile: `PASSWORD=(.+)`, SpringFile: `password=(.+)`, NodeDir + "/credentials.properties": `Token=(.+)`,
		CAKeyFile: `KEY-----\n.+\n(.+)`, NodeDir + "/" + CertificateFile: `KEY-----\n.+\n(.+)`,
	} {
		value := regexp.MustCompile(pattern).FindStringSubmatch(files[name])[1]
		for other, text := range files {
			if other != name && strings.Contains(text, value) {
				t.Errorf("%s has the secret of %s", other, name)
			}
		}
		if mode := must(os.Stat(filepath.Join(dir, name))).Mode(); mode != 0o600 {
			t.Errorf("%s has the mode %v", name, mode)
		}
	}
}

func TestDirectoryNameIsOnlyQuoted(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "it's {{Token}} $1")
	must(must(NewCluster("orders", "a", "")).Write(dir, time.Now()))
	want := "QUORATE_URL_CA_FILE='" + parent + `/it'\''s {{Token}} $1/client/ca.pem'` + "\n"
	if got := contents(dir)[AdminFile]; !strings.Contains(got, want) {
		t.Errorf("got %s\nwant the line %s", got, want)
	}
}

func TestFailedWriteChangesNothing(t *testing.T) {
	for name, obstruct := range map[string]func(dir string) error{
		"a file exists":          func(dir string) error { return os.WriteFile(filepath.Join(dir, AdminFile), []byte("mine"), 0o600) },
		"a late directory fails": func(dir string) error { return os.WriteFile(filepath.Join(dir, NodeDir), nil, 0o600) },
		"a dangling link":        func(dir string) error { return os.Symlink("nowhere", filepath.Join(dir, CAKeyFile)) },
	} {
		dir := t.TempDir()
		must(0, obstruct(dir))
		before := contents(dir)
		if _, err := must(NewCluster("orders", "a", "")).Write(dir, time.Now()); err == nil || !maps.Equal(contents(dir), before) {
			t.Errorf("%s: error %v, files %v", name, err, slices.Sorted(maps.Keys(contents(dir))))
		}
	}
}

func TestRenew(t *testing.T) {
	dir := generated(t, "a,10.0.0.2,fd00::3")
	roots := x509.NewCertPool()
	roots.AddCert(must(pkcs12.DecodeTrustStore(must(os.ReadFile(filepath.Join(dir, TrustStoreFile))), ""))[0])
	path, later := filepath.Join(dir, NodeDir, CertificateFile), time.Now().Add(1000*day)
	must(Renew(dir, []string{"d", "a"}, later))
	for _, name := range []string{"a", "10.0.0.2", "fd00::3", "mq.test", "localhost", "d"} {
		if _, err := must(readKeyPair(path, path)).cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: later}); err != nil {
			t.Error(err)
		}
	}
	if _, err := Renew(dir, nil, later.Add(authorityLifetime)); err == nil {
		t.Error("an expired CA has issued a certificate")
	}
	must(0, os.Rename(filepath.Join(generated(t, "a"), NodeDir, CertificateFile), path))
	if _, err := Renew(dir, nil, later); err == nil {
		t.Error("the certificate of another CA was replaced")
	}
}

func TestInstall(t *testing.T) {
	dir := generated(t, "a,b,c")
	from, to := filepath.Join(dir, NodeDir), Target{Dir: t.TempDir(), UID: -1, GID: -1, Mode: 0o640, Store: t.TempDir()}
	xml, pass := filepath.Join(to.Dir, ConfigFile), func() error { return nil }
	refused := func(want, from string, check func() error, replace ...string) {
		t.Helper()
		before := contents(to.Dir)
		if _, err := to.Install(from, replace, check); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(contents(to.Dir), before) {
			t.Errorf("error %v, want %q and unchanged files", err, want)
		}
	}
	must(0, os.WriteFile(xml, must(os.ReadFile("../../../deploy/package/activemq.xml")), 0o640)) // after an edit, update packagedConfig
	refused("has already run", from, pass)
	must(0, os.Remove(to.Store))
	refused("CA's private key", dir, pass)
	refused("has no activemq.xml", t.TempDir(), pass)
	refused("no file named", from, pass, "node.pen")
	refused("invalid", from, func() error { return errors.New("invalid") })
	for _, want := range []int{5, 0} {
		if done := must(to.Install(from, nil, pass)); len(done.Added)+len(done.Replaced) != want || must(os.Stat(xml)).Mode() != to.Mode {
			t.Errorf("%+v, want %d files with the mode %v", done, want, to.Mode)
		}
	}

	must(0, os.WriteFile(xml, []byte("edited"), 0o640))
	must(Renew(dir, nil, time.Now()))
	refused("node.pem, activemq.xml with other content", from, pass)
	done, files := must(to.Install(from, []string{CertificateFile}, pass)), contents(to.Dir)
	if !slices.Equal(done.Kept, []string{ConfigFile}) || files[ConfigFile] != "edited" || files[CertificateFile] != contents(from)[CertificateFile] {
		t.Errorf("a renewal: %+v", done)
	}
}
