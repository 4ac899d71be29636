package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// incoming is the state of the snapshot that this node is receiving, if any.
type incoming struct {
	busy      chan struct{} // closed when the staging directory is released; nil if it is free
	lastError string        // why the last snapshot failed; empty if it succeeded
	refused   Refusal       // valid with lastError
	fetching  bool          // a snapshot is being received or prepared
	staged    bool          // the staging directory may contain files
}

// A Refusal describes a snapshot for which a node had no space, and whose last entry the node lacks.
type Refusal struct {
	Bytes      int64 // free space that the snapshot needs on a node without a state; 0 if there is no refusal
	Replayable bool  // the log is complete, so the node would rebuild its state if it discarded it
}

// A spaceError is errNoSpace with a Refusal.
type spaceError struct {
	error
	Refusal
}

func (e *spaceError) Unwrap() error { return e.error }

// obstacle returns why the node cannot receive a snapshot, unless it is trying again.
func (in *incoming) obstacle() (string, Refusal) {
	if in.fetching {
		return "", Refusal{}
	}
	return in.lastError, in.refused
}

// claimStaging claims the staging directory and returns nil. If the directory is in use, it returns
// a channel that is closed on release.
func (n *Node) claimStaging() (busy <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.incoming.busy != nil {
		return n.mu.incoming.busy
	}
	n.mu.incoming.busy = make(chan struct{})
	return nil
}

// releaseStaging releases the staging directory. err is the reason why the snapshot failed, or nil.
func (n *Node) releaseStaging(err error) {
	n.setReceiveError(err)
	n.mu.Lock()
	defer n.mu.Unlock()
	in := &n.mu.incoming
	if in.busy != nil {
		close(in.busy)
		in.busy, in.fetching = nil, false
	}
}

// setReceiveError records why a snapshot cannot be received. A nil error clears the reason.
func (n *Node) setReceiveError(err error) {
	text, refused := "", Refusal{}
	if err != nil {
		text = err.Error()
	}
	if full, ok := errors.AsType[*spaceError](err); ok {
		refused = full.Refusal
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.incoming.refused = refused
	if n.mu.incoming.lastError != text {
		n.mu.incoming.lastError = text
		n.notifyLocked()
	}
}

// unstage cleans up after a snapshot that was installed or is not needed.
func (l *loop) unstage() {
	n := l.n
	n.snapshotTasks.Go(func() {
		if p, ok := n.cfg.Machine.(Preparer); ok {
			if err := p.Abandon(); err != nil {
				n.log.Warn("Cannot discard a snapshot that is not needed", "error", err)
			}
		}
		n.clearStaging()
		n.releaseStaging(nil)
	})
}

// removeStaleStaging removes the files and the error of an interrupted transfer that will not resume, because
// this node has caught up from the log or has become leader.
func (l *loop) removeStaleStaging() {
	n := l.n
	if l.leaderTerm == nil && !l.attach.near {
		return
	}
	n.mu.Lock()
	stale := n.mu.incoming.staged || n.mu.incoming.lastError != ""
	n.mu.Unlock()
	if stale && n.claimStaging() == nil {
		n.snapshotTasks.Go(func() {
			n.clearStaging()
			n.releaseStaging(nil)
		})
	}
}

// clearStaging removes the staging directory. The caller must have claimed it.
func (n *Node) clearStaging() {
	err := n.fs.RemoveAll(n.path(dirStaging))
	if err != nil {
		n.log.Warn("Cannot remove a received snapshot", "error", err)
	}
	n.fingerprints.clear()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.incoming.staged = err != nil
}

// errNoSpace means that a snapshot does not fit on the disk.
var errNoSpace = errors.New("not enough disk space for the snapshot")

// checkSpace returns an error unless the disk has space for the given number of bytes plus one log
// segment. If the file system does not report its free space, the check passes.
func (n *Node) checkSpace(bytes int64) error {
	usage, known := disk.DiskUsage(n.fs, n.cfg.Dir)
	need := uint64(bytes + n.cfg.Limits.SegmentBytes)
	if !known || usage.AvailBytes >= need {
		return nil
	}
	return fmt.Errorf("%w: %d MB are needed in addition to the current state, but only %d MB are free in %s",
		errNoSpace, need>>20, usage.AvailBytes>>20, n.cfg.Dir)
}

// noSpace adds a Refusal to the error of checkSpace, unless the log has the last entry of the snapshot.
// That entry may then owe its majority to this node, and the node needs no snapshot.
func (d *download) noSpace(err error) error {
	meta, log := d.offer.GetSnapshot().GetMetadata(), d.n.wal
	term, absent := log.Term(wal.Index(meta.GetIndex()))
	if errors.Is(absent, wal.ErrCompacted) || absent == nil && term == meta.GetTerm() {
		return err
	}
	return &spaceError{err, Refusal{d.bytes + d.n.cfg.Limits.SegmentBytes, log.FirstIndex() <= bootstrapIndex+1}}
}

// retryAfter is how long a node delays the master's next attempt after it could not accept a
// snapshot.
const retryAfter = 30 * time.Second
