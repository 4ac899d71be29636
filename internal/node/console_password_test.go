package node

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/password"
)

// generate sends the request of a password command.
func (n *testNode) generate(command string) (login console.Login) {
	n.t.Helper()
	if err := n.admin.Ask(n.t.Context(), http.MethodPost, "/password/"+command, nil, &login); err != nil {
		n.t.Fatal(err)
	}
	return login
}

// admits reports whether the node's console answers a request of a login.
func (n *testNode) admits(login console.Login, path string) bool {
	n.t.Helper()
	eventually(n.t, "the console is open", func() bool { return n.Status().Console != "" })
	r, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, n.Status().Console+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	r.SetBasicAuth(login.User, login.Password)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// awaitLogin waits until each node has applied the hash of a login, and then checks a route that needs the master.
func awaitLogin(login console.Login, nodes ...*testNode) {
	for _, n := range nodes {
		n.t.Helper()
		eventually(n.t, "the cluster has the hash", func() bool { return n.generated.published().Accepts(login.Password) })
		if !n.admits(login, "/api/v1/queues") {
			n.t.Errorf("%s refuses the generated login", n.name)
		}
	}
}

func TestGeneratedLogin(t *testing.T) {
	t.Parallel()
	all := byRole(runPeers(t, 3, World{}, map[string]string{"console": "127.0.0.1:0"}))
	if all[0].admits(console.Login{User: "admin", Password: "admin"}, "/api/v1/me") {
		t.Error("the console accepts admin/admin")
	}
	first := all[1].generate("show")
	awaitLogin(first, all...)
	if got := all[2].generate("show"); got != first || got.Unpublished != "" {
		t.Errorf("one node prints %+v, and another %+v", first, got)
	}
	err := filepath.WalkDir(all[0].cfg.Store.Dir, func(path string, _ fs.DirEntry, err error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(first.Password)) { // a directory has no content
			t.Errorf("%s has the password, and so would a backup", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}

	second := all[0].generate("reset")
	awaitLogin(second, all...)
	if all[1].admits(first, "/api/v1/me") {
		t.Error("the password has survived its reset")
	}

	all[0].crash() // has the only copy
	rest := byRole(all[1:])
	third := rest[1].generate("show")
	awaitLogin(second, rest...)
	awaitLogin(third, rest...)

	last := rest[0]
	eventually(t, "the file has the hash", func() bool { return last.generated.file().Known.Accepts(third.Password) })
	last.crash()
	rest[1].crash()
	last.start()
	last.await("it answers", func(console.Status) bool { return true })
	if !last.admits(third, "/api/v1/cluster") || last.admits(first, "/api/v1/cluster") {
		t.Error("after a restart without a quorum, the node accepts other passwords")
	}
}

func TestGeneratedLoginStaysInItsCluster(t *testing.T) {
	t.Parallel()
	file := password.File{Cluster: 1}
	file.Password, file.Known = file.Known.Replacement(time.Now())
	flags := map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "console": "127.0.0.1:0"}
	if err := file.Save(flags["data"]); err != nil {
		t.Fatal(err)
	}
	n := runNode(t, World{}, config.Sources{Flags: flags})
	n.awaitReady()
	if login := n.generate("show"); n.admits(console.Login{User: login.User, Password: file.Password}, "/api/v1/me") {
		t.Error("the console accepts the password of another cluster")
	}
}

// The former cluster may have reset the password after its store and this node's file were copied.
func TestRestoreEndsTheGeneratedLogin(t *testing.T) {
	t.Parallel()
	n := runPeers(t, 1, World{}, map[string]string{"console": "127.0.0.1:0"})[0]
	restart := func(between func()) {
		n.Stop()
		<-n.Done()
		between()
		n.start()
	}
	for range 2 { // a restored cluster can be restored again
		old := n.generate("show")
		awaitLogin(old, n)
		restart(func() {})
		n.awaitReady()
		awaitLogin(old, n)

		file := n.generated.refresh()
		restart(func() { refound(t, n.cfg.Store.Dir) })
		n.await("it answers", func(console.Status) bool { return true })
		early := n.admits(old, "/api/v1/me")
		n.awaitReady()
		if err := n.generated.merge(t.Context(), passwordOffer{file.Known, file.Cluster}); err != nil { // as from a node that joins
			t.Fatal(err)
		}
		if next := n.generate("show"); early || next.Password == old.Password || n.admits(old, "/api/v1/me") {
			t.Fatal("the restored node accepts the former password")
		}
	}
}

func TestGeneratedLoginNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	names, flags := freeAddresses(t, 3), map[string]string{"console": "127.0.0.1:0"}
	all := []*testNode{runPeer(t, World{}, names[0], names, flags)}
	all[0].await("it answers", func(console.Status) bool { return true })
	login := all[0].generate("show")
	if login.Unpublished == "" || !all[0].admits(login, "/api/v1/cluster") {
		t.Errorf("a node without a quorum prints %+v, or refuses it", login)
	}
	for _, name := range names[1:] {
		all = append(all, runPeer(t, World{}, name, names, flags))
	}
	awaitLogin(login, byRole(all)...)
}
