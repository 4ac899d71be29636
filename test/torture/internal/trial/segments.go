package trial

import (
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// SegmentStats counts the log segments that the stores have retained. The directories are listed once
// a second, so Retained and Sent omit segments that were released sooner.
type SegmentStats struct {
	Retained      int
	Sent          int // segments that a second node has had, which it can only receive in a snapshot
	PowerCuts     int
	PowerCutsWith int // power cuts after which the node had retained segments
}

// retentionSends is the number of confirmed sends within which the stores must retain a segment.
const retentionSends = 20_000

// A segmentWatch maps the name of each segment to the node that had it first, or to nil after
// another node had it too. trial.mu guards it.
type segmentWatch map[string]*proc.Node

// retainedSegments returns the paths of the log segments in a node's index.
func retainedSegments(n *proc.Node) []string {
	paths, _ := filepath.Glob(filepath.Join(n.Dir, "leveldb", disk.StateDir, "*", "*"+wal.LinkExt)) // the pattern is valid
	return paths
}

// countSegments adds the new segments of all nodes to the statistics.
func (r *trial) countSegments() {
	for _, n := range r.world.Cluster.Nodes {
		paths := retainedSegments(n)
		r.mu.Lock()
		for _, path := range paths {
			name := filepath.Base(path)
			switch first, seen := r.segments[name]; {
			case !seen:
				r.segments[name] = n
				r.state.Segments.Retained++
			case first != nil && first != n:
				r.segments[name] = nil
				r.state.Segments.Sent++
			}
		}
		r.mu.Unlock()
	}
}

// countPowerCut adds a node that has just lost power to the statistics.
func (r *trial) countPowerCut(n *proc.Node) {
	paths := retainedSegments(n)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Segments.PowerCuts++
	if len(paths) > 0 {
		r.state.Segments.PowerCutsWith++
	}
}

// checkSegmentsSeen reports a violation if a trial that should test retained segments had none.
func (r *trial) checkSegmentsSeen() {
	r.mu.Lock()
	s := r.state
	r.mu.Unlock()
	if r.Retains() && s.Confirmed >= retentionSends && s.Segments.Retained == 0 {
		r.violation("no node retained a log segment during %d sends in %v", s.Confirmed, s.Elapsed.Round(time.Second))
	}
}
