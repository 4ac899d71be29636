package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// lateTopics holds the topics of the copies that earlier backfills have made. Such a copy has a later log entry than
// its original, and a backfill skips it as a duplicate. The dry run therefore collects these topics in advance.
type lateTopics struct {
	first map[[16]byte]firstCopy // by keyDigest; only during the dry run
	names map[[16]byte][]string  // by contentDigest
	bytes int                    // memory of names
}

type firstCopy struct {
	entry  wal.Index
	topics [8]byte // digest of the recorded topics that the new subscription has
}

// maxLateBytes limits lateTopics.bytes.
const maxLateBytes = 64 << 20

// collectLate adds the topics of a stored message to r.late, if a copy in an earlier log entry may lack them.
func (r *backlogReader) collectLate(from *mailbox, st *store.Stored, m *message.Message) error {
	const overhead = 64 // a map entry and a string header
	l := r.late
	if l == nil || m.Key() == "" || m.Blank&message.ReachedKnown == 0 {
		return nil
	}
	key, names := keyDigest(m), r.box.topicsOf(m)
	first, repeated := l.first[key]
	if repeated && first.entry == st.Index {
		return nil
	}
	if repeated && !from.wildcard && len(from.topicsOf(m)) == 0 {
		names = append(names, from.dest.Name)
	}
	digest := backfillDigest([]byte(strings.Join(names, ",")))
	if !repeated && len(l.first) < backfillDigests {
		put(&l.first, key, firstCopy{st.Index, [8]byte(digest[:])})
	}
	if !repeated || first.topics == [8]byte(digest[:]) {
		return nil
	}
	if found, err := r.loadBody(from, st, m); !found {
		return err
	}
	content := contentDigest(m)
	for _, name := range names {
		if !slices.Contains(l.names[content], name) {
			put(&l.names, content, append(l.names[content], strings.Clone(name)))
			l.bytes += len(name) + overhead
		}
	}
	if l.bytes > maxLateBytes {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "the topic names of the earlier messages exceed %d bytes: subscribe to fewer topics, or not retroactively", maxLateBytes)
	}
	return nil
}

// recorded returns the message m of the first cursor and its header, with a record of the topics that the new
// subscription needs. Other subscriptions that hold the message supply the topics that a wide fan-out has omitted.
func (r *backlogReader) recorded(m *message.Message, header []byte) (*message.Message, []byte, error) {
	if !r.box.wildcard {
		return m, header, nil
	}
	first, names := r.cursors[0], r.box.topicsOf(m)
	if m.Blank&message.ReachedKnown == 0 && len(first.from.topicsOf(m)) == 0 { // the rules have changed
		names = []string{first.from.destination(m).Name}
	}
	listed, st := len(names), &first.page[0]
	for _, c := range r.cursors.at(st.Index) {
		if name := c.from.dest.Name; !c.from.wildcard && !slices.Contains(names, name) && len(c.from.topicsOf(m)) == 0 {
			if holds, err := r.holds(c, st); err != nil {
				return nil, nil, err
			} else if holds {
				names = append(names, name)
			}
		}
	}
	if r.late != nil && r.late.names != nil {
		for _, name := range r.late.names[contentDigest(m)] {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > listed || m.Blank&message.ReachedKnown == 0 {
		slices.Sort(names[listed:])
		c := withReached(m, names...)
		if h := c.AppendHeader(nil); len(h) <= store.MaxHeader {
			return c, h, nil
		} else if len(names) > listed {
			return nil, nil, broker.Errorf(broker.KindResourceLimit, "subscribe", "the header of an earlier message exceeds %d bytes with the names of its topics: subscribe to fewer topics, or not retroactively", store.MaxHeader)
		}
	}
	return m, header, nil
}
