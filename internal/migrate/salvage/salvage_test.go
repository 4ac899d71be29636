package salvage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// An operator discards a store whose list looks complete.
func TestIncompleteListIsReported(t *testing.T) {
	member, stranger := membership.Identity{Cluster: [16]byte{1}, ID: 1}, membership.Identity{ID: 2}
	for name, c := range map[string]struct {
		who     membership.Identity
		log     string // the directory of the only entry
		version byte   // of its batch
		want    bool
	}{
		"intact":          {member, disk.LogDir, 1, false},
		"failed replay":   {member, disk.LogDir, 99, true},
		"log moved aside": {stranger, "log.lost-1", 1, true},
		"lost log":        {member, "elsewhere", 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			log, err := wal.Open(filepath.Join(dir, c.log), wal.Options{})
			if err != nil {
				t.Fatal(err)
			}
			entry := wal.Entry{Index: 1, Term: 1, Data: []byte{0: 1, 17: 3, 0xB7, c.version, 0}} // one empty batch
			err = errors.Join(log.Append(&wal.State{Term: 1}, []wal.Entry{entry}), log.Close(), c.who.Save(recovery.Disk, dir),
				os.MkdirAll(filepath.Join(dir, disk.LogDir), 0o750), os.Mkdir(filepath.Join(dir, disk.StateDir), 0o750))
			if err != nil {
				t.Fatal(err)
			}
			s, _, err := Open(t.Context(), recovery.Disk, dir, new(replica.Landmark))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if got := len(s.Warnings)+len(s.Damage) > 1; got != c.want { // the zero landmark causes one warning
				t.Errorf("warnings %q, damage %v; want a report: %v", s.Warnings, s.Damage, c.want)
			}
		})
	}
}

