package leveldb

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// A subscription is a durable subscription on one topic.
type subscription struct {
	content.Target
	*collection
}

// A collector turns the state into backlogs and branches.
type collector struct {
	*opener
	names         map[int64]string // names of queues and topics, by collection key
	replaced      map[int64]bool   // the collections whose name a later collection has
	parts         map[int64]int32  // the Ref.Part of each topic, by collection key
	subscriptions map[int64]*subscription
	held          map[[2]int64]bool // pairs of subscription key and message position that a prepared XA branch has acknowledged
}

func (o *opener) collect() {
	c := &collector{opener: o, names: map[int64]string{}, replaced: map[int64]bool{}, parts: map[int64]int32{}, subscriptions: map[int64]*subscription{}, held: map[[2]int64]bool{}}
	all := o.state.collections
	maps.DeleteFunc(all, func(_ int64, coll *collection) bool { return coll.removed })
	keys := slices.Sorted(maps.Keys(all))
	c.identify(keys)
	for _, key := range keys {
		if all[key].kind == typeBranch {
			c.branch(key, all[key])
		}
	}
	for _, key := range keys {
		switch coll := all[key]; {
		case coll.kind == typeQueue && c.names[key] != "":
			o.Backlogs = append(o.Backlogs, &content.Backlog{Queue: c.names[key], Messages: c.queued(key, coll)})
		case c.subscriptions[key] != nil:
			o.Backlogs = append(o.Backlogs, c.backlog(key, c.subscriptions[key]))
		case coll.kind == typeUnknown && len(coll.entries) > 0:
			c.orphans(key, coll)
		case coll.kind != typeBranch && c.names[key] == "" && !c.replaced[key]:
			o.LeaveOut(fmt.Sprintf("collection %d %q", key, coll.meta), len(coll.entries), "it is neither a queue nor a topic")
		}
	}
	o.Normalize()
}

func (c *collector) damaged(format string, args ...any) {
	c.Damage = append(c.Damage, content.Damage{File: c.Dir, Reason: fmt.Sprintf(format, args...)})
}

// identify determines the names of the queues, topics and subscriptions in the index. If two
// collections have the same name, identify uses the later collection, as ActiveMQ does.
func (c *collector) identify(keys []int64) {
	seen := map[string]bool{}
	for _, key := range slices.Backward(keys) {
		coll := c.state.collections[key]
		if c.replaced[key] = seen[string(coll.meta)]; coll.kind != typeQueue && coll.kind != typeTopic || c.replaced[key] {
			continue
		}
		seen[string(coll.meta)] = true
		if scheme, name, _ := strings.Cut(string(coll.meta), "://"); scheme == "queue" || scheme == "topic" {
			c.names[key] = name
		} else if coll.kind == typeQueue && strings.Contains(scheme, ",") { // ActiveMQ puts no scheme before a list
			c.names[key] = string(coll.meta)
		}
		if coll.kind == typeTopic {
			c.reader.topics = append(c.reader.topics, c.names[key])
			c.parts[key] = int32(len(c.reader.topics))
		}
	}
	latest := map[[2]string]content.Target{} // by client and name
	for _, key := range slices.Backward(keys) {
		coll := c.state.collections[key]
		if coll.kind != typeSubscription {
			continue
		}
		var f content.Fields
		if err := f.Parse(coll.meta); err != nil {
			c.damaged("the subscription with the key %d cannot be decoded: %v", key, err)
			continue
		}
		id := fmt.Sprintf("%d %q %q", f[1].Int, f[2].Bytes, f[3].Bytes)
		if c.parts[f[1].Int] == 0 || seen[id] {
			continue // the subscription's topic was deleted, or a later subscription has replaced it
		}
		seen[id] = true
		topic := strings.ReplaceAll(cmp.Or(f[6].Text(), c.names[f[1].Int]), "topic://", "")
		t := content.Target{Client: f[2].Text(), Name: f[3].Text(), Selector: f[4].Text(), Topic: topic}
		name := [2]string{t.Client, t.Name}
		if latest[name] = cmp.Or(latest[name], t); coll.uncertain {
			if latest[name] != t || coll.sends == c.state.collections[coll.topic].sends {
				continue // nothing was sent to it after its removal
			}
			c.Revived = append(c.Revived, t)
			c.Warn("%s was removed, but the index still has it, so it is imported. Delete it if its client has not subscribed again", t)
		}
		c.subscriptions[key] = &subscription{t, coll}
	}
}

func ordered(entries map[int64]content.Ref) []content.Ref {
	all := make([]content.Ref, 0, len(entries))
	for _, seq := range slices.Sorted(maps.Keys(entries)) {
		all = append(all, entries[seq])
	}
	return all
}

// queued returns the messages of a queue in order, with those that others have displaced in the index.
func (c *collector) queued(key int64, coll *collection) []content.Ref {
	if len(coll.displaced) == 0 {
		return ordered(coll.entries)
	}
	c.Warn("queue://%s: after a restart, LevelDB has overwritten the index entries of %d pending messages. The import includes them, "+
		"but the order of the messages can change", c.names[key], len(coll.displaced))
	all := maps.Clone(coll.displaced)
	for seq, ref := range coll.entries {
		all[entry{seq, ref.Position}] = ref
	}
	var before, after []content.Ref
	for _, e := range slices.SortedFunc(maps.Keys(all), func(a, b entry) int { return cmp.Or(cmp.Compare(a.seq, b.seq), cmp.Compare(a.position, b.position)) }) {
		if e.position < coll.reusedAt {
			before = append(before, all[e])
		} else {
			after = append(after, all[e])
		}
	}
	return append(before, after...)
}

