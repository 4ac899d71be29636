package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the methods of Scope that change nothing. Statistics need any permission for their destination, and
// messages need the read permission.

// visible removes the items whose destinations the user may not see.
func visible[T any](s *Scope, all []T, destination func(*T) message.Destination) []T {
	if s.user == nil {
		return all
	}
	kept := all[:0]
	for i := range all {
		if d := destination(&all[i]); d.IsZero() || s.sees(d) {
			kept = append(kept, all[i])
		}
	}
	return kept
}

func (s *Scope) Find(keep func(*Found) bool) []Found {
	return visible(s, s.b.Find(keep), (*Found).Destination)
}

func (s *Scope) Walk(fn func(*Found) bool) {
	s.b.Walk(func(f *Found) bool { return !s.sees(f.Destination()) || fn(f) })
}

func (s *Scope) Each(fn func(*DestinationStats)) {
	s.b.Each(func(d *DestinationStats) {
		if s.sees(d.Destination) {
			fn(d)
		}
	})
}

// Tally calls fn with Found.Counted for each destination of the whole broker, without its names. The argument is valid
// only until fn returns.
func (s *Scope) Tally(fn func(*DestinationStats)) {
	var d DestinationStats
	var unnamed store.Subscription
	s.b.Walk(func(f *Found) bool {
		d = f.Counted()
		if d.Destination.Name = ""; d.Durable != nil {
			d.Durable = &unnamed
		}
		fn(&d)
		return true
	})
}

func (s *Scope) Destinations() []DestinationStats {
	return visible(s, s.b.Destinations(), func(d *DestinationStats) message.Destination { return d.Destination })
}

func (s *Scope) Destination(d message.Destination) (DestinationStats, bool) {
	if !s.sees(d) {
		return DestinationStats{}, false
	}
	return s.b.Destination(d)
}

func (s *Scope) Durable(client, name string) (DestinationStats, bool) {
	if d, exists := s.b.Durable(client, name); exists && s.sees(d.Destination) {
		return d, true
	}
	return DestinationStats{}, false
}

// SubscribersOf returns those of Destinations and Consumers that are durable subscriptions, consumers or browsers of d.
func (s *Scope) SubscribersOf(d message.Destination) (durables []DestinationStats, consumers []ConsumerStats) {
	durables, consumers = s.b.DurablesOf(d)
	consumers = slices.Concat(s.b.ConsumersOf(d), s.b.browsersOf(d), consumers)
	return visible(s, durables, func(d *DestinationStats) message.Destination { return d.Destination }),
		visible(s, consumers, func(c *ConsumerStats) message.Destination { return c.Spec.Destination })
}

func (s *Scope) Consumers() []ConsumerStats {
	return visible(s, s.b.Consumers(), func(c *ConsumerStats) message.Destination { return c.Spec.Destination })
}

// ConsumersOf shows a consumer of several destinations as one of d, unless the user may see them all.
func (s *Scope) ConsumersOf(d message.Destination) []ConsumerStats {
	if !s.sees(d) {
		return nil
	}
	all := s.b.ConsumersOf(d)
	for i := range all {
		if !s.sees(all[i].Spec.Destination) {
			all[i].Spec.Destination = d
		}
	}
	return all
}

func (s *Scope) Producers() []ProducerStats {
	return visible(s, s.b.Producers(), func(p *ProducerStats) message.Destination { return p.Destination })
}

// SenderPage lists the senders of d. It omits the name of a destination that leads to d, unless the user may see it.
func (s *Scope) SenderPage(d message.Destination, l Listing) (page []SenderStats, total int) {
	if !s.sees(d) {
		return nil, 0
	}
	page, total = partOf(l, slices.DeleteFunc(s.b.SendersOf(d), func(o SenderStats) bool { return !l.matches(o.Connection, o.ClientID, o.User, o.Remote) }))
	for i := range page {
		if !s.sees(page[i].To) {
			page[i].To = d
		}
	}
	return page, total
}

func (s *Scope) SenderCount(d message.Destination) int {
	if !s.sees(d) {
		return 0
	}
	return s.b.SenderCount(d)
}

func (s *Scope) Blocked() []BlockedStats {
	all := visible(s, s.b.Blocked(), func(b *BlockedStats) message.Destination { return b.Destination })
	if s.MayRead(everything) != nil {
		for i := range all {
			all[i].Why = "a limit is reached" // the full text names other destinations
		}
	}
	return all
}

// SendLimit omits the usage, unless the user may see all destinations.
func (s *Scope) SendLimit(d message.Destination) string {
	limit, usage := s.b.SendLimit(d)
	switch {
	case limit == "" || !s.sees(d):
		return ""
	case s.MayRead(everything) != nil:
		return limit
	}
	return limit + ": " + usage
}

func (s *Scope) Browse(ctx context.Context, name string, q Question) (Page, error) {
	if err := s.MayRead(asQueue(name)); err != nil {
		return Page{}, err
	}
	return s.b.Browse(ctx, name, q)
}