// Two copies of a store continue separately, so they have different entries with the same indexes and terms.
func TestOnlySharedEntriesAreSkipped(t *testing.T) {
	first := lone.Start(t, vfs.NewMem())
	first.Send(3)
	first.Stop()
	continued := func(messages int) (dir string, end *replica.Landmark) {
		disk, dir := vfs.NewMem(), t.TempDir()
		_, err := vfs.Clone(first.FS, disk, lone.Dir, lone.Dir)
		if err == nil && messages > 0 {
			next := lone.Start(t, disk)
			next.Send(messages)
			next.Stop()
		}
		if err == nil {
			_, err = vfs.Clone(disk, vfs.Default, lone.Dir, dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		s, err := recovery.OpenState(recovery.Disk, dir, ^wal.Index(0))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Discard()
		return dir, new(replica.LandmarkAt(s.Log, historyOf(recovery.Disk, dir, s.Log), s.Log.LastIndex()))
	}
	_, fork := continued(0)
	dir, own := continued(5)
	_, foreign := continued(20)
	_, leader, _ := strings.Cut(fork.String(), "-")
	tail, err := replica.ParseLandmark("1000-" + leader) // entries that only the first master had
	if err != nil {
		t.Fatal(err)
	}
	for known, want := range map[*replica.Landmark]int{new(replica.Landmark): 8, fork: 5, &tail: 5, own: 0} {
		s, _, err := Open(t.Context(), recovery.Disk, dir, known)
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, b := range s.Backlogs {
			got += len(b.Messages)
		}
		if s.Close(); got != want {
			t.Errorf("after %v: %d messages, want %d", known, got, want)
		}
		if warned := strings.Contains(strings.Join(s.Warnings, ""), "creates a duplicate"); warned != (want == 8) {
			t.Errorf("after %v: the warnings are %q", known, s.Warnings)
		}
	}
	if _, _, err := Open(t.Context(), recovery.Disk, dir, foreign); !errors.Is(err, errUnrelated) {
		t.Errorf("after an entry of the other copy: %v", err)
	}
}

// The log and the state are intact, but the node has set other data aside.
func TestUnsearchedDirectoryIsReported(t *testing.T) {
	for _, name := range []string{"log.damaged", "store.damaged", "store.replaced/1", "former-1", "log.lost-2", "snapshot"} {
		dir := t.TempDir()
		log, err := wal.Open(filepath.Join(dir, disk.LogDir), wal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(log.Append(&wal.State{Term: 1}, []wal.Entry{{Index: 1, Term: 1}}), log.Close(),
			os.Mkdir(filepath.Join(dir, disk.StateDir), 0o750), os.MkdirAll(filepath.Join(dir, name, "1"), 0o750))
		if err != nil {
			t.Fatal(err)
		}
		s, _, err := Open(t.Context(), recovery.Disk, dir, new(replica.Landmark))
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		if got := len(s.Damage) == 1 && s.Damage[0].File == filepath.Join(dir, name); got != (name != "snapshot") {
			t.Errorf("%s: damage %v", name, s.Damage)
		}
	}
}

// withBacklog returns a store with one message in a subscription to topic, and a function that changes the store.
func withBacklog(t *testing.T, topic string) (_ *store.Store, _ store.QueueID, apply func(*store.Batch)) {
	n := solo.Start(t, master.Config{})
	n.Broker.Stop(broker.ErrUnknown)
	apply = func(b *store.Batch) {
		done := make(chan error, 1)
		n.Store.Propose(b, func(_ store.Result, err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	var create, send store.Batch
	create.CreateQueue(store.KindSubscription, "s", &store.Subscription{Client: "c", Name: "s", Topic: topic})
	apply(&create)
	q, _ := n.Store.Lookup(store.KindSubscription, "s")
	send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte("h")})
	apply(&send)
	return n.Store, q.ID, apply
}

func TestBinIsReported(t *testing.T) {
	state, q, apply := withBacklog(t, "t")
	var level, purge store.Batch
	level.Level(3)
	apply(&level)
	purge.Bin(q, store.HowPurged, "ann", 1)
	apply(&purge)
	var s content.Store
	if err := (&reader{state: &recovery.State{Store: state}}).list(t.Context(), &s); err != nil || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "1 messages in the bin") {
		t.Error(s.Warnings, err)
	}
}

// The import subscribes to the list, so a broker must read the stored topics in it.
func TestListedTopicsKeepTheirNames(t *testing.T) {
	state, _, _ := withBacklog(t, "http://x,z")
	var s content.Store
	if err := (&reader{state: &recovery.State{Store: state}}).list(t.Context(), &s); err != nil || len(s.Backlogs) != 1 {
		t.Fatal(s.Backlogs, err)
	}
	if got := s.Backlogs[0].Topic; got != "topic://http://x,z" {
		t.Errorf("the list is %q", got)
	}
}

func TestRunningSeriesAreListed(t *testing.T) {
	const minute = 60_000
	plan, err := schedule.New(schedule.Request{Cron: "0 * * * *", Period: 25 * minute, Repeat: 5})
	if err != nil {
		t.Fatal(err)
	}
	due := plan.First(0, time.UTC)
	for due < 130*minute { // the series of minute 60 has delivered twice, and the series of minute 120 not yet
		_, due = plan.Step(due, due, time.UTC)
	}
	got := content.Job{Next: due, Period: plan.Period}
	readSeries(&got, plan)
	want := []content.Job{{Next: 135 * minute, Period: plan.Period, Repeat: 3}, {Next: 145 * minute, Period: plan.Period, Repeat: 5}}
	if got.Next != 180*minute || !reflect.DeepEqual(got.Series, want) {
		t.Errorf("%+v", got)
	}
}

// Without one table, each message is listed or counted, unless the table has metadata.
func TestMissingTable(t *testing.T) {
	const messages = 30
	h, original := lone.Start(t, vfs.NewMem()), t.TempDir()
	for range 3 {
		h.Send(messages / 3)
		h.Digest() // writes the tables
	}
	h.Stop()
	if _, err := vfs.Clone(h.FS, vfs.Default, lone.Dir, original); err != nil {
		t.Fatal(err)
	}
	tables, _ := fs.Glob(os.DirFS(original), "store/*/*.sst")
	partial := 0
	for _, table := range tables {
		dir := t.TempDir()
		former := filepath.Join(dir, "former-1")
		if err := errors.Join(os.CopyFS(dir, os.DirFS(original)), os.Remove(filepath.Join(dir, table)), os.Mkdir(former, 0o750)); err != nil {
			t.Fatal(err)
		}
		s, _, err := Open(t.Context(), recovery.Disk, dir, new(replica.Landmark))
		if _, absent := os.Stat(filepath.Join(dir, table)); absent == nil {
			t.Errorf("%s was created", table)
		}
		if err != nil {
			if text := err.Error(); !strings.Contains(text, strings.TrimSuffix(filepath.Base(table), ".sst")) || !strings.Contains(text, "salvage "+former) {
				t.Errorf("without %s: %v", table, err)
			}
			continue
		}
		listed, lost := 0, 0
		for _, b := range s.Backlogs {
			listed += len(b.Messages)
		}
		for _, d := range s.Damage {
			lost += d.Messages
		}
		if s.Close(); listed+lost != messages || len(s.Damage) < 2 {
			t.Errorf("without %s: %d messages are listed, and the damage is %v", table, listed, s.Damage)
		}
		if listed > 0 && lost > 0 {
			partial++
		}
	}
	if partial == 0 {
		t.Errorf("no list lacks only the messages of one of %v", tables)
	}
}

func TestLedgerOfADamagedStoreIsLeftOut(t *testing.T) {
	for damaged := range 2 {
		s := content.Store{Damage: make([]content.Damage, damaged),
			Backlogs: []*content.Backlog{{Queue: "q"}, {Queue: migrate.Ledger}}}
		if distrustLedger(&s); len(s.Backlogs) != 2-damaged || s.Backlogs[0].Queue != "q" || len(s.Warnings) != damaged {
			t.Errorf("%d damaged files: backlogs %v, warnings %q", damaged, s.Backlogs, s.Warnings)
		}
	}
}

// recordPlaces is a store with one migration record for each place.
type recordPlaces []string

func (recordPlaces) Close() {}

func (p recordPlaces) Read(r content.Ref) (*wire.Message, error) {
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: "place", Value: p[r.Position]}})
	return &wire.Message{Properties: properties}, err
}

