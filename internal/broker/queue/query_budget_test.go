package queue

import (
	"fmt"
	"slices"
	"testing"
)

// While the reads of one source fail, a waiting consumer cannot receive the later messages of the
// other source. Those messages stay on disk, and all messages arrive in order when the reads succeed.
func TestUnreadableSourceDoesNotLoadTheOther(t *testing.T) {
	for _, failing := range []Source{Stored, Spilled} {
		for _, selector := range []string{"", "all"} {
			t.Run(fmt.Sprintf("%v/%q", failing, selector), func(t *testing.T) {
				r := newTwoSources(t, failing)
				c := &Consumer{Credit: 1000, Selector: selector}
				if selector != "" {
					c.Match = func(*Entry) bool { return true }
				}
				r.m.Add(c)
				failed := r.run(func(q *Query) bool { return q.Source != failing })
				if n := r.m.bytes + r.m.islandBytes + r.m.pending; n > 2*twoSourcesBudget {
					t.Errorf("the window holds %d bytes, with a budget of %d for each source", n, twoSourcesBudget)
				}
				for _, q := range failed {
					r.m.LoadFailed(q)
				}
				r.run(func(*Query) bool { return true })
				if len(r.got) != 2*twoSourcesDepth || !slices.IsSortedFunc(r.got, Place.Compare) {
					t.Errorf("delivered %v, want %d messages in order", r.got, 2*twoSourcesDepth)
				}
			})
		}
	}
}

const (
	twoSourcesDepth  = 100 // messages in each source
	twoSourcesBudget = 50  // bytes; a message has 10
)

// twoSources is a machine with all its messages in the store and in the spill.
type twoSources struct {
	t      *testing.T
	m      *Machine
	places [2][]Place
	got    []Place
}

// newTwoSources returns a machine in which the messages of the source first precede the others.
func newTwoSources(t *testing.T, first Source) *twoSources {
	l := Limits{Messages: 200, Bytes: twoSourcesBudget, Pending: twoSourcesBudget, MaxWaiting: -1, OnDemand: true}
	r := &twoSources{t: t, m: New(l, 0, false)}
	for _, s := range []Source{first, 1 - first} {
		for i := range twoSourcesDepth {
			e := &Entry{Size: 10, Value: i}
			if s == Stored {
				e.Seq = uint64(i + 1)
				r.m.Arrive(e)
			} else {
				r.m.ArriveVolatile(e)
			}
			r.places[s] = append(r.places[s], e.Place)
		}
	}
	r.m.Take(nil)
	return r
}

// run consumes messages until the machine is idle. It returns the queries that were not readable.
func (r *twoSources) run(readable func(*Query) bool) (failed []*Query) {
	for {
		r.m.Dispatch(0)
		check(r.t, r.m)
		effects := r.m.Take(nil)
		if len(effects) == 0 {
			return failed
		}
		for _, f := range effects {
			switch {
			case f.Action == Deliver:
				r.got = append(r.got, f.Entry.Place)
				r.m.Settle(f.Entry)
			case readable(f.Query):
				r.answer(f.Query)
			default:
				failed = append(failed, f.Query)
			}
		}
	}
}

func (r *twoSources) answer(q *Query) {
	var page []*Entry
	last := q.After
	for _, p := range r.places[q.Source] {
		if len(page) == q.N || 10*len(page) >= q.Bytes || q.Satisfied() {
			r.m.Loaded(q, page, last, false)
			return
		}
		if !q.After.Less(p) {
			continue
		}
		last = p
		if e := (&Entry{Place: p, Size: 10, Value: 0}); q.Match == nil || q.Match(e) {
			page = append(page, e)
		}
	}
	r.m.Loaded(q, page, last, true)
}
