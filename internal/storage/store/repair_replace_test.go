package store

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/message"
)

// replace sets the state aside and opens an empty one.
func (m *member) replace() {
	defer m.down.Store(m.down.Swap(true)) // the other members read m.s
	m.must(errors.Join(m.s.Close(), SetAside(m.disk, "store")))
	m.options.FS = m.fs()
	s, err := Open("store", m.options)
	m.must(err)
	m.s = s
}

func TestLastGoodCopyWasSetAside(t *testing.T) {
	for _, earlier := range []bool{true, false}[:large(1, 2)] {
		synctest.Test(t, func(t *testing.T) {
			all := newMembers(t, 2, layout{})
			master, m := all[0], all[1]
			if earlier {
				m.must(m.disk.MkdirAll("store.damaged", 0o750))
			}
			m.overwrite(m.locate(layout{}, 0))
			m.replace()
			m.replace() // the empty state displaces nothing
			master.overwrite(master.locate(layout{}, 30))
			master.scrub()
			synctest.Wait()
			_, _, _, err := master.s.Checkpoint("checkpoint")
			m.must(err)
			_, err = vfs.Clone(master.disk, m.disk, "checkpoint", "checkpoint")
			m.must(errors.Join(err, m.s.Restore("checkpoint")))
			expectHealed(all)
		})
	}
}

// mixKinds puts all keys into one table, as an old index has them.
func (m *member) mixKinds() {
	m.onWriter(func(ix *index) {
		t, all := &tables{ix: ix}, pebble.KeyRange{Start: []byte{0}, End: []byte{inBodies + 1}}
		ix.table.BlockSize = 4 << 10
		err := errors.Join(scan(ix.db, all.Start, all.End, t.set), t.cut())
		if err == nil {
			_, err = ix.db.IngestAndExcise(m.t.Context(), t.paths, nil, nil, all)
		}
		if err != nil {
			m.t.Error(err)
		}
	})
}

// The first and last messages of each kind share their blocks with other kinds.
func TestDamageInMixedTables(t *testing.T) {
	for _, shared := range []bool{true, false}[:large(1, 2)] {
		synctest.Test(t, func(t *testing.T) {
			all := newMembers(t, 3, layout{shared: shared})
			for i, m := range all {
				m.mixKinds()
				m.restart(func() {})
				path, offset := m.locate(layout{header: i < 2}, []int{0, memberMessages - 1, 0}[i])
				m.restart(func() { m.overwrite(path, offset) })
			}
			for _, m := range all {
				m.scrub()
				synctest.Wait()
			}
			expectHealed(all)
		})
	}
}

func TestHoleIsMarkedAndStopsBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMembers(t, 1, layout{})[0]
		expect := func(version byte) {
			t.Helper()
			if meta, err := m.s.currentIndex().get([]byte{keyMeta}); err != nil || meta[0] != version {
				t.Fatalf("meta record %x, want version %d: %v, %+v", meta, version, err, m.s.Damage())
			}
		}
		m.s.currentIndex().compactions.pause()
		lost := message.Message{ID: "ID:lost", Destination: message.Destination{Kind: message.Queue, Name: "b"}}
		e := Enqueue{Header: lost.AppendHeader(nil), Body: m.body(rigBody), Targets: []Target{{Queue: m.b}}}
		m.do(func(b *Batch) { b.Enqueue(e) })
		m.messages = append(m.messages, e)
		m.onWriter(func(*index) {})
		path, offset := m.locate(layout{}, memberMessages)
		m.restart(func() { m.overwrite(path, offset) })
		m.scrub()
		m.pass(repairInterval)
		expect(5)
		m.restart(func() {})
		m.onWriter(func(*index) {})
		expect(5)
		text := fmt.Sprint(verifyIndex(t.Context(), m.s.currentIndex(), io.Discard))
		if !strings.Contains(text, `ID:lost in queue "b"`) || !strings.Contains(text, "quorate message remove") {
			t.Error(text)
		}
		m.consume(m.b, 1, 1)
		m.pass(2 * lostInterval)
		expect(3)
	})
}

func TestHoleIsConsumedDuringFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMembers(t, 2, layout{})
		m, consumed := all[0], make(chan struct{})
		all[1].down.Store(true)
		m.overwrite(m.locate(layout{}, 30))
		m.scrub()
		m.pass(repairInterval)
		m.options.Peers = func() []Peer { <-consumed; return []Peer{all[1].answer} }
		m.restart(func() {})
		if d := m.s.Damage(); d.Missing == 0 {
			t.Errorf("no hole: %+v", d)
		}
		for _, m := range all {
			m.consume(m.a, 1, memberMessages)
			m.onWriter(func(*index) {})
		}
		close(consumed)
		expectHealed(all)
	})
}

// The move copies the holes just before they are filled, so the pass finds none left in the index.
func TestHoleMovesBeforeItIsFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMembers(t, 2, layout{})
		m, fetch, write := all[0], make(chan struct{}), make(chan struct{})
		all[1].down.Store(true)
		m.overwrite(m.locate(layout{}, 30))
		m.scrub()
		m.pass(repairInterval)
		m.options.Peers = func() []Peer { <-fetch; return []Peer{all[1].answer} }
		m.restart(func() {})
		all[1].down.Store(false)
		written := make(chan error)
		go func() {
			_, err := m.s.atState(func(*index, metaRecord) error { <-write; return nil })
			written <- err
		}()
		synctest.Wait()
		fetch <- struct{}{}
		synctest.Wait()
		for _, m := range all {
			m.moveAll()
		}
		close(write)
		m.must(<-written)
		m.pass(repairInterval)
		if _, _, err := m.s.Digest(); err == nil || m.s.Damage().Missing == 0 {
			t.Errorf("the moved holes are not reported: %+v, digest: %v", m.s.Damage(), err)
		}
		close(fetch)
		expectHealed(all)
	})
}

func TestOnlyCopyReturns(t *testing.T) {
	eachLayout(t, 1, func(t *testing.T, l layout) {
		all := newMembers(t, 1, l)
		m := all[0]
		path, _ := m.locate(l, 30)
		m.restart(func() {
			m.must(m.disk.Rename(path, "away"))
			o := m.options
			o.FS = m.disk
			if _, err := Open("store", o); !errors.Is(err, errOnlyCopy) || !errors.Is(err, ErrCorrupt) {
				t.Fatalf("without %s: %v", path, err)
			}
			m.must(m.disk.Rename("away", path))
		})
		m.unreadable.Store(&path)
		m.scrub()
		if m.pass(2 * deviceGraceAlone); !strings.Contains(m.s.Damage().Problem, errOnlyCopy.Error()) {
			t.Errorf("%+v", m.s.Damage())
		}
		m.unreadable.Store(nil)
		m.pass(repairPatience)
		expectHealed(all)
	})
}

func TestExpendableStoreLacksAFile(t *testing.T) {
	eachLayout(t, 1, func(t *testing.T, l layout) {
		m := newMembers(t, 1, l)[0]
		path, _ := m.locate(l, 30)
		m.options.Expendable = true
		m.restart(func() { m.must(m.disk.Remove(path)) })
		m.pass(repairPatience)
		if d := m.s.Damage(); d.Files > 0 || d.Lost == 0 {
			t.Errorf("%+v", d)
		}
	})
}

func TestSplitTableIsShortAtStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMembers(t, 2, layout{})
		m := all[0]
		m.mixKinds()
		m.restart(func() {})
		path, offset := m.locate(layout{}, 30)
		m.restart(func() { m.truncate(path, offset) })
		expectHealed(all)
	})
}
