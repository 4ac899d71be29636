package recovery

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

var threeNodes = membership.Table{Cluster: [16]byte{1}, Replicas: 3, Members: []membership.Member{{Name: "a", ID: 1}, {Name: "b", ID: 2}, {Name: "c", ID: 3}}}

// A stoppedStore is a store of threeNodes. It has no watermark.
type stoppedStore struct {
	who        membership.Identity
	index, log wal.Index // the last entry of each
	installing bool
}

func (s stoppedStore) create(t *testing.T, fsys FS, dir string) string {
	const term = 2
	check(t, fsys.MkdirAll(dir, 0o750))
	check(t, s.who.Save(fsys, dir))
	log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{FS: fsys})
	check(t, err)
	if s.log > 0 {
		check(t, log.Reset(s.log, term))
	}
	check(t, log.Close())
	state, err := store.Open(filepath.Join(dir, disk.StateDir), backup.OfflineOptions(fsys))
	check(t, err)
	if s.index > 0 {
		state.Settle(s.index, term, threeNodes.Append([]byte{1, 0})) // the format, and an empty raft configuration
		_, _, _, err = state.Checkpoint(dir + "-checkpoint")         // flushes the index
		check(t, err)
	}
	check(t, state.Close())
	if s.installing {
		check(t, fsys.WriteFile(filepath.Join(dir, installFile), nil))
	}
	return dir
}

// The index of a store can be ahead of its log. The other store ends at entry 10.
func TestRecoverComparesIndexes(t *testing.T) {
	member, stranger := membership.Identity{Cluster: threeNodes.Cluster, ID: 2}, membership.Identity{ID: 9}
	for name, c := range map[string]struct {
		stoppedStore
		entry    uint64
		complete bool
	}{
		"intact":                    {stoppedStore{member, 50, 50, false}, 50, true},
		"installing a snapshot":     {stoppedStore{member, 50, 5, true}, 50, true},
		"shortened log":             {stoppedStore{member, 50, 5, false}, 50, false},
		"lost log":                  {stoppedStore{member, 50, 0, false}, 50, false},
		"lost log and old index":    {stoppedStore{member, 5, 0, false}, 10, false},
		"lost log and new identity": {stoppedStore{stranger, 50, 0, false}, 50, false},
		"old index":                 {stoppedStore{member, 5, 50, false}, 10, false},
		"lost index":                {stoppedStore{member, 0, 50, false}, 10, false},
		"empty":                     {stoppedStore{stranger, 0, 0, false}, 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			disk := newMemFS(vfs.NewMem(), byExchange)
			other := stoppedStore{who: membership.Identity{Cluster: threeNodes.Cluster, ID: 1}, index: 10, log: 10}
			plan, err := Prepare(disk, []string{other.create(t, disk, "/a"), c.create(t, disk, "/b")})
			check(t, err)
			defer plan.Close()
			if r := plan.Report; r.BestStore().Entry != c.entry || r.Complete != c.complete {
				t.Errorf("chose entry %d, complete: %v; want %d, %v", r.BestStore().Entry, r.Complete, c.entry, c.complete)
			}
		})
	}
}

// A failed store ignores the remaining entries, so its counts are wrong.
func TestFailedReplayIsReported(t *testing.T) {
	fsys := newMemFS(vfs.NewMem(), byExchange)
	dirs := []string{"/a", "/b"}
	for i, dir := range dirs {
		stoppedStore{who: membership.Identity{Cluster: threeNodes.Cluster, ID: uint64(i + 1)}, index: 10, log: 10}.create(t, fsys, dir)
	}
	log, err := wal.Open(filepath.Join("/a", disk.LogDir), wal.Options{FS: fsys})
	check(t, err)
	check(t, log.Append(nil, []wal.Entry{{Index: 11, Term: 2, Data: []byte{0: 1, 17: 3, 0xB7, 99, 0}}})) // a batch of a later release
	check(t, log.Close())
	if _, err := usageAt(fsys, "/a", 11); err == nil {
		t.Error("the replay has succeeded")
	}
	plan, err := Prepare(fsys, dirs)
	check(t, err)
	defer plan.Close()
	if r := plan.Report; r.Complete || r.BestStore().Damage == "" {
		t.Errorf("complete: %v, damage: %q", r.Complete, r.BestStore().Damage)
	}
}

