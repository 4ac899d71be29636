package queue

// A Source identifies where messages outside the window are kept.
type Source uint8

// Values of Source.
const (
	Stored    Source = iota // the replicated store
	Spilled                 // the spill, which holds volatile messages on disk
	Offloaded               // disk copies of volatile messages whose entries are still in the window; see Machine.Offload
)

// String returns the name of the source in lower case.
func (s Source) String() string { return [...]string{"stored", "spilled", "offloaded"}[s] }

// other returns Spilled for Stored, and Stored for Spilled.
func (s Source) other() Source { return Stored + Spilled - s }

// A backlog tracks how much of one source has been loaded into the window. The machine's backlog
// tracks all messages, and a view's backlog tracks only the messages that the view selects.
//
// Invariant: every tracked message that is pending in the source at or before frontier is in the
// window. If complete is set, all tracked messages are in the window.
type backlog struct {
	frontier Place
	complete bool
	loading  bool
	missed   Place // first message that was excluded from the window during the current load, or zero
}

func (b *backlog) covers(p Place) bool { return b.complete || !b.frontier.Less(p) }

// coversOrLoads reports whether a read has passed p, or may be passing it now.
func (b *backlog) coversOrLoads(p Place) bool { return b.loading || b.covers(p) }

// begin records the start of a read after the frontier.
func (b *backlog) begin() { b.loading, b.missed = true, Place{} }

// exclude records that the message at p stays in the source. Messages from p onward may be missing
// from the window.
func (b *backlog) exclude(p Place) {
	if b.complete || p.Compare(b.frontier) <= 0 {
		b.frontier = p.Before()
	}
	b.complete = false
	if b.missed == (Place{}) || p.Less(b.missed) {
		b.missed = p
	}
}

// absorb extends b by the range that o covers.
func (b *backlog) absorb(o *backlog) {
	b.complete = b.complete || o.complete
	if b.frontier.Less(o.frontier) {
		b.frontier = o.frontier
	}
}

// loaded records that the range (after, last] was read, and advances the frontier. end indicates
// that the source had no more messages. The frontier stops before any message that was excluded
// during the read, because the page may lack that message. If the window was shrunk during the
// read, a gap separates the frontier from the page. The frontier then does not move, and the page
// is requested again.
func (b *backlog) loaded(after, last Place, end bool) {
	b.loading = false
	if b.complete || b.frontier.Less(after) {
		return
	}
	missed := b.missed != (Place{})
	if missed && !last.Less(b.missed) {
		last = b.missed.Before()
	}
	if b.frontier.Less(last) {
		b.frontier = last
	}
	b.complete = end && !missed
}
