package master

import (
	"cmp"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An adoption is a claim while a new master processes it.
type adoption struct {
	relaywire.Claim
	by       *resumingSub
	source   *source
	stored   *queue.Entry // the message, if it is in the store
	purged   bool         // stored is in the bin
	delivery *delivery    // nil if the message is not adopted
	priority uint8        // of the adopted message
	err      error        // the message is not adopted, but may still exist
}

func (a *adoption) weak() bool { return a.returned() || a.by.weak() }

// adoptClaims gives each subscription its unacknowledged deliveries back, with their old IDs, and
// reports to the edges which messages no longer exist.
func adoptClaims(subs []*resumingSub) error {
	byShard := map[*shard]map[*mailbox][]*adoption{}
	for _, s := range subs {
		if s.owner.err != nil || s.sub == nil {
			continue
		}
		s.findSources()
		for i := range s.claims {
			if a := &s.claims[i]; a.source != nil {
				box := a.source.box
				if byShard[box.shard] == nil {
					byShard[box.shard] = map[*mailbox][]*adoption{}
				}
				byShard[box.shard][box] = append(byShard[box.shard][box], a)
			}
		}
	}
	for _, boxes := range byShard {
		for box, list := range boxes {
			boxes[box] = withoutConflicts(list)
		}
	}
	var adopting sync.WaitGroup
	errs := make(chan error, len(byShard))
	for s, boxes := range byShard {
		adopting.Go(func() { errs <- s.adopt(boxes) })
	}
	adopting.Wait()
	for range byShard {
		if err := <-errs; err != nil {
			return err
		}
	}
	for _, s := range subs {
		if s.sub != nil {
			s.finishClaims()
		}
	}
	return nil
}

// findSources sets the source of each claim whose mailbox the subscription still consumes from.
func (s *resumingSub) findSources() {
	stored, temps := map[uint64]*source{}, map[message.Destination]*source{}
	for _, l := range s.sub.currentSources() {
		if l.box.id != 0 {
			stored[uint64(l.box.id)] = l
		} else if !l.box.isTopicSubscriber() {
			temps[l.box.dest] = l
		}
	}
	live := s.sub.liveSource()
	for i := range s.claims {
		switch a := &s.claims[i]; {
		case a.Queue != 0:
			if a.source = stored[a.Queue]; a.source == nil {
				a.err = a.checkQueueIsGone()
			}
		case a.Dest.Kind.IsTopic():
			a.source = live
		default:
			a.source = temps[a.Dest]
		}
	}
}

// checkQueueIsGone returns an error if the claimed queue exists, although this master's rules deny it to the consumer.
func (a *adoption) checkQueueIsGone() error {
	if q, ok := a.by.sub.conn.master.cfg.Store.Queue(store.QueueID(a.Queue)); ok && q.Kind == store.KindQueue && q.Binned == nil {
		return broker.Errorf(broker.KindInUse, "resume", "the consumer holds messages of the queue %s, which it no longer reads", broker.Clip(q.Name))
	}
	return nil
}

// withoutConflicts sorts the claims of one mailbox by place, and keeps one claim for each message.
// If the claims do not show which delivery is the later one, both connections close, because the loser's settlement would have no effect.
func withoutConflicts(list []*adoption) []*adoption {
	slices.SortFunc(list, func(a, b *adoption) int {
		return cmp.Or(a.Place.Compare(b.Place), cmp.Compare(a.Identity, b.Identity), compareClaims(a, b), cmp.Compare(b.ID, a.ID))
	})
	kept := list[:0]
	for _, a := range list {
		if len(kept) == 0 || kept[len(kept)-1].Place != a.Place || kept[len(kept)-1].Identity != a.Identity {
			kept = append(kept, a)
		} else if !a.yieldsTo(kept[len(kept)-1]) && !a.Has(relaywire.DeliveryVolatile) {
			err := broker.Errorf(broker.KindInUse, "resume", "two consumers of %s hold the same message", a.source.box.dest)
			a.by.owner.err, kept[len(kept)-1].by.owner.err = err, err
		}
	}
	return kept
}

// returned reports whether an unanswered request may have returned the delivery itself. A claim that is only weak may instead
// have been acknowledged before its consumer closed.
func (a *adoption) returned() bool { return a.Has(relaywire.DeliveryWeak) }

// compareClaims puts the claim first that is probably the later delivery of a message.
func compareClaims(a, b *adoption) int {
	return cmp.Or(compareBools(a.weak(), b.weak()), compareBools(a.returned(), b.returned()), cmp.Compare(b.Count, a.Count))
}

// yieldsTo reports whether a may be dropped in favour of a claim that compareClaims puts first.
func (a *adoption) yieldsTo(first *adoption) bool {
	if a.by.owner == first.by.owner {
		return a.weak()
	}
	// A redelivery delay can lower the count, so a lower one proves nothing.
	return a.returned() && compareClaims(first, a) != 0 && first.Count >= a.Count
}

// adopt reads the claimed messages of the shard's mailboxes, and enters them as delivered.
func (s *shard) adopt(boxes map[*mailbox][]*adoption) error {
	covered, bin := map[*mailbox]queue.Place{}, sync.OnceValue(s.master.cfg.Store.InBin)
	for box, list := range boxes {
		last, err := s.readClaimed(box, list)
		if err == nil {
			err = s.readPurged(box, list, bin)
		}
		for _, a := range list {
			if a.stored == nil && !a.Has(relaywire.DeliveryVolatile) {
				a.err = storeError("resume", err)
			}
		}
		covered[box] = last
	}
	adopted := make(chan struct{})
	s.inbox.post(event{kind: evFunc, call: func() {
		now := s.now()
		for box, list := range boxes {
			box.open().SkipAdopted(covered[box])
			for _, a := range list {
				s.adoptOne(box, a, now)
			}
			s.mark(box)
		}
		close(adopted)
	}})
	select {
	case <-adopted:
		return nil
	case <-s.master.ctx.Done():
		return broker.NotServing()
	}
}

// readClaimed reads the headers of the claimed messages that are in the store. It returns the place
// up to which every stored message of the mailbox is claimed.
func (s *shard) readClaimed(box *mailbox, list []*adoption) (covered queue.Place, err error) {
	list = slices.DeleteFunc(slices.Clone(list), func(a *adoption) bool { return a.Has(relaywire.DeliveryVolatile) })
	w, n, contiguous := box.walk(), 1, true
	for len(list) > 0 {
		page, err := w.page(n, scanBytes)
		if err != nil || len(page) == 0 {
			return covered, err
		}
		hits := 0
		for i := range page {
			st := &page[i]
			for len(list) > 0 && storePos(list[0].Place).Less(st.Pos) {
				list = list[1:] // the message has left the queue
			}
			if len(list) == 0 || !list[0].adopts(st) {
				contiguous = false
				continue
			}
			if list[0].stored, err = s.loader.claimedEntry(box, st); err != nil {
				return covered, err
			}
			if contiguous {
				covered = list[0].Place
			}
			list, hits = list[1:], hits+1
		}
		n = min(4*hits+1, scanBatch)
		if !contiguous && len(list) > 0 && w.after.Less(posBefore(list[0].Place)) {
			w.seek(posBefore(list[0].Place))
		}
	}
	return covered, nil
}

// adopts reports whether st is the claimed message, and is still the consumer's.
func (a *adoption) adopts(st *store.Stored) bool {
	// A higher count than that of a returned claim shows that the request has taken effect, unless the client has reported a failure.
	requeued := a.returned() && !a.Has(relaywire.DeliveryCounted) && st.Count > a.Count
	return st.Pos == storePos(a.Place) && !st.Locked && !requeued
}

// readPurged reads the claimed messages that a purge has moved to the bin. Their acknowledgements remove
// them there.
func (s *shard) readPurged(box *mailbox, list []*adoption, bin func() []store.QueueInfo) error {
	list = slices.DeleteFunc(slices.Clone(list), func(a *adoption) bool { return a.stored != nil || a.returned() || a.Has(relaywire.DeliveryVolatile) })
	if len(list) == 0 {
		return nil
	}
	for _, q := range bin() {
		if q.Binned.Queue != box.id || q.Binned.How != store.HowPurged {
			continue
		}
		for _, a := range list {
			st, err := walkQueue(s.master.cfg.Store, q.ID).at(storePos(a.Place))
			if st != nil && !st.Locked {
				a.purged = true
				a.stored, err = s.loader.claimedEntry(box, st)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// adoptOne enters one message as delivered. The shard calls it.
func (s *shard) adoptOne(box *mailbox, a *adoption, now int64) {
	if a.stored == nil && !a.Has(relaywire.DeliveryVolatile) {
		return
	}
	l := a.source
	if a.Has(relaywire.DeliveryVolatile) && !a.namesMessageIn(box.open()) {
		return
	}
	// An earlier master may have given the message to another consumer. The claim is not weak if the
	// edge has missed that the master closed the consumer.
	if (a.weak() || a.stored != nil) && !a.Has(relaywire.DeliveryRedelivered) {
		a.Flags |= relaywire.DeliveryRedelivered | relaywire.DeliveryInherited
	}
	if a.purged && a.Place.Seq > box.intake.purged.Load() { // its acknowledgement frees no space
		box.intake.purged.Store(a.Place.Seq)
	}
	e := box.open().Adopt(queue.Claim{
		Place: a.Place, Stored: a.stored, Purged: a.purged, HoldsCredit: a.Has(relaywire.DeliveryHoldsCredit), Redelivered: a.Has(relaywire.DeliveryRedelivered), Inherited: a.Has(relaywire.DeliveryInherited),
		FirstInGroup: a.Has(relaywire.DeliveryFirst), GroupsRestored: a.by.assigned[l],
	}, l.consumer)
	if e == nil {
		if a.stored != nil && !a.purged { // the consumer has just left; the message must be read again
			box.machine.Restore(a.Place)
		}
		return
	}
	d := l.deliveryFor(e, now)
	d.ID, d.Destination = a.ID, box.dest
	if m, ok := e.Value.(*message.Message); ok {
		d.Destination, a.priority = box.destination(m), m.Priority
		d.topic = box.topicCounters(d.Destination)
		d.measure(m)
		e.Hidden = s.master.arrivedHidden(box.dest, m)
		s.master.trace.delivered(d, m)
	}
	if !e.Volatile && (e.Missing > 0 || !box.policy().Advise.Consumed) { // a redelivery would take a header for the whole message
		e.Value, e.Missing = nil, 0
	}
	box.stats.dispatched.Add(1)
	a.delivery = d
}

// namesMessageIn reports whether the volatile message at the claim's place is the claimed one.
func (a *adoption) namesMessageIn(machine *queue.Machine) bool {
	m, ok := machine.ValueAt(a.Place).(*message.Message)
	return ok && relaywire.IdentityOf(m) == a.Identity
}

// finishClaims makes the adopted deliveries outstanding, and reports the others to the edge.
func (s *resumingSub) finishClaims() {
	sub, rc := s.sub, s.owner.rc
	var lost []uint64
	sub.Mu.Lock()
	slices.SortFunc(s.claims, func(a, b adoption) int { return cmp.Compare(a.ID, b.ID) })
	for i := range s.claims {
		a := &s.claims[i]
		s.owner.err = cmp.Or(s.owner.err, a.err) // an acknowledgement would succeed and remove nothing
		if a.delivery == nil || sub.Closed() {
			lost = append(lost, a.ID)
			continue
		}
		d := &a.delivery.Delivery
		sub.Add(d, a.priority)
		sub.countUnacked(a.delivery.cost())
		a.delivery.countInFlight(1)
		if a.Has(relaywire.DeliveryCounted) {
			sub.Mark(d, broker.Retrying)
		}
		if a.Has(relaywire.DeliveryKept) {
			sub.Mark(d, broker.Kept)
		}
	}
	sub.Mu.Unlock()
	adopted := uint64(len(s.claims) - len(lost))
	sub.dispatched.Add(adopted)
	sub.conn.stats.dispatched.Add(adopted)
	if len(lost) > 0 {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeClaimsLost, Conn: rc.number, Sub: s.Number, IDs: lost})
	}
}

// claimedEntry returns the entry of an adopted message. Only the advisory of its consumption needs the body. The size always
// includes the body, because no page corrects it, and a trim subtracts it from the stored bytes.
func (l *loader) claimedEntry(box *mailbox, st *store.Stored) (*queue.Entry, error) {
	e, err := l.entry(box, st)
	if err != nil {
		return nil, err
	}
	if box.policy().Advise.Consumed {
		if loaded, _ := l.body(box, e, st); loaded { // an unreadable body costs only the advisory
			return e, nil
		}
	}
	e.Missing, e.Size = int(st.BodySize), e.Size+int(st.BodySize)
	return e, nil
}
