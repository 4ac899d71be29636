package broker

import (
	"errors"
	"sync"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// sending is the part of an op, or one message of a transaction, that is a
// message on its way.
type outgoing struct {
	msg        *message.Message
	producer   Producer
	boxes      []*mailbox     // where it is to be kept
	topics     []topicTarget  // whose live subscriptions get it
	stored     int            // it is logged for so many of boxes, the first
	size       int64          // what it counts for in the admission
	scheduled  *scheduledSend // it waits for its time; then boxes and topics are empty
	bare       bool           // msg is without its body, which the log has
	forceStore bool           // it is stored where that is possible, though it may not be persistent
	only       *mailbox       // it goes there and nowhere else; nil: where its destination leads
	failed     uint32         // deliveries in vain before it came here
	retain     bool           // it is the retained message of its topic from now on
	note       *[2]string     // owner and name of a note that is made with it, see SendOnce; nil: none
}

// logged reports whether the log has to know of the message.
func (s *outgoing) logged() bool { return s.stored > 0 || s.scheduled != nil }

// A Producer numbers its messages, so that one sent twice across a failover is
// found [M16]. The zero Producer is not checked.
type Producer struct {
	Name     string
	Sequence uint64 // from 1

	// New is for a protocol that knows that the message was not sent before. If its number
	// was used, then by an earlier client of the same name, and the message is taken all the same.
	New bool

	// ID is for who does not number its messages: one that was sent to the same
	// destination under the same ID is found, among the last of the whole cluster. At most
	// MaxDuplicateID bytes.
	ID string

	// Forwarded marks a message from another broker, whose Name or ID includes its destination.
	// It may arrive over several bridges with different logins, so users who may remove the destination's
	// messages share its key. All other producers are separate for each user.
	Forwarded bool
}

// ProducerWindow is how many numbers are remembered for a Producer's name, up to the highest.
const ProducerWindow = store.ProducerWindow

// MaxDuplicateID bounds Producer.ID, in bytes.
const MaxDuplicateID = 512

// id names a message for the store.
func (p *Producer) id(to message.Destination) (string, error) {
	if p.ID == "" {
		return "", nil
	}
	id := p.ID + "\x00" + to.String()
	if len(p.ID) > MaxDuplicateID || len(id) > store.MaxSentID {
		return "", errorf(KindInvalidArgument, "send", "an id of %d bytes for a message to %.100s, at most %d are allowed, and %d with the destination",
			len(p.ID), to, MaxDuplicateID, store.MaxSentID)
	}
	return id, nil
}

// Send accepts a message. It blocks while too many bytes are in flight and,
// for Limits.SendTimeout at most, while the disk is full; Ready tells so
// beforehand. An error means that the message was refused and done will not be
// called. Otherwise done, which may be nil, is called in the order of the
// connection's requests: without an error the message is held by the majority,
// if it is persistent and goes to something durable. With tx, done only says
// that the transaction has it. The message must not change afterwards.
func (c *Conn) Send(m *message.Message, tx *Tx, done func(error)) error {
	return c.SendFrom(Producer{}, m, tx, done)
}

// SendFrom is Send for a message that its producer numbered. A message whose
// number was seen before is confirmed and otherwise ignored.
func (c *Conn) SendFrom(p Producer, m *message.Message, tx *Tx, done func(error)) error {
	return c.sendTo(outgoing{msg: m, producer: p}, tx, done)
}

// SendTo is Send for a message that goes to the queue or the durable subscription that a consumer
// of this connection reads from, and nowhere else: no composite, mirror or other subscription gets it,
// and no schedule or time stamp changes it. So a message that another broker has distributed takes
// its place here. failed is how often it was delivered there in vain.
func (c *Conn) SendTo(to *Subscription, m *message.Message, failed uint32, tx *Tx, done func(error)) error {
	box := to.storedMailbox()
	switch {
	case !c.is(to.conn) || box == nil:
		return errorf(KindInvalidDestination, "send", "%s is neither one queue nor a durable subscription of this connection", to.spec.Destination)
	case box.durable == nil && box.dest != m.Destination, box.durable != nil && !box.subscribesTo(m.Destination.Name):
		return errorf(KindInvalidDestination, "send", "a message to %s for a consumer of %s", m.Destination, to.spec.Destination)
	}
	if err := box.checkNoDrop(m, tx); err != nil {
		return err
	}
	return c.sendTo(outgoing{msg: m, only: box, failed: failed}, tx, done)
}

// place returns the one mailbox in the store that a subscription reads from, nil if there is none.
func (s *Subscription) storedMailbox() *mailbox {
	if s.browser != nil {
		return s.browser.at.Load()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sources) != 1 || s.sources[0].box.id == 0 {
		return nil
	}
	return s.sources[0].box
}

// sendTo is SendFrom for a message that may have a place of its own.
func (c *Conn) sendTo(s outgoing, tx *Tx, done func(error)) error {
	m, p := s.msg, &s.producer
	if c.r.cfg.Virtual.PathSeparators != "" && s.only == nil {
		m = c.r.dottedMessage(m)
	}
	if err := c.usable("send"); err != nil {
		return err
	}
	if max := c.r.cfg.Limits.MessageSize; len(m.Body) > max {
		return errorf(KindResourceLimit, "send", "a body of %d bytes, the limit for one message is %d", len(m.Body), max)
	}
	if err := c.maySend(m.Destination); err != nil {
		return err
	}
	if m = c.stripForgedOrigin(m); c.r.cfg.UserIDs {
		m = c.withUserID(m)
	}
	if c.r.managesJobs(m.Destination) {
		return c.manageJobs(m, done)
	}
	if !m.ReplyTo.IsZero() && s.only == nil && c.r.answersStatistics(m.Destination) {
		return c.answerStatistics(m, done)
	}
	if c.r.stamped && s.only == nil && !IsMigrationQueue(m.Destination) {
		m = c.r.stamp(m)
	}
	if retains(m) {
		s.retain, m = true, m.Without(propRetain)
	}
	var err error
	if m.Wire.Essential() {
		if m, err = c.admitPayload(m); err != nil {
			return err
		}
	}
	if p.ID, err = p.id(m.Destination); err != nil {
		return err
	}
	c.separateByUser(p, m.Destination)
	s.msg, s.size = m, int64(m.Size())
	if err := c.r.routeOrSchedule(c.ctx, &s, c); err != nil {
		return err
	}
	c.sendsTo(m.Destination)
	if tx != nil {
		return tx.send(s, done)
	}
	if err := c.admit(&s); err != nil {
		return err
	}
	if err := c.refreshRoute("send", &s); err != nil {
		c.r.admission.release(s.size)
		return err
	}
	o := &op{name: "send", done: done, bytes: s.size, send: s}
	c.stats.enqueued.Add(1)
	if !s.logged() {
		o.bytes, o.shardBytes = 0, s.size
		o.local = func() { c.publish(&o.send, nil) }
		c.submit(o)
		return nil
	}
	b := new(store.Batch)
	o.send.log(c.r, b)
	o.applied = sendApplied
	c.propose(o, b)
	return nil
}

// Ready gives nil if a message of n bytes would be accepted at once, else a
// channel that is closed when it is worth asking again. A protocol that asks
// before Send can go on reading a bounded number of frames and handle the
// acknowledgements among them [S4].
func (c *Conn) Ready(n int, persistent bool) <-chan struct{} {
	if c.r.usage.full(persistent, int64(n)) != nil {
		return c.r.usage.wait()
	}
	return c.r.admission.ready(int64(n))
}

func (c *Conn) admit(s *outgoing) error {
	u := &c.r.usage
	if u.full(s.logged(), s.size) != nil {
		if err := u.awaitSpace(c.ctx, c, s.logged(), s.size, s.msg.Destination); err != nil {
			return c.closedError(err)
		}
	}
	for _, box := range s.boxes {
		if err := c.awaitQueueSpace(c.ctx, box, s.size); err != nil {
			return c.closedError(err)
		}
	}
	size := s.size
	s.size *= int64(max(len(s.boxes)-s.stored, 1)) // each copy that is not logged may have to be spilled
	if err := c.r.admission.acquire(c.ctx, s.size); err != nil {
		return c.closedError(err)
	}
	if s.logged() {
		u.take(size)
	}
	return nil
}

// gone replaces the error of an ended context.
func (c *Conn) closedError(err error) error {
	if err == nil || c.ctx.Err() == nil {
		return err
	}
	return &Error{Kind: KindNotMaster, Op: "send", Detail: "the connection has ended"}
}

// log adds what the log has to know of the message to a batch.
func (s *outgoing) log(r *master, b *store.Batch) {
	if s.scheduled != nil {
		s.schedule(r, b)
		return
	}
	s.enqueue(b)
	if s.note != nil {
		note := noteOf(s.note[0], s.note[1])
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: r.retained.box.id}}, Header: note.AppendHeader(nil)})
	}
}