func TestBatchRecordsOfADamagedStoreAreLeftOut(t *testing.T) {
	for damaged, want := range []int{3, 1} {
		b := &content.Backlog{Queue: migrate.Records, Messages: []content.Ref{{}, {Position: 1}, {Position: 2}}}
		s := content.Store{Damage: make([]content.Damage, damaged), Backlogs: []*content.Backlog{b},
			Reader: recordPlaces{"staged", "queue://q", "topic://t for s of c"}}
		if distrustBatches(&s); len(b.Messages) != want || b.Messages[0].Position != 0 || len(s.Warnings) != damaged {
			t.Errorf("%d damaged files: records %v, warnings %q", damaged, b.Messages, s.Warnings)
		}
	}
}

func TestMessageKeepsItsRecordedTopic(t *testing.T) {
	for want, mark := range map[string]message.Blank{"t.a": message.ReachedKnown, "in": 0} {
		state, q, apply := withBacklog(t, "t.>")
		m := &message.Message{Destination: message.Topics("in"), Blank: mark}
		var send store.Batch
		send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q}}, Header: m.With(message.ReachedProperty, "u,t.a").AppendHeader(nil)})
		apply(&send)
		r := &reader{state: &recovery.State{Store: state}}
		if err := r.list(t.Context(), new(content.Store)); err != nil {
			t.Fatal(err)
		}
		w, err := r.Read(content.Ref{Position: 1})
		if err != nil || w.Destination.Name != want || strings.Contains(string(w.Properties), message.ReachedProperty) != (mark == 0) {
			t.Errorf("read %+v, %v; want the topic %s", w, err, want)
		}
	}
}

