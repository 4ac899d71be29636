package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A member is a store that repairs itself from the other members, which apply the same operations.
type member struct {
	*retainRig
	disk       *memdisk.FS
	options    Options
	down       atomic.Bool
	unreadable atomic.Pointer[string] // path whose reads fail
	unopenable atomic.Pointer[string] // path for which no file descriptor is free
	forbidden  atomic.Pointer[string] // path without read permission
	badSector  atomic.Pointer[sector] // reads that start shortly before it fail
	logged     sync.Map
	messages   []Enqueue
}

type sector struct {
	path   string
	offset int64
}

func (m *member) Write(line []byte) (int, error) {
	m.logged.Store(string(line), nil)
	return len(line), nil
}

func (m *member) hasLogged(text string) (found bool) {
	for line := range m.logged.Range {
		found = found || strings.Contains(line.(string), text)
	}
	return found
}

// A layout decides where the messages of a member are stored.
type layout struct {
	name                     string
	retained, shared, header bool // header: the damage hits the entry and not the body
}

var layouts = []layout{
	{name: "body"}, {name: "retained shared body", retained: true, shared: true}, {name: "shared entry", header: true, shared: true},
	{name: "shared body", shared: true}, {name: "retained body", retained: true}, {name: "entry", header: true},
}

const memberMessages = 60

// eachLayout runs f with all layouts in the long suite, and otherwise with the first ones.
func eachLayout(t *testing.T, first int, f func(*testing.T, layout)) {
	if first == 0 && !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	for _, l := range layouts[:large(first, len(layouts))] {
		t.Run(l.name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, l) }) })
	}
}

func newMembers(t *testing.T, n int, l layout) []*member {
	all := make([]*member, n)
	for i := range all {
		all[i] = &member{disk: memdisk.New()}
	}
	for _, m := range all {
		var peers []Peer
		for _, other := range all {
			if other != m {
				peers = append(peers, other.answer)
			}
		}
		m.retainRig = newRetainRig(t, m.fs(), func(o *Options) {
			if !l.retained {
				o.RetainedLog, o.Table = nil, 1<<20 // small blocks
			}
			o.Peers, o.Logger = func() []Peer { return peers }, slog.New(slog.NewTextHandler(m, nil))
			o.MessageID = func(header []byte) string { return string(header[:6]) }
			m.options = *o
		})
		for i := range memberMessages {
			e := Enqueue{Header: append(fmt.Appendf(nil, "id-%03d", i), m.body(600)...), Body: m.body(rigBody), Targets: []Target{{Queue: m.a}}}
			if l.shared {
				e.Targets = append(e.Targets, Target{Queue: m.b})
			}
			m.do(func(b *Batch) { b.Enqueue(e) })
			m.messages = append(m.messages, e)
		}
		m.onWriter(func(*index) {})
		m.restart(func() {}) // empties the caches
	}
	return all
}

func (m *member) answer(_ context.Context, request []byte) ([]byte, error) {
	if m.down.Load() {
		return nil, errors.New("down")
	}
	return m.s.Answer(request)
}

func (m *member) fs() vfs.FS {
	return m.disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		if path := m.unreadable.Load(); path != nil && op.Path == *path && op.Kind == errorfs.OpFileReadAt {
			return syscall.EIO
		}
		if s := m.badSector.Load(); s != nil && op.Path == s.path && op.Kind == errorfs.OpFileReadAt && op.Offset <= s.offset && s.offset-op.Offset < 32<<10 {
			return syscall.EIO
		}
		if path := m.forbidden.Load(); path != nil && op.Path == *path && op.Kind == errorfs.OpOpen {
			return syscall.EACCES
		}
		if path := m.unopenable.Load(); path != nil && op.Path == *path && op.Kind == errorfs.OpOpen {
			return syscall.EMFILE
		}
		return nil
	}))
}

func (m *member) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *member) restart(stopped func()) {
	down := m.down.Swap(true) // the other members read m.s
	m.must(m.s.Close())
	stopped()
	m.must(m.disk.RemoveAll("store/log")) // it shares the damaged segments
	m.s = m.log.open(m.t, m.fs(), "store", m.options)
	m.down.Store(down)
	synctest.Wait()
}

