package store

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// The first attempt to write the generation passes one queue, and then meets damage in the next.
func TestGenerationRepeatedAfterRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{header: true}
		all := newMembers(t, 2, l)
		for _, m := range all {
			m.send(20, m.b)
			m.onWriter(func(*index) {})
			m.options.Cache = 1 // keeps no block
			m.restart(func() {})
			m.consume(m.b, 1, 10)
			m.consume(m.a, 1, 30)
		}
		m := all[0]
		m.overwrite(m.locate(l, 30))
		if m.onWriter(func(*index) {}); m.s.Damage().Repairs == 0 {
			t.Fatal("the generation has met no damage")
		}
		expectHealed(all)
	})
}

// A damaged block of a newer table spans the whole backlog, but contains none of it.
func TestRepairKeepsMessagesInOtherTables(t *testing.T) {
	for _, l := range []layout{{name: "body"}, {name: "entry", header: true}, {name: "shared entry", header: true, shared: true}} {
		t.Run(l.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMembers(t, 1, l)[0]
				m.options.Cache = 1 // keeps no block
				m.restart(func() {})
				m.s.currentIndex().compactions.pause()
				m.consume(m.a, 1, 1)
				m.consume(m.a, 20, 20)
				e := Enqueue{Header: append([]byte("newest"), m.body(600)...), Body: m.body(rigBody), Targets: []Target{{Queue: m.a}}}
				m.do(func(b *Batch) { b.Enqueue(e) })
				m.messages = append(m.messages, e)
				m.onWriter(func(*index) {})
				m.overwrite(m.locate(l, memberMessages))
				m.scrub()
				m.pass(repairInterval)
				if ids, d := m.readable(m.a), m.s.Damage(); len(ids) != memberMessages-2 || d.Lost != 1 {
					t.Errorf("%d messages are readable, damage %+v", len(ids), d)
				}
				m.must(m.s.currentIndex().verify(t.Context()))
			})
		})
	}
}

func TestPurgeOfDamagedEntries(t *testing.T) {
	for members := 1; members <= 2; members++ {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := layout{header: true, shared: true}
				all := newMembers(t, members, l)
				all[0].overwrite(all[0].locate(l, 30))
				for _, m := range all {
					m.do(func(b *Batch) { b.PurgeQueue(m.a) })
					m.send(2, m.a, m.b)
					m.onWriter(func(*index) {})
				}
				all[0].pass(2 * repairPatience)
				expectHealed(all)
			})
		})
	}
}

// A store without peers retries a read for longer than it waits for any other repair.
func TestMoveOutlastsReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMembers(t, 1, layout{})
		m := all[0]
		path, _ := m.locate(layout{}, 30)
		m.unreadable.Store(&path)
		go func() {
			_ = timing.Sleep(t.Context(), deviceGraceAlone-2*repairInterval)
			m.unreadable.Store(nil)
		}()
		m.moveAll()
		expectHealed(all)
	})
}

// A replayed move must take its position in the target, because later entries of the log name positions.
func TestReplayedMoveOfLostEntry(t *testing.T) {
	for _, l := range []layout{{header: true}, {header: true, shared: true}} {
		synctest.Test(t, func(t *testing.T) {
			m := newMembers(t, 1, l)[0]
			to := m.do(func(b *Batch) { b.CreateQueue(KindQueue, "c", nil) })[0].Queue
			for _, i := range []int{30, 0, 1} {
				m.do(func(b *Batch) { b.Move(m.a, Pos{Seq: Seq(i + 1)}, to, 0, m.messages[i].Header) })
			}
			m.consume(to, 2, 2)
			path, offset := m.locate(l, 30)
			cut := m.disk.Cut(memdisk.Loss{})
			m.restart(func() { m.disk = cut; m.overwrite(path, offset) })
			m.pass(2 * lostInterval)
			if ids := m.readable(to); !slices.Equal(ids, []string{"id-001"}) || !m.hasLogged("id=id-030") {
				t.Fatalf("readable %v, damage %+v", ids, m.s.Damage())
			}
			m.must(m.s.currentIndex().verify(t.Context()))
		})
	}
}

// The gap after the last entries of a long-lived queue spans all its positions, in every lane.
func TestWideGapOfEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{header: true}
		m := newMembers(t, 1, l)[0]
		m.options.Cache = 1 // keeps no block
		m.restart(func() {})
		m.s.currentIndex().compactions.pause()
		m.s.mu.Lock()
		m.s.mu.queues[m.a].next = 1 << 30
		m.s.mu.Unlock()
		var b Batch
		b.Remove(m.a, Pos{Seq: 1})
		e := Enqueue{Header: append([]byte("newest"), m.body(600)...), Body: m.body(rigBody), Targets: []Target{{Queue: m.a}}}
		b.Enqueue(e)
		m.log.model = nil
		propose(t, m.s, &b)
		m.messages = append(m.messages, e)
		m.onWriter(func(*index) {})
		m.overwrite(m.locate(l, memberMessages))
		m.scrub()
		m.pass(repairInterval)
		if ids, d := m.readable(m.a), m.s.Damage(); len(ids) != memberMessages-1 || d.Lost != 1 || !m.hasLogged(fmt.Sprint(1<<30)) {
			t.Errorf("%d messages are readable, damage %+v", len(ids), d)
		}
		m.must(m.s.currentIndex().verify(t.Context()))
	})
}

// A pass over the holes can see those of a repair that has not ended yet.
func TestHolesAreCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l layout
		all := newMembers(t, 2, l)
		m, asked := all[0], make(chan struct{})
		all[1].down.Store(true)
		m.overwrite(m.locate(l, 10))
		m.scrub()
		m.pass(repairInterval)
		m.options.Peers = func() []Peer {
			return []Peer{func(context.Context, []byte) ([]byte, error) { <-asked; return nil, ErrNoMaster }}
		}
		m.restart(func() {}) // the first pass waits for the peer
		m.overwrite(m.locate(l, 50))
		m.scrub()
		synctest.Wait()
		asked <- struct{}{} // the next pass would correct the count
		defer close(asked)
		synctest.Wait()
		want, err := countMissing(m.s.currentIndex().db)
		if d := m.s.Damage(); err != nil || d.Repairs != 1 || d.Missing != want {
			t.Errorf("%+v, want one repair and %d holes: %v", d, want, err)
		}
	})
}

func TestHolesOfAFailedRepairAreUnlisted(t *testing.T) {
	eachLayout(t, 1, func(t *testing.T, l layout) {
		all := newMembers(t, 2, l)
		m := all[0]
		path, _ := m.locate(l, 30)
		m.onWriter(func(ix *index) { // an attempt that fails after it has given up a body
			r := fileRepair{ctx: t.Context(), s: m.s, ix: ix, path: path}
			if err := r.giveUp(appendPosKey(nil, m.a, inBodies, Pos{Seq: 31}), pebble.ErrCorruption); err != nil {
				t.Error(err)
			}
		})
		m.s.Damaged(path, ErrCorrupt) // the next attempt finds no hole
		expectHealed(all)
	})
}
