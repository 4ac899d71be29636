package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/durable"
)

// incoming is the snapshot that this node receives, if any.
type incoming struct {
	busy      chan struct{} // closed when the node is done with it; nil: there is none
	lastError string        // why the last one could not be taken; empty: it could
	fetching  bool          // it is on its way, or being prepared
	staged    bool          // there may be files in the staging directory
}

// receivingBegins claims the staging directory. When another snapshot has it, it
// returns what is closed when that one is done with.
func (n *Node) claimStaging() (busy <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.incoming.busy != nil {
		return n.mu.incoming.busy
	}
	n.mu.incoming.busy = make(chan struct{})
	return nil
}

// receivingEnds gives the staging directory free. The error is why the snapshot was
// not taken.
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

// troubled notes why a snapshot cannot be taken, nil if it can.
func (n *Node) setReceiveError(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.incoming.lastError != text {
		n.mu.incoming.lastError = text
		n.notifyLocked()
	}
}

// unstage ends the receiving of a snapshot that is installed, or of no use.
func (l *loop) unstage() {
	n := l.n
	n.snapshotTasks.Go(func() {
		if p, ok := n.cfg.Machine.(Preparer); ok {
			if err := p.Abandon(); err != nil {
				n.log.Warn("Giving up a snapshot that is not needed", "error", err)
			}
		}
		n.clearStaging()
		n.releaseStaging(nil)
	})
}

// tidy removes what a transfer has left that is not taken up again: this node has
// caught up without it, or leads.
func (l *loop) removeStaleStaging() {
	n := l.n
	if l.leaderTerm == nil && !l.attach.near {
		return
	}
	n.mu.Lock()
	staged := n.mu.incoming.staged && n.mu.incoming.busy == nil
	n.mu.Unlock()
	if staged && n.claimStaging() == nil {
		n.snapshotTasks.Go(func() {
			n.clearStaging()
			n.releaseStaging(nil)
		})
	}
}

// clearStaging removes the staging directory, which the caller has claimed.
func (n *Node) clearStaging() {
	err := n.fs.RemoveAll(n.path(dirStaging))
	if err != nil {
		n.log.Warn("Removing a received snapshot", "error", err)
	}
	n.fingerprints.clear()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.incoming.staged = err != nil
}

// errNoRoom is why a node refuses a snapshot that its disk cannot take.
var errNoSpace = errors.New("no room for the snapshot")

// room gives an error when the disk cannot take so many more bytes, with what the
// log needs meanwhile. Where the file system does not tell, there is room.
func (n *Node) checkSpace(bytes int64) error {
	usage, known := durable.Room(n.fs, n.cfg.Dir)
	need := uint64(bytes + n.cfg.Limits.SegmentBytes)
	if !known || usage.AvailBytes >= need {
		return nil
	}
	return fmt.Errorf("%w: %d MB are needed beside the present state, %d MB are free in %s",
		errNoSpace, need>>20, usage.AvailBytes>>20, n.cfg.Dir)
}

// retryAfter is how long a node puts off a master whose snapshot it cannot take.
const retryAfter = 30 * time.Second