var headers = sync.Pool{New: func() any { b := make([]byte, 0, 512); return &b }}

// enqueue adds the message to a batch.
func (s *outgoing) enqueue(b *store.Batch) {
	var few [4]store.Target
	targets := s.targets(few[:0])
	h := headers.Get().(*[]byte)
	*h = s.msg.AppendHeader((*h)[:0])
	b.Enqueue(store.Enqueue{
		Targets: targets, Header: *h, Body: s.msg.Body,
		Producer: s.producer.Name, Sequence: s.producer.Sequence, ID: s.producer.ID,
	})
	headers.Put(h)
}

// targets appends where the store is to put the message.
func (s *outgoing) targets(to []store.Target) []store.Target {
	for _, box := range s.boxes[:s.stored] {
		to = append(to, store.Target{Queue: box.id, Lane: store.Lane(box.lane(s.msg))})
	}
	return to
}

// errNumberUsed is for a new message that the store took for one that was sent again.
var errNumberUsed = errors.New("the message has the number of an earlier one")

// sent has the outcome of one logged message.
func sendApplied(o *op, res store.Result) error {
	if res.Ops[0].Code == store.Duplicate && o.send.producer.New {
		return errNumberUsed
	}
	if n := o.send.note; n != nil && len(res.Ops) > 1 {
		o.c.r.retained.noted(noteOf(n[0], n[1]), &res.Ops[1])
	}
	return o.c.publish(&o.send, &res.Ops[0])
}