// locate finds message i in the files of the index.
func (m *member) locate(l layout, i int) (path string, offset int) {
	want := m.messages[i].Body
	if l.header {
		want = m.messages[i].Header
	}
	paths, err := m.s.Lasting()
	m.must(err)
	for _, path := range paths {
		data, err := readFile(m.disk, path)
		m.must(err)
		if at := bytes.Index(data, want[100:120]); at >= 0 {
			return path, at
		}
	}
	m.t.Fatalf("message %d is in no file", i)
	return "", 0
}

func (m *member) overwrite(path string, offset int) {
	f, err := m.disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	m.must(err)
	_, err = f.WriteAt([]byte("damage"), int64(offset))
	m.must(errors.Join(err, f.Sync(), f.Close()))
}

func (m *member) truncate(path string, size int) {
	data, err := readFile(m.disk, path)
	m.must(err)
	f, err := m.disk.Create(path, vfs.WriteCategoryUnspecified)
	m.must(err)
	_, err = f.Write(data[:size])
	m.must(errors.Join(err, f.Close()))
}

func (m *member) scrub() (damaged int) {
	err := m.s.Scrub(m.t.Context(), scrub.NewPass(m.t.Context(), 1<<40, func(path string, err error) {
		damaged++
		m.s.Damaged(path, err)
	}))
	if damaged == 0 {
		m.must(err)
	}
	return damaged
}

func (m *member) pass(d time.Duration) {
	_ = timing.Sleep(m.t.Context(), d)
	synctest.Wait()
}

// expectHealed checks that all members are intact and equal.
func expectHealed(all []*member) {
	all[0].t.Helper()
	all[0].pass(deviceGrace + 3*repairInterval)
	_, want, err := all[0].s.Digest()
	all[0].must(err)
	for _, m := range all {
		_, got, err := m.s.Digest()
		if d := m.s.Damage(); d.Problem != "" || m.scrub() > 0 || got != want || err != nil {
			m.t.Fatalf("damage %+v, digest %x, want %x: %v", d, got, want, err)
		}
		m.must(errors.Join(m.log.model.check(m.s), verifyIndex(m.t.Context(), m.s.currentIndex(), io.Discard)))
	}
}

// readable returns the ids of the messages in q whose bodies are not lost.
func (m *member) readable(q QueueID) (ids []string) {
	list, err := m.s.Load(q, Pos{}, 1000, 1<<20)
	m.must(err)
	for i := range list {
		body, err := m.s.Body(q, &list[i])
		if errors.Is(err, ErrLost) {
			continue
		}
		m.must(err)
		if !slices.ContainsFunc(m.messages, func(e Enqueue) bool { return bytes.Equal(e.Header, list[i].Header) && bytes.Equal(e.Body, body) }) {
			m.t.Fatalf("message %s has changed", list[i].Pos)
		}
		ids = append(ids, string(list[i].Header[:6]))
	}
	return ids
}

func (m *member) moveAll() {
	m.do(func(b *Batch) {
		for i, e := range m.messages {
			b.Move(m.a, Pos{Seq: Seq(i + 1)}, m.b, 0, e.Header)
		}
	})
}

func TestDifferentDamageOnAllMembers(t *testing.T) {
	for name, find := range map[string]func(*member){
		"read":  func(m *member) { m.must(m.log.model.check(m.s)) },
		"scrub": func(m *member) { m.scrub() },
		"move":  func(m *member) { m.moveAll(); m.scrub() },
	} {
		t.Run(name, func(t *testing.T) {
			eachLayout(t, 1, func(t *testing.T, l layout) {
				all := newMembers(t, 3, l)
				for i, m := range all {
					m.overwrite(m.locate(l, i*(memberMessages-1)/2))
				}
				for _, m := range all {
					find(m)
					synctest.Wait()
				}
				expectHealed(all)
			})
		})
	}
}

func TestDamagedJobsOnAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout{header: true}
		all := newMembers(t, 2, l)
		for i, m := range all {
			for k := range m.messages {
				m.messages[k].Header = m.body(600)
				m.do(func(b *Batch) {
					b.Schedule(Schedule{Due: int64(1 + k), Header: m.messages[k].Header, Body: []byte("b")})
				})
			}
			m.onWriter(func(*index) {})
			m.restart(func() {})
			m.overwrite(m.locate(l, 10+25*i))
		}
		for _, m := range all {
			m.scrub()
		}
		expectHealed(all)
	})
}

