package kahadb

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// restoreDropped finds the topic messages that ActiveMQ has dropped from its index although a subscription
// has not acknowledged them. One cause is that ActiveMQ 5.15.3 restarts with an open transaction, and counts
// the acknowledgements of other subscriptions twice. The index need not show that, so the whole journal is read.
func (o *opener) restoreDropped(ctx context.Context, j *journal, s *state, withDoubtful bool) error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(s.destinations)), func(d *destination) bool { return len(d.subscriptions) > 0 }) {
		return nil
	}
	logged := newState()
	logged.seeds, logged.topicsOnly = s.seeds, true
	if _, err := j.replay(ctx, 0, logged.apply); err != nil {
		return err
	}
	intact := j.intactFrom()
	s.restore(logged, intact, intact == 0 && slices.Contains(j.numbers, 1), withDoubtful, o.Store)
	return nil
}

// restore adds the pending messages of logged, which is a replay of the journal without the index. A message before
// the location intact may have lost its acknowledgement with a deleted file, so it needs withDoubtful. Unless the
// journal is complete, a message that only a subscription's list still names causes a warning.
func (s *state) restore(logged *state, intact location, complete, withDoubtful bool, store *content.Store) {
	for id, tx := range logged.transactions {
		if open := s.transactions[id]; open != nil && open.prepared != 0 && open.xid != nil && open.xid.FormatID != localFormat && !s.applied(open) {
			continue // its acknowledgements can still be rolled back
		}
		for _, op := range tx.operations {
			if d := logged.destinations[op.destination]; d != nil && op.command == cmdRemove && d.storedAt(op.id) < intact {
				d.remove(op) // ActiveMQ keeps the acknowledgements that it needs, but not their commits
			}
		}
	}
	for n, d := range s.destinations {
		from, added := logged.destination(n), map[messageID]bool{}
		for _, key := range slices.Sorted(maps.Keys(d.subscriptions)) {
			sub, loggedSub := d.subscriptions[key], cmp.Or(from.subscriptions[key], &subscription{})
			doubtful := 0
			sub.restored = map[int64]bool{}
			for id, m := range from.messages {
				_, known := d.messages[id]
				_, pending := loggedSub.pending[m.seq]
				at := from.storedAt(id)
				dropped := (!known || added[id]) && (sub.dangling > 1 || s.firstOpen != 0 && at >= s.firstOpen)
				switch {
				case !pending || known && d.lists(sub, id):
				case at < sub.since: // ActiveMQ writes the record again if nothing is pending, and a retroactive one would claim consumed messages
				case at >= intact, dropped && withDoubtful:
					if !known {
						d.messages[id], added[id] = entry{d.next, m.at}, true
						d.next++
					}
					seq := d.messages[id].seq
					sub.pending[seq], sub.restored[seq], d.restored = struct{}{}, true, true
				case dropped:
					doubtful++
				}
			}
			if n := len(sub.restored); n > 0 {
				store.Warn("%s: %d unacknowledged messages are only in the journal. The import includes them, flagged as redelivered", sub.Target, n)
			}
			if !complete && sub.dangling > len(sub.restored)+doubtful+1 { // a restart can also leave unused numbers in the list
				store.Warn("%s: the index names messages that no file has. ActiveMQ may have dropped them if it was restarted during a transaction", sub.Target)
			}
			store.LeaveOut(sub.Target.String(), doubtful, "ActiveMQ has dropped them from its index, and has deleted journal files that would show whether they were consumed. Pass --doubtful to import them")
		}
	}
}

// storedAt returns the location at which the record of a message took effect. For a transaction, this is the commit.
func (d *destination) storedAt(id messageID) location {
	at := d.messages[id].at
	return cmp.Or(d.commits[at], at)
}

// lists reports whether a stored message is pending for sub.
func (d *destination) lists(sub *subscription, id messageID) bool {
	_, pending := sub.pending[d.messages[id].seq]
	return pending
}

// intactFrom returns the location after the last missing file or damaged range.
func (j *journal) intactFrom() (from location) {
	for i := 1; i < len(j.numbers); i++ {
		if n, before := j.numbers[i], j.numbers[i-1]; n > before+1 || j.blank[before] && !j.blank[n] {
			from = locate(n, 0)
		}
	}
	for _, b := range j.bad {
		if !b.torn {
			from = max(from, b.end)
		}
	}
	return from
}
