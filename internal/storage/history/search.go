package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	// MaxFound is the number of different message ids that a search follows.
	MaxFound = 100
	// maxSteps is the number of steps that a search keeps, because a topic may have many subscribers.
	maxSteps = 1000
)

// A Search selects the messages that have one of some names.
type Search struct {
	IDs            []string // a JMSMessageID, or the id that the broker has assigned
	TraceID        string
	CorrelationIDs []string
}

// Selects reports whether m has one of the names, and whether that is only its correlation id.
func (q *Search) Selects(m *message.Message) (selected, correlated bool) {
	c, traced := message.TraceContextOf(m)
	if slices.Contains(q.IDs, m.ID) || slices.Contains(q.IDs, m.JMSMessageID()) || traced && c.TraceID() == q.TraceID {
		return true, false
	}
	correlated = m.CorrelationID != "" && slices.Contains(q.CorrelationIDs, m.CorrelationID)
	return correlated, correlated
}

// Found is the result of a Search.
type Found struct {
	Steps   []Step // in the order of the log
	Omitted int    // steps that were left out of the middle
	More    bool   // more than MaxFound messages match
	Gaps    []Gap  // the parts of the retention that were not searched, the oldest first
}

// A Step is an event of a message that a search has found.
type Step struct {
	Entry wal.Index
	N     uint32          // the number of earlier events in the entry
	Kind  store.EventKind // Enqueued, Left, Scheduled or Cancelled
	At    time.Time

	Place  store.Holder // for a job, zero
	Seq    store.Seq
	Job    store.JobID
	Client store.Client
	Reason uint8 // of an exit
	Cause  string
	Subject

	ArrivalReason uint8 // the reason in the note of an arrival
}

// The reasons of arrivals that an operator has caused. They lie above those of exits, and release 0.5 ignores them.
const (
	ReasonRestored = 0x80 + iota
	ReasonReplayed
	ReasonCopied
)

// isSend reports whether the reason of an arrival is that of a new message, which has left no other place.
func isSend(reason uint8) bool {
	return reason == 0 || reason == ReasonReplayed || reason == ReasonCopied
}

// A Subject names the message of a Step.
type Subject struct {
	MessageID   string // the JMSMessageID
	Destination message.Destination
	Context     message.TraceContext // may be zero
	Correlated  bool                 // only the correlation id matches
	Original    message.Destination
	NoHistory   bool // see message.NoHistory
}

// Addresses returns a header that has only the fields which say where the message has been.
func (s *Subject) Addresses() *message.Message {
	m := &message.Message{Destination: s.Destination, Original: s.Original}
	if s.NoHistory {
		m.Blank = message.NoHistory
	}
	return m
}

func compareSteps(a, b Step) int {
	return cmp.Or(cmp.Compare(a.Entry, b.Entry), cmp.Compare(a.N, b.N), cmp.Compare(a.Seq, b.Seq))
}

// A searcher follows the copies of the selected messages through the blocks.
type searcher struct {
	*reader
	Found
	q       *Search
	keys    *keySet
	ids     [2]map[string]bool // the messages that are followed, and those among them that only correlate
	current *Subject           // of the last arrival, or nil
	pending map[store.QueueID]map[store.Seq]*followed
	erased  map[string]wal.Index // by message id; see noteErased
	named   map[uint32]string    // the ids of the followed messages, by record.idKey
}

type followed struct {
	*Subject
	arrived   wal.Index
	continues bool // see record.mayContinue
	purged    bool // it is in the bin, or a consumer can still acknowledge it
}

