// Package leveldb reads the LevelDB and replicated LevelDB stores of ActiveMQ 5.9 to 5.16.
//
// The log is a series of files, each named after the log position of its first byte (%016x.log). A
// record has this layout, with sizes in bytes:
//
//	'*'   kind (1)   CRC-32 of the data (4)   length (4)   data
//
// Records are grouped into atomic units, and an incomplete unit is discarded. ActiveMQ deletes the
// log files that have no pending message, so the log alone is not enough to recover a store. A
// directory named %016x.index holds a snapshot of the index at the log position in its name. Open
// loads the newest snapshot and replays the log from that position.
package leveldb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// VersionFile is the file that marks a directory as a LevelDB store.
const VersionFile = "store-version.txt"

const version = "activemq_leveldb_store:1"

// Open reads the store in dir. logDir is ActiveMQ's logDirectory, or "".
func Open(ctx context.Context, dir, logDir string) (*content.Store, error) {
	return open(ctx, dir, logDir, nil)
}

// open uses the log of pool, unless that is nil.
func open(ctx context.Context, dir, logDir string, pool Pool) (*content.Store, error) {
	text, err := os.ReadFile(filepath.Join(dir, VersionFile))
	if err != nil {
		return nil, err
	}
	if found := strings.TrimSpace(string(text)); found != version {
		return nil, fmt.Errorf("%s contains %.40q, but an ActiveMQ LevelDB store has %q", filepath.Join(dir, VersionFile), found, version)
	}
	o := &opener{Store: &content.Store{Format: "LevelDB", Dir: dir, Lineage: &content.Lineage{}}, state: newState()}
	if info, err := os.Stat(filepath.Join(dir, "stash")); err == nil && info.IsDir() {
		o.Warn("this replica was interrupted while it copied from the master, so its earlier state is read from the directory stash")
		dir, logDir = filepath.Join(dir, "stash"), ""
	}
	o.reader.dir = cmp.Or(logDir, dir)
	own, err := numbered(o.reader.dir, ".log", 16)
	if err != nil {
		return nil, err
	}
	if len(own) == 0 {
		return nil, fmt.Errorf("%s has no log files such as 0000000000000000.log: if ActiveMQ had a logDirectory, pass it with --log-directory", o.reader.dir)
	}
	o.Reader, o.reader.logs, o.reader.copies = &o.reader, own, Pool{}
	if pool != nil {
		o.reader.logs, o.reader.copies = slices.Sorted(maps.Keys(pool)), maps.Clone(pool)
	}
	warnings := o.Warnings
	if err = o.load(ctx, dir); err == nil && o.incomplete {
		o.Damage, o.Warnings, o.Lineage, o.state = nil, warnings, &content.Lineage{}, newState()
		o.Warn("the index lacks records that the log has, as a slave's index can, so the log is replayed from position %d", o.trusted)
		err = o.load(ctx, dir)
	}
	if err != nil {
		o.Close()
		return nil, err
	}
	o.collect()
	o.StaleLogs = o.state.staleLogs(own)
	o.state = nil
	return o.Store, nil
}

// An opener builds a Store.
type opener struct {
	*content.Store
	reader   reader
	state    *state
	snapshot int64 // log position of the loaded index snapshot; 0 if none was loaded

	audited    bool  // the replay has reached the snapshot
	incomplete bool  // the audit has found that the snapshot lacks a record
	trusted    int64 // for an incomplete snapshot, the position from which the log must be applied again
}

func (o *opener) load(ctx context.Context, dir string) error {
	if err := o.loadSnapshot(dir); err != nil {
		return err
	}
	return o.replay(ctx)
}

// loadSnapshot loads the newest index snapshot. If the snapshot is unreadable, the replay starts at
// log position 0 instead, and reports any gap in the log as damage.
func (o *opener) loadSnapshot(dir string) error {
	all, err := numbered(dir, ".index", 16)
	if err != nil || len(all) == 0 {
		return err
	}
	position := all[len(all)-1]
	path := filepath.Join(dir, fmt.Sprintf("%016x.index", position))
	err = readIndex(path, o.state.load)
	if err == nil && (!o.state.sealed || o.state.lastLog < o.reader.startOf(position-1)) {
		err = errors.New("its last writes are missing")
	}
	switch {
	case os.IsPermission(err):
		return err
	case err != nil:
		o.state = newState()
		o.Warn("the index %s is unreadable, so only the log is used: %v", path, err)
	default:
		o.snapshot = position
	}
	o.Lineage.End = position // the log must extend to this position even if the snapshot is unreadable
	return nil
}

