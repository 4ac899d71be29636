package amqstore_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

const (
	crashedLevelDB = "leveldb-5.15.3-image"
	stoppedLevelDB = "leveldb-native-5.15.3-stop"
	crashedKahaDB  = "kahadb-5.15.3-kill"
	stoppedKahaDB  = "kahadb-6.1.8-stop"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An openResult holds the result of Open and a summary of its messages.
type openResult struct {
	*amqstore.Source
	messages []string // the target, id and checksum of each message
	damage   []content.Damage
}

func read(t testing.TB, o amqstore.Options, dirs ...string) (*openResult, error) {
	t.Helper()
	source, err := amqstore.Open(t.Context(), dirs, o)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	r := &openResult{Source: source}
	for _, s := range source.Stores {
		r.damage = append(r.damage, s.Damage...)
		for _, b := range s.Backlogs {
			for _, ref := range b.Messages {
				m, err := s.Read(ref)
				check(t, err)
				r.messages = append(r.messages, fmt.Sprint(b, m.MessageID, crc32.ChecksumIEEE(m.Content)))
			}
		}
	}
	return r, nil
}

func mustRead(t testing.TB, dirs ...string) *openResult {
	t.Helper()
	r, err := read(t, amqstore.Options{}, dirs...)
	check(t, err)
	return r
}

func glob(t testing.TB, dir, pattern string) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(all) == 0 {
		t.Fatalf("%s has no %s: %v", dir, pattern, err)
	}
	return all
}

// rewrite replaces a file's contents, and returns the function that restores them.
func rewrite(t testing.TB, path string, change func([]byte) []byte) (restore func()) {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	if changed := change(bytes.Clone(b)); changed == nil {
		check(t, os.Remove(path))
	} else {
		check(t, os.WriteFile(path, changed, 0o644))
	}
	return func() { check(t, os.WriteFile(path, b, 0o644)) }
}

// used returns the length of b without its trailing zeros. Index files end in long runs of zeros.
func used(b []byte) int {
	var zeros [4096]byte
	for bytes.HasSuffix(b, zeros[:]) {
		b = b[:len(b)-len(zeros)]
	}
	return len(bytes.TrimRight(b, "\x00"))
}

// A slave that attaches names the master's last snapshot after the end of the log.
func TestSnapshotThatIsOlderThanItsName(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	want, index := mustRead(t, data), glob(t, data, "*/0*.index")[0]
	store := want.Stores[slices.IndexFunc(want.Stores, func(s *content.Store) bool { return s.Lineage != nil })]
	check(t, os.Rename(index, filepath.Join(store.Dir, fmt.Sprintf("%016x.index", store.Lineage.End))))
	if got := mustRead(t, data); !slices.Equal(got.messages, want.messages) || len(got.damage) > 0 {
		t.Errorf("%d messages, want %d; damage: %v", len(got.messages), len(want.messages), got.damage)
	}
}

// Any corruption of one file results in an error, in reported damage, or in unchanged messages.
func TestNoDamageIsSilent(t *testing.T) {
	corruptions := map[string]func([]byte) []byte{
		"truncated": func(b []byte) []byte { return b[:used(b)/2] },
		"flipped":   func(b []byte) []byte { b[used(b)/2] ^= 0x10; return b },
		"zeroed":    func(b []byte) []byte { clear(b[used(b)/3 : used(b)/2]); return b },
		"foreign":   func([]byte) []byte { return bytes.Repeat([]byte("PK\x03\x04 not a store *"), 500) },
		"missing":   func([]byte) []byte { return nil },
		"empty":     func([]byte) []byte { return []byte{} },
	}
	for name, patterns := range map[string][]string{
		crashedLevelDB: {"*/*.log", "*/*.index/*"}, stoppedLevelDB: {"*/*.log", "*/*.index/*"},
		crashedKahaDB: {"kahadb/db-*.log"}, stoppedKahaDB: {"kahadb/db-*.log", "kahadb/db.data"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			data, _ := oldstore.Unpack(t, name)
			want, reported := mustRead(t, data), 0
			for _, pattern := range patterns {
				paths := glob(t, data, pattern)
				newest := slices.MaxFunc(paths, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
				for _, path := range paths {
					for corruption, change := range corruptions {
						restore := rewrite(t, path, change)
						got, err := read(t, amqstore.Options{}, data)
						restore()
						switch {
						case err != nil || len(got.damage) > 0:
							reported++
						case slices.Equal(got.messages, want.messages):
						case filepath.Base(path) == "db.data" && (corruption == "flipped" || corruption == "zeroed"): // the index has no checksums
						case name == crashedKahaDB && path == newest && (corruption == "missing" || corruption == "empty"): // indistinguishable from an earlier crash
						default:
							t.Errorf("%s %s: %d of %d messages, and no damage; warnings %q", corruption, strings.TrimPrefix(path, data), len(got.messages), len(want.messages), got.Warnings)
						}
					}
				}
			}
			if reported < len(corruptions) {
				t.Errorf("only %d cases were reported", reported)
			}
		})
	}
}

