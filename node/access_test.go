package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/config"
)

// loginFiles are a configuration with one user, ann.
var loginFiles = map[string]string{
	"users.properties":  "ann=a\n",
	"groups.properties": "admins=ann\n",
	"login.config": `activemq { org.apache.activemq.jaas.PropertiesLoginModule required
		org.apache.activemq.jaas.properties.user="users.properties" org.apache.activemq.jaas.properties.group="groups.properties"; };`,
	"activemq.xml": `<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`,
}

// A watched node has its files looked at when the test says so.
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

// TestFilesOfLoginsChange: they count as a whole or not at all, and not while they are written.
func TestLoginFilesReload(t *testing.T) {
	w := watch(t, loginFiles)
	w.write("users.properties", "ann=new\nbob=b\n")
	if w.poll(); !w.canLogIn("ann", "a") || w.canLogIn("bob", "b") {
		t.Error("a file is taken while it may still be written")
	}
	if w.poll(); w.canLogIn("ann", "a") || !w.canLogIn("ann", "new") || !w.canLogIn("bob", "b") {
		t.Error("a change is not taken up")
	}
	read := w.n.env.Reload
	w.n.env.Reload = func() (*config.Config, error) {
		t.Error("it is read again without a change")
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
		t.Error("files are taken that changed while they were read")
	}
	w.n.env.Reload = read
	w.write("users.properties", "ann=newer\n")
	w.write("login.config", "activemq {")
	w.poll()
	if w.poll(); !w.canLogIn("ann", "new") || !w.canLogIn("bob", "b") {
		t.Error("a half of a change is taken up")
	}
	w.write("activemq.xml", "<broker/>")
	w.poll()
	if w.poll(); w.canLogIn("ghost", "") || !w.canLogIn("bob", "b") {
		t.Error("the logins are gone with their plugin, without a restart")
	}
}

// TestFileOfLoginsComesLater: a change may name a file that is written, or made readable, after it.
func TestLoginFileCreatedLater(t *testing.T) {
	w := watch(t, loginFiles)
	w.write("login.config", strings.Replace(loginFiles["login.config"], "users.properties", "people.properties", 1))
	w.poll()
	if w.poll(); !w.canLogIn("ann", "a") {
		t.Error("a half of a change is taken up")
	}
	w.write("people.properties", "ann=new\n")
	if w.poll(); w.canLogIn("ann", "a") || !w.canLogIn("ann", "new") {
		t.Error("the other half is not taken up")
	}
}

// TestPropertyFileIsAway: the defaults of its properties are no passwords meanwhile.
func TestPropertyFileMissing(t *testing.T) {
	w := watch(t, map[string]string{
		"secrets.properties": "ann=s3cret\n",
		"activemq.xml": `<beans>
			<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="location" value="file:${activemq.conf}/secrets.properties"/></bean>
			<broker><plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="${ann:changeme}"/></users></simpleAuthenticationPlugin></plugins></broker>
		</beans>`,
	})
	if err := os.Remove(filepath.Join(w.dir, "secrets.properties")); err != nil {
		t.Fatal(err)
	}
	w.poll()
	if w.poll(); w.canLogIn("ann", "changeme") || !w.canLogIn("ann", "s3cret") {
		t.Error("the default holds")
	}
	w.write("secrets.properties", "ann=new\n")
	w.poll()
	if w.poll(); !w.canLogIn("ann", "new") {
		t.Error("the file is not read when it is back")
	}
}
