package leveldb

import (
	"context"
	"maps"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// A Pool is the log of a cluster, put together from the files of replicas that do not diverge. The replicas
// differ in their last records, and in the old files that they have deleted. The keys are the files' start positions.
type Pool map[int64]logFile

// A logFile is one replica's copy of a log file.
type logFile struct {
	dir     string
	end     int64
	damaged bool
}

// NewPool takes the longest copy of each log file, and among those an intact one.
func NewPool(replicas []*content.Store) Pool {
	p := Pool{}
	for _, s := range replicas {
		for start, f := range s.Reader.(*reader).copies {
			if best, found := p[start]; !found || f.end > best.end || f.end == best.end && best.damaged {
				p[start] = f
			}
		}
	}
	return p
}

// Adds reports whether the pool has more of the log than a replica.
func (p Pool) Adds(s *content.Store) bool {
	return !maps.EqualFunc(p, s.Reader.(*reader).copies, func(a, b logFile) bool { return a.end == b.end && a.damaged == b.damaged })
}

// Open reads the index of the replica in dir, and replays the pool's log.
func (p Pool) Open(ctx context.Context, dir string) (*content.Store, error) {
	return open(ctx, dir, "", p)
}