func TestUnusableFile(t *testing.T) {
	for name, damage := range map[string]func(m *member, path string, offset int){
		"removed":          func(m *member, path string, _ int) { m.must(m.disk.Remove(path)); m.scrub() },
		"removed at start": func(m *member, path string, _ int) { m.restart(func() { m.must(m.disk.Remove(path)) }) },
		"short at start":   func(m *member, path string, offset int) { m.restart(func() { m.truncate(path, offset) }) },
		"read error":       func(m *member, path string, _ int) { m.unreadable.Store(&path) },
	} {
		t.Run(name, func(t *testing.T) {
			eachLayout(t, 0, func(t *testing.T, l layout) {
				all := newMembers(t, 2, l)
				m := all[0]
				path, offset := m.locate(l, 30)
				damage(m, path, offset)
				m.must(m.log.model.check(m.s))
				if expectHealed(all); !m.hasLogged(path) {
					t.Errorf("the log does not name %s", path)
				}
			})
		})
	}
}

func TestMessagesWithoutGoodCopy(t *testing.T) {
	eachLayout(t, 3, func(t *testing.T, l layout) {
		m := newMembers(t, 1, l)[0]
		m.overwrite(m.locate(l, 0))
		m.overwrite(m.locate(l, 50))
		for range 2 {
			ids := m.readable(m.a)
			m.pass(repairInterval)
			lost := memberMessages - len(ids)
			if l.shared && !l.header {
				lost *= 2
			}
			if d := m.s.Damage(); d.Lost != lost || d.Replace || slices.Contains(ids, "id-050") || len(ids) < 44 || !l.header && !m.hasLogged("id=id-050") {
				t.Fatalf("damage %+v, readable %v", d, ids)
			}
			m.logged.Clear()
			m.restart(func() {})
		}
		m.must(m.s.currentIndex().verify(t.Context()))
		if err := verifyIndex(t.Context(), m.s.currentIndex(), io.Discard); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a backup would accept the store: %v", err)
		}
		m.do(func(b *Batch) { b.PurgeQueue(m.a); b.PurgeQueue(m.b) })
		m.pass(2 * lostInterval)
		expectHealed([]*member{m})
	})
}

// A body is not lost while a member is down, and a snapshot does not overwrite that member's copy.
func TestLastGoodCopyIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMembers(t, 3, layout{})
		m, last := all[0], all[2]
		last.down.Store(true)
		for _, m := range all[:2] {
			m.overwrite(m.locate(layout{}, 30))
		}
		if _, err := m.s.Body(m.a, &Stored{Seq: 31}); !errors.Is(err, errHole) {
			t.Fatal(err)
		}
		if m.pass(2 * repairPatience); m.s.Damage().Missing == 0 || m.s.Damage().Lost > 0 {
			t.Fatalf("%+v", m.s.Damage())
		}
		_, _, _, err := m.s.Checkpoint("checkpoint")
		m.must(err)
		_, err = vfs.Clone(m.disk, last.disk, "checkpoint", "checkpoint")
		m.must(errors.Join(err, last.s.Restore("checkpoint")))
		last.down.Store(false)
		expectHealed(all)
	})
}

func TestPassingReadErrorLosesNothing(t *testing.T) {
	eachLayout(t, 1, func(t *testing.T, l layout) {
		all := newMembers(t, 1, l)
		m := all[0]
		path, _ := m.locate(l, 30)
		m.unreadable.Store(&path)
		m.scrub()
		m.pass(deviceGraceAlone - 2*repairInterval)
		m.unreadable.Store(nil)
		m.pass(repairPatience)
		expectHealed(all)
	})
}

// The unreadable file has the only copy, because the other member is lost or has never received the message.
func TestReadErrorKeepsLastCopy(t *testing.T) {
	for _, lagging := range []bool{false, true} {
		eachLayout(t, 2, func(t *testing.T, l layout) {
			l.header = false
			all := newMembers(t, 2, l)
			m := all[0]
			all[1].down.Store(!lagging)
			e := Enqueue{Header: []byte("id-new"), Body: m.body(rigBody), Targets: m.messages[0].Targets}
			m.do(func(b *Batch) { b.Enqueue(e) })
			m.messages = append(m.messages, e)
			m.onWriter(func(*index) {})
			m.restart(func() {})
			path, _ := m.locate(l, memberMessages)
			m.unreadable.Store(&path)
			m.scrub()
			m.pass(2 * repairPatience)
			m.unreadable.Store(nil)
			m.pass(2 * repairPatience)
			expectHealed(all[:1])
		})
	}
}

