package amqstore_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/kahadb"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

func refused(t *testing.T, reason string, dirs ...string) {
	t.Helper()
	if _, err := read(t, amqstore.Options{}, dirs...); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%v, want %q", err, reason)
	}
}

func TestMissingStoreIsNoEmptyStore(t *testing.T) {
	for name, pattern := range map[string]string{crashedLevelDB: "leveldb", "mkahadb-5.18.3-kill": "*/*orders"} {
		data, _ := oldstore.Unpack(t, name)
		want, store, moved := mustRead(t, data), glob(t, data, pattern)[0], filepath.Join(t.TempDir(), "away")
		check(t, os.Rename(store, moved))
		check(t, os.Symlink(moved, store))
		if got := mustRead(t, data); len(got.messages) != len(want.messages) {
			t.Errorf("%s behind a link has %d of %d messages", name, len(got.messages), len(want.messages))
		}
		check(t, os.RemoveAll(moved))
		refused(t, store+" -> "+moved, data)
		if check(t, os.Remove(store)); name == crashedLevelDB {
			refused(t, "no store of queues", data)
			mustRead(t, filepath.Join(data, "localhost", "scheduler"))
		}
	}
}

// Two replicas were emptied and began again at position 0, and the third one still has the earlier cluster's log.
func TestReplicaOfAnEarlierCluster(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	var dirs []string
	for i := range 3 {
		dir := replica(t, data, func([]byte, []int) {})
		remove := glob(t, dir, "0000000000000000.log")
		if i > 0 {
			remove = append(glob(t, dir, "*.log")[1:], glob(t, dir, "*.index")...)
		}
		for _, path := range remove {
			check(t, os.RemoveAll(path))
		}
		dirs = append(dirs, dir)
	}
	refused(t, "earlier cluster", dirs...)
}

// The broker has changed from mKahaDB to KahaDB, and kept its directory.
func TestKahaDBInTheDirectoryOfAnMKahaDB(t *testing.T) {
	data, _ := oldstore.Unpack(t, stoppedKahaDB)
	multi, _ := oldstore.Unpack(t, "mkahadb-5.18.3-kill")
	want := mustRead(t, data)
	check(t, os.Rename(glob(t, multi, "*/txStore")[0], filepath.Join(data, "kahadb", "txStore")))
	if got := mustRead(t, data); len(got.messages) != len(want.messages) {
		t.Errorf("%d of %d messages", len(got.messages), len(want.messages))
	}
	check(t, os.Rename(glob(t, multi, "*/*orders")[0], filepath.Join(data, "kahadb", "orders")))
	refused(t, "several stores", data)
}

// ActiveMQ puts a part below the directory of its own kahaDB element.
func TestNestedPartOfAnMKahaDB(t *testing.T) {
	data, _ := oldstore.Unpack(t, "mkahadb-5.18.3-kill")
	want, part := mustRead(t, data), glob(t, data, "*/*orders")[0]
	check(t, os.CopyFS(filepath.Join(filepath.Dir(part), "fast", filepath.Base(part)), os.DirFS(part)))
	refused(t, "two copies", data)
	check(t, os.RemoveAll(part))
	if got := mustRead(t, data); len(got.messages) != len(want.messages) {
		t.Errorf("%d of %d messages", len(got.messages), len(want.messages))
	}
}

