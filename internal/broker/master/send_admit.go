package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
)

// This file has the steps of admit, and its variant for the messages of the broker itself.

// admitted holds the resources that admit has reserved for a request.
type admitted struct {
	room     reservation
	inFlight int64 // the sum of the sizes of the sends
	claimed  int64 // see usage.claim
	entered  entered
	epoch    *routeEpoch
}

// leave must be called as soon as the request is proposed or given up.
func (a *admitted) leave() {
	a.entered.leave()
	a.epoch.leave()
}

// A requestWeight is the space that the messages of one request need, in bytes.
type requestWeight struct {
	inFlight int64
	disk     int64 // in the store or the spill
	logged   int64 // the part of disk that goes into the log
	spills   bool  // a copy may reach the spill
}

// weighRequest returns the space that routed messages need. It refuses a request for which no wait would help.
func (c *localConn) weighRequest(op string, sends []outgoing) (w requestWeight, err error) {
	var copies int64
	for i := range sends {
		s := &sends[i]
		if err := c.omitSkipped(s); err != nil {
			return w, err
		}
		if err := c.checkKeepable(op, s); err != nil {
			return w, err
		}
		own, further := s.weigh(&c.master.usage, w.inFlight)
		copies += further
		w.disk += own + further
		w.inFlight += s.size
		w.spills = w.spills || s.hasUnstoredTargets()
		if s.logged() {
			w.logged += own + further
		}
	}
	return w, c.master.usage.checkCopies(op, copies)
}

// weigh adds the copies of a routed message to s.size. It returns the size of the message, and that
// of its further stored copies. earlier is the size of the preceding messages of the request.
func (s *outgoing) weigh(u *usage, earlier int64) (own, copies int64) {
	if own = s.size; len(s.boxes) > 1 {
		own, copies = int64(s.msg.Size()), s.copyBytes()
		s.size = own*int64(max(len(s.boxes)-s.stored, 1)) + copies // each copy that is not logged may have to be spilled
	}
	s.size = max(s.size, u.fanOutWeight(s.topics, own, earlier))
	return own, copies
}

// copyBytes returns the size of the stored copies after the first. They share only the body.
func (s *outgoing) copyBytes() int64 {
	if s.stored <= 1 {
		return 0
	}
	return int64(s.stored-1) * int64(s.msg.Size()-len(s.msg.Body))
}

// checkCopies bounds the stored copies of one request, which every node holds in memory at once. The
// limit is the memory for the subscriptions themselves, so an ordinary message can reach all of them.
func (u *usage) checkCopies(op string, bytes int64) error {
	ms := u.master
	if bytes <= ms.cfg.Limits.Transaction || bytes <= ms.registry.resources.objects.capacity() {
		return nil
	}
	return broker.Errorf(broker.KindResourceLimit, op, "the headers of the copies for all queues and subscriptions would take at least %d bytes, and the limit is %d: "+
		"use fewer properties or smaller transactions, or raise broker.memory", bytes, max(ms.cfg.Limits.Transaction, ms.registry.resources.objects.capacity()))
}

// enterTargets makes the targets of a request final, and reserves a.inFlight and the space in its queues. It starts again
// if a target changes during a wait. After an error, a holds nothing.
func (c *localConn) enterTargets(a *admitted, w requestWeight, op string, by *broker.Principal, sends []outgoing, acks []*ackSet) (err error) {
	var credit reservation
	needs := func() (room reservation, err error) {
		if err := c.recheckRequest(by, sends, acks); err != nil {
			return nil, err
		}
		for i := range sends {
			if err := c.confirmTargets(op, &sends[i], &room); err != nil {
				return nil, err
			}
		}
		credit = room.deduct(acks)
		return room, nil
	}
	for {
		if a.room, err = c.awaitQueueSpace(op, w, &sends[0], needs); err != nil {
			return err
		}
		a.epoch = c.master.registry.enterEpoch(sends)
		reserved := true
		if a.epoch != nil && slices.ContainsFunc(sends, func(s outgoing) bool { return s.epoch.ended() }) {
			a.room.release() // the routes may have changed
			a.room, err = needs()
			reserved = err == nil && a.room.take() == nil
		}
		if reserved {
			if op == "send" && sends[0].failsAsAWhole() || a.entered.enterQueues(sends) {
				break
			}
			a.room.release()
			err = c.closedError(c.Ctx.Err()) // otherwise needs waits for the deletion
		}
		a.epoch.leave() // a hold must not wait for flow control, or for the reservation of a held send
		if c.master.admission.release(a.inFlight); err != nil {
			return err
		}
	}
	a.room = a.room.with(credit) // a purge can free the space of the consumed messages before the commit
	return nil
}

// failsAsAWhole reports whether nothing of a send takes effect if the log deletes its queue first.
func (s *outgoing) failsAsAWhole() bool {
	return len(s.boxes) <= 1 && len(s.topics) == 0 && s.note == nil
}

// confirmTargets makes the targets of a message final, and adds the space that they need to room.
func (c *localConn) confirmTargets(op string, s *outgoing, room *reservation) error {
	if err := c.refreshRoute(op, s); err != nil {
		return err
	}
	if err := c.omitSkipped(s); err != nil { // the route may be new, or a bridge may have connected
		return err
	}
	room.needFor(s)
	return nil
}

// admitNow is admit for a message of the broker itself. It ignores the disks, and returns the limit of
// a full queue instead of waiting for a consumer.
func (c *localConn) admitNow(op string, s *outgoing) (room reservation, full *queueFull, err error) {
	_, copies := s.weigh(&c.master.usage, 0)
	if err := c.master.usage.checkCopies(op, copies); err != nil {
		return nil, nil, err
	}
	if err := c.master.admission.acquire(c.Ctx, s.size); err != nil {
		return nil, nil, err
	}
	if err = c.confirmTargets(op, s, &room); err == nil {
		if full = room.takeSettled(c.Ctx); full == nil {
			return room, nil, nil
		}
		full.alias = c.auth().nameOf(full.box)
	}
	c.master.admission.release(s.size)
	return nil, full, err
}

// closedError replaces err with a KindNotMaster error if the connection's context has ended.
func (c *localConn) closedError(err error) error {
	if err == nil || c.Ctx.Err() == nil {
		return err
	}
	return &broker.Error{Kind: broker.KindNotMaster, Op: "send", Detail: "the connection is closed"}
}
