package master

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

func (s *subscription) SetNoLocal(on bool) {
	box := s.storedMailbox()
	if box == nil {
		return
	}
	var differs bool
	if box.durable != nil {
		changed := on != box.durable.NoLocal
		differs = box.noLocalChanged.Swap(changed) != changed
	} else {
		var client *string
		if on {
			client = new(string)
			*client = s.conn.Info().ClientID
		}
		differs = (box.omitsClient.Swap(client) != nil) != on
	}
	if differs {
		reg := &s.conn.master.registry
		reg.mu.Lock()
		reg.invalidateRoutesTo(box) // cached routes depend on the setting
		reg.mu.Unlock()
	}
}

// restoreNoLocal applies the options of an MQTT session whose client has not yet connected to this master.
func (ss *sessions) restoreNoLocal(ctx context.Context, client string) {
	ms := ss.master
	select {
	case <-ms.retained.loaded:
	case <-ctx.Done():
		return
	}
	ms.retained.mu.Lock()
	stored := session.Parse(slices.Collect(maps.Keys(ms.retained.notes[client])))
	ms.retained.mu.Unlock()
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, box := range reg.clients[client] {
		_, filter, _ := strings.Cut(box.durable.Name, ":")
		if s, ok := stored.Subscriptions[session.UnescapeCommas(filter)]; ok && session.IsSubscription(box.durable.Name) && s.NoLocal != box.noLocal() {
			box.noLocalChanged.Store(s.NoLocal != box.durable.NoLocal)
			reg.invalidateRoutesTo(box)
		}
	}
	for name, box := range reg.queueNames.WithPrefix(session.QueuePrefix(client)) {
		if !session.IsQueueOf(name, client) {
			continue
		}
		_, topic, _ := strings.Cut(strings.TrimPrefix(name, session.QueuePrefix(client)), ".VirtualTopic.")
		if stored.Subscriptions[session.UnescapeCommas(session.SwapSeparators(topic))].NoLocal && box.omitsClient.Swap(&client) == nil {
			reg.invalidateRoutesTo(box)
		}
	}
}

// fromOthers is the condition of a queue or durable subscription that omits the messages of one client.
func (b *mailbox) fromOthers(_ *message.Message, from *localConn) bool {
	client := b.omittedClient()
	return client == nil || from == nil || *client != from.localClient()
}

// omittedClient returns the id of that client, or nil.
func (b *mailbox) omittedClient() *string {
	if b.durable != nil && b.noLocal() {
		return &b.durable.Client
	}
	return b.omitsClient.Load()
}

// noLocal reports whether a durable subscription leaves out the messages of its own client.
func (b *mailbox) noLocal() bool { return b.durable.NoLocal != b.noLocalChanged.Load() }
