package broker

import (
	"context"
	"math"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// seizedAtOnce is how many messages an operation takes in one step.
const bulkStepSize = 500

// A Selection says which messages of a queue an operation is about: those that all of its
// fields hold for. The zero value selects all.
type Selection struct {
	Places   []Place // of some messages; nil: any
	ID       string  // the JMSMessageID
	Selector string
	UpTo     Place // what came later is left alone, see Page.UpTo; empty: what comes from now on
	Most     int   // messages at most, the first ones; 0: no bound
}

// A Change says what an operation on messages has done.
type Change struct {
	Done int // messages
	Busy int // that are selected and stay, because consumers have them
	Left int // that stay because nothing would keep them where they were to go
}

// Remove removes messages of a queue, wherever they stand in it; BringBack brings them back. Those
// that consumers have stay with them. An error comes with what was done until then.
func (b *Broker) Remove(ctx context.Context, name string, s Selection) (Change, error) {
	const op = "remove"
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	z := &bulkOp{box: box, reason: ReasonRemoved}
	if r.usesBin(ctx, op) {
		if z.bin, err = r.removalBins.find(ctx, r, box); err != nil {
			return Change{}, err
		}
	}
	return r.runBulkOp(ctx, op, s, z)
}

// Move moves messages of a queue to another destination, as if they had been sent there, each
// in one operation of the log. Otherwise it is as Remove.
func (b *Broker) Move(ctx context.Context, name string, s Selection, to message.Destination) (Change, error) {
	const op = "move"
	if err := checkNames(op, to); err != nil {
		return Change{}, err
	}
	if to == (message.Destination{Kind: message.Queue, Name: name}) {
		return Change{}, errorf(KindInvalidArgument, op, "the messages are in %s already", to)
	}
	return b.runMove(ctx, op, name, s, func(r *master, m *message.Message) (*outgoing, error) {
		c := r.asCopy(m)
		c.Original, c.Destination = m.Destination, to
		on := &outgoing{msg: c, forceStore: true}
		return on, r.route(r.ctx, op, on, r.scheduler.c)
	})
}

// SendBack moves dead letters of a queue back to where they died: the queue, the durable subscription, or the
// topic if that subscription is not there any more. Each is moved in one logged operation, as it was before it
// died but without an expiration. Change.Left counts those that would get to nobody; what is no dead letter is
// not meant.
func (b *Broker) SendBack(ctx context.Context, name string, s Selection) (Change, error) {
	const op = "retry"
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	wants := func(m *message.Message) bool { // one that an operator has moved from a dead letter queue to this one is not to go back there
		return retryable(m) && (box.isDLQ() || !r.cfg.Policies.isDLQ(m.Original.Name))
	}
	return r.runBulkOp(ctx, op, s, &bulkOp{box: box, reason: ReasonRetried, filter: wants, to: func(r *master, m *message.Message) (*outgoing, error) {
		sub := r.subscriptionNamed(m)
		if sub == nil && !r.canRetry(m) {
			return nil, nil
		}
		back := &outgoing{msg: withoutDeadLetterFields(r.asCopy(m))}
		if sub != nil {
			back.boxes = []*mailbox{sub}
			return back, nil
		}
		if !m.Original.Kind.IsTopic() {
			q, err := r.queue(r.ctx, op, m.Original)
			back.boxes = []*mailbox{q}
			return back, err
		}
		return back, r.route(r.ctx, op, back, r.scheduler.c)
	}})
}

// Retry sends all dead letters of a queue back, as SendBack does, and returns how many it moved.
func (b *Broker) Retry(ctx context.Context, name string) (int, error) {
	c, err := b.SendBack(ctx, name, Selection{})
	return c.Done, err
}

// A forwarder says where a message goes that is moved: nil if it stays. It may take time.
type forwarder func(*master, *message.Message) (*outgoing, error)

// matcher gives what decides about an entry, and where to look.
func (s *Selection) matcher(op string) (match func(*queue.Entry) bool, after, upTo queue.Place, err error) {
	sel, err := parseSelector(op, s.Selector)
	if err != nil {
		return nil, after, upTo, err
	}
	var places map[queue.Place]bool
	if s.Places != nil {
		places = map[queue.Place]bool{}
		first := queue.Place{Lane: math.MaxUint8, Seq: math.MaxUint64}
		for _, p := range s.Places {
			at, err := p.parse(op)
			if err != nil {
				return nil, after, upTo, err
			}
			places[at] = true
			if at.Less(first) {
				first = at
			}
			if upTo.Less(at) {
				upTo = at
			}
		}
		after = first.Before()
	}
	return func(e *queue.Entry) bool {
		return (places == nil || places[e.Place]) && (s.ID == "" || hasID(e.Value.(*message.Message), s.ID)) && selectsEntry(sel, e)
	}, after, upTo, nil
}

// A seizing is an operation that takes messages out of a queue. Its shard has it.
type bulkOp struct {
	queue.Seizure
	box       *mailbox
	reason    Reason
	actor     *traceLabel
	left      int                         // to be taken at most
	mark      queue.Place                 // what came since is not meant
	to        forwarder                   // nil: the messages are removed …
	bin       store.QueueID               // … and go there; 0: they are gone
	memory    bool                        // only what is not stored is meant
	filter    func(*message.Message) bool // nil: any
	open      int                         // taken, and neither moved nor back yet
	more      bool
	cancelled bool // nobody waits for it any more
	change    Change
	done      chan Change
}

func (b *Broker) runMove(ctx context.Context, op, name string, s Selection, to forwarder) (Change, error) {
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return Change{}, err
	}
	return r.runBulkOp(ctx, op, s, &bulkOp{box: box, reason: ReasonMoved, to: to})
}