// sendUnchecked logs a message again, without its number.
func (o *op) sendUnchecked() {
	o.send.producer, o.send.msg = Producer{}, o.c.r.asCopy(o.send.msg)
	var b store.Batch
	o.send.log(o.c.r, &b)
	o.c.r.cfg.Store.Propose(&b, o.outcome)
}

// publish gives a message to the mailboxes, at the places that the store gave
// it (out) or as a volatile one (nil), and to the live subscriptions. Its bytes
// are given back to the admission by the last shard that has it, if no operation
// has them.
func (c *Conn) publish(s *outgoing, out *store.Outcome) error {
	arrived := 0
	if out != nil {
		switch out.Code {
		case store.Done, store.NoQueue:
		case store.Duplicate:
			if s.producer.New {
				return &Error{Kind: KindInvalidArgument, Op: "send", Detail: "message " + s.msg.ID, Err: errNumberUsed}
			}
			c.duplicate(s)
			return nil
		default:
			return errorf(KindInternal, "send", "the message did not enter %s: %v", s.msg.Destination, out.Code)
		}
		if s.scheduled != nil {
			c.r.scheduler.arrived(store.JobPos{Due: s.scheduled.due, ID: out.Job})
			c.r.trace.scheduled(s.msg, out.Job, c)
			return nil
		}
	}
	for i := range s.topics {
		c.r.trace.published(s.topics[i].topic, s.msg, c)
	}
	bytes := s.size
	if out != nil {
		arrived, bytes = s.arrive(out, c), 0
	}
	rest := s.boxes[s.stored:]
	enqueued := arrived > 0 || len(rest) > 0
	for i := len(s.topics) - 1; i >= 0; i-- {
		t := c.r.currentTopic(s.topics[i].topic)
		subscribed := t.publish(s.msg, c, bytes, enqueued)
		if subscribed {
			bytes = 0
		}
		if advise := &t.policy.Advise; advise.Delivery || advise.IfNoConsumers {
			c.advise(s, t, subscribed)
		}
	}
	for i, box := range rest {
		admitted := int64(0)
		if i == len(rest)-1 {
			admitted, bytes = bytes, 0
		}
		c.adviseQueue(s, box)
		box.enqueueVolatile(s.msg, c, admitted)
	}
	if bytes > 0 {
		c.r.admission.release(bytes)
	}
	if s.missed(out) {
		return errorf(KindInvalidDestination, "send", "a queue that %s goes to was deleted because it was inactive at the same moment: the message has to be sent again", s.msg.Destination)
	}
	if out != nil && arrived == 0 && len(rest) == 0 && len(s.topics) == 0 {
		return errorf(KindInvalidDestination, "send", "%s was deleted", s.msg.Destination)
	}
	c.countMissing(s, out)
	return nil
}

