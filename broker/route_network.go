package broker

import (
	"slices"

	"github.com/quorate/quorate/broker/queue"
)

// In a network of brokers, a message is normally not forwarded back to a broker that it came from.
// If its consumer moves to that broker, the message is stranded. The policy can therefore allow the
// replay of messages while there is no local consumer, as ActiveMQ's
// conditionalNetworkBridgeFilterFactory does.

// replay switches the consumers of other brokers between their normal selector and their replay
// selector, as the policy requires.
func (b *mailbox) replay(now int64) {
	all := b.consumers()
	switch {
	case !b.policy().Replay || slices.ContainsFunc(all, func(l *source) bool { return l.sub.spec.Via == "" }):
		if b.remoteOnlySince == 0 {
			return // nothing has changed
		}
		b.remoteOnlySince = 0
	case b.remoteOnlySince == 0:
		b.remoteOnlySince = now
	}
	replays := b.remoteOnlySince > 0 && b.replayAt(now) == 0
	for _, l := range all {
		if l.replays == replays || !l.added || l.sub.replay == nil {
			continue
		}
		l.replays = replays
		sel := l.sub.selector
		if replays {
			sel = l.sub.replay
		}
		b.machine.Reselect(l.consumer, sel.String(), func(e *queue.Entry) bool { return selectsEntry(sel, e) })
	}
}

// replayAt returns the time at which a pending replay starts, or 0 if no replay is pending.
func (b *mailbox) replayAt(now int64) int64 {
	if at := b.remoteOnlySince + b.policy().ReplayDelay.Milliseconds(); b.remoteOnlySince > 0 && now < at {
		return at
	}
	return 0
}
