// Package sweep decides when a node removes from its files the messages that have left.
//
// A sweep begins with a cut of the log. The store then writes its state up to the cut, and compacts its
// deletions. The log drops the segments before the cut when no other node needs them, or when the cut
// expires. The packages that own the files do that work; this package has the times.
package sweep

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// The sum of an interval and its grace is the time for which the log can keep a message that has left.
// During the grace, slaves, standby sites and log archives can still fetch the entries before the cut.
const (
	interval = 4 * time.Hour
	grace    = 8 * time.Hour

	erasureInterval = 5 * time.Minute
	erasureGrace    = 10 * time.Minute
)

const (
	// recordFile holds the record as JSON, so that a restart delays no sweep.
	recordFile    = "SWEEPS"
	maxRecordSize = 4 << 10

	// minFree is the free space without which a cut waits, because a segment that cannot be created fails the log.
	minFree = 1 << 20
)

// A Schedule has the recent sweeps of one node. It is not safe for concurrent use.
type Schedule struct {
	FS     vfs.FS
	Dir    string // the directory of the node's state
	Logger *slog.Logger

	record record // has no cuts before the first Poll
	saved  bool
}

type record struct {
	Erasure wal.Index `json:"erasure"` // the store's last erasure at the last cut
	Cuts    []cut     `json:"cuts"`    // oldest first; all but the first are within their grace
}

type cut struct {
	At      time.Time `json:"at"`
	Through wal.Index `json:"through"`
	Erasure bool      `json:"erasure,omitempty"` // it follows an erasure
}

func (c cut) expired(now time.Time) bool {
	if c.Erasure {
		return now.Sub(c.At) >= erasureGrace
	}
	return now.Sub(c.At) >= grace
}

// A Plan says what a node has to remove. It stays the same until a sweep begins or a cut expires.
type Plan struct {
	Began   time.Time // of the latest sweep
	Through wal.Index // the last entry before its cut
	Expired wal.Index // the log must not keep the entries up to this one for other nodes
}

// Poll begins a sweep if one is due, and returns the plan. erasure is the store's last erasure, and last is the
// last entry of the log. cutLog is [wal.Log.Cut], whose error Poll returns.
func (s *Schedule) Poll(now time.Time, erasure, last wal.Index, cutLog func() (wal.Index, error)) (Plan, error) {
	r := &s.record
	if r.Cuts == nil {
		s.load(now)
	}
	for i, c := range r.Cuts {
		r.Cuts[i].Through = min(c.Through, last) // a new master may have replaced the end of the log
		if c.At.After(now) {                     // the clock was set back
			r.Cuts[i].At, s.saved = now, false
		}
	}
	if r.isDue(now, erasure) && s.hasSpace() {
		through, err := cutLog()
		if err != nil {
			return Plan{}, err
		}
		r.Cuts = append(r.Cuts, cut{now, through, erasure != r.Erasure})
		r.Erasure, s.saved = erasure, false
	}
	plan := r.plan(now)
	if !s.saved {
		s.save()
	}
	return plan, nil
}

// isDue reports whether a sweep should begin. Erasures in quick succession share a sweep.
func (r *record) isDue(now time.Time, erasure wal.Index) bool {
	if erasure != r.Erasure {
		return !slices.ContainsFunc(r.Cuts, func(c cut) bool { return c.Erasure && now.Sub(c.At) < erasureInterval })
	}
	return now.Sub(r.Cuts[len(r.Cuts)-1].At) >= interval
}

// plan also forgets the cuts before the last expired one.
func (r *record) plan(now time.Time) Plan {
	latest := r.Cuts[len(r.Cuts)-1]
	for i, c := range slices.Backward(r.Cuts) {
		if c.expired(now) {
			r.Cuts = r.Cuts[i:]
			return Plan{latest.At, latest.Through, c.Through}
		}
	}
	return Plan{latest.At, latest.Through, 0}
}

func (s *Schedule) hasSpace() bool {
	u, known := disk.DiskUsage(s.FS, s.Dir)
	return !known || u.AvailBytes >= minFree
}

// load reads the record. Without the file, the first interval begins now. If the file is unreadable, a sweep is due.
func (s *Schedule) load(now time.Time) {
	f, err := s.FS.Open(s.FS.PathJoin(s.Dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		s.record.Cuts = []cut{{At: now}}
		return
	}
	if err == nil {
		err = errors.Join(json.NewDecoder(io.LimitReader(f, maxRecordSize)).Decode(&s.record), f.Close())
	}
	if s.saved = err == nil && len(s.record.Cuts) > 0; !s.saved {
		s.Logger.Warn("Cannot read the times of earlier sweeps: beginning a new sweep", "file", recordFile, "error", err)
		s.record = record{Cuts: []cut{{}}}
	}
}

// save writes the record. After a failure, the next Poll tries again.
func (s *Schedule) save() {
	b, err := json.Marshal(s.record)
	if err == nil {
		err = disk.ReplaceFile(s.FS, s.Dir, recordFile, b, vfs.DiskWriteCategory("node"))
	}
	if s.saved = err == nil; !s.saved { // the store and the log report a failing disk
		s.Logger.Debug("Cannot save the times of the sweeps", "error", err)
	}
}
