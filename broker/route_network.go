package broker

import (
	"slices"

	"github.com/quorate/quorate/broker/queue"
)

// A message that came from another broker of a network does not go back there: its consumer was here.
// If that consumer moves to the other broker, the message would wait for ever. So the policy may let it
// go back while nobody consumes here, as ActiveMQ's conditionalNetworkBridgeFilterFactory does.

// replay has the consumers at other brokers select what the policy lets them have now.
func (b *mailbox) replay(now int64) {
	all := b.consumers()
	switch {
	case slices.ContainsFunc(all, func(l *source) bool { return l.sub.spec.Via == "" }):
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

// replayAt returns when messages may go back that must not yet, else 0.
func (b *mailbox) replayAt(now int64) int64 {
	if at := b.remoteOnlySince + b.policy.ReplayDelay.Milliseconds(); b.remoteOnlySince > 0 && now < at {
		return at
	}
	return 0
}