// searchLocal searches this node's files for the entries up to through.
func (h *History) searchLocal(ctx context.Context, q *Search, through wal.Index) Found {
	s := &searcher{reader: h.newReader(), q: q, ids: [2]map[string]bool{{}, {}}, pending: map[store.QueueID]map[store.Seq]*followed{}, erased: map[string]wal.Index{}}
	s.named = map[uint32]string{}
	defer s.close()
	if missed := h.currentAgenda().Missed; missed != 0 { // only a pruning finds the pending messages that it has erased
		s.blocks = slices.DeleteFunc(s.blocks, func(b *block) bool { return b.first <= missed })
	}
	s.keys = newKeySet(slices.Concat(q.IDs, q.CorrelationIDs, []string{q.TraceID})...)
	for k, next := 0, wal.Index(firstEntry); next <= through; k++ {
		if k == len(s.blocks) || ctx.Err() != nil {
			rest := s.gapBefore(k, next, through)
			rest.Last, rest.Until, rest.Reason = through, instant(h.now()), "the search has not reached it"
			s.addGap(rest)
			break
		}
		b := s.blocks[k]
		if b.first > next {
			s.addGap(s.gapBefore(k, next, through))
		}
		if !s.searchBlock(b) {
			s.addGap(unreadable(b))
		}
		next = max(next, b.last+1)
	}
	s.dropEarlierStations()
	s.dropExpired()
	return s.Found
}

// addGap notes a gap, unless it has expired.
func (s *searcher) addGap(g *Gap) {
	if g.Until.UnixMilli() < s.expiredBefore {
		return
	}
	if n := len(s.Gaps); n == 0 || !s.Gaps[n-1].extend(g) {
		s.Gaps = append(s.Gaps, *g)
	}
}

// searchBlock reports whether it could read all that it needed.
func (s *searcher) searchBlock(b *block) (complete bool) {
	in, err := s.scan(b)
	if err != nil || len(s.pending) == 0 && !s.keys.occursIn(in.in.B) {
		return err == nil
	}
	for complete = true; in.next(); {
		r := &in.record
		if r.kind != store.Copied {
			s.current = nil
		}
		named := r.kind != store.Copied && r.kind != store.Emptied && r.kind != store.Uploaded
		if named && s.keys.occursIn(r.keys) && !s.identify(r) {
			complete = false
		}
		if s.current != nil || len(s.pending) > 0 {
			s.follow(r)
		}
	}
	return complete
}

// identify sets the current subject if the header confirms the keys of r. It reports whether it could read the header.
func (s *searcher) identify(r *record) bool {
	header, err := s.bytes(r.header)
	if errors.Is(err, errPruned) {
		s.noteErased(&followed{Subject: &Subject{MessageID: s.named[r.idKey()]}, arrived: r.entry, continues: r.mayContinue()})
		return true
	} else if err != nil {
		return false
	}
	m, err := message.DecodeHeader(header)
	if err != nil {
		return true // a record of the broker, and no message
	}
	selected, correlated := s.q.Selects(m)
	ids, id := s.ids[0], m.JMSMessageID()
	if correlated {
		ids = s.ids[1]
	}
	if selected && !ids[id] && len(ids) == MaxFound {
		s.More = true
	} else if selected {
		s.named[r.idKey()] = id
		traced, _ := message.TraceContextOf(m)
		ids[id], s.current = true, &Subject{id, m.Destination, traced, correlated, m.Original, m.Blank&message.NoHistory != 0}
	}
	return true
}

func (s *searcher) follow(r *record) {
	switch r.kind {
	case store.Scheduled, store.Cancelled, store.Enqueued, store.Copied:
		if s.current != nil && !r.isMarked() {
			s.arrive(r, &followed{s.current, r.entry, r.mayContinue(), r.isArrival() && r.place.InBin})
		}
	case store.Left:
		subject := s.current
		if f := s.pending[r.place.Home][r.pos.Seq]; f != nil {
			if subject = f.Subject; r.isErased() {
				s.noteErased(f)
			}
			if delete(s.pending[r.place.Home], r.pos.Seq); len(s.pending[r.place.Home]) == 0 {
				delete(s.pending, r.place.Home)
			}
		}
		isExit := !r.place.InBin || r.reason == store.ReasonConsumed || r.isErased()
		if subject != nil && isExit && !r.place.Subscription.IsInternal() {
			s.leave(r, subject, r.pos.Seq)
		}
	case store.Emptied:
		for seq, f := range s.pending[r.place.Home] {
			if r.isErased() {
				s.noteErased(f)
			}
			if !f.purged || r.isErased() {
				f.purged = true
				s.leave(r, f.Subject, seq)
			}
		}
	}
}