// A member starts without a complete file while it has no peer that could supply the bodies.
func TestReturnedFileIsUsed(t *testing.T) {
	for name, damage := range map[string]func(m *member, path string){
		"missing": func(m *member, path string) { m.must(m.disk.Remove(path)) },
		"short":   func(m *member, path string) { m.truncate(path, 100) },
	} {
		for when, after := range map[string]func(*member, func()){"stopped": (*member).restart, "running": func(_ *member, f func()) { f() }} {
			t.Run(name+"/"+when, func(t *testing.T) {
				eachLayout(t, 2, func(t *testing.T, l layout) {
					all := newMembers(t, 2, l)
					m := all[0]
					all[1].down.Store(true)
					path, _ := m.locate(l, 30)
					m.must(vfs.Copy(m.disk, path, "saved"))
					m.restart(func() { damage(m, path) })
					m.pass(2 * repairPatience)
					m.restart(func() {})
					after(m, func() { m.must(m.disk.Rename("saved", path)) })
					m.pass(2 * repairPatience)
					expectHealed(all[:1])
				})
			})
		}
	}
}

// A crash during the wait for a missing table leaves a new table that the manifest does not list yet.
func TestCrashWhileTableIsMissing(t *testing.T) {
	eachLayout(t, 2, func(t *testing.T, l layout) {
		all := newMembers(t, 2, l)
		m := all[0]
		all[1].down.Store(true)
		path, _ := m.locate(l, 30)
		m.restart(func() { m.must(m.disk.Remove(path)) })
		m.restart(func() { m.must(vfs.Copy(m.disk, path, m.disk.PathJoin(m.disk.PathDir(path), "009999.sst"))) })
		all[1].down.Store(false)
		m.pass(2 * repairPatience)
		expectHealed(all)
	})
}

// Each body of the unreadable file needs another copy, and not only the first one.
func TestReadErrorKeepsCopyThatPeerLacks(t *testing.T) {
	for name, prepare := range map[string]func(m, peer *member, l layout){
		"damage": func(_, _ *member, _ layout) {},
		"hole":   func(_, peer *member, _ layout) { peer.scrub() },
		"moved hole": func(_, peer *member, _ layout) {
			peer.scrub()
			peer.moveAll()
			peer.onWriter(func(*index) {})
		},
		"own damage": func(m, _ *member, l layout) { m.overwrite(m.locate(l, 10)) },
	} {
		t.Run(name, func(t *testing.T) {
			eachLayout(t, 2, func(t *testing.T, l layout) {
				l.header = false
				all := newMembers(t, 2, l)
				m, peer := all[0], all[1]
				path, offset := m.locate(l, 30)
				m.down.Store(true)
				peer.overwrite(peer.locate(l, 30))
				prepare(m, peer, l)
				m.badSector.Store(&sector{path, int64(offset)})
				m.down.Store(false)
				m.scrub()
				m.pass(2 * repairPatience)
				m.badSector.Store(nil)
				m.pass(2 * repairPatience)
				if ids := m.readable(m.a); !slices.Contains(ids, "id-030") {
					t.Errorf("only %v are readable", ids)
				}
			})
		})
	}
}

// The bodies that a peer has consumed or moved do not obstruct the repair of an unreadable file.
func TestReadErrorWithPeerAhead(t *testing.T) {
	for _, advance := range []func(*member){func(m *member) { m.consume(m.a, 20, 40) }, (*member).moveAll} {
		eachLayout(t, 1, func(t *testing.T, l layout) {
			l.header = false
			all := newMembers(t, 2, l)
			m, ahead := all[0], all[1]
			advance(ahead)
			ahead.onWriter(func(*index) {})
			path, _ := m.locate(l, 30)
			m.unreadable.Store(&path)
			m.scrub()
			m.pass(deviceGrace + 2*repairInterval)
			advance(m)
			expectHealed(all)
		})
	}
}

