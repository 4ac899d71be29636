package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An outgoing is a message that is being sent, either in an op or in a transaction.
type outgoing struct {
	msg     *message.Message
	size    int64 // bytes that count as in flight
	missing int   // the length of a body that is only in the log, and not in msg

	// What the sender has requested.
	producer  broker.Producer
	shared    *sharedKeys     // set for a forwarded message, which may take several routes
	fedBefore map[string]bool // the consumer queues that an earlier broker has fed; see send_fed.go
	tag       requestTag
	note      *[2]string // owner and name of a note to store with the message, see SendOnce; may be nil
	only      *mailbox   // if not nil, the only target; the rules do not apply
	failed    failures   // failed deliveries at another broker
	kind      sendKind

	defaultMode bool // the route decides whether the message is persistent; see Producer.DefaultMode

	// What the broker has decided.
	xa        xaStage
	retain    bool           // the message becomes the retained message of its topic
	scheduled *scheduledSend // set for a scheduled message, which has no targets yet
	loggedAt  int64          // the time in the log, which the trace also gives the publication

	sendTargets
}

// A sendKind says where a message comes from.
type sendKind uint8

const (
	ordinarySend     sendKind = iota // from a client, a bridge, a will or the broker itself
	unconfirmedSend                  // from a client that waits for no answer; see Producer.NoReply
	importedSend                     // from another broker's store, to outgoing.only
	unrecordedImport                 // an importedSend whose topics are unknown; see message.ReachedUnknown
	copiedSend                       // an operator's copy
	movedSend                        // an operator's move, which is stored even if the message is not persistent
	retriedSend                      // a dead letter that is routed again, and is stored only if it is persistent
)

// keepsOlder reports whether a full queue refuses the message, even if its policy is to drop older messages.
func (k sendKind) keepsOlder() bool {
	return k == importedSend || k == unrecordedImport || k == copiedSend
}

// leavesSource reports whether the send removes the message from another queue.
func (k sendKind) leavesSource() bool { return k == movedSend || k == retriedSend }

// needsRecipient reports whether the message is refused if only mirrors would receive it; see dropLoneMirrors.
func (k sendKind) needsRecipient() bool { return k == copiedSend || k.leavesSource() }

// An xaStage says whether a message belongs to an XA branch that this master prepares or has prepared.
type xaStage uint8

const (
	xaUnprepared xaStage = iota
	xaPrepared           // the log has the message, even if it is not persistent
	xaBodyLost           // the message was prepared, but no node can read its body at the commit
)

// sendTargets is what the route has found for one message.
type sendTargets struct {
	boxes  []*mailbox
	stored int           // boxes[:stored] receive the message through the log, and the other boxes only in memory
	topics []topicTarget // topics whose non-durable subscribers receive the message
	epoch  *routeEpoch   // the epoch in which the message was routed

	recipients []*mailbox // boxes without the mirrors; set only if the kind needsRecipient
	late       []*mailbox // further targets of a prepared message, which have copies of their own; see lateCopies
	lanes      []uint8    // the lanes of boxes[:stored], if an earlier master has chosen them
	omitted    bool       // omitSkipped has removed a target
	keysIn     *mailbox   // the mailbox for keysRecord, if omitSkipped has left no stored target
}

// hasTargets reports whether the message goes to any mailbox or topic.
func (t *sendTargets) hasTargets() bool { return len(t.boxes)+len(t.topics) > 0 }

// hasUnstoredTargets reports whether a mailbox or topic receives the message only in memory.
func (t *sendTargets) hasUnstoredTargets() bool { return t.stored < len(t.boxes)+len(t.topics) }

// prepared reports whether an XA branch prepares the message, or has done so.
func (s *outgoing) prepared() bool { return s.xa != xaUnprepared }

// wantsStore reports whether the message is stored in those of its targets that are in the store.
func (s *outgoing) wantsStore() bool { return s.msg.Persistent || s.kind == movedSend || s.prepared() }

// logged reports whether the message needs a log entry.
func (s *outgoing) logged() bool {
	switch {
	case s.stored > 0, s.scheduled != nil, s.keysIn != nil:
		return true
	case s.xa == xaBodyLost: // it has lost the targets for which it was logged
		return true
	}
	return s.needsVolatileTarget()
}

func (s *outgoing) bodySize() int { return max(s.missing, len(s.msg.Body)) }

// lane returns the lane of the stored copy in boxes[i].
func (s *outgoing) lane(i int) uint8 {
	if s.lanes != nil {
		return s.lanes[i]
	}
	return s.boxes[i].lane(s.msg)
}

// targets appends the store targets of the message.
func (s *outgoing) targets(to []store.Target) []store.Target {
	to = slices.Grow(to, s.stored)
	for i, box := range s.boxes[:s.stored] {
		to = append(to, store.Target{Queue: box.id, Lane: store.Lane(s.lane(i))})
	}
	if s.needsVolatileTarget() {
		to = append(to, volatileTarget)
	}
	return to
}
