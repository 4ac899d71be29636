package site

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/internal/atomicfile"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/wal"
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
	if common == 0 && f.checkpointHistory() != nil { // the histories also cover the entries before the log
		if err := f.compareHistory(ctx, l); f.diverged != nil {
			return err
		}
	}
	return f.diverge(common)
}

func (f *Follower) diverge(common wal.Index) error {
	f.diverged = fmt.Errorf("this node has diverged and may have confirmed messages that the primary site has lost. Stop it, run quorate store salvage %s --after %d, and then move that directory away", f.cfg.Dir, common)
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
	if f.log.LastIndex() < f.log.FirstIndex() && f.checkpointHistory() != nil { // sameEntry had only a term to compare
		if err := f.compareHistory(ctx, l); err != nil {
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

// historyFile holds the cluster, position and history of the last accepted checkpoint, as a backup.Shot.
const historyFile = "HISTORY"

func (f *Follower) recordHistory(shot *backup.Shot) error {
	text, err := json.Marshal(backup.Shot{Cluster: shot.Cluster, Position: shot.Position, History: shot.History})
	if err != nil {
		return err
	}
	return atomicfile.Replace(f.cfg.FS, f.cfg.Dir, historyFile, text, vfs.DiskWriteCategory("site"))
}

// checkpointHistory returns the history of the entries before the log, or nil if it is unknown.
func (f *Follower) checkpointHistory() []byte {
	file, err := f.cfg.FS.Open(f.path(historyFile))
	if err != nil {
		return nil
	}
	defer file.Close()
	var shot backup.Shot
	if json.NewDecoder(file).Decode(&shot) != nil || shot.Cluster != f.primary || shot.Position+1 < f.log.FirstIndex() {
		return nil
	}
	return shot.History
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
	if err = s.f.checkCheckpoint(&shot); err == nil {
		err = s.f.recordHistory(&shot)
	}
	if err != nil {
		return shot, errors.Join(err, s.End(ctx, shot.ID))
	}
	return shot, nil
}

func (f *Follower) checkCheckpoint(shot *backup.Shot) error {
	switch {
	case f.primary == "":
		return nil
	case !backup.DescendsFrom(shot.Cluster, f.primary):
		return errOther
	case f.log == nil || shot.Cluster != f.primary: // install keeps the former data
		_, err := f.nextFormer()
		return err
	}
	if common, conflict := replica.Conflicts(f.log, f.checkpointHistory(), shot.History); conflict { // the history outlasts the entries
		return f.diverge(common)
	}
	if own := f.log.LastIndex(); shot.Position < own {
		return fmt.Errorf("%w: its checkpoint is at entry %d, but this node has entry %d", backup.ErrBehind, shot.Position, own)
	}
	return nil
}
