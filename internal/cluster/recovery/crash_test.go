package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
)

const (
	testData  = "/data"
	testStore = "/data/leveldb"
)

// The three ways in which swap replaces a store.
const (
	byExchange   = "atomic exchange"
	byRenames    = "two renames"
	inMountPoint = "mount point"
)

// memFS is an FS in memory that can lose unflushed changes.
type memFS struct {
	vfs.FS // mem, with a call of step before each operation
	mem    *vfs.MemFS
	method string
	step   func()
	// onlyReordered makes crashes omit the states that involve no random choice.
	onlyReordered bool
}

func newMemFS(mem *vfs.MemFS, method string) *memFS {
	m := &memFS{mem: mem, method: method, step: func() {}}
	m.FS = errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			m.step()
		}
		return nil
	}))
	return m
}

func (m *memFS) Lstat(name string) (fs.FileInfo, error) { return m.Stat(name) }

func (m *memFS) IsMountPoint(dir string) bool { return m.method == inMountPoint && dir == testStore }

func (m *memFS) WriteFile(name string, data []byte) error {
	f, err := m.Create(name, vfs.WriteCategoryUnspecified) // a MemFS replaces the file in one step
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

func (m *memFS) readFile(name string) ([]byte, error) {
	f, err := m.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, info.Size())
	_, err = io.ReadFull(f, data)
	return data, err
}

func (m *memFS) CopyFile(from, to string) error {
	data, err := m.readFile(from)
	if err != nil {
		return err
	}
	return m.WriteFile(to, data)
}

func (m *memFS) Sync(name string) error {
	f, err := m.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// RemoveAll removes one entry at a time, as a real disk does.
func (m *memFS) RemoveAll(path string) error {
	if !exists(m, path) {
		return nil
	}
	if names, err := list(m, path); err == nil { // otherwise it is a file
		for _, name := range names {
			if err := m.RemoveAll(filepath.Join(path, name)); err != nil {
				return err
			}
		}
	}
	return m.Remove(path)
}

func (m *memFS) Exchange(a, b string) error {
	if m.method != byExchange {
		return errors.ErrUnsupported
	}
	m.step()
	return errors.Join(m.mem.Rename(a, "/tmp"), m.mem.Rename(b, a), m.mem.Rename("/tmp", b))
}

// A crash is the state of the file system after an interruption.
type crash struct {
	name string
	disk *memFS
	// reordered means that an arbitrary subset of the unflushed directory entries survived, possibly one
	// half of a rename. Journaling file systems do not produce such states.
	reordered bool
}

// state returns a text that is equal for two crashes only if they left the same directories and files.
// A crash leaves nothing unflushed, so such crashes have the same consequences.
func (c crash) state(t *testing.T) string {
	parts := []string{strconv.FormatBool(c.reordered)}
	check(t, walk(c.disk, "/", func(path string, isDir bool) error {
		if isDir {
			parts = append(parts, path+"/")
			return nil
		}
		data, err := c.disk.readFile(path)
		parts = append(parts, path, strconv.Itoa(len(data)), string(data))
		return err
	}))
	return strings.Join(parts, "\n")
}

// crashes returns the states that m could be in if it were interrupted now: after a power cut that loses
// all or some unflushed changes, and after a kill of the process, which loses none.
func (m *memFS) crashes(t *testing.T, step int) (all []crash) {
	t.Helper()
	for _, kept := range []int{0, 30, 70} {
		if kept == 0 && m.onlyReordered {
			continue
		}
		mem := m.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rand.New(rand.NewPCG(uint64(step), uint64(kept)))})
		all = append(all, crash{fmt.Sprintf("power cut at step %d that keeps %d%% of the unflushed changes", step, kept), newMemFS(mem, m.method), kept > 0})
	}
	if m.onlyReordered {
		return all
	}
	killed := newMemFS(vfs.NewCrashableMem(), m.method)
	_, err := vfs.Clone(m.mem, killed.mem, testData, testData)
	check(t, err, syncTree(killed, "/"))
	return append(all, crash{fmt.Sprintf("kill at step %d", step), killed, false})
}

// record runs do, and returns the crashes before each of its writing operations.
func (m *memFS) record(t *testing.T, do func()) (all []crash) {
	steps := 0
	m.step = func() {
		steps++
		all = append(all, m.crashes(t, steps)...)
	}
	do()
	m.step = func() {}
	return all
}