// Readers and Apply wait for the repair, so it must not ask about each consumed body.
func TestReadErrorAsksAboutManyBodiesAtOnce(t *testing.T) {
	eachLayout(t, 2, func(t *testing.T, l layout) {
		l.header = false
		all := newMembers(t, 2, l)
		m, ahead := all[0], all[1]
		var requests atomic.Int64
		counted := func(ctx context.Context, request []byte) ([]byte, error) {
			requests.Add(int64(bit(request[0] == requestEntries)))
			return ahead.answer(ctx, request)
		}
		m.options.Peers = func() []Peer { return []Peer{counted} }
		m.restart(func() {})
		if ahead.consume(ahead.a, 1, memberMessages); l.shared {
			ahead.consume(ahead.b, 1, memberMessages)
		}
		ahead.onWriter(func(*index) {})
		path, _ := m.locate(l, 30)
		m.unreadable.Store(&path)
		m.scrub()
		m.pass(deviceGrace + 2*repairInterval)
		if d := m.s.Damage(); d.Repairs == 0 || d.Files > 0 || d.Replace || requests.Load() > 2 {
			t.Errorf("%d requests, and then %+v", requests.Load(), d)
		}
	})
}

// Pebble installs the result of an excision before it makes the ingested keys visible.
func TestReadsDuringRepair(t *testing.T) {
	eachLayout(t, 1, func(t *testing.T, l layout) {
		m := newMembers(t, 1, l)[0]
		for i := range uint64(large(3, 30)) {
			path, _ := m.locate(l, 30)
			for m.s.Damaged(path, errors.New("false alarm")); m.s.Damage().Repairs == i; {
				if ids := m.readable(m.a); len(ids) != memberMessages {
					t.Fatalf("only %v are readable", ids)
				}
			}
			synctest.Wait()
		}
	})
}

// Entries come from a peer that is ahead only if it still has all of them.
func TestEntriesFromPeerAhead(t *testing.T) {
	for consumed, repairable := range map[Seq]bool{1: true, 31: false} {
		synctest.Test(t, func(t *testing.T) {
			l := layout{header: true}
			all := newMembers(t, 2, l)
			m, ahead := all[0], all[1]
			ahead.consume(m.a, consumed, consumed)
			ahead.onWriter(func(*index) {})
			m.overwrite(m.locate(l, 30))
			m.scrub()
			if m.pass(2 * repairPatience); m.s.Damage().Replace == repairable {
				t.Fatalf("without message %d: %+v", consumed, m.s.Damage())
			}
			if repairable {
				m.consume(m.a, consumed, consumed)
				expectHealed(all)
			}
		})
	}
}

func TestPowerCutDuringRepair(t *testing.T) {
	eachLayout(t, 0, func(t *testing.T, l layout) {
		all := newMembers(t, 2, l)
		m := all[0]
		m.overwrite(m.locate(l, 30))
		m.must(errors.Join(m.s.Close(), m.disk.RemoveAll("store/log")))
		var armed atomic.Bool
		cuts := make(chan *memdisk.FS, 100)
		m.s = m.log.open(t, m.disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
			if armed.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "MANIFEST") {
				cuts <- m.disk.Cut(memdisk.Loss{})
			}
			return nil
		})), "store", m.options)
		armed.Store(true)
		m.scrub()
		m.pass(repairInterval)
		if armed.Store(false); len(cuts) == 0 {
			t.Fatal("the repair has written nothing")
		}
		for len(cuts) > 0 {
			m.restart(func() { m.disk = <-cuts })
			m.scrub()
			expectHealed(all)
		}
	})
}

func TestDamagedCatalogKeepsTheTables(t *testing.T) {
	for _, prefix := range []string{"MANIFEST", "marker.manifest", "marker.format"} {
		synctest.Test(t, func(t *testing.T) {
			m := newMembers(t, 1, layout{})[0]
			tables, err := m.s.Lasting()
			m.must(errors.Join(err, m.s.Close()))
			names, err := m.disk.List("store/" + firstIndex)
			m.must(err)
			for _, name := range names {
				if strings.HasPrefix(name, prefix) {
					m.must(m.disk.Remove("store/" + firstIndex + "/" + name))
				}
			}
			m.options.FS = m.disk
			if _, err := Open("store", m.options); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("without %s: %v", prefix, err)
			}
			m.must(SetAside(m.disk, "store"))
			m.s, err = Open("store", m.options)
			m.must(err)
			if offered, err := m.s.Lasting(); len(offered) != len(tables) {
				t.Fatalf("without %s, the tables %v remain of %v: %v", prefix, offered, tables, err)
			}
		})
	}
}