// duplicate counts a message that is confirmed and dropped because the store had it before.
func (c *Conn) duplicate(s *outgoing) {
	l := c.r.ledgerOf(s.msg.Destination)
	if l == nil && len(s.boxes) > 0 {
		l = &s.boxes[0].ledger
	}
	c.r.notEnqueued(ReasonDuplicate, s.msg.Destination, l, s.msg, c)
}

// countMissing counts a confirmed message without a target, and each target that was deleted
// before the log applied the message.
func (c *Conn) countMissing(s *outgoing, out *store.Outcome) {
	if to := s.msg.Destination; len(s.boxes)+len(s.topics) == 0 {
		c.r.notEnqueued(ReasonNoRoute, to, c.r.ledgerOf(to), s.msg, c)
	}
	for i, box := range s.boxes[:s.stored] {
		if out != nil && (i >= len(out.Seqs) || out.Seqs[i] == 0) {
			c.r.notEnqueued(ReasonDestinationDeleted, box.dest, box.topicLedger, s.msg, c)
		}
	}
}

// bodySize is the length of the body, or 1 if only the log has it.
func (s *outgoing) bodySize() int {
	if s.bare {
		return 1
	}
	return len(s.msg.Body)
}

// missed reports whether a queue was collected just before the message came.
func (s *outgoing) missed(out *store.Outcome) bool {
	if out == nil {
		return false
	}
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] == 0 && box.lastUse.ended() {
			return true
		}
	}
	return out.Code == store.NoQueue && s.stored > 0 && s.boxes[0].lastUse.ended()
}

// arrive tells the shards where the store put a message, and says in how many
// mailboxes it is.
func (s *outgoing) arrive(out *store.Outcome, from *Conn) (n int) {
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] != 0 {
			n++
			if box.retained != nil {
				box.retained.arrived(s.msg, store.Pos{Lane: store.Lane(box.lane(s.msg)), Seq: out.Seqs[i]}, s.bodySize())
				continue
			}
			box.enqueued(s.msg, s.bare, out.Seqs[i], from)
			box.shard.inbox.post(event{kind: evArrive, box: box, msg: s.msg, bare: s.bare, seq: uint64(out.Seqs[i]), failed: s.failed})
		}
	}
	return n
}