// A directLog applies each proposal as entry 10.
type directLog struct {
	backup.Offline
	state *store.Store
	data  []byte
}

func (l *directLog) Propose(batch []byte, _ bool, done store.Completion) {
	l.data = bytes.Clone(batch)
	done.Finish(l.state.Apply(10, 2, 0, l.data), nil)
}

func (l *directLog) Entry(wal.Index) ([]byte, error) { return l.data, nil }

// A restore prints the same number of messages as its backup.
func TestUsageOmitsOwnRecords(t *testing.T) {
	fsys := newMemFS(vfs.NewMem(), byExchange)
	dir := stoppedStore{index: 9, log: 10}.create(t, fsys, "/a")
	state, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{FS: fsys})
	check(t, err)
	state.SetLog(&directLog{state: state})
	var b store.Batch
	b.CreateQueue(store.KindQueue, "q", nil)
	b.CreateQueue(store.KindSubscription, "own", &store.Subscription{Name: "own", Topic: "t"})
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: 1}, {Queue: 2}}, Header: []byte("h")})
	state.Propose(&b, func(_ store.Result, err error) { check(t, err) })
	state.Settle(10, 2, nil)
	_, _, _, err = state.Checkpoint(dir + "-flushed")
	check(t, err, state.Close())
	if u, err := usageAt(fsys, dir, 10); err != nil || u.Messages != 1 {
		t.Errorf("%d messages, %v; want 1", u.Messages, err)
	}
}

// enqueue writes a queue with one message for each body to the tables of the store in dir.
func enqueue(t *testing.T, fsys FS, dir string, bodies ...[]byte) {
	state, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{FS: fsys})
	check(t, err)
	state.SetLog(&directLog{state: state})
	var b store.Batch
	b.CreateQueue(store.KindQueue, "q", nil)
	for _, body := range bodies {
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: 1}}, Header: []byte("h"), Body: body})
	}
	state.Propose(&b, func(_ store.Result, err error) { check(t, err) })
	state.Settle(10, 2, nil)
	_, _, _, err = state.Checkpoint(dir + "-flushed")
	check(t, err, state.Close())
}

func TestRecoverVerifiesBodies(t *testing.T) {
	body := []byte("abcdefghijklmnopqrstuvwxyz")
	disk, dirs := newMemFS(vfs.NewMem(), byExchange), []string{"/a", "/b"}
	for i, dir := range dirs {
		stoppedStore{who: membership.Identity{Cluster: threeNodes.Cluster, ID: uint64(i + 1)}, index: 9, log: 10}.create(t, disk, dir)
		enqueue(t, disk, dir, body)
	}
	for _, dir := range dirs {
		check(t, walk(disk, dir, func(path string, _ bool) error {
			if filepath.Ext(path) != ".sst" {
				return nil
			}
			data, err := disk.readFile(path)
			check(t, err)
			return disk.WriteFile(path, bytes.ReplaceAll(data, body, bytes.ToUpper(body)))
		}))
		plan, err := Prepare(disk, dirs)
		check(t, err)
		if r, oneIntact := plan.Report, dir == "/a"; r.Complete != oneIntact || oneIntact && r.Best != "/b" {
			t.Errorf("after damage to %s: chose %s, complete: %v", dir, r.Best, r.Complete)
		}
		check(t, plan.Discard())
		plan.Close()
	}
}