// A manifest that has lost its end is refused, or describes an earlier state from which the log continues.
func TestManifestLosesItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMembers(t, 1, layout{})[0]
		earlier := m.s.Low()
		pin, err := m.s.currentIndex().db.NewIter(nil) // keeps the earlier tables on the disk
		m.must(err)
		for range 2 {
			m.send(1, m.b)
			m.onWriter(func(*index) {})
		}
		synctest.Wait()
		path := "store/" + firstIndex + "/" + m.s.currentIndex().catalog.entries()[catalogKind(catalogManifest)].name
		intact := m.disk.Cut(memdisk.Loss{})
		manifest, err := readFile(intact, path)
		m.must(errors.Join(err, pin.Close()))
		for size := 0; size < len(manifest); size += 7 + int(binary.LittleEndian.Uint16(manifest[size+4:])) { // checksum, length, type
			m.disk = intact.Cut(memdisk.Loss{})
			m.truncate(path, size)
			m.options.FS = m.disk
			verified := Verify(m.disk, "store", io.Discard)
			for range 2 { // a refusal must not hide the damage from the next start
				s, err := Open("store", m.options)
				if errors.Is(err, ErrCorrupt) && verified != nil {
					continue
				}
				m.must(errors.Join(err, verified))
				if s.Low() < earlier {
					t.Errorf("with %d of %d bytes, the index is at entry %d, but its tables are at %d or later", size, len(manifest), s.Low(), earlier)
				}
				m.must(s.Close())
			}
		}
	})
}

func FuzzRepairProtocol(f *testing.F) {
	key := appendPosKey(nil, 1, inBodies, Pos{Seq: 1})
	f.Add(appendField([]byte{requestBodies}, key))
	f.Add([]byte{requestEntries, 0, 1, inEntries, 1, inEntries + 1})
	f.Add([]byte{0, 1, 'x', 1, 0})
	s, err := Open("store", Options{FS: vfs.NewMem()})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = s.Close() })
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = s.Answer(data)
		peer := func(context.Context, []byte) ([]byte, error) { return data, nil }
		_, _, _ = s.askEntries(t.Context(), peer, 0, pebble.KeyRange{})
		if copies := s.fetchBodies(t.Context(), []Peer{peer, peer}, [][]byte{key, key, key}); len(copies) == 0 || s.Failed() != nil {
			t.Fatal(copies, s.Failed())
		}
	})
}

// A table that only the recovery reads must not keep the node from replacing its state.
func TestOpenWithoutRecoveryTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMembers(t, 2, layouts[0])[0] // without a peer, Open stops before the recovery
		c := m.s.currentIndex().compactions
		c.mu.Lock()
		c.mu.allowed = false // the new table must stay the last one
		c.mu.Unlock()
		synctest.Wait()
		m.onWriter(func(ix *index) {
			m.must(errors.Join(ix.db.Set([]byte{keyAhead}, []byte{0}, noSync), m.s.flushIndex(t.Context(), ix)))
		})
		paths, err := m.s.Lasting()
		m.must(errors.Join(err, m.s.Close(), m.disk.Remove(slices.Max(paths))))
		m.options.FS = m.disk
		if _, err := Open("store", m.options); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "recover") {
			t.Errorf("got %v, want ErrCorrupt from the recovery", err)
		}
	})
}

func TestTableIsDamagedBeforeIngestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMembers(t, 1, layouts[0])[0]
		for _, how := range memdisk.Damages {
			m.onWriter(func(ix *index) {
				w := &tables{ix: ix, category: compactionCategory}
				m.must(errors.Join(w.set([]byte{keyChunk}, m.body(100)), w.cut()))
				m.must(m.disk.Damage(w.paths[0], how, 50))
				if err := w.ingest(t.Context()); !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s: got %v, want ErrCorrupt", how, err)
				}
			})
		}
	})
}
