package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// The lost+found directory of a mounted disk is not part of the store, and only root may move it. A
// move that was killed halfway is continued, and no node starts until it is complete.
func TestMoveStoreAside(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"IDENTITY", "leaving/log", "lost+found", "store", sitelink.PinsFile} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	if err := replica.Finished(vfs.Default, dir); err == nil {
		t.Error("a node could start with an incomplete store")
	}
	to, err := moveStoreAside(dir, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if !exists(filepath.Join(dir, "lost+found")) || !exists(filepath.Join(to, "store")) || !exists(filepath.Join(to, "log")) || exists(filepath.Join(dir, "IDENTITY")) {
		names, _ := os.ReadDir(dir)
		t.Errorf("%s has %v", dir, names)
	}
	if !exists(filepath.Join(dir, sitelink.PinsFile)) {
		t.Error("the keys of the other site were moved")
	}
}

// Only the promoted node knows which cluster it replaced, so the answer of another node proves nothing.
func TestSuccessionNeedsEveryAnswer(t *testing.T) {
	answering := func(status int, body string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	other, promoted, down := answering(http.StatusOK, `{}`), answering(http.StatusOK, `{"succeeded":{"position":7}}`), answering(http.StatusServiceUnavailable, "")
	for name, c := range map[string]struct {
		follow         []string
		found, refused bool
	}{
		"never promoted":     {[]string{other, other}, false, false},
		"another node down":  {[]string{down, promoted}, true, false},
		"promoted node down": {[]string{other, down}, false, true},
	} {
		s, err := fetchSuccession(t.Context(), &config.Config{Store: config.Store{Dir: t.TempDir(), Follow: c.follow}})
		if (s != nil) != c.found || (err != nil) != c.refused {
			t.Errorf("%s: got %v, %v", name, s, err)
		}
	}
}

// A slave that lagged has no unreplicated entries, although its master may have confirmed some.
func TestFollowOnLaggingNode(t *testing.T) {
	dir, who := t.TempDir(), membership.Identity{Cluster: membership.NewCluster(), ID: 1}
	log, err := wal.Open(filepath.Join(dir, "log"), wal.Options{})
	if err == nil {
		err = errors.Join(log.Append(&wal.State{Term: 1}, []wal.Entry{{Index: 1, Term: 1}}), log.Close())
	}
	if err := errors.Join(err, who.Save(vfs.Default, dir), os.Mkdir(filepath.Join(dir, "store"), 0o750)); err != nil {
		t.Fatal(err)
	}
	promoted := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"succeeded":{"cluster":"%x","position":7,"landmark":"7-ab","unchecked":true}}`, who.Cluster)
	}))
	defer promoted.Close()
	var out strings.Builder
	err = new(formerStore).printUnreplicated(t.Context(), &out, &config.Config{Store: config.Store{Dir: dir, Replicas: 3, Follow: []string{promoted.URL}}})
	if err != nil || !strings.Contains(out.String(), "salvage DIR --after 7-ab") || !strings.Contains(out.String(), "promotion was forced") {
		t.Errorf("the output does not refer to the other stores: %q, %v", &out, err)
	}
}

// A store that has returned to a disk snapshot has other entries than the promoted site, with the same indexes and terms.
func TestFollowAfterDiskSnapshot(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(1)
	h.Stop()
	var at wal.Index
	continued := func(messages int) *backup.Stopped {
		disk := vfs.NewMem()
		if _, err := vfs.Clone(h.FS, disk, lone.Dir, lone.Dir); err != nil {
			t.Fatal(err)
		}
		if messages > 0 {
			next := lone.Start(t, disk)
			next.Send(messages)
			at, _ = next.Digest()
			next.Stop()
		}
		s, err := backup.OpenStopped(disk, lone.Dir, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	lagging, shorter, longer, promoted := continued(0), continued(5), continued(40), continued(20)
	for i, old := range []*backup.Stopped{promoted, lagging, shorter, longer} {
		if got := sharesEntry(t.Context(), old, []standby.Leader{{Source: promoted}}, at); got != (i < 2) {
			t.Errorf("store %d: sharesEntry = %v", i, got)
		}
	}
}

func TestStandbyWithAnotherNameIsNotPromoted(t *testing.T) {
	primary, standby, address := t.TempDir(), t.TempDir(), fmt.Sprint("127.0.0.1:", freePort(t))
	start := func(data, name, store, console string) {
		file := filepath.Join(data, "broker.xml")
		xml := fmt.Appendf(nil, `<broker brokerName=%q><persistenceAdapter><replicatedLevelDB replicas="1" directory="%s/store" %s/></persistenceAdapter></broker>`, name, data, store)
		if err := os.WriteFile(file, xml, 0o600); err != nil {
			t.Fatal(err)
		}
		must(t, "start", "--wait", "2m", "--data", data, "--config", file, "--stomp", "127.0.0.1:0", "--console", console)
	}
	t.Setenv("ACTIVEMQ_WEB_USER", "admin")
	t.Setenv("ACTIVEMQ_WEB_PASSWORD", "admin")
	follow := `follow="http://` + address + `" followUser="admin" followPassword="admin"`
	start(primary, "east", "", address)
	defer quorate(t, "stop", "--data", primary)
	start(standby, "west", follow, "off")
	defer quorate(t, "stop", "--data", standby)
	must(t, "restart", "--wait", "2m", "--data", standby) // a start must not replace the recorded name
	must(t, "stop", "--data", primary)
	if out, text, code := quorate(t, "site", "promote", "--data", standby); code == 0 || !strings.Contains(text, `brokerName is "east"`) {
		t.Fatalf("status %d: %s%s", code, out, text)
	}
	must(t, "stop", "--data", standby)
	start(primary, "east", "", address) // without it, the next start would wait
	start(standby, "east", follow, "off")
	must(t, "stop", "--data", primary)
	must(t, "site", "promote", "--data", standby)
}