// The last survivor has lost the table with the body of one of its two messages.
func TestRecoverGivesUpMissingTable(t *testing.T) {
	body := []byte("abcdefghijklmnopqrstuvwxyz")
	fsys := newMemFS(vfs.NewMem(), byExchange)
	dir := stoppedStore{who: membership.Identity{Cluster: threeNodes.Cluster, ID: 1}, index: 9, log: 10}.create(t, fsys, "/a")
	enqueue(t, fsys, dir, body, nil)
	check(t, walk(fsys, dir, func(path string, _ bool) error {
		if data, _ := fsys.readFile(path); filepath.Ext(path) == ".sst" && bytes.Contains(data, body) {
			return fsys.Remove(path)
		}
		return nil
	}))

	plan, err := Prepare(fsys, []string{dir})
	check(t, err)
	defer plan.Close()
	if r := plan.Report; r.Messages != 2 || !strings.HasPrefix(r.BestStore().IndexDamage, "1 messages are unreadable") {
		t.Errorf("%d messages, damage: %q", r.Messages, r.BestStore().IndexDamage)
	}
	_, err = plan.Commit()
	check(t, err)
	state, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{FS: fsys, Peers: noPeers})
	check(t, err)
	check(t, state.Close())
}

// Node a has proposed to remove c. Unless that was committed, b and c can have continued without a.
func TestUncommittedMembershipProvesNothing(t *testing.T) {
	two := threeNodes
	two.Replicas, two.Members = 2, two.Members[:2]
	change, err := proto.Marshal(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(3))}}, Context: two.Append(nil)})
	check(t, err)
	for commit, complete := range map[wal.Index]bool{10: false, 11: true} {
		fsys := newMemFS(vfs.NewMem(), byExchange)
		dir := stoppedStore{who: membership.Identity{Cluster: two.Cluster, ID: 1}, index: 10, log: 10}.create(t, fsys, "/a")
		log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{FS: fsys})
		check(t, err)
		check(t, log.Append(&wal.State{Term: 2, Commit: commit}, []wal.Entry{{Index: 11, Term: 2, Kind: uint8(pb.EntryConfChangeV2), Data: change}}), log.Close())
		plan, err := Prepare(fsys, []string{dir})
		check(t, err)
		if plan.Close(); plan.Report.Complete != complete {
			t.Errorf("with commit index %d, complete is %v", commit, !complete)
		}
	}
}

// The node has crashed after it had switched to a snapshot. Its log still ends with entries of an earlier term.
func TestOpenStateIgnoresReplacedLog(t *testing.T) {
	fsys := newMemFS(vfs.NewMem(), byExchange)
	dir := stoppedStore{index: 9, installing: true}.create(t, fsys, "/a")
	state, err := store.Open(filepath.Join(dir, disk.StateDir), store.Options{FS: fsys})
	check(t, err)
	direct := &directLog{state: state}
	state.SetLog(direct)
	var send, purge store.Batch
	send.CreateQueue(store.KindQueue, "q", nil)
	send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: 1}}, Header: []byte("h")})
	state.Propose(&send, func(_ store.Result, err error) { check(t, err) })
	state.Settle(10, 2, nil)
	_, _, _, err = state.Checkpoint(dir + "-flushed")
	check(t, err)
	purge.PurgeQueue(1)
	state.Propose(&purge, func(store.Result, error) {}) // only encodes the batch, because the state has entry 10
	check(t, state.Close())

	log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{FS: fsys})
	check(t, err)
	stale := append([]byte{0: 1, 17: byte(len(direct.data))}, direct.data...)
	check(t, log.Reset(9, 1), log.Append(nil, []wal.Entry{{Index: 10, Term: 1}, {Index: 11, Term: 1, Data: stale}}), log.Close())
	if u, err := usageAt(fsys, dir, 11); err != nil || u.Messages != 1 {
		t.Errorf("%d messages, %v; want 1", u.Messages, err)
	}
}

func usageAt(disk FS, dir string, at wal.Index) (store.Usage, error) {
	s, err := OpenState(disk, dir, at)
	if err != nil {
		return store.Usage{}, err
	}
	defer s.Discard()
	return s.Usage(), s.Failed()
}
