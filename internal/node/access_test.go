package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
)

// loginFiles is a configuration with one user, ann.
var loginFiles = map[string]string{
	"users.properties":  "ann=a\n",
	"groups.properties": "admins=ann\n",
	"login.config": `activemq { org.apache.activemq.jaas.PropertiesLoginModule required
		org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };`,
	"activemq.xml": `<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`,
}

// A watchedNode is a node whose login files are polled only when the test calls poll.
type watchedNode struct {
	accessWatch
	t   *testing.T
	dir string
}

func watch(t *testing.T, files map[string]string) *watchedNode {
	t.Helper()
	w := &watchedNode{t: t, dir: t.TempDir()}
	for name, text := range files {
		w.write(name, text)
	}
	load := func() (*config.Config, error) {
		cfg, _, err := config.Load(config.Sources{File: filepath.Join(w.dir, "activemq.xml")})
		return cfg, err
	}
	cfg, err := load()
	if err != nil {
		t.Fatal(err)
	}
	w.n = &Node{log: slog.New(slog.DiscardHandler), env: World{Reload: load}}
	w.n.guard.Store(cfg.Access)
	w.n.cfg = cfg
	w.n.running.Store(&running{cfg: cfg})
	w.paths = accessFiles(cfg)
	w.files.Changed(w.paths)
	w.files.Take()
	return w
}

func (w *watchedNode) write(name, text string) {
	w.t.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watchedNode) canLogIn(user, password string) bool {
	_, err := w.n.guard.Load().Enter(access.Attempt{User: user, Password: password})
	return err == nil
}

// Changed login files are applied completely or not at all, and not while they are being written.
func TestLoginFilesReload(t *testing.T) {
	w := watch(t, loginFiles)
	w.write("users.properties", "ann=new\nbob=b\n")
	if w.poll(); !w.canLogIn("ann", "a") || w.canLogIn("bob", "b") {
		t.Error("a file was loaded while it might still be written")
	}
	if w.poll(); w.canLogIn("ann", "a") || !w.canLogIn("ann", "new") || !w.canLogIn("bob", "b") {
		t.Error("the change was not applied")
	}
	read := w.n.env.Reload
	w.n.env.Reload = func() (*config.Config, error) {
		t.Error("the configuration was reloaded without a change")
		return read()
	}
	w.poll()
	w.n.env.Reload = func() (*config.Config, error) {
		cfg, err := read()
		w.write("users.properties", "ann=by and by\n")
		return cfg, err
	}
	w.write("groups.properties", "admins=ann,bob\n")
	w.poll()
	if w.poll(); !w.canLogIn("ann", "new") {
		t.Error("files that changed during the reload were applied")
	}
	w.n.env.Reload = read
	w.write("users.properties", "ann=newer\n")
	w.write("login.config", "activemq {")
	w.poll()
	if w.poll(); !w.canLogIn("ann", "new") || !w.canLogIn("bob", "b") {
		t.Error("a partial change was applied")
	}
	w.write("activemq.xml", "<broker/>")
	w.poll()
	if w.poll(); w.canLogIn("ghost", "") || !w.canLogIn("bob", "b") {
		t.Error("removing the plugin disabled authentication without a restart")
	}
}

func TestChangedLoginFileLogsItsWarningOnce(t *testing.T) {
	w := watch(t, loginFiles)
	var log strings.Builder
	w.n.log = slog.New(slog.NewTextHandler(&log, nil))
	for _, users := range []string{"ann=\n", "ann=\nbob=b\n"} {
		w.write("users.properties", users)
		w.poll()
		w.poll()
	}
	if n := strings.Count(log.String(), "the password is empty"); n != 1 {
		t.Errorf("%d warnings in:\n%s", n, &log)
	}
}

// A changed login.config may refer to a file that does not exist or is not readable yet. The change
// is applied once that file can be read.
func TestLoginFileCreatedLater(t *testing.T) {
	w := watch(t, loginFiles)
	w.write("login.config", strings.Replace(loginFiles["login.config"], "users.properties", "people.properties", 1))
	w.poll()
	if w.poll(); !w.canLogIn("ann", "a") {
		t.Error("a partial change was applied")
	}
	w.write("people.properties", "ann=new\n")
	if w.poll(); w.canLogIn("ann", "a") || !w.canLogIn("ann", "new") {
		t.Error("the completed change was not applied")
	}
}

// While a property file is missing, the defaults of its properties do not become valid passwords.
func TestPropertyFileMissing(t *testing.T) {
	w := watch(t, map[string]string{
		"secrets.properties": "ann=s3cret\n",
		"activemq.xml": `<beans>
			<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="location" value="file:${activemq.conf}/secrets.properties"/><property name="ignoreResourceNotFound" value="true"/></bean>
			<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="${ann:changeme}"/></users></simpleAuthenticationPlugin></plugins></broker>
		</beans>`,
	})
	if err := os.Remove(filepath.Join(w.dir, "secrets.properties")); err != nil {
		t.Fatal(err)
	}
	w.poll()
	if w.poll(); w.canLogIn("ann", "changeme") || !w.canLogIn("ann", "s3cret") {
		t.Error("the default value is accepted as the password")
	}
	w.n.reload.access.Store(&w.accessWatch)
	if cfg, err := w.n.readConfig(); err != nil || w.n.checkAccess(cfg) == nil {
		t.Errorf("a reload would apply the routes without the permissions: %v", err)
	}
	w.write("secrets.properties", "ann=new\n")
	w.poll()
	if w.poll(); !w.canLogIn("ann", "new") {
		t.Error("the restored file was not loaded")
	}
}