// arrive adds an arrival or an event of a job.
func (s *searcher) arrive(r *record, f *followed) {
	switch {
	case r.isErased():
		s.noteErased(f)
	case !r.isArrival():
		s.add(r, f.Subject, Step{Kind: r.kind, Job: r.job})
	case !r.place.Subscription.IsInternal():
		if s.pending[r.place.Home] == nil {
			s.pending[r.place.Home] = map[store.Seq]*followed{}
		}
		if s.pending[r.place.Home][r.pos.Seq] = f; !f.purged {
			s.add(r, f.Subject, Step{Kind: store.Enqueued, Place: *r.place, Seq: r.pos.Seq})
		}
	}
}

// leave adds the exit of a copy. A hidden or erased exit hides the arrival too.
func (s *searcher) leave(r *record, subject *Subject, seq store.Seq) {
	if r.hidden || r.isErased() {
		s.Steps = slices.DeleteFunc(s.Steps, func(e Step) bool { return e.Place.Home == r.place.Home && e.Seq == seq })
	} else {
		s.add(r, subject, Step{Kind: store.Left, Place: *r.place, Seq: seq})
	}
}

func (s *searcher) add(r *record, subject *Subject, e Step) {
	e.Entry, e.N, e.At, e.Subject = r.entry, r.n, instant(r.at), *subject
	if e.Kind == store.Left || e.Kind == store.Cancelled {
		e.Client, e.Reason, e.Cause = store.DecodeClient(r.actor), r.reason, string(r.cause)
	} else {
		e.Client, e.ArrivalReason = store.DecodeClient(r.sender()), r.reason
	}
	if s.Steps = append(s.Steps, e); len(s.Steps) == 2*maxSteps {
		s.shorten()
	}
}

// shorten leaves out the steps in the middle that exceed maxSteps.
func (f *Found) shorten() {
	if over := len(f.Steps) - maxSteps; over > 0 {
		f.Steps, f.Omitted = slices.Delete(f.Steps, maxSteps/2, maxSteps/2+over), f.Omitted+over
	}
}

// dropExpired drops the steps of the messages that left before the retention, whose files may be kept for other messages.
func (s *searcher) dropExpired() {
	current := map[string]bool{}
	for i := range s.Steps {
		e := &s.Steps[i]
		f := s.pending[e.Place.Home][e.Seq]
		if e.At.UnixMilli() >= s.expiredBefore || f != nil && !f.purged {
			current[e.MessageID] = true
		}
	}
	s.Steps = slices.DeleteFunc(s.Steps, func(e Step) bool { return !current[e.MessageID] })
}

// merge adds the result of another node. What remains a gap is what both lack.
func (f *Found) merge(other *Found) {
	f.Steps = append(f.Steps, other.Steps...)
	f.Omitted, f.More = max(f.Omitted, other.Omitted), f.More || other.More
	var common []Gap
	for _, a := range f.Gaps {
		for _, b := range other.Gaps {
			both := a
			if b.First > a.First {
				both.First, both.From = b.First, b.From
			}
			if b.Last < a.Last {
				both.Last, both.Until = b.Last, b.Until
			}
			if both.First <= both.Last {
				common = append(common, both)
			}
		}
	}
	f.Gaps = common
}

// finish puts the steps in order, each once.
func (f *Found) finish() {
	slices.SortStableFunc(f.Steps, compareSteps)
	f.Steps = slices.CompactFunc(f.Steps, func(a, b Step) bool { return compareSteps(a, b) == 0 })
	f.shorten()
}
