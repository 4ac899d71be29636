package store

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The node with the last good copy misses the moves of a hole, and then receives a snapshot.
func TestLastGoodCopyOfAMovedHole(t *testing.T) {
	for _, c := range []struct{ flushed, aside, again bool }{{}, {flushed: true}, {aside: true}, {again: true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := withHole(t, layout{})
				m, last := all[0], all[1]
				via := m.do(func(b *Batch) { b.CreateQueue(KindQueue, "via", nil) })[0].Queue
				move := func(b *Batch, from, to QueueID) {
					for i, e := range m.messages {
						b.Move(from, Pos{Seq: Seq(i + 1)}, to, 0, e.Header)
					}
				}
				switch {
				case c.again: // further damage hits the hole at its new place
					m.do(func(b *Batch) { b.Move(m.a, Pos{Seq: 31}, m.b, 0, m.messages[30].Header) })
					m.pass(repairInterval)
					m.overwrite(m.tableWith(appendPosKey(nil, m.b, inBodies, Pos{Seq: 1})), 10)
					m.restart(func() {})
					m.scrub()
				case c.flushed:
					m.do(func(b *Batch) { move(b, m.a, via) })
					m.pass(repairInterval)
					m.do(func(b *Batch) { move(b, via, m.b) })
				default:
					m.do(func(b *Batch) { move(b, m.a, via); move(b, via, m.b) })
				}
				if m.pass(repairInterval); m.s.Damage().Missing == 0 {
					t.Fatal("no hole has moved")
				}
				if c.aside {
					last.replace()
				}
				m.must(last.s.Restore(m.stageSnapshot(last)))
				last.log.model = m.log.model
				last.down.Store(false)
				expectHealed(all)
			})
		})
	}
}

func (m *member) tableWith(key []byte) string {
	ix := m.s.currentIndex()
	levels, err := ix.db.SSTables(pebble.WithKeyRangeFilter(key, successor(key)))
	m.must(err)
	return m.disk.PathJoin(ix.dir, tableName(&slices.Concat(levels...)[0]))
}

// withHole returns two members. The first has a hole, and the second is down.
func withHole(t *testing.T, l layout) []*member {
	all := newMembers(t, 2, l)
	m := all[0]
	all[1].down.Store(true)
	m.overwrite(m.locate(l, 30))
	m.scrub()
	m.pass(repairInterval)
	return all
}

// stageSnapshot copies a checkpoint of m to the disk of another member, and returns its path.
func (m *member) stageSnapshot(to *member) string {
	const dir = "checkpoint"
	_, _, _, err := m.s.Checkpoint(dir)
	m.must(err)
	_, err = vfs.Clone(m.disk, to.disk, dir, dir)
	m.must(err)
	return dir
}

func TestShortageKeepsTheLastGoodCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{retained: true}
		all := withHole(t, l)
		last := all[1]
		path, _ := last.locate(l, 30)
		dir := all[0].stageSnapshot(last)
		last.unopenable.Store(&path)
		if err := last.s.Restore(dir); !isShortage(err) {
			t.Errorf("without file descriptors: %v", err)
		}
		last.unopenable.Store(nil)
		last.must(last.s.Restore(dir))
		last.down.Store(false)
		expectHealed(all)
	})
}

// A node that is still joining is no peer, but may have the only good copy.
func TestNewMemberHasLostBody(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := withHole(t, layout{})
			m, peers := all[0], all[0].options.Peers
			m.options.Peers = func() []Peer {
				if all[1].down.Load() {
					return nil
				}
				return peers()
			}
			if m.restart(func() {}); m.s.Damage().Lost == 0 {
				t.Fatal("no body is lost")
			}
			if snapshot {
				m.must(all[1].s.Restore(m.stageSnapshot(all[1])))
			}
			all[1].down.Store(false)
			m.pass(lostInterval)
			expectHealed(all)
		})
	}
}

func TestForbiddenFileKeepsTheLastGoodCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{retained: true}
		all := withHole(t, l)
		path, _ := all[1].locate(l, 30)
		all[1].forbidden.Store(&path)
		if err := all[1].s.Restore(all[0].stageSnapshot(all[1])); !isEnvironmental(err) {
			t.Errorf("without permission: %v", err)
		}
	})
}

func TestErrorsKeepACopyThatWasSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := withHole(t, layout{})
		last := all[1]
		path, _ := last.locate(layout{}, 30)
		path = "store.damaged" + path[len("store"):]
		last.replace()
		dir := all[0].stageSnapshot(last)
		last.forbidden.Store(&path)
		if err := last.s.Restore(dir); !isEnvironmental(err) {
			t.Fatalf("without permission: %v", err)
		}
		last.forbidden.Store(nil)
		last.unreadable.Store(&path)
		last.must(last.s.Restore(dir))
		last.must(last.disk.RemoveAll("store.damaged"))
		last.expectKept("store.damaged")
	})
}
