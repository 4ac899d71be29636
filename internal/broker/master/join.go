package master

import (
	"cmp"

	"github.com/quorate/quorate/internal/message"
)

// A join gives a new subscription the earlier messages of its topics, and then attaches it to them. The
// subscription receives each message once, and the earlier messages first.
//
// The earlier messages have three sources:
//
//   - the retained message of each topic (join_retained.go);
//   - the retroactiveBuffer of each topic (join_buffered.go);
//   - with Spec.Backfill, the backlogs of other durable subscriptions (join_backlogs.go).
//
// They go to one of two targets. A liveJoin posts them to the mailbox of a non-durable subscription, and a
// backfill stores them for a durable one.
type join struct {
	to       joinTarget
	retained *retainedReplay
	backlogs *backlogReader // nil if no backlog is copied
}

// A joinTarget is the side of a join that depends on whether the subscription is durable.
type joinTarget interface {
	retainedTarget

	// deliver passes on a retained or buffered message, with the bytes that admit has returned. It does not block.
	deliver(m *message.Message, admitted int64)

	// flushIfFull bounds the memory of the delivered messages. It may wait for the log.
	flushIfFull() error

	// buffered returns the messages of the retroactive buffers, unless attach replays them.
	buffered() []*message.Message

	// newestThatFit returns the end of a list of messages, if the subscription must do without the others.
	newestThatFit(all []*message.Message) []*message.Message

	// holdSends returns when no send can add to the sources without also reaching the attached subscription.
	holdSends(retained *retainedReplay) (release func(), err error)

	// attach makes the subscription receive new messages. The sends are held.
	attach() error
}

// A deliverFunc is joinTarget.deliver or a replacement for it.
type deliverFunc func(m *message.Message, admitted int64)

// run performs the join. Publishers wait only during its last steps, which wait neither for flow control nor
// for a client.
func (j *join) run() error {
	// Read the sources.
	if err := j.readAheadOfBacklogs(); err != nil {
		return err
	}
	if err := j.backlogs.catchUp(); err != nil {
		return err
	}
	defer j.retained.begin()()
	if err := j.backlogs.catchUp(); err != nil { // up to the beginning of the replay, which collects the later messages
		return err
	}
	if err := j.readRetained(j.retained, j.to.deliver); err != nil {
		return err
	}
	if err := j.catchUp(); err != nil { // to shorten the hold
		return err
	}

	// Hold the sends, catch up with the last of them, and attach.
	release, err := j.to.holdSends(j.retained)
	if err != nil {
		return err
	}
	defer release()
	if err := j.catchUp(); err != nil {
		return err
	}
	return j.to.attach()
}

// readAheadOfBacklogs delivers the retained and buffered messages that no backlog has. As in ActiveMQ, they
// precede the backlogs, which are usually newer.
func (j *join) readAheadOfBacklogs() error {
	if j.backlogs == nil {
		return nil
	}
	retained := j.retained.withoutLater() // the backlogs may have later messages that inBacklogs lacks
	defer retained.begin()()
	buffered := j.to.buffered()
	inBacklogs, err := j.backlogs.prepare()
	if err != nil || len(inBacklogs) == 0 {
		return err
	}
	deliver := func(m *message.Message, admitted int64) {
		if !inBacklogs.has(m) {
			j.to.deliver(m, admitted)
		}
	}
	if err := j.readRetained(retained, deliver); err != nil {
		return err
	}
	return j.deliverAll(buffered, deliver)
}

// readRetained delivers the retained messages, one topic at a time.
func (j *join) readRetained(retained *retainedReplay, deliver deliverFunc) error {
	for _, topic := range retained.topics() {
		if err := retained.replayStored(topic, deliver); err != nil {
			return err
		}
		if j.backlogs == nil { // otherwise older messages of the backlogs must come first
			if err := retained.catchUp(deliver); err != nil {
				return err
			}
		}
		if err := j.to.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

// catchUp delivers the messages that were published since its last call. It lists the retained and buffered
// messages before it reads the backlogs, so that those which a backlog has keep their place in it.
func (j *join) catchUp() error {
	var later []*message.Message
	if err := j.retained.catchUp(func(m *message.Message, _ int64) { later = append(later, m) }); err != nil {
		return err
	}
	later = append(later, j.to.buffered()...)
	if err := j.backlogs.catchUp(); err != nil {
		return err
	}
	return j.deliverAll(later, j.to.deliver)
}

// deliverAll delivers messages that are in memory already.
func (j *join) deliverAll(all []*message.Message, deliver deliverFunc) error {
	for _, m := range j.to.newestThatFit(all) {
		deliver(m, 0)
		if err := j.to.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

// findsMessages reports whether run would find an earlier message. It delivers none. The result can be true
// in spite of an error.
func (j *join) findsMessages() (found bool, err error) {
	retained := j.retained.withoutLater()
	defer retained.begin()()
	inBacklogs, err := j.backlogs.dryRun()
	err = cmp.Or(err, j.readRetained(retained, func(*message.Message, int64) { found = true }))
	return len(j.to.buffered())+len(inBacklogs) > 0 || found, err
}