func TestReloadAppliesLoginsAtOnce(t *testing.T) {
	w := watch(t, loginFiles)
	w.n.reload.access.Store(&w.accessWatch)
	w.write("users.properties", "bob=b\n")
	cfg, err := w.n.readConfig()
	if err != nil {
		t.Fatal(err)
	}
	apply, resume := w.n.pauseAccess()
	changes, err := apply(cfg)
	if resume(); err != nil || w.canLogIn("ann", "a") || !strings.Contains(fmt.Sprint(changes), "removed users ann") {
		t.Errorf("the reload reports %v, %v; ann can log in: %v", changes, err, w.canLogIn("ann", "a"))
	}
}

func TestUsersOfANewJettyFileWaitForItsRestrictions(t *testing.T) {
	w := watch(t, loginFiles)
	w.write("realm", "viewer: pw, user\n")
	w.write("jetty.xml", `<beans><bean class="org.eclipse.jetty.security.HashLoginService"><property name="config" value="${activemq.conf}/realm"/></bean></beans>`)
	w.write("activemq.xml", `<beans>`+loginFiles["activemq.xml"]+`<import resource="jetty.xml"/></beans>`)
	cfg, err := w.n.readConfig()
	if err != nil || cfg.Console.Users == nil {
		t.Fatalf("the file has no users: %v", err)
	}
	if _, err := w.apply(cfg); err != nil || w.n.realm.Load() != nil {
		t.Errorf("the users are in effect before a restart: %v", err)
	}
}

func TestFileThatIsMovedBackAfterAReloadIsLoaded(t *testing.T) {
	w := watch(t, loginFiles)
	w.n.reload.access.Store(&w.accessWatch)
	file := filepath.Join(w.dir, "users.properties")
	errAside := os.Rename(file, file+".old")
	w.write("users.properties", "bob=b\n")
	cfg, errRead := w.n.readConfig()
	apply, resume := w.n.pauseAccess()
	_, errApply := apply(cfg)
	resume()
	if err := errors.Join(errAside, errRead, errApply, os.Rename(file+".old", file)); err != nil {
		t.Fatal(err)
	}
	w.poll()
	if w.poll(); !w.canLogIn("ann", "a") {
		t.Error("the users of the replaced file are still in effect")
	}
}

func TestDiffListsTheRulesOfJolokia(t *testing.T) {
	const name, rules = "jolokia-access.xml", "<restrict><remote><host>127.0.0.1</host></remote></restrict>"
	files := maps.Clone(loginFiles)
	files[name] = rules
	w := watch(t, files)
	for _, text := range []string{rules, strings.Replace(rules, ".1", ".2", 1), strings.Replace(rules, "<remote>", "<commands/><remote>", 1)} {
		w.write(name, text)
		if diff, err := w.n.DiffConfig(); err != nil || diff.Restart || strings.Contains(fmt.Sprint(diff.Changes), name) != (text != rules) {
			t.Errorf("%s: got %+v, %v", text, diff, err)
		}
	}
	if err := os.Remove(filepath.Join(w.dir, name)); err != nil {
		t.Fatal(err)
	}
	if diff, err := w.n.DiffConfig(); err != nil || !diff.Restart {
		t.Errorf("without the file: got %+v, %v", diff, err)
	}
}

// The sslContext follows the plugins, and no connector uses it.
func TestRevokedTokenIssuer(t *testing.T) {
	root, tokens, end := ca.New(t, "root"), issuer.New(t), time.Now().Add(time.Hour)
	pair, server := root.Issue(t, "issuer"), httptest.NewUnstartedServer(tokens)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}
	server.StartTLS()
	defer server.Close()
	w := watch(t, map[string]string{"ca.pem": string(ca.Certificates(root.Cert)), "crl.pem": string(root.Revoke(t, end)),
		"activemq.xml": strings.Replace(loginFiles["activemq.xml"], "</broker>", `<sslContext><sslContext crlPath="crl.pem"/></sslContext></broker>`, 1),
		"login.config": fmt.Sprintf(`activemq { org.apache.activemq.oauth2.OAuth2LoginModule required issuer=%q audience=broker jwksUrl="%s/keys" caCertificate="ca.pem"; };`, tokens.URL, server.URL)})
	if !w.canLogIn("", tokens.Token("ann", nil)) {
		t.Error("the keys of a valid issuer are refused")
	}
	w.write("crl.pem", string(root.Revoke(t, end, pair)))
	w.poll()
	if w.poll(); w.canLogIn("", tokens.Token("ann", nil)) {
		t.Error("the keys of a revoked issuer are fetched")
	}
}
