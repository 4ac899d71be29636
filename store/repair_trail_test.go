package store

import (
	"errors"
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
				all := newMembers(t, 2, layout{})
				m, last := all[0], all[1]
				last.down.Store(true)
				m.overwrite(m.locate(layout{}, 30))
				m.scrub()
				m.pass(repairInterval)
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
					m.truncate(m.tableWith(appendPosKey(nil, m.b, inBodies, Pos{Seq: 1})), 10)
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
				_, _, _, err := m.s.Checkpoint("checkpoint")
				m.must(err)
				_, err = vfs.Clone(m.disk, last.disk, "checkpoint", "checkpoint")
				m.must(errors.Join(err, last.s.Restore("checkpoint")))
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
