package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/wal"
)

// historyIndex is an index that no log reaches. A Keeper returns its node's history as the data of this
// entry, which costs no checkpoint and keeps the format of a Part.
const historyIndex = wal.Index(1<<62 - 1)

var errDiverged = errors.New("the node's history differs")

// fetchHistory returns the cluster, the last committed entry and the history of a node. The history is empty if it is unknown.
func fetchHistory(ctx context.Context, src Source) (*Shot, error) {
	part, err := src.Log(ctx, historyIndex, "")
	if err != nil {
		return nil, fmt.Errorf("read the node's history: %w", err)
	}
	s := &Shot{Cluster: part.Cluster, Position: part.Last}
	if len(part.Entries) > 0 {
		s.History = part.Entries[0].Data
	}
	return s, nil
}

// conflicts reports whether s and other are known to have different committed entries of one cluster.
func (s *Shot) conflicts(other *Shot) bool {
	if s.Cluster != other.Cluster {
		return false
	}
	_, conflict := replica.Conflicts(nil, s.History, other.History)
	return conflict
}

// mayDifferFrom is like conflicts, but also counts a gap in the history of s.
func (s *Shot) mayDifferFrom(earlier *Shot) bool {
	return s.conflicts(earlier) || s.Cluster == earlier.Cluster && replica.HasGap(nil, earlier.History, s.History)
}

// divergedSource returns the error for a node whose history conflicts with c.
func divergedSource(c *Copy) error {
	return fmt.Errorf("%w from the backup %s, as after a return to a disk snapshot. That backup may have confirmed messages that the node lacks: "+
		"keep it, and restore it on an isolated machine if you need them. To continue, make a full backup in an empty directory, and use that directory from now on", errDiverged, c.dir)
}

// checkFollows returns nil if part continues the archived log. node must have been fetched after part.
func (t *archiver) checkFollows(part *Part, node *Shot) error {
	c, at := t.copy, t.log.LastIndex()
	if c.conflicts(node) {
		return divergedSource(c)
	}
	term, err := t.log.Term(at)
	if err != nil {
		return err
	}
	if err := part.Follows(c.Cluster, at, term); err != nil { // a backup of a stopped node may have entries that were never committed
		return err
	}
	if node.Cluster != c.Cluster { // it was restored or recovered between the two requests
		return ErrCut
	}
	if len(c.Recipients) == 0 { // the history in the manifest may not cover all archived entries
		if _, conflict := replica.Conflicts(t.log, nil, node.History); conflict {
			return divergedSource(c)
		}
	}
	return nil
}

// recordHistory saves the history of the next entries. It precedes them, so that it covers them after a crash.
func (t *archiver) recordHistory(history []byte) error {
	if len(history) == 0 {
		return nil
	}
	t.copy.History = history
	return t.saveManifest()
}

func (t *archiver) saveManifest() error {
	if strings.HasSuffix(t.copy.dir, partial) { // finish writes the first manifest
		return nil
	}
	return t.copy.writeManifest(t.r.fs)
}
