package standby

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// Data with a damaged history cannot be compared, so it is neither continued nor deleted. An absent
// history is no damage.
func TestDamagedHistory(t *testing.T) {
	for _, damage := range []string{"emptied", "changed", "absent"} {
		for _, truncated := range []bool{false, true} {
			t.Run(fmt.Sprint(damage, " truncated=", truncated), func(t *testing.T) {
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
				open := func(dir string) *Follower {
					f, err := Open(Config{FS: fs, Dir: dir, Store: store.Options{FS: fs}, Log: wal.Options{FS: fs, SegmentSize: 64 << 10}, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
					must(err)
					return f
				}
				step := func(interrupted bool) error {
					f, l := open(lone.Dir), linkTo(h)
					l.cut.Store(truncated)
					l.breakOnCheckpoint.Store(interrupted)
					_, err := f.step(t.Context(), &Leader{Source: l})
					must(errors.Join(f.CanPromote(), f.Close()))
					return err
				}
				h.Send(10)
				must(step(false))

				path, former := fs.PathJoin(lone.Dir, historyFile), uint64(10)
				switch damage {
				case "emptied":
					file, err := fs.Create(path, "")
					must(err)
					must(file.Close())
				case "changed":
					file, err := fs.OpenReadWrite(path, "")
					must(err)
					_, err = file.WriteAt([]byte("x"), 40) // in the cluster ID, so the JSON stays valid
					must(errors.Join(err, file.Close()))
				case "absent":
					must(fs.Remove(path))
					former = 0
				}
				h.Send(10)
				if err := step(true); !errors.Is(err, errBroken) {
					must(err)
				}
				must(step(false))
				h.Send(10)
				must(step(false))
				for dir, want := range map[string]uint64{"": 30, "/former-1": former, "/former-2": 0} {
					f := open(lone.Dir + dir)
					if got := f.Status().Messages; got != want {
						t.Errorf("%s has %d messages, want %d", f.cfg.Dir, got, want)
					}
					must(f.Close())
				}
			})
		}
	}
}

func TestCheckpointWithAGapInItsHistoryCoversNothing(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(10)
	s := follow(t, vfs.NewMem(), linkTo(h))
	s.until("the checkpoint", func(st Status) bool { return st.Position > 0 })
	s.stop()
	shot, err := linkTo(h).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.checkCheckpoint(&shot); err != nil || !s.covered {
		t.Errorf("complete history: %v, covered %v", err, s.covered)
	}
	shot.History = []byte{1, 99, 0, 100, 100} // only the entry 100 of term 99
	if err := s.checkCheckpoint(&shot); err != nil || s.covered {
		t.Errorf("history with a gap: %v, covered %v", err, s.covered)
	}
}

// A salvage needs the leader of an entry that the standby's log has dropped.
func TestHistoryOutlastsTheLog(t *testing.T) {
	disk, fs := vfs.NewMem(), vfs.NewMem()
	h := lone.Start(t, disk)
	f, err := Open(Config{FS: fs, Dir: lone.Dir, Store: store.Options{FS: fs}, Log: wal.Options{FS: fs, SegmentSize: 64 << 10}, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var marks []replica.Landmark
	for round := range 4 {
		h.Send(200)
		for end, _ := h.Digest(); err == nil && f.Status().Position < end; {
			_, err = f.step(t.Context(), &Leader{Source: linkTo(h)})
		}
		if err == nil { // a checkpoint makes the store durable, so that the next step truncates the log
			_, _, _, err = f.store.Checkpoint(fmt.Sprint("/checkpoint", round))
		}
		if err != nil {
			t.Fatal(err)
		}
		marks = append(marks, replica.LandmarkAt(f.log, StoredHistory(fs, lone.Dir, f.log), f.log.LastIndex()))
		h.Stop()
		h = lone.Start(t, disk)
	}
	for _, m := range marks {
		if common, _ := m.Shared(f.log, StoredHistory(fs, lone.Dir, f.log)); !strings.HasPrefix(m.String(), fmt.Sprint(common, "-")) {
			t.Errorf("the store shares %v up to entry %d", m, common)
		}
	}
	if _, kept := marks[1].Shared(f.log, nil); kept {
		t.Error("the log was not truncated")
	}
}
