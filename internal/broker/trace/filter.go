package trace

import "slices"

// A filter selects the records of some messages. An acknowledgement or a purge is recorded
// without the message id, so the filter remembers in which places the messages are pending.
type filter struct {
	wanted map[uint64]string // Event.MessageID, by the hash of the message id
	open   map[*Label][]pendingCopy
}

type pendingCopy struct {
	seq uint64 // 0 for a non-persistent copy
	id  string // Event.MessageID
}

// filter returns a filter for the messages that have one of the query's ids, or a context with its
// trace id.
func (q *Query) filter(contexts []Context) *filter {
	f := &filter{wanted: map[uint64]string{}, open: map[*Label][]pendingCopy{}}
	for _, id := range q.ids {
		f.wanted[Hash(id)] = ""
	}
	for _, c := range contexts {
		if c.TraceID == q.traceID {
			f.wanted[Hash(c.MessageID)] = c.MessageID
		}
	}
	return f
}

// events returns the events of the filter's messages.
func (f *filter) events(chunks []chunk) (events []Event, omitted int) {
	for _, c := range chunks {
		for i := range c.records {
			rec := &c.records[i]
			for _, id := range f.matches(rec, c.labels[rec.place]) {
				e := c.event(rec)
				e.MessageID = id
				events = append(events, e)
			}
		}
		if over := len(events) - maxEvents; over > 0 {
			events, omitted = slices.Delete(events, maxEvents/2, maxEvents/2+over), omitted+over
		}
	}
	return events, omitted
}

// matches returns Event.MessageID for each wanted message to which a record applies.
func (f *filter) matches(rec *entry, place *Label) []string {
	id, named := f.wanted[rec.id]
	this := pendingCopy{rec.seq, id}
	switch rec.kind {
	case StepEnqueued, StepDelivered, StepRedelivered:
		if named && !slices.Contains(f.open[place], this) {
			f.open[place] = append(f.open[place], this)
		}
	case StepLeft:
		if named {
			f.close(place, func(c pendingCopy) bool { return c == this })
		} else if rec.seq != 0 {
			return f.close(place, func(c pendingCopy) bool { return c.seq == rec.seq })
		}
	case StepAllStoredLeft:
		return f.close(place, func(c pendingCopy) bool { return c.seq != 0 })
	case StepAllVolatileLeft:
		return f.close(place, func(c pendingCopy) bool { return c.seq == 0 })
	}
	if named {
		return []string{id}
	}
	return nil
}

// close removes the pending copies that have left, and returns their distinct ids.
func (f *filter) close(place *Label, left func(pendingCopy) bool) (ids []string) {
	before := f.open[place]
	for _, c := range before {
		if left(c) && !slices.Contains(ids, c.id) {
			ids = append(ids, c.id)
		}
	}
	if ids != nil {
		f.open[place] = slices.DeleteFunc(before, left)
	}
	return ids
}

// inherit makes the filter follow the copies of an earlier term. It returns those whose places have no events.
func (f *filter) inherit(pending []PendingCopy, chunks []chunk) (untouched []PendingCopy) {
	byPlace := map[string][]PendingCopy{}
	for _, p := range pending {
		byPlace[p.Place] = append(byPlace[p.Place], p)
	}
	for i := 0; i < len(chunks) && len(byPlace) > 0; i++ {
		for _, l := range chunks[i].labels[1:] {
			key := l.key()
			for _, p := range byPlace[key] {
				f.open[l] = append(f.open[l], pendingCopy{p.Seq, p.MessageID})
			}
			delete(byPlace, key)
		}
	}
	return slices.DeleteFunc(slices.Clone(pending), func(p PendingCopy) bool { return byPlace[p.Place] == nil })
}