// backlog returns the pending messages of a subscription, which are the entries of its topic after
// the subscription's last acknowledgement.
func (c *collector) backlog(key int64, s *subscription) *content.Backlog {
	b := &content.Backlog{Target: s.Target}
	entries := c.state.collections[s.topic].entries
	var relisted []content.Ref
	for _, seq := range slices.Sorted(maps.Keys(entries)) {
		ref := entries[seq]
		ref.Part = c.parts[s.topic]
		if seq > s.acked && !c.held[[2]int64{key, ref.Position}] {
			// An acknowledged message is only flagged, because the rollback of a prepared branch moves the position back too.
			if _, open := s.history.open[seq]; !open && seq <= s.history.highest {
				ref.Redeliveries = max(ref.Redeliveries, 1)
			}
			b.Messages = append(b.Messages, ref)
			if s.history.hasAck(seq) {
				relisted = append(relisted, ref)
			}
		}
	}
	if s.acked > 0 { // otherwise the log can only add the messages of an earlier collection with the topic's key
		b.Skipped = []content.Skipped{c.skipped(key, s)}
		b.Skipped[0].Relisted = relisted
	} else if replaced := c.replacedAfter(c.state.gapEnd, key, s); len(replaced) > 0 {
		b.Skipped = []content.Skipped{{Messages: replaced}}
	}
	return b
}

// orphans recovers the queue messages of a collection whose defining record is lost. It takes the
// queue's name from the destination in each message.
func (c *collector) orphans(key int64, coll *collection) {
	c.damaged("the name of the destination with the key %d is lost. Only its queue messages can be recovered", key)
	queues := map[string]*content.Backlog{}
	for _, ref := range ordered(coll.entries) {
		m, err := c.Read(ref)
		if err != nil || m.Destination.Kind != wire.TypeQueue || m.Destination.Name == "" {
			continue
		}
		b := queues[m.Destination.Name]
		if b == nil {
			b = &content.Backlog{Queue: m.Destination.Name}
			queues[b.Queue], c.Backlogs = b, append(c.Backlogs, b)
		}
		b.Messages = append(b.Messages, ref)
	}
}

func (c *collector) branch(key int64, coll *collection) {
	id, err := content.Command[*wire.XATransactionID](coll.meta)
	if err != nil {
		c.damaged("the id of the prepared XA branch with the key %d cannot be decoded: %v", key, err)
		return
	}
	b := &content.Branch{ID: *id}
	copies := map[int64]int{}
	for _, ref := range ordered(coll.entries) {
		if copies[ref.Position]++; copies[ref.Position] == 1 {
			c.send(b, ref)
		}
	}
	// The copies of a message share one record, and a branch's entries name no destination.
	if lost := len(coll.entries) - len(copies); lost > 0 {
		c.damaged("%s has sent messages to several destinations, but LevelDB has stored only the first destination of each. "+
			"The other copies (%d) cannot be imported: send them again if the branch commits", b, lost)
	}
	for _, seq := range slices.Sorted(maps.Keys(coll.acks)) {
		c.acknowledge(b, coll.acks[seq])
	}
	c.Branches = append(c.Branches, b)
}

// send adds a sent message to the XA branch b. A topic message is added once for each durable
// subscription of the topic.
func (c *collector) send(b *content.Branch, ref content.Ref) {
	m, err := c.Read(ref)
	if err != nil {
		c.damaged("a message of %s is unreadable: %v", b, err)
		return
	}
	if m.Destination.Kind == wire.TypeQueue {
		b.Sends = append(b.Sends, content.Operation{Queue: m.Destination.Name, Message: ref})
		return
	}
	for _, key := range slices.Sorted(maps.Keys(c.subscriptions)) {
		if s := c.subscriptions[key]; c.names[s.topic] == m.Destination.Name {
			b.Sends = append(b.Sends, content.Operation{Target: s.Target, Message: ref})
		}
	}
}

// acknowledge adds an acknowledgement to the XA branch b, and removes the acknowledged message from
// the pending messages. meta identifies the message.
func (c *collector) acknowledge(b *content.Branch, meta []byte) {
	in := content.Cursor{Rest: meta}
	position := in.Int(8)
	in.Take(4) // skip the length of the message
	key, seq, subKey := in.Int(8), in.Int(8), in.Int(8)
	if in.Short {
		c.damaged("%s has acknowledged a message that the index does not identify. The message stays pending", b)
		return
	}
	from := c.state.collections[key]
	if from == nil || c.names[key] == "" {
		return
	}
	if from.kind == typeQueue {
		if ref, pending := from.take(entry{seq, position}); pending {
			b.Acks = append(b.Acks, content.Operation{Queue: c.names[key], Message: ref})
		}
		return
	}
	ref, pending := from.entries[seq]
	if ref.Position != position { // the number was used again
		ref = content.Ref{Position: position}
	}
	if s := c.subscriptions[subKey]; pending && s != nil && !c.held[[2]int64{subKey, position}] { // ActiveMQ delivers a held message again when its subscriber reconnects
		ref.Part, c.held[[2]int64{subKey, position}] = c.parts[key], true
		b.Acks = append(b.Acks, content.Operation{Target: s.Target, Message: ref})
	}
}
