package standby

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// divergence returns the error for a primary site that has lost entries which this node has replicated.
// A checkpoint would overwrite the only copy of them.
func (f *Follower) divergence(ctx context.Context, l *Leader) error {
	if f.diverged != nil {
		return f.diverged
	}
	var common wal.Index // 0 unless a common entry is found
	for lo, hi := f.log.FirstIndex()-1, f.log.LastIndex(); lo < hi; {
		mid := lo + (hi-lo)/2
		switch same, err := f.sameEntry(ctx, l, mid); {
		case errors.Is(err, backup.ErrCut):
			lo = mid + 1
		case err != nil:
			return err
		case same:
			common, lo = mid, mid+1
		default:
			hi = mid
		}
	}
	if history, _ := f.checkpointHistory(); common == 0 && history != nil { // the histories also cover the entries before the log
		if err := f.compareHistory(ctx, l); f.diverged != nil {
			return err
		}
	}
	return f.diverge(common)
}

func (f *Follower) diverge(common wal.Index) error {
	history, _ := f.checkpointHistory() // without it, the landmark may be earlier
	f.diverged = fmt.Errorf("this node has diverged and may have confirmed messages that the primary site has lost. Stop it, run quorate store salvage %s --after %v, and then move that directory away",
		f.cfg.Dir, replica.LandmarkAt(f.log, history, common))
	return f.diverged
}

// sameEntry reports whether l has this node's entry i. It compares the data if both still have it,
// because nodes that have lost their votes can repeat a term.
func (f *Follower) sameEntry(ctx context.Context, l *Leader, i wal.Index) (bool, error) {
	term, _ := f.log.Term(i) // i is in the log
	if own, err := f.log.Entries(i, i+1, 0); err == nil {
		part, err := l.Log(ctx, i, "")
		if err == nil && len(part.Entries) > 0 {
			return part.Entries[0].Term == term && bytes.Equal(part.Entries[0].Data, own[0].Data), nil
		}
		if err != nil && !errors.Is(err, backup.ErrCut) {
			return false, err
		}
	}
	part, err := l.Log(ctx, i+1, "")
	if err == nil && part.Last < i {
		err = backup.ErrBehind
	}
	return part.Before == term, err
}

// compareLast returns backup.ErrCut if l has another entry in the place of this node's last entry.
func (f *Follower) compareLast(ctx context.Context, l *Leader) error {
	switch same, err := f.sameEntry(ctx, l, f.log.LastIndex()); {
	case err != nil:
		return fmt.Errorf("compare the last entry: %v", err) // not wrapped, because a truncation is no divergence
	case !same:
		return backup.ErrCut
	}
	if f.log.LastIndex() < f.log.FirstIndex() { // sameEntry had only a term to compare
		history, err := f.checkpointHistory()
		if history != nil {
			err = f.compareHistory(ctx, l)
		}
		if err != nil {
			return err
		}
	}
	f.compared = l
	return nil
}

// compareHistory checks a checkpoint of l without transferring it, because only a checkpoint has the history.
func (f *Follower) compareHistory(ctx context.Context, l *Leader) error {
	if f.diverged != nil {
		return f.diverged
	}
	shot, err := l.Begin(ctx)
	if err != nil {
		return fmt.Errorf("compare the history: %w", err)
	}
	return errors.Join(f.checkCheckpoint(&shot), l.End(ctx, shot.ID))
}

// historyFile holds the cluster and the history up to the last checkpoint or truncation of the log, as a backup.Shot
// in JSON, followed by its SHA-256 checksum.
const historyFile = "HISTORY"

var errHistory = errors.New("the file " + historyFile + " is damaged")

// needsCheckpoint reports whether err means that the log cannot be continued.
func needsCheckpoint(err error) bool {
	return errors.Is(err, backup.ErrCut) || errors.Is(err, errHistory)
}

func (f *Follower) recordHistory(shot *backup.Shot) error {
	text, err := json.Marshal(backup.Shot{Cluster: shot.Cluster, Position: shot.Position, History: shot.History})
	if err != nil {
		return err
	}
	sum := sha256.Sum256(text)
	return disk.ReplaceFile(f.cfg.FS, f.cfg.Dir, historyFile, append(text, sum[:]...), vfs.DiskWriteCategory("site"))
}

// extendHistory records the entries up to last before the log drops them. It leaves a damaged file for the next
// checkpoint. A failed write only makes the history unknown, whereas the truncation may free a full disk.
func (f *Follower) extendHistory(last wal.Index) {
	if earlier, err := f.checkpointHistory(); err == nil {
		_ = f.recordHistory(&backup.Shot{Cluster: f.primary, Position: last, History: replica.JoinHistory(f.log, earlier)})
	}
}

// checkpointHistory returns the history of the entries before the log, or nil if it is unknown.
// Every error is an errHistory.
func (f *Follower) checkpointHistory() ([]byte, error) {
	file, err := f.cfg.FS.Open(f.path(historyFile))
	if errors.Is(err, fs.ErrNotExist) { // the checkpoint was stored without its history
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errHistory, err)
	}
	defer file.Close()
	b, err := io.ReadAll(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errHistory, err)
	}
	var shot backup.Shot
	end := len(b) - sha256.Size
	if end < 0 || sha256.Sum256(b[:end]) != [sha256.Size]byte(b[end:]) || json.Unmarshal(b[:end], &shot) != nil {
		return nil, errHistory
	}
	if shot.Cluster != f.primary || shot.Position+1 < f.log.FirstIndex() {
		return nil, nil
	}
	return shot.History, nil
}

// StoredHistory is replica.StoredHistory for the stopped store of a standby node, or for its former data. It returns
// nil if the history is unknown.
func StoredHistory(disk vfs.FS, dir string, log *wal.Log) []byte {
	f := &Follower{cfg: Config{FS: disk, Dir: dir}, log: log}
	f.primary = f.recordedPrimary()
	history, _ := f.checkpointHistory()
	return history
}

// A checkedSource refuses a checkpoint that lacks entries of the follower. The checks of the log do not
// cover it, because a load balancer can pass each request to another node.
type checkedSource struct {
	backup.Source
	f *Follower
}

func (s checkedSource) Begin(ctx context.Context) (backup.Shot, error) {
	shot, err := s.Source.Begin(ctx)
	if err != nil {
		return shot, err
	}
	if err := s.f.checkCheckpoint(&shot); err != nil {
		return shot, errors.Join(err, s.End(ctx, shot.ID))
	}
	return shot, nil
}

// checkCheckpoint returns an error if shot must not be installed, and sets f.covered.
func (f *Follower) checkCheckpoint(shot *backup.Shot) error {
	f.covered = false
	switch {
	case f.primary == "":
		return nil
	case !backup.DescendsFrom(shot.Cluster, f.primary):
		return errOther
	case f.log == nil || shot.Cluster != f.primary: // install keeps the former data
		_, err := f.nextFormer()
		return err
	}
	history, err := f.checkpointHistory()
	if common, conflict := replica.Conflicts(f.log, history, shot.History); conflict { // the history outlasts the entries
		return f.diverge(common)
	}
	if own := f.log.LastIndex(); shot.Position < own {
		return fmt.Errorf("%w: its checkpoint is at entry %d, but this node has entry %d", backup.ErrBehind, shot.Position, own)
	}
	if f.covered = err == nil && !replica.HasGap(f.log, history, shot.History); !f.covered {
		_, err = f.nextFormer()
	}
	return err
}
