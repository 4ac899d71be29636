package trace

import (
	"slices"
)

// A filter selects the records of some messages. A purge is recorded without message ids, so the
// filter remembers in which places the non-persistent messages are pending.
type filter struct {
	wanted  map[uint64]string   // Event.MessageID, by the hash of the message id
	pending map[*Label][]string // the same, for each place
}

// filter returns a filter for the messages that have one of the query's ids, or a context with its
// trace id.
func (q *Query) filter(contexts []Context) *filter {
	f := &filter{wanted: map[uint64]string{}, pending: map[*Label][]string{}}
	for _, id := range q.IDs {
		f.wanted[Hash(id)] = ""
	}
	for _, id := range q.Related {
		f.wanted[Hash(id)] = id
	}
	for _, c := range contexts {
		if c.TraceID == q.TraceID {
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
	if rec.kind == StepAllLeft {
		ids := f.pending[place]
		delete(f.pending, place)
		return ids
	}
	id, named := f.wanted[rec.id]
	if !named {
		return nil
	}
	switch rec.kind {
	case StepEnqueued, StepDelivered, StepRedelivered:
		if !rec.stored && !slices.Contains(f.pending[place], id) {
			f.pending[place] = append(f.pending[place], id)
		}
	case StepLeft:
		f.pending[place] = slices.DeleteFunc(f.pending[place], func(other string) bool { return other == id })
	}
	return []string{id}
}