// Only activemq.xml shows that a part is outside the directory of its mKahaDB.
func TestPartOutsideAnMKahaDB(t *testing.T) {
	data, _ := oldstore.Unpack(t, "mkahadb-5.18.3-kill")
	want, parts, outside := mustRead(t, data), glob(t, data, "*/*#*"), t.TempDir()
	unproven := func(r *openResult) (n int) {
		for _, s := range r.Stores {
			n += len(s.Unproven)
		}
		return n
	}
	if got := mustRead(t, data, parts[0]); !slices.Equal(got.messages, want.messages) {
		t.Errorf("a part that is named again: %d of %d messages", len(got.messages), len(want.messages))
	}
	for i, part := range parts[1:] {
		if got := mustRead(t, data); unproven(got) != 0 || !strings.Contains(strings.Join(got.Warnings, ""), "name that directory too") {
			t.Errorf("without %d parts: warnings %q", i, got.Warnings)
		}
		check(t, os.Rename(part, filepath.Join(outside, filepath.Base(part))))
	}
	if got := mustRead(t, data); unproven(got) != 1 {
		t.Errorf("one part, and transactions of several: warnings %q", got.Warnings)
	}
	if got := mustRead(t, data, outside); !slices.Equal(got.messages, want.messages) || len(got.Stores) != len(want.Stores) || unproven(got) != 0 {
		t.Errorf("%d of %d messages in %d stores", len(got.messages), len(want.messages), len(got.Stores))
	}
	check(t, os.Mkdir(parts[1], 0o755))
	refused(t, "has no journal files", data)
}

// The index of the queues is beside that of a scheduler.
func TestSchedulerHidesNoKahaDB(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"db.data", "scheduleDB.data"} {
		check(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	if found, err := amqstore.Find(dir); err != nil || len(found) != 2 {
		t.Errorf("%v, %v", found, err)
	}
}

// ActiveMQ does not deliver the messages in a backup of a part, such as 0.bak.
func TestRenamedCopyOfAPart(t *testing.T) {
	data, _ := oldstore.Unpack(t, "mkahadb-5.18.3-kill")
	part := glob(t, data, "*/*orders")[0]
	check(t, os.CopyFS(filepath.Join(filepath.Dir(part), "backup"), os.DirFS(part)))
	refused(t, "two copies", data)
}

func TestSchedulerWithoutItsIndex(t *testing.T) {
	data, _ := oldstore.Unpack(t, stoppedKahaDB)
	jobs := func() (n int) {
		for _, s := range mustRead(t, data).Stores {
			n += len(s.Jobs)
		}
		return n
	}
	want := jobs()
	for _, path := range glob(t, data, "*/scheduler/scheduleDB.*") {
		check(t, os.Remove(path))
	}
	if got := jobs(); got != want {
		t.Errorf("%d of %d jobs; damage: %v", got, want, mustRead(t, data).damage)
	}
}

// ActiveMQ keeps the files of version 5.10 after it has converted them.
func TestArchiveOfAConvertedSchedulerIsNoStore(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Join(dir, "legacySchedulerStore")} {
		check(t, os.MkdirAll(d, 0o700))
		check(t, os.WriteFile(filepath.Join(d, "scheduleDB.data"), nil, 0o600))
	}
	if found, err := amqstore.Find(dir); err != nil || len(found) != 1 || found[0].Dir != dir {
		t.Errorf("%v, %v", found, err)
	}
}

func TestKahaDBFlagsARestoredMessage(t *testing.T) {
	data, _ := oldstore.Unpack(t, stoppedKahaDB)
	s, err := kahadb.Open(t.Context(), filepath.Join(data, "kahadb"), false)
	check(t, err)
	defer s.Close()
	for _, b := range s.Backlogs {
		for _, ref := range b.Messages {
			ref.Redeliveries = 1
			if m, err := s.Read(ref); err != nil || m.RedeliveryCounter == 0 {
				t.Fatalf("%s has a message without the flag: %v", b, err)
			}
		}
	}
}

// A migration has emptied the store in use.
func TestObsoleteStoreNextToAnEmptyOne(t *testing.T) {
	data, _ := oldstore.Unpack(t, stoppedKahaDB)
	dir := filepath.Join(data, "leveldb")
	check(t, os.Mkdir(dir, 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "store-version.txt"), []byte("activemq_leveldb_store:1"), 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "0000000000000000.log"), nil, 0o644))
	refused(t, "several stores", data)
}