// contents returns the files of the store in dir, without the reserve file and the directories of a swap.
func (m *memFS) contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if !exists(m, dir) {
		return files
	}
	check(t, walk(m, dir, func(path string, isDir bool) error {
		name := strings.TrimPrefix(path, dir+"/")
		if isDir || name == reserveFile || strings.HasPrefix(name, disk.StateDir+".") {
			return nil
		}
		data, err := m.readFile(path)
		files[name] = string(data)
		return err
	}))
	return files
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// TestSwapSurvivesCrashes interrupts the copy and the swap before each operation, and interrupts the
// following Resume in the same way. A node must never open an incomplete store, and Resume must always
// leave the complete old store or the complete new store.
func TestSwapSurvivesCrashes(t *testing.T) {
	for _, method := range []string{byExchange, byRenames, inMountPoint} {
		t.Run(method, func(t *testing.T) {
			disk := newMemFS(vfs.NewCrashableMem(), method)
			for _, name := range []string{"log/1.wal", "store/2.sst", "store/MANIFEST", reserveFile} {
				path := filepath.Join(testStore, name)
				check(t, disk.MkdirAll(filepath.Dir(path), 0o750), disk.WriteFile(path, []byte("old "+name)))
			}
			identity := membership.NewIdentity("a")
			identity.Cluster = membership.NewCluster()
			check(t, identity.Save(disk, testStore), syncTree(disk, "/"))
			s := &swapCheck{T: t, oldFiles: disk.contents(t, testStore)}

			var oldDir string
			crashes := disk.record(t, func() {
				fresh, err := copyStore(disk, testStore)
				check(t, err)
				// Prepare changes the copy when it replays the log. The new contents reveal a mix of the two stores.
				check(t, disk.WriteFile(fresh+"/log/1.wal", []byte("new")), disk.WriteFile(fresh+"/store/MANIFEST", []byte("new")))
				plan := &Plan{disk: disk, best: &Store{Directory: testStore, survivor: &replica.Survivor{Identity: identity}}}
				oldDir, err = plan.Commit()
				check(t, err)
			})
			s.newFiles = disk.contents(t, testStore)

			for _, c := range disk.crashes(t, 0) {
				if !maps.Equal(c.disk.contents(t, testStore), s.newFiles) || !maps.Equal(c.disk.contents(t, oldDir), s.oldFiles) {
					t.Errorf("after Commit, %s: the new store or the old store is incomplete:\n%s", c.name, c.disk.mem)
				}
			}
			interrupted, checked := map[string]bool{}, map[string]bool{} // by state
			for _, first := range crashes {
				state := first.state(t)
				first.disk.onlyReordered = interrupted[state]
				interrupted[state], checked[state] = true, true
				for _, second := range first.disk.record(t, func() { s.resume(first) }) {
					both := crash{first.name + ", then " + second.name, second.disk, first.reordered || second.reordered}
					if state := both.state(t); !checked[state] {
						checked[state] = true
						s.resume(both)
					}
				}
			}
			if s.endedOld == 0 || s.endedNew == 0 {
				t.Errorf("%d crashes ended with the old store and %d with the new store; want both", s.endedOld, s.endedNew)
			}
		})
	}
}

// A swapCheck checks the states that an interrupted swap leaves.
type swapCheck struct {
	*testing.T
	oldFiles, newFiles map[string]string
	endedOld, endedNew int
}

// resume acts like a node that starts after a crash, and then like an operator who repeats the recovery.
// The store must be complete after any crash. resume may return an error only if the crash reordered
// directory entries, and must never report a swap that did not happen.
func (s *swapCheck) resume(c crash) {
	name, disk, before := c.name, c.disk, c.disk.mem.String()
	requireComplete := func(when string) (isNew bool) {
		files := disk.contents(s.T, testStore)
		if isNew = maps.Equal(files, s.newFiles); !isNew && !maps.Equal(files, s.oldFiles) {
			s.Fatalf("%s: %s an incomplete store: %q\nstate after the crash:\n%s", name, when, files, before)
		}
		return isNew
	}
	if replica.Finished(disk, testStore) == nil {
		requireComplete("a node would open")
	}
	if dir, err := FindStore(disk, testData); disk.method != inMountPoint && (err != nil || dir != testStore) {
		s.Fatalf("%s: FindStore returned %q, %v\n%s", name, dir, err, before)
	}
	if dir, err := FindStore(disk, testStore); err != nil || dir != testStore {
		s.Fatalf("%s: FindStore of the store directory returned %q, %v\n%s", name, dir, err, before)
	}
	done, err := resume(disk, testStore)
	if c.reordered {
		err = nil
	}
	if err = errors.Join(err, replica.Finished(disk, testStore)); err != nil {
		s.Fatalf("%s: %v\n%s", name, err, before)
	}
	switch {
	case requireComplete("resume left"):
		s.endedNew++
	case done:
		s.Fatalf("%s: resume reported a complete swap, but left the old store\n%s", name, before)
	default:
		s.endedOld++
	}
}

// failingFS fails one call of Sync.
type failingFS struct {
	*memFS
	remaining int // calls of Sync up to and including the one that fails
}

var errFlush = errors.New("flush failed")

func (f *failingFS) Sync(name string) error {
	if f.remaining--; f.remaining == 0 {
		return errFlush
	}
	return f.memFS.Sync(name)
}

// TestSwapStopsAtFailedFlush fails each flush in turn. Every later step relies on that flush, so swap
// must not write anything more.
func TestSwapStopsAtFailedFlush(t *testing.T) {
	for _, method := range []string{byExchange, byRenames, inMountPoint} {
		for n := 1; ; n++ {
			mem := newMemFS(vfs.NewMem(), method)
			for _, name := range []string{"log/1.wal", "store/MANIFEST"} {
				path := filepath.Join(testStore, name)
				check(t, mem.MkdirAll(filepath.Dir(path), 0o750), mem.WriteFile(path, []byte(name)))
			}
			_, err := copyStore(mem, testStore)
			check(t, err)
			disk, lateWrites := &failingFS{mem, n}, 0
			mem.step = func() {
				if disk.remaining <= 0 {
					lateWrites++
				}
			}
			_, err = swap(disk, testStore)
			if disk.remaining > 0 { // swap has fewer than n flushes
				check(t, err)
				break
			}
			if !errors.Is(err, errFlush) || lateWrites > 0 {
				t.Errorf("%s: after flush %d failed, swap wrote %d more times and returned %v", method, n, lateWrites, err)
			}
		}
	}
}
