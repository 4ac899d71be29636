package master

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A bridge skips a message that has already passed its target, or exceeds its messageTTL. This file keeps such a message
// out of the bridge's durable subscription. Brokers with full subscriptions for each other would otherwise wait forever.

// A bridgeReach says which messages the last consumer of a bridge's subscription forwards.
type bridgeReach struct {
	target string          // the ID of the broker
	mark   string          // the consumer's clusterMark
	ttl    int             // negative: no limit
	conn   context.Context // ends with the consumer's connection
}

// noteBridge records the reach of a new consumer. The name alone is not enough, because a subscription with a backlog
// keeps it when the TTL is raised. The consumer alone is not enough, because any client can claim to be a bridge.
func (b *mailbox) noteBridge(c *localConn) {
	target := c.neighbour // the client id names it too, even if the mark is missing or outdated
	if !b.ofBridge() || c.clusterMark == "" || !strings.Contains(b.durable.Client, "_"+broker.NameOf(target)+"_inbound") {
		b.bridgeReach.Store(nil)
		return
	}
	reach := &bridgeReach{target: target, mark: c.clusterMark, ttl: -1, conn: c.Ctx}
	if named := b.namedTTL(); named > 0 && c.Info().MessageTTL > 0 {
		reach.ttl = max(named, c.Info().MessageTTL)
	}
	b.bridgeReach.Store(reach)
	b.gate.open()
}

// marks reports whether the name of a bridge's subscription has the mark of the cluster behind the connection.
func (c *localConn) marks(b *mailbox) bool {
	return c.clusterMark != "" && strings.Contains(strings.TrimSuffix(b.durable.Name, b.durable.Topic), c.clusterMark)
}

// namedTTL returns the messageTTL in the name of a bridge's subscription. It is negative if the name sets no limit.
func (b *mailbox) namedTTL() int {
	mark := bridgeMark.FindStringSubmatch(b.durable.Name)
	if mark == nil {
		return -1
	}
	if ttl, err := strconv.Atoi(mark[3] + mark[4]); err == nil {
		return ttl
	}
	return 1
}

func pathOf(m *message.Message) []string {
	return message.ParseBrokerPath(textProperty(m, message.BrokerPath))
}

// exceedsTTL reports whether a bridge with a messageTTL skips a message that has passed the brokers in path.
func exceedsTTL(path []string, ttl int) bool { return len(path) > 0 && 0 <= ttl && ttl <= len(path) }

// skips reports whether b is the subscription of a bridge that would skip a message. A bridge can return from an outage
// with a higher TTL, so only a subscription with a limit relies on the last one.
func (b *mailbox) skips(path []string, from *localConn) bool {
	if !b.ofBridge() {
		return false
	}
	if reach := b.bridgeReach.Load(); reach != nil {
		if broker.MayHavePassed(path, reach.target) {
			return true
		}
		return exceedsTTL(path, reach.ttl) && (reach.conn.Err() == nil || b.bounded(true))
	}
	return from.marks(b) && broker.MayHavePassed(path, from.neighbour)
}

// omitSkipped removes the subscriptions that would skip a forwarded message from its targets.
func (c *localConn) omitSkipped(s *outgoing) (err error) {
	forwardedToTopic := s.shared != nil && s.only == nil && len(s.topics) > 0
	if !forwardedToTopic || !slices.ContainsFunc(s.boxes, (*mailbox).ofBridge) {
		return nil
	}
	path, targets, stored := pathOf(s.msg), len(s.boxes), s.stored
	s.dropTargets(func(b *mailbox) bool {
		c.warnIfNamesake(b, path)
		return b.skips(path, c)
	})
	s.omitted = s.omitted || len(s.boxes) < targets
	if stored > 0 && s.stored == 0 {
		s.keysIn, err = c.master.retained.mailbox(c.Ctx, "send")
	}
	return err
}

// warnIfNamesake reports a message that the bridge of b would relay, if it did not take the sender for its own target.
// checkNamesakesLocked misses two brokers that are never connected at the same time. A refusal would also stop a cluster that
// has replaced the target.
func (c *localConn) warnIfNamesake(b *mailbox, path []string) {
	reach := b.bridgeReach.Load() // the client id cannot name the target, because names may contain underscores
	otherCluster := reach != nil && c.clusterMark != "" && c.clusterMark != reach.mark
	if !otherCluster || exceedsTTL(path, reach.ttl) {
		return
	}
	if name := broker.NameOf(c.neighbour); broker.MayBeSame(c.neighbour, reach.target) && c.master.host.ShouldLog("namesakes") {
		c.master.cfg.Logger.Warn("A bridge skips messages because their sender has the brokerName of its target: give each broker its own name, "+
			"or delete the subscription if its cluster no longer exists", "broker", broker.Clip(name), "remote", c.Info().Remote, "subscription", broker.Clip(b.name))
	}
}

// keysRecord is logged in place of a message whose stored targets were all omitted, because the store records duplicate
// keys only with a message. A new master removes all but the last of these records.
var keysRecord = (&stateRecord{queue: brokerRecords, key: "keys", value: "1"}).note().AppendHeader(nil)

// logsOnlyKeys reports whether keysRecord replaces the message in the log.
func (s *outgoing) logsOnlyKeys() bool { return s.stored == 0 && s.keysIn != nil }

// keysRecords holds the positions of the records that this master has stored and not yet removed.
type keysRecords struct {
	mu     sync.Mutex
	stored []store.Seq
}

// log adds the keys of s to a batch. It also removes two earlier records, so that those of a burst do not remain.
func (k *keysRecords) log(s *outgoing, b *store.Batch) {
	b.Enqueue(store.Enqueue{
		Targets: []store.Target{{Queue: s.keysIn.id}}, Header: keysRecord,
		Producer: s.producer.Name, Sequence: s.producer.Sequence, ID: s.producer.ID,
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	for range min(len(k.stored), 2) {
		b.Remove(s.keysIn.id, store.Pos{Seq: k.stored[0]})
		k.stored = k.stored[1:]
	}
}

func (k *keysRecords) applied(out *store.Outcome) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stored = append(k.stored, out.Seqs...)
}