func (o *opener) replay(ctx context.Context) error {
	required, end := o.Lineage.End, int64(0)
	var tail int64
	for _, start := range o.reader.logs {
		if start != end {
			clear(o.state.staleRemovals) // the missing log file may have created the collections again
			o.state.noteGap(start)
			o.gap(max(end, o.snapshot), start)
		}
		f, err := o.reader.files.Get(o.reader.path(start))
		if err != nil {
			return err
		}
		s, err := scanLog(ctx, f, start, func(end int64, unit []record) {
			o.apply(f.Path, end-start, end <= o.snapshot && (!o.incomplete || end <= o.trusted), unit)
		})
		if err != nil {
			return err
		}
		o.reader.copies[start] = logFile{filepath.Dir(f.Path), s.End, len(s.damage) > 0}
		if len(s.damage) > 0 && start+s.damage[0].From < o.snapshot && start >= o.trusted {
			o.incomplete, o.state.audit = false, newAudit(s.End) // the damage may hide the records that explain a difference
		}
		for _, d := range s.damage {
			if start+d.To > o.snapshot {
				o.Damage = append(o.Damage, d)
			} else {
				clear(o.state.staleRemovals)
				o.state.noteDamage(start + d.To)
				o.Warn("%v. The index already includes the records in this range, so the damage matters only if the range holds pending messages", &d)
			}
		}
		if start != end || len(s.damage) > 0 {
			o.Lineage.Tail = nil
		}
		o.Lineage.Tail = content.LastMarks(append(o.Lineage.Tail, s.marks...))
		o.Lineage.Logs, end, tail = append(o.Lineage.Logs, s.Log), s.End, s.tail
	}
	if end >= o.snapshot {
		o.passSnapshot()
	}
	o.gap(end, required)
	if last := o.state.lastLog; last == o.snapshot && last > o.reader.logs[len(o.reader.logs)-1] {
		o.Damage = append(o.Damage, content.Damage{File: o.reader.path(last), Reason: "the newest log file is missing"})
	}
	if o.Lineage.End = max(end, required); tail > 0 {
		o.Warn("the last %d bytes of the log are an incomplete write, which is normal after a crash. ActiveMQ would discard them too", tail)
	}
	return nil
}

// passSnapshot concludes the comparison of the snapshot with the earlier log records.
func (o *opener) passSnapshot() {
	if !o.audited {
		o.audited, o.incomplete, o.trusted = true, o.state.incomplete(), o.state.from
	}
	o.state.dropStale()
}

// gap records as damage that no log file contains the positions from from to to, although the
// replay needs them.
func (o *opener) gap(from, to int64) {
	if from >= to {
		return
	}
	start := o.reader.startOf(from)
	if logs := o.Lineage.Logs; len(logs) == 0 {
		start = from
	}
	o.Damage = append(o.Damage, content.Damage{File: o.reader.path(start), From: from - start, To: to - start,
		Reason: fmt.Sprintf("the log is truncated, or the file %016x.log is missing", from)})
}

func (o *opener) apply(path string, offset int64, beforeSnapshot bool, unit []record) {
	if !beforeSnapshot {
		o.passSnapshot()
	}
	for _, r := range unit {
		if err := o.state.apply(r, beforeSnapshot); err != nil {
			o.Damage = append(o.Damage, content.Damage{File: path, From: offset - 1, To: offset, Reason: "a record of the unit that ends here is malformed: " + err.Error()})
			return
		}
	}
}

// A reader reads messages from the log.
type reader struct {
	dir    string
	logs   []int64
	copies Pool // the files of logs, which can be in other replicas' directories
	files  content.Files
	topics []string // topic names, indexed by Ref.Part-1; needed because several destinations can share one message record

	lastStart int64
	lastPath  string
}

func (r *reader) path(start int64) string {
	if r.lastPath == "" || start != r.lastStart {
		r.lastStart, r.lastPath = start, filepath.Join(cmp.Or(r.copies[start].dir, r.dir), fmt.Sprintf("%016x.log", start))
	}
	return r.lastPath
}

// startOf returns the start of the last log file that begins at or before a position, or 0.
func (r *reader) startOf(position int64) int64 {
	if i := sort.Search(len(r.logs), func(i int) bool { return r.logs[i] > position }); i > 0 {
		return r.logs[i-1]
	}
	return 0
}

func (r *reader) Close() { r.files.Close() }

func (r *reader) Read(ref content.Ref) (*wire.Message, error) {
	start := r.startOf(ref.Position)
	f, err := r.files.Get(r.path(start))
	if err != nil {
		return nil, err
	}
	at := ref.Position - start
	h, ok := recordAt(f, at)
	damage := func(reason string) error {
		return &content.Damage{File: f.Path, From: at, To: at + headerSize + min(h.length, max(f.Size-at, 0)), Reason: reason}
	}
	switch {
	case f.Err() != nil:
		return nil, f.Err()
	case at+headerSize > f.Size:
		return nil, damage("the file is truncated, or the next log file is missing")
	case !ok || h.kind != kindMessage:
		return nil, damage("no valid message record")
	}
	b := bytes.Clone(f.At(at+headerSize, h.length))
	m, err := content.Message(b)
	if err != nil {
		plain, notSnappy := uncompress(b) // the store does not record whether logCompression was on
		if notSnappy == nil {
			m, err = content.Message(plain)
		}
	}
	if err != nil {
		return nil, damage("a message cannot be decoded: " + err.Error())
	}
	if ref.Part > 0 {
		m.Destination = &wire.Destination{Kind: wire.TypeTopic, Name: r.topics[ref.Part-1]}
	}
	m.RedeliveryCounter = ref.Redeliveries
	return m, nil
}