// salvageOf creates queues, gives the first one some messages, and opens the store.
func salvageOf(t *testing.T, create *store.Batch, messages ...*message.Message) *content.Store {
	h, dir := lone.Start(t, vfs.NewMem()), t.TempDir()
	apply := func(b *store.Batch) (first store.QueueID) {
		done := make(chan error, 1)
		h.Store.Propose(b, func(res store.Result, err error) {
			if err == nil && len(res.Ops) > 0 {
				first = res.Ops[0].Queue
			}
			done <- err
		})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		return first
	}
	q, fill := apply(create), new(store.Batch)
	for _, m := range messages {
		fill.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q}}, Header: m.AppendHeader(nil)})
	}
	apply(fill)
	h.Stop()
	if _, err := vfs.Clone(h.FS, vfs.Default, lone.Dir, dir); err != nil {
		t.Fatal(err)
	}
	s, _, err := Open(t.Context(), recovery.Disk, dir, new(replica.Landmark))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestMembersOfASharedSubscription(t *testing.T) {
	var create store.Batch
	create.CreateQueue(store.KindSubscription, ":own", &store.Subscription{Name: "own", Topic: "own"})
	var notes []*message.Message
	for _, n := range [][2]string{{"$share/g/t", "worker"}, {"$share/g/t", "\x00"}, {"$share/g/t", "expired"}, {"expired", "left 1 1"}, {"$share/g/u", "other"}} {
		notes = append(notes, &message.Message{Destination: message.Destination{Kind: message.TempQueue, Name: n[0]}, ID: n[1]})
	}
	if got, err := salvageOf(t, &create, notes...).Reader.(*reader).Members("$share/g", "SHARED:t"); err != nil || !reflect.DeepEqual(got, []string{"worker"}) {
		t.Errorf("Members = %q, %v", got, err)
	}
}

func TestLedgerBringsTheEmptyQueues(t *testing.T) {
	for first, want := range map[string]int{"q": 1, migrate.Ledger: 2} {
		var create store.Batch
		create.CreateQueue(store.KindQueue, first, nil)
		create.CreateQueue(store.KindQueue, "empty", nil)
		if s := salvageOf(t, &create, new(message.Message)); len(s.Backlogs) != want {
			t.Errorf("with a message in %s: %v, want %d queues", first, s.Backlogs, want)
		}
	}
}

func TestRecordsOfPreparedBranchesAreLeftOut(t *testing.T) {
	b := &content.Backlog{Queue: migrate.Ledger, Messages: []content.Ref{{}, {Position: 1}}}
	s := content.Store{Backlogs: []*content.Backlog{b}, Reader: recordPlaces{"XA branch 1:67:62", "XA branch 2:67:62"}}
	if distrustBranches(&s, []store.Xid{{Format: 1, Global: "g", Branch: "b"}}); len(b.Messages) != 1 || b.Messages[0].Position != 1 {
		t.Errorf("records %v, want only that of the completed branch", b.Messages)
	}
}

// The client may have renewed its session after the entries that the cluster has.
func TestSessionWithAnEarlierBacklogIsListed(t *testing.T) {
	state, _, apply := withBacklog(t, "t")
	const name = "Consumer.c:AT_LEAST_ONCE.VirtualTopic.t"
	var create, send store.Batch
	create.CreateQueue(store.KindQueue, name, nil)
	apply(&create)
	q, _ := state.Lookup(store.KindQueue, name)
	send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte("h")})
	apply(&send)
	var s content.Store
	err := (&reader{state: &recovery.State{Store: state}, after: 1 << 20}).list(t.Context(), &s)
	if err != nil || len(s.Backlogs) != 1 || s.Backlogs[0].Queue != name || len(s.Backlogs[0].Messages) > 0 || !s.Backlogs[0].IfPresent {
		t.Error(s.Backlogs, err)
	}
}
