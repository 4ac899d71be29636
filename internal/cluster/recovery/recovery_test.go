package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// write creates files and their parent directories. Each file contains its own base name.
func write(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(filepath.Base(name)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// files lists the files below dir with their contents.
func files(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		rel, _ := filepath.Rel(dir, path)
		all = append(all, rel+"="+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " ")
}

// The log positions of different clusters cannot be compared, even if one cluster has replaced the
// other.
func TestRecoverComparesStoresOfOneCluster(t *testing.T) {
	first := membership.NewCluster()
	store := func(name string, cluster [16]byte) *Store {
		return &Store{Directory: name, survivor: &replica.Survivor{Identity: membership.Identity{Cluster: cluster}}}
	}
	old, next, other := store("old", first), store("next", membership.Successor(first, time.Now())), store("other", membership.NewCluster())
	broken := &Store{Directory: "broken", Trouble: "no identity"}
	diverged := &Store{Directory: "diverged", survivor: old.survivor, diverged: true}
	for _, c := range []struct {
		stores []*Store
		want   string
	}{
		{[]*Store{old, broken, old}, ""},
		{[]*Store{old, next}, "old belongs to a cluster that an earlier recovery replaced"},
		{[]*Store{broken, next, old}, "old belongs to a cluster that an earlier recovery replaced"},
		{[]*Store{diverged}, ""},
		{[]*Store{diverged, old}, "diverged has diverged"},
		{[]*Store{old, other}, "old and other belong to different clusters"},
	} {
		err := checkSameCluster(c.stores)
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v; want %q", err, c.want)
		}
	}
}

// Without an atomic exchange, the store directory does not exist between the two renames. If the
// command is interrupted then, the next run completes the swap, and no node starts with an empty
// store in between.
func TestRecoverWithoutExchange(t *testing.T) {
	data := t.TempDir()
	dir := filepath.Join(data, "leveldb")
	write(t, dir, "log/1", "store/2")
	if err := membership.NewIdentity("a").Save(vfs.Default, dir); err != nil {
		t.Fatal(err)
	}
	fresh, err := copyStore(Disk, dir)
	if err != nil {
		t.Fatal(err)
	}
	write(t, fresh, "IDENTITY")
	if err := errors.Join(setPhase(Disk, fresh, phaseReady), replica.Finished(vfs.Default, dir), os.Rename(dir, unusedOldName(Disk, dir))); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil { // as a starting node does
		t.Fatal(err)
	}
	if err := replica.Finished(vfs.Default, dir); err == nil {
		t.Error("a node could start with an empty store")
	}
	if found, err := FindStore(Disk, data); err != nil || found != dir {
		t.Errorf("found %s, %v", found, err)
	}
	if done, err := resume(Disk, dir); err != nil || !done {
		t.Errorf("completed: %v, %v", done, err)
	}
	if got, want := files(t, dir), "IDENTITY=IDENTITY log/1=1 store/2=2"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestBrokersOwnRecordsAreNoBacklog(t *testing.T) {
	s := solo.Start(t, master.Config{})
	s.Broker.Stop(broker.ErrUnknown)
	apply := func(b *store.Batch) {
		done := make(chan error, 1)
		s.Store.Propose(b, func(_ store.Result, err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for name, client := range map[string]string{"own": "", "durable": "c"} {
		var create, send store.Batch
		create.CreateQueue(store.KindSubscription, name, &store.Subscription{Client: client, Name: name, Topic: "t"})
		apply(&create)
		q, _ := s.Store.Lookup(store.KindSubscription, name)
		send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte("h")})
		apply(&send)
	}
	if got := backlogs(s.Store); len(got) != 1 || got[0].Name != "durable" {
		t.Errorf("got %+v", got)
	}
}

func TestLeftoverCopyIsRefused(t *testing.T) {
	for _, c := range []struct {
		given, marked, phase string
		refused              bool
	}{
		{"a.new", "a.new", phaseCopying, true},
		{"a.new", "a.new", phaseReady, true},
		{"a.new", "a", phaseReady, true}, // the old store after the exchange
		{"renamed", "renamed", phaseCopying, true},
		{"b.new", "b.new", phaseReady, false}, // a store with that name
	} {
		data := t.TempDir()
		write(t, data, "a/log/1", "b.new.old/log/1", c.given+"/log/1")
		marked := filepath.Join(data, c.marked)
		check(t, setPhase(Disk, marked, c.phase))
		_, err := Resume(Disk, []string{filepath.Join(data, c.given)})
		if phase := phaseOf(Disk, marked); (err != nil) != c.refused || (phase != "") != c.refused {
			t.Errorf("%+v: marker %q, error %v", c, phase, err)
		}
	}
}