// seized has an operation done, whose mailbox and way for messages are set.
func (r *master) runBulkOp(ctx context.Context, op string, s Selection, z *bulkOp) (Change, error) {
	box := z.box
	match, after, last, err := s.matcher(op)
	if err != nil || s.Places != nil && len(s.Places) == 0 {
		return Change{}, err
	}
	mark, err := s.UpTo.parse(op)
	if err != nil {
		return Change{}, err
	}
	z.actor = operatorLabel(userOf(ctx))
	z.left, z.mark, z.done = s.Most, mark, make(chan Change, 1)
	if s.Most <= 0 {
		z.left = math.MaxInt
	}
	var id []byte
	if s.ID != "" {
		id = []byte(s.ID)
	}
	z.Seizure = queue.Seizure{Text: id, After: after, UpTo: last, Header: z.to == nil, Memory: z.memory, Taken: z.taken,
		Match: func(e *queue.Entry) bool {
			return !e.Since(z.mark) && match(e) && (z.filter == nil || z.filter(e.Value.(*message.Message)))
		}}
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		box.shard.releaseHeld(box)
		if s.UpTo == "" { // what it sends must not come round again
			z.mark = box.open().Mark()
		}
		z.step()
	}})
	select {
	case c := <-z.done:
		return c, nil
	case <-ctx.Done():
		return z.interrupt(), &Error{Kind: KindInternal, Op: op, Detail: "it was ended before all messages were looked at", Err: ctx.Err()}
	case <-r.ctx.Done():
		return Change{}, &Error{Kind: KindNotMaster, Op: op, Detail: "the broker stops"}
	}
}

// interrupt ends the operation early, and says what it has done.
func (z *bulkOp) interrupt() Change {
	result := make(chan Change, 1)
	z.box.shard.inbox.post(event{kind: evFunc, box: z.box, call: func() {
		z.cancelled = true
		result <- z.change
	}})
	select {
	case c := <-result:
		return c
	case <-z.box.shard.r.ctx.Done():
		return Change{}
	}
}

// step takes the next messages.
func (z *bulkOp) step() {
	if z.cancelled || z.box.deleted.Load() {
		z.finish()
		return
	}
	z.box.open().Seize(&z.Seizure, min(z.left, bulkStepSize))
}

// taken gets the messages of a step.
func (z *bulkOp) taken(list []*queue.Entry, busy int, next bool) {
	z.change.Busy += busy
	z.left -= len(list)
	z.open += len(list)
	z.box.pendingMoves += len(list)
	z.more = next && z.left > 0
	switch {
	case len(list) == 0:
		z.advance()
	case z.to != nil:
		z.box.shard.r.wg.Go(func() { z.send(list) })
	default:
		for _, e := range list {
			z.box.shard.moves.add(z.box.shard, dlqMove{box: z.box, entry: e, msg: e.Value.(*message.Message), reason: z.reason, actor: z.actor, bin: z.bin, then: func() {
				z.box.stats.dequeued.Add(1)
				z.moved()
			}})
		}
	}
}

// send finds where messages go, and has the shard move them.
func (z *bulkOp) send(list []*queue.Entry) {
	s := z.box.shard
	for _, e := range list {
		m := e.Value.(*message.Message)
		on, err := z.to(s.r, m)
		if err != nil {
			s.r.logFailure(err, "cannot move a message: it stays", "from", z.box.dest.String(), "id", m.ID)
		}
		s.inbox.post(event{kind: evFunc, box: z.box, call: func() {
			if on == nil || err != nil {
				z.putBack(e)
				return
			}
			s.moves.add(s, dlqMove{box: z.box, entry: e, msg: m, reason: z.reason, actor: z.actor, letter: on.msg, to: dlqTarget{boxes: on.boxes}, onNoTarget: func() { z.putBack(e) }, then: func() {
				for _, t := range on.topics {
					s.r.currentTopic(t.topic).publish(on.msg, nil, 0, true)
				}
				z.moved()
			}})
		}})
	}
}

func (z *bulkOp) moved() {
	z.change.Done++
	z.closed()
}

// stays puts back what nothing would keep elsewhere.
func (z *bulkOp) putBack(e *queue.Entry) {
	if z.box.machine != nil {
		z.box.machine.Release(e)
	}
	z.box.shard.releaseMove(z.box)
	z.change.Left++
	z.closed()
}

func (z *bulkOp) closed() {
	if z.open--; z.open == 0 {
		z.advance()
	}
}

func (z *bulkOp) advance() {
	if z.more {
		z.box.shard.inbox.post(event{kind: evFunc, box: z.box, call: z.step}) // others have their turn
		return
	}
	z.finish()
}

func (z *bulkOp) finish() {
	select {
	case z.done <- z.change:
	default:
	}
}
