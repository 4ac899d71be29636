package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

const firstKept = "store.replaced/1/"

// expectKept checks that a kept state has all messages, even after a power cut.
func (m *member) expectKept(name string) {
	m.t.Helper()
	s, err := Open(firstKept+name, Options{FS: m.disk.Cut(memdisk.Loss{})})
	m.must(err)
	m.must(errors.Join(m.log.model.check(s), s.Close()))
}

func (m *member) expectKeptStores(want int) {
	m.t.Helper()
	if names, _ := m.disk.List(m.s.keptDir()); len(names) != want {
		m.t.Fatalf("kept %q, want %d stores", names, want)
	}
}

func TestUnreadableCopyIsKept(t *testing.T) {
	eachLayout(t, 2, func(t *testing.T, l layout) {
		l.header = false
		all := withHole(t, l)
		last := all[1]
		path, _ := last.locate(l, 30)
		dir := all[0].stageSnapshot(last)
		last.unreadable.Store(&path)
		last.must(last.s.Restore(dir))
		last.down.Store(false)
		last.pass(repairPatience)
		last.expectKept("store")
		if problem := all[0].s.Damage().Problem; !strings.Contains(problem, "store.replaced") {
			t.Errorf("the other node does not refer to the kept data: %q", problem)
		}
	})
}

// The sender had no other member when it gave up the entries.
func TestCopyOfAPlaceholderIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{header: true}
		all := newMembers(t, 2, l)
		m, last := all[0], all[1]
		m.options.Peers = func() []Peer { return nil }
		m.restart(func() {})
		m.overwrite(m.locate(l, 30))
		m.scrub()
		m.pass(repairInterval)
		dir := m.stageSnapshot(last)
		for range 2 {
			last.must(last.s.Restore(dir))
			last.pass(repairPatience)
			last.expectKeptStores(1)
		}
		last.expectKept("store")
		for _, q := range m.s.Queues() {
			readable, err := m.s.Load(q.ID, Pos{}, int(q.Depth), 1<<30)
			m.must(err)
			if n, err := m.s.CountPlaceholders(q.ID); err != nil || n+len(readable) != int(q.Depth) {
				t.Errorf("%s has %d messages, of which %d are readable, and %d placeholders, %v", q.Name, q.Depth, len(readable), n, err)
			}
		}
	})
}

// withMissedMove returns two members. The first has moved its messages before the damage, so its hole has no trail.
func withMissedMove(t *testing.T) (m, last *member) {
	all := newMembers(t, 2, layout{})
	m, last = all[0], all[1]
	last.down.Store(true)
	m.moveAll()
	m.onWriter(func(*index) {})
	m.pass(6 * repairPatience) // a compaction removes the bodies at their old place
	m.restart(func() {})
	m.overwrite(m.locate(layout{}, 30))
	m.scrub()
	if m.pass(repairInterval); m.s.Damage().Missing == 0 {
		t.Fatal("no body is missing")
	}
	return m, last
}

func TestReplacedDataIsKeptWhileHolesRemain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, last := withMissedMove(t)
		dir := m.stageSnapshot(last)
		last.down.Store(false)
		for range 2 {
			last.must(last.s.Restore(dir))
			last.pass(repairPatience)
			last.expectKeptStores(1)
		}
		last.replace()
		last.pass(repairPatience)
		last.expectKept("store")

		expectRelease(m, last, dir)
	})
}

// The node resets its log after a Restore, and later removes the damaged logs.
func TestReplacedLogsAreKept(t *testing.T) {
	for _, dir := range []string{"log", "log.damaged/1"} {
		synctest.Test(t, func(t *testing.T) {
			m, last := withMissedMove(t)
			log, err := wal.Open(dir, wal.Options{FS: last.disk, SegmentSize: 1000, Recycle: true})
			m.must(err)
			fill := func() {
				for range 10 {
					m.must(errors.Join(log.Append(&wal.State{Term: 1}, []wal.Entry{{Index: log.LastIndex() + 1, Term: 1, Data: m.body(500)}}), log.Sync()))
				}
			}
			fill()
			m.must(errors.Join(last.s.Restore(m.stageSnapshot(last)), log.Reset(100, 1)))
			fill()
			m.must(errors.Join(log.Close(), last.disk.RemoveAll(dir)))
			if r, err := wal.Verify(last.disk.Cut(memdisk.Loss{}), firstKept+dir); err != nil || r.First != 1 || r.Last != 10 {
				t.Errorf("%s: %+v, %v", dir, r, err)
			}
		})
	}
}

// Each replacement of the state makes the node unsure again. The first kept state has the last good copy.
func TestReplacedDataIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, last := withMissedMove(t)
		dir := m.stageSnapshot(last)
		for range 4 {
			last.must(last.s.Restore(dir))
			last.replace()
		}
		if err := last.s.Restore(dir); err == nil || !strings.Contains(err.Error(), "store.replaced") {
			t.Errorf("got %v, want a refusal that names the directory", err)
		}
		last.expectKeptStores(4)
		last.expectKept("store")

		last.must(last.disk.Rename("store.replaced/4", "away"))
		last.must(last.s.Restore(dir))
		last.replace()

		expectRelease(m, last, dir)
	})
}

// expectRelease deletes the damaged messages on m, and checks that last keeps nothing after a new snapshot in dir.
func expectRelease(m, last *member, dir string) {
	m.do(func(b *Batch) { b.DeleteQueue(m.b) })
	m.pass(repairPatience)
	m.must(errors.Join(m.disk.RemoveAll(dir), last.disk.RemoveAll(dir)))
	last.must(last.s.Restore(m.stageSnapshot(last)))
	last.pass(repairPatience)
	last.expectKeptStores(0)
}
