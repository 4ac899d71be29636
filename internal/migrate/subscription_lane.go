package migrate

import (
	"context"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// ActiveMQ delivers the backlog of a wildcard subscription topic by topic. Backlogs that came from
// ActiveMQ therefore agree only on the order within each lane. The merge then publishes some
// messages ahead of their position, and the streams keep the receipts until they reach them.

// A lane is a set of messages whose order every broker keeps.
type lane struct {
	topic      string
	persistent bool
	priority   byte
}

func laneOf(d *wire.MessageDispatch) lane {
	return lane{topicsOf(d)[0], d.Message.Persistent, d.Message.Priority}
}

// wasMigrated reports whether a migration or an import has sent the message to the old broker.
func wasMigrated(d *wire.MessageDispatch) bool {
	id := d.Message.MessageID
	return id.Untagged() != id && !mayBeShared(id)
}

// preload buffers the whole backlogs if a wildcard backlog starts with a migrated message, and all fit.
func preload(ctx context.Context, streams []*stream) error {
	if needed, err := needsPreload(ctx, streams); err != nil || !needed {
		return err
	}
	backlogs := make([]batch, len(streams))
	for i, s := range streams {
		for {
			d, err := s.source.pullOne(ctx)
			if err != nil {
				return err
			}
			if d == nil {
				break
			}
			if backlogs[i].add(d); backlogs[i].bytes > s.source.prefetchLimit {
				return rewind(ctx, streams[:i+1]...)
			}
		}
	}
	for i, s := range streams {
		s.add(backlogs[i].messages...)
		s.preloaded = true
	}
	findUnwanted(streams)
	return nil
}

// findUnwanted sets stream.unwanted. Only migrated messages count, because a new message may be on its way to a buffer.
func findUnwanted(streams []*stream) {
	seen := map[string]bool{}
	for _, other := range streams {
		for _, d := range other.pending {
			if !wasMigrated(d) || seen[copyKey(d)] {
				continue
			}
			seen[copyKey(d)] = true
			key := messageKey(d)
			for _, s := range streams {
				if len(s.pending) > 0 && s.lacks(d) {
					s.unwanted = append(s.unwanted, key)
				}
			}
		}
	}
}

func needsPreload(ctx context.Context, streams []*stream) (bool, error) {
	for _, s := range streams {
		if len(streams) == 1 || !s.source.conn.isQuorate() || !s.sub.spansTopics() {
			continue
		}
		d, err := s.source.pullOne(ctx)
		if err == nil && d != nil {
			err = rewind(ctx, s)
		}
		if err != nil || d != nil && wasMigrated(d) {
			return err == nil, err
		}
	}
	return false, nil
}

// rewind returns the pulled messages to the old broker.
func rewind(ctx context.Context, streams ...*stream) error {
	for _, s := range streams {
		if err := s.source.reopen(ctx); err != nil {
			return err
		}
	}
	return nil
}

// earliest follows the predecessors of d to a message that has none. It returns d if they form a cycle.
func (g *merger) earliest(d *wire.MessageDispatch) *wire.MessageDispatch {
	seen := map[*wire.MessageDispatch]bool{}
	for at := d; !seen[at]; {
		before := g.predecessor(at)
		if before == nil {
			return at
		}
		seen[at], at = true, before
	}
	return d
}

// predecessor returns a message that must be published before d, or nil.
func (g *merger) predecessor(d *wire.MessageDispatch) *wire.MessageDispatch {
	key := messageKey(d)
	receivers, copies := g.receivers(key)
	for i, s := range receivers {
		if copies[i] != s.head() {
			if first := g.firstInLane(s, laneOf(copies[i])); first != nil && messageKey(first) != key {
				return first
			}
		}
		if !s.exists {
			if first := g.firstUnwanted(s); first != nil {
				return first
			}
		}
	}
	return nil
}

// firstInLane returns the first buffered message of a lane that the stream needs, or nil.
func (g *merger) firstInLane(s *stream, l lane) *wire.MessageDispatch {
	lanes := g.lanes[s]
	if lanes == nil {
		lanes = map[lane][]*wire.MessageDispatch{}
		for _, d := range s.pending[s.taken:] {
			own := laneOf(d)
			lanes[own] = append(lanes[own], d)
		}
		g.lanes[s] = lanes
	}
	i := slices.IndexFunc(lanes[l], s.needs)
	if i < 0 {
		return nil
	}
	lanes[l] = lanes[l][i:]
	return lanes[l][0]
}

// firstUnwanted returns a message that another stream needs, and that s must not receive, or nil.
func (g *merger) firstUnwanted(s *stream) *wire.MessageDispatch {
	for ; len(s.unwanted) > 0; s.unwanted = s.unwanted[1:] {
		if _, copies := g.receivers(s.unwanted[0]); len(copies) > 0 {
			return copies[0]
		}
	}
	return nil
}
