package migrate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// When a backlog exceeds its cache, ActiveMQ's TopicStorePrefetch reads the store from the last acknowledgement, and relies
// on its duplicate detection to skip the delivered messages. DurableTopicSubscription.deactivate removes from that detection
// the messages that a consumer leaves unacknowledged. ActiveMQ can then replay those messages. It subtracts each replay from the
// size of the backlog, and so hides as many messages at the end.
//
// The move therefore stops before the first replay. That replay stays at the head of the subscription, where it
// stops every later run too. It exists only in ActiveMQ's memory, so a restart ends the refusal. A restart is no remedy,
// because ActiveMQ 5.15.3 then hides the messages that precede the last acknowledged one.

var errReplay = &peer.Refused{Message: "ActiveMQ delivers moved messages again, and can hide as many others: " +
	"after the last run, stop it and run quorate import"}

// replayWindow is the number of acknowledged messages that a replayGuard remembers. It covers ActiveMQ's largest prefetch.
const replayWindow = 1 << 15

// A replayGuard detects the replays of one subscription. It keeps records of the acknowledged batches for the next run.
// A nil guard does nothing.
type replayGuard struct {
	records  *records
	restored map[string][]*record // the lines of the records of earlier runs
	seen     map[string]bool      // by replayKey
	kept     []*record            // oldest first
}

// replayKey identifies a stored message even if its sender has reused the id. It is no message key, so other readers of
// a record ignore it.
func replayKey(d *wire.MessageDispatch) string {
	return fmt.Sprintf("#%.10x", sha256.Sum256(fmt.Appendf(nil, "%s %d %d", copyKey(d), d.Message.MessageID.BrokerSequenceID, d.Message.BrokerInTime)))
}

// guardsReplay reports whether a replayGuard has written the record, which then represents no unfinished batch.
func (r *record) guardsReplay() bool { return r.messages == 0 && strings.HasPrefix(r.ids, "#") }

// cut ends the batch before its first replay, and returns errReplay if it had one.
func (g *replayGuard) cut(b *batch) error {
	if g == nil {
		return nil
	}
	all := b.messages
	*b = batch{}
	for _, d := range all {
		key := replayKey(d)
		if d.Message.Persistent && (g.seen[key] || g.restored[key] != nil) {
			return errReplay
		}
		g.seen[key] = true
		b.add(d)
	}
	return nil
}

// remember records that the old broker has confirmed the acknowledgement of a batch.
func (g *replayGuard) remember(ctx context.Context, sent *record, b *batch) error {
	if g == nil {
		return nil
	}
	r := &record{name: newBatchName(), from: sent.from, place: sent.place, ids: joinKeys(b.messages, replayKey)}
	if err := g.records.write(ctx, r); err != nil {
		return err
	}
	g.kept = append(g.kept, r)
	return g.forget(ctx, replayWindow+maxPrefetch)
}

// forget deletes the oldest records until fewer than n messages are remembered.
func (g *replayGuard) forget(ctx context.Context, n int) error {
	for g != nil && len(g.kept) > 0 && len(g.seen) >= n {
		if err := g.records.deleteNew(ctx, g.kept[0].name); err != nil {
			return err
		}
		for key := range strings.FieldsSeq(g.kept[0].ids) {
			delete(g.seen, key)
		}
		g.kept = slices.Delete(g.kept, 0, 1)
	}
	return nil
}