func TestDamageNamesItsRangeAndKeepsTheRest(t *testing.T) {
	for name, pattern := range map[string]string{crashedLevelDB: "*/0000000000000000.log", stoppedKahaDB: "kahadb/db-1.log"} {
		data, _ := oldstore.Unpack(t, name)
		want, path, at := mustRead(t, data), glob(t, data, pattern)[0], 0
		rewrite(t, path, func(b []byte) []byte {
			at = bytes.Index(b, []byte("message 2 ")) // the pending message of the queue "pinned"
			b[at] ^= 1
			return b
		})
		got := mustRead(t, data)
		if len(got.damage) != 1 || got.damage[0].File != path || !got.damage[0].Covers(int64(at)) || got.damage[0].To-got.damage[0].From > 4096 || got.damage[0].Messages != 1 {
			t.Errorf("%s: byte %d is wrong, and the damage is %+v", name, at, got.damage)
		}
		if rest := slices.DeleteFunc(want.messages, func(m string) bool { return strings.Contains(m, "pinned") }); !slices.Equal(got.messages, rest) {
			t.Errorf("%s: %d of %d other messages are readable", name, len(got.messages), len(rest))
		}
	}
}

func TestForeignDirectories(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"has no ActiveMQ store":              {"notes.txt": "x", "tmp_storage/db-1.log": "x"},
		"but an ActiveMQ LevelDB store has":  {"store-version.txt": "other:2"},
		"pass it with --log-directory":       {"store-version.txt": "activemq_leveldb_store:1"},
		"is not an ActiveMQ store, or is se": {"db.data": "SQLite format 3", "db-1.log": "some text of a log that is not a journal"},
		"has no journal files":               {"db.data": "x"},
	} {
		dir := t.TempDir()
		for name, text := range files {
			check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
			check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		if _, err := read(t, amqstore.Options{}, dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestLayouts(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	store, want := filepath.Join(data, "leveldb"), mustRead(t, data)
	if got := mustRead(t, store, store); !slices.Equal(got.messages, want.messages) || !strings.Contains(fmt.Sprint(got.Warnings), "scheduler are not included") {
		t.Errorf("the store alone has %d of %d messages, and the warnings %q", len(got.messages), len(want.messages), got.Warnings)
	}
	for doubtful, n := range map[bool]int{false: 7, true: 11} { // four messages precede a deleted log file
		if got, err := read(t, amqstore.Options{Skipped: true, Doubtful: doubtful}, data); err != nil || len(got.messages) != len(want.messages)+n {
			t.Errorf("doubtful %t: want %d of the messages that LevelDB skipped: %v", doubtful, n, err)
		}
	}

	other, _ := oldstore.Unpack(t, stoppedKahaDB)
	check(t, os.Rename(store, filepath.Join(other, "leveldb")))
	if _, err := read(t, amqstore.Options{}, other); err == nil || !strings.Contains(err.Error(), "several stores") {
		t.Errorf("two stores in one data directory: %v", err)
	}

	check(t, os.Mkdir(store, 0o755))
	check(t, os.Rename(filepath.Join(other, "leveldb"), filepath.Join(store, "stash")))
	check(t, os.Rename(filepath.Join(store, "stash", "store-version.txt"), filepath.Join(store, "store-version.txt")))
	if got := mustRead(t, data); !slices.Equal(got.messages, want.messages) {
		t.Errorf("the stash has %d of %d messages", len(got.messages), len(want.messages))
	}

	index := glob(t, store, "stash/*.index")[0]
	check(t, os.Rename(index, filepath.Join(store, filepath.Base(index))))
	check(t, os.Rename(filepath.Join(store, "stash"), filepath.Join(data, "logs")))
	if got, err := read(t, amqstore.Options{LogDirectory: filepath.Join(data, "logs")}, data); err != nil || !slices.Equal(got.messages, want.messages) {
		t.Errorf("with a log directory: %v", err)
	}
}

// replica returns a copy of the LevelDB store in data as a replica. change receives the last log file
// and the offsets of its messages.
func replica(t *testing.T, data string, change func(log []byte, messages []int)) string {
	root := filepath.Join(t.TempDir(), "data")
	check(t, os.CopyFS(root, os.DirFS(data)))
	dir := filepath.Join(root, "leveldb")
	check(t, os.WriteFile(filepath.Join(dir, "nodeid.txt"), []byte(dir), 0o644))
	logs := glob(t, dir, "*.log")
	rewrite(t, logs[len(logs)-1], func(b []byte) []byte {
		var messages []int
		for at := 0; at < len(b) && b[at] == '*'; at += 10 + int(binary.BigEndian.Uint32(b[at+6:])) {
			if b[at+1] == 5 {
				messages = append(messages, at)
			}
		}
		change(b, messages)
		return b
	})
	return dir
}

func TestReplicas(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	whole := func([]byte, []int) {}
	behind := func(b []byte, messages []int) { clear(b[messages[len(messages)-3]:]) }
	farBehind := func(b []byte, messages []int) { clear(b[messages[len(messages)-10]:]) }
	damaged := func(b []byte, messages []int) { b[messages[len(messages)-9]+50] ^= 1 }
	diverged := func(b []byte, messages []int) {
		at := messages[len(messages)-9]
		record := b[at+10:][:binary.BigEndian.Uint32(b[at+6:])]
		copy(record, bytes.ReplaceAll(record, []byte("ID:"), []byte("XD:")))
		binary.BigEndian.PutUint32(b[at+2:], crc32.ChecksumIEEE(record))
	}
	lineage := func(change func([]byte, []int)) *content.Lineage {
		return mustRead(t, replica(t, data, change)).Stores[0].Lineage
	}
	if shorter := lineage(behind); !shorter.Diverges(lineage(diverged)) || shorter.Diverges(lineage(whole)) || shorter.Diverges(lineage(damaged)) {
		t.Error("the log tails do not distinguish a divergent replica from one that is behind or damaged")
	}
	for _, c := range []struct {
		name    string
		changes []func([]byte, []int)
		chosen  int // -1: none
		text    string
	}{
		{"one is behind", []func([]byte, []int){behind, whole}, 1, "bytes behind"},
		{"one is damaged", []func([]byte, []int){damaged, whole}, 1, "damaged"},
		{"a deposed master is the longest", []func([]byte, []int){diverged, behind, behind}, 1, "XD:"},
		{"no majority", []func([]byte, []int){diverged, behind}, -1, "XD:"},
		{"the third ends before the divergence", []func([]byte, []int){diverged, behind, farBehind}, -1, "XD:"},
		{"two against two", []func([]byte, []int){diverged, diverged, behind, behind}, -1, "XD:"},
		{"two against three", []func([]byte, []int){diverged, diverged, behind, behind, behind}, 2, "XD:"},
	} {
		var dirs []string
		for _, change := range c.changes {
			dirs = append(dirs, replica(t, data, change))
		}
		got, err := read(t, amqstore.Options{}, dirs...)
		switch {
		case c.chosen < 0:
			if err == nil || !strings.Contains(err.Error(), "No majority") || !strings.Contains(err.Error(), c.text) {
				t.Errorf("%s: %v", c.name, err)
			}
		case err != nil:
			t.Errorf("%s: %v", c.name, err)
		case len(got.Stores) != 1 || got.Stores[0].Dir != dirs[c.chosen] || len(got.damage) > 0 || !strings.Contains(fmt.Sprint(got.Replicas, got.Warnings), c.text):
			t.Errorf("%s: %+v, warnings %q", c.name, got.Replicas, got.Warnings)
		}
	}
}

// The master's log is unreadable from the position on at which a slave has fallen behind.
func TestDamageMayHideTheNewestReplica(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	whole := replica(t, data, func([]byte, []int) {})
	behind := replica(t, data, func(b []byte, messages []int) { clear(b[messages[len(messages)-9]:]) })
	damaged := replica(t, data, func(b []byte, messages []int) {
		copy(b[messages[len(messages)-9]:used(b)], bytes.Repeat([]byte{0xff}, used(b)))
	})
	if _, err := read(t, amqstore.Options{}, damaged, behind); err == nil || !strings.Contains(err.Error(), "may be the newest") {
		t.Errorf("with the slave that is behind: %v", err)
	}
	mustRead(t, damaged, whole)
	if got := mustRead(t, damaged, behind, whole); got.Stores[0].Dir != whole {
		t.Errorf("with all replicas: %+v", got.Replicas)
	}
}

// deleteKey makes the index of a LevelDB store delete a key without a log record.
func deleteKey(t *testing.T, store string, key []byte) {
	record := append([]byte{1}, make([]byte, 12)...) // a whole record, and the header of its batch
	record = append(append(record, 0, byte(len(key))), key...)
	sum := crc32.Checksum(record, crc32.MakeTable(crc32.Castagnoli))
	head := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint32(nil, (sum>>15|sum<<17)+0xa282ead8), uint16(len(record)-1))
	check(t, os.WriteFile(filepath.Join(glob(t, store, "0*.index")[0], "999999.log"), append(head, record...), 0o644))
}

// A slave's index can keep a deleted queue or subscription, also an empty one. Here, the other replica's index has the deletion.
func TestReplicasWithDifferentIndexes(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	slave, master := replica(t, data, func([]byte, []int) {}), replica(t, data, func([]byte, []int) {})
	ahead := replica(t, data, func([]byte, []int) {})
	cutLastMessage := func(b []byte, messages []int) { clear(b[messages[len(messages)-1]:]) }
	behind := replica(t, data, cutLastMessage) // a power failure can cut the master's log
	want, tried := mustRead(t, slave), map[bool]bool{}
	for key := uint64(1); len(tried) < 2; key++ {
		if key > 100 {
			t.Fatal("the store lacks an empty queue or a filled one")
		}
		deleteKey(t, master, binary.BigEndian.AppendUint64([]byte{'c'}, key))
		got := mustRead(t, master)
		if empty := len(got.messages) == len(want.messages); len(got.Stores[0].Backlogs) < len(want.Stores[0].Backlogs) && !tried[empty] {
			tried[empty] = true
			refused(t, "last master", slave, master)
			refused(t, "last master", master, slave)
			deleteKey(t, behind, binary.BigEndian.AppendUint64([]byte{'c'}, key))
			refused(t, "last master", slave, ahead, behind)
		}
	}
}

// Each replica deletes its log files at its own time, and a deleted file can hold messages that LevelDB has skipped.
func TestReplicasPoolTheirLogFiles(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	o := amqstore.Options{Skipped: true, Doubtful: true}
	want, err := read(t, o, filepath.Join(data, "leveldb"))
	check(t, err)
	for file := range 2 {
		newest := replica(t, data, func([]byte, []int) {})
		behind := replica(t, data, func(b []byte, messages []int) { clear(b[messages[len(messages)-3]:]) })
		check(t, os.Remove(glob(t, newest, "*.log")[file]))
		check(t, os.Remove(glob(t, behind, "*.log")[1-file]))
		if alone, err := read(t, o, newest); err != nil || len(alone.messages) >= len(want.messages) {
			t.Fatalf("file %d has no pending message: %v", file, err)
		}
		got, err := read(t, o, behind, newest)
		check(t, err)
		if !slices.Equal(got.messages, want.messages) || len(got.damage) > 0 || got.Replicas[0].Messages != got.Stores[0].Messages() {
			t.Errorf("without file %d: %d of %d messages, damage %v, %+v", file, len(got.messages), len(want.messages), got.damage, got.Replicas)
		}
	}
}

// Without the master's replica, nothing shows what a slave's index has missed in a deleted log file.
func TestLastMasterMayBeMissing(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB) // its index tracks deleted log files
	whole := func() string { return replica(t, data, func([]byte, []int) {}) }
	a, b, c, master := whole(), whole(), whole(), whole()
	deleteKey(t, master, []byte(":log-refs"))
	damaged := whole()
	check(t, os.RemoveAll(glob(t, damaged, "0*.index")[0]))
	for name, c := range map[string]struct {
		dirs     []string
		unproven int
	}{
		"no replica":           {[]string{data}, 0},
		"a slave":              {[]string{a}, 1},
		"two slaves":           {[]string{a, b}, 1},
		"the third is damaged": {[]string{damaged, a, b}, 1},
		"all replicas":         {[]string{a, b, c}, 0},
		"the master":           {[]string{master}, 0},
		"slave and master":     {[]string{a, master}, 0},
	} {
		got := mustRead(t, c.dirs...)
		if s := got.Stores[0]; len(s.Unproven) != c.unproven || strings.Count(fmt.Sprint(got.Warnings), "Name all replicas") != c.unproven || s.Lineage == nil {
			t.Errorf("%s: unproven %q, warnings %q", name, s.Unproven, got.Warnings)
		}
	}
}

func TestJournalWithAnEmptyFileNeedsItsIndex(t *testing.T) {
	data, _ := oldstore.Unpack(t, "mkahadb-5.18.3-kill")
	part := glob(t, data, "*/*orders")[0]
	check(t, os.Remove(filepath.Join(part, "db.data")))
	check(t, os.Rename(filepath.Join(part, "db-1.log"), filepath.Join(part, "db-2.log")))
	check(t, os.WriteFile(filepath.Join(part, "db-1.log"), nil, 0o644))
	if got := mustRead(t, data); len(got.damage) == 0 {
		t.Errorf("no damage, and the warnings %q", got.Warnings)
	}
}

func TestTornWriteIsNoDamage(t *testing.T) {
	data, _ := oldstore.Unpack(t, crashedLevelDB)
	got := mustRead(t, replica(t, data, func(b []byte, messages []int) { clear(b[messages[len(messages)-1]+40:]) }))
	if len(got.damage) > 0 || !strings.Contains(fmt.Sprint(got.Warnings), "incomplete write") {
		t.Errorf("damage %v, warnings %q", got.damage, got.Warnings)
	}
}

func TestLeftover(t *testing.T) {
	data, _ := oldstore.Unpack(t, stoppedKahaDB)
	store := filepath.Join(data, "my store")
	check(t, os.Rename(filepath.Join(data, "kahadb"), store))
	if dir, command := amqstore.Leftover(store, data); dir != store || command != fmt.Sprintf("quorate import '%s' %s/localhost/scheduler --data %[2]s", store, data) {
		t.Errorf("in the store's directory: %q, %q", dir, command)
	}
	if dir, command := amqstore.Leftover(filepath.Join(data, "new"), data); dir != data || command != "quorate import "+data+" --data "+data {
		t.Errorf("beside the store's directory: %q, %q", dir, command)
	}
	if _, command := amqstore.Leftover(t.TempDir(), t.TempDir()); command != "" {
		t.Errorf("in empty directories: %q", command)
	}
}

// fuzzStore overwrites and truncates one file of a recorded store. Each message that Open lists must be readable.
func fuzzStore(f *testing.F, name string, patterns ...string) {
	data, _ := oldstore.Unpack(f, name)
	var files []string
	for _, pattern := range patterns {
		files = append(files, glob(f, data, pattern)...)
	}
	for i := range min(len(files), 8) {
		f.Add(uint8(i), uint32(4096+30*i), []byte{0xff, 0x7f, 0xff, 0xff}, i%3 == 0)
	}
	f.Fuzz(func(t *testing.T, file uint8, at uint32, patch []byte, cut bool) {
		defer rewrite(t, files[int(file)%len(files)], func(b []byte) []byte {
			i := int(at) % (used(b) + 1)
			if end := i + copy(b[i:], patch); cut {
				return b[:end]
			}
			return b
		})()
		if _, err := read(t, amqstore.Options{}, data); err != nil && !strings.Contains(err.Error(), data) {
			t.Errorf("the error names no file: %v", err)
		}
	})
}

func FuzzLevelDBFiles(f *testing.F) { fuzzStore(f, crashedLevelDB, "*/*.log", "*/*.index/*") }
func FuzzKahaDBFiles(f *testing.F)  { fuzzStore(f, stoppedKahaDB, "kahadb/db.data", "kahadb/db-*") }
func FuzzSchedulerFiles(f *testing.F) {
	fuzzStore(f, crashedKahaDB, "*/scheduler/scheduleDB.*", "*/scheduler/db-*")
}
func FuzzMultiKahaDBFiles(f *testing.F) {
	fuzzStore(f, "mkahadb-5.18.3-kill", "*/txStore/db-*", "*/*orders/db*")
}

// Only common messages show that a shorter log is an outdated replica, and not that of another cluster.
func TestReplicasOfTwoClusters(t *testing.T) {
	long, _ := oldstore.Unpack(t, crashedLevelDB)
	short, _ := oldstore.Unpack(t, stoppedLevelDB)
	check(t, os.Rename(filepath.Join(short, "leveldb-native"), filepath.Join(short, "leveldb")))
	of := func(data string) string { return replica(t, data, func([]byte, []int) {}) }
	other, overlapping := of(short), []string{of(long), of(long)}
	check(t, os.Remove(glob(t, long, "leveldb/*.log")[0]))
	for name, dirs := range map[string][]string{"overlapping": overlapping, "one each": {of(long)}, "two each": {of(long), of(long), of(short)}} {
		if _, err := read(t, amqstore.Options{}, append(dirs, other)...); err == nil || !strings.Contains(err.Error(), "another cluster") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