// Tap checks the permission only once. The reader calls MayRead before it shows a message.
func (s *Scope) Tap(name, selector string) (*Tap, error) {
	if err := s.MayRead(asQueue(name)); err != nil {
		return nil, err
	}
	return s.b.Tap(name, selector)
}

func (s *Scope) BrowseDurable(ctx context.Context, client, name string, q Question) (Page, error) {
	const op = "browse"
	_, box, err := s.b.lookupDurable(op, client, name)
	if err == nil && s.user != nil {
		err = s.user.mayReadMailbox(box)
	}
	if err != nil {
		return Page{}, err
	}
	return box.browse(ctx, op, q)
}

func (s *Scope) Count(ctx context.Context, name string, q Question) (int, Page, error) {
	if err := s.MayRead(asQueue(name)); err != nil {
		return 0, Page{}, err
	}
	return s.b.Count(ctx, name, q)
}

func (s *Scope) DeadLetterGroups(ctx context.Context, name string, q GroupQuery) (GroupScan, error) {
	if err := s.MayRead(asQueue(name)); err != nil {
		return GroupScan{}, err
	}
	return s.b.DeadLetterGroups(ctx, name, q)
}

func (s *Scope) Groups(ctx context.Context, name string) ([]GroupStats, error) {
	if err := s.MayRead(asQueue(name)); err != nil {
		return nil, err
	}
	return s.b.Groups(ctx, name)
}

func (s *Scope) CachedSelectors(ctx context.Context, queue string) ([]string, error) {
	if err := s.maySee(asQueue(queue)); err != nil {
		return nil, err
	}
	return s.b.CachedSelectors(ctx, queue)
}

// InBin lists the entries with scheduled messages only for a user who may see all destinations.
func (s *Scope) InBin() []Discard { return visible(s, s.b.InBin(), (*Discard).source) }

func (s *Scope) Discarded(id uint64) (Discard, bool) {
	if d, exists := s.b.Discarded(id); exists && s.sees(d.source()) {
		return d, true
	}
	return Discard{}, false
}

// source returns the destination whose permissions apply to a bin entry. Removed jobs can have any destination.
func (d *Discard) source() message.Destination {
	if d.Jobs {
		return everything
	}
	return d.Destination
}

// Jobs lists the jobs that a client of the same user could browse.
func (s *Scope) Jobs(after store.JobPos, n int) ([]Job, error) {
	for {
		page, err := s.b.Jobs(after, n)
		if err != nil || len(page) == 0 {
			return page, err
		}
		after = page[len(page)-1].At
		if page = slices.DeleteFunc(page, func(j Job) bool { return s.user.mayManage(access.Read, j.Message) != nil }); len(page) > 0 {
			return page, nil
		}
	}
}

// Branches lists the branches that a client of the same user could recover.
func (s *Scope) Branches() ([]store.Branch, error) {
	all, err := s.b.Branches()
	return s.visibleBranches(all), err
}

func (s *Scope) Holding(name string) ([]store.Branch, error) {
	if err := s.maySee(asQueue(name)); err != nil {
		return nil, err
	}
	all, err := s.b.Holding(name)
	return s.visibleBranches(all), err
}

func (s *Scope) visibleBranches(all []store.Branch) []store.Branch {
	if s.MayRead(everything) == nil {
		return all
	}
	return slices.DeleteFunc(all, func(b store.Branch) bool { return s.mayEndBranch(b) != nil })
}

func (s *Scope) mayEndBranch(b store.Branch) error {
	if b.State != store.BranchPrepared {
		return s.user.mayForget(b.Xid)
	}
	return s.user.mayEnd(s.user.master.branches.known(b.Xid))
}

// Trace omits the events and copies in destinations that the user may not read.
func (s *Scope) Trace(ctx context.Context, q *trace.Query) (trace.Trace, error) {
	t, err := s.b.Trace(ctx, q)
	if s.MayRead(everything) == nil {
		return t, err
	}
	forbidden := func(e trace.Event) bool { return s.MayRead(e.Destination) != nil }
	t.Events, t.Logged = slices.DeleteFunc(t.Events, forbidden), slices.DeleteFunc(t.Logged, forbidden)
	events := slices.Concat(t.Events, t.Logged)
	t.Copies = slices.DeleteFunc(t.Copies, func(c trace.StoredCopy) bool { return s.MayRead(c.Destination) != nil })
	t.Contexts = slices.DeleteFunc(t.Contexts, func(c trace.Context) bool {
		hasEvent := slices.ContainsFunc(events, func(e trace.Event) bool { return e.MessageID == "" || e.MessageID == c.MessageID })
		return !hasEvent && !slices.ContainsFunc(t.Copies, func(stored trace.StoredCopy) bool { return stored.Message.JMSMessageID() == c.MessageID })
	})
	return t, err
}
