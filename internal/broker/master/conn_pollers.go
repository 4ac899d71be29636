package master

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
)

// A poller is an HTTP client whose topic subscriptions outlive its requests. It has no connection whose end would
// show that it has missed messages. A record of the queueState therefore exists from its first subscription until
// it leaves. The value names the term and the poller's reader.
const pollerPrefix = "http "

// PollerTimeout is how long a poller may pause between two requests. ActiveMQ's HTTP sessions last as long.
const PollerTimeout = 30 * time.Minute

// A Poller is the record of one poller.
type Poller struct {
	master     *master
	key, value string
}

// PollerWasInterrupted reports whether the subscriptions of the named poller have ended while it was away. It reports each
// interruption once. The poller must have no open Poller.
func (b *Broker) PollerWasInterrupted(name string) (bool, error) {
	ms := b.current()
	if ms == nil || !ms.retained.state.awaitLoaded() {
		return false, broker.NotServing()
	}
	state, key := &ms.retained.state, pollerKey(name)
	interrupted := state.get(brokerRecords, key) != ""
	state.set(brokerRecords, key, "")
	return interrupted, nil
}

// AddPoller records a poller, and waits until the log has the record.
func (b *Broker) AddPoller(name string) (*Poller, error) {
	ms := b.current()
	if ms == nil {
		return nil, broker.NotServing()
	}
	p := &Poller{ms, pollerKey(name), fmt.Sprintf("%x/%x", ms.began.UnixNano(), ms.ids.Add(1))}
	ms.retained.state.set(brokerRecords, p.key, p.value)
	return p, ms.retained.state.sync("subscribe")
}

func pollerKey(name string) string { return pollerPrefix + broker.KeyIn("", name) }

// Remove deletes the record, unless a newer one has replaced it. It does not block.
func (p *Poller) Remove() {
	p.master.retained.state.deleteIf(brokerRecords, p.key, p.value)
}

// expirePollers deletes the records of earlier masters whose pollers have not returned.
func (ms *master) expirePollers() {
	state, term := &ms.retained.state, fmt.Sprintf("%x/", ms.began.UnixNano())
	if !state.awaitLoaded() || len(state.list(pollerPrefix)) == 0 || timing.Sleep(ms.ctx, PollerTimeout) != nil {
		return
	}
	for _, rec := range state.list(pollerPrefix) {
		if !strings.HasPrefix(rec.value, term) {
			state.deleteIf(brokerRecords, rec.key, rec.value)
		}
	}
}

// A poller's name includes its user, and its subscriptions check the permissions.

func (s *Scope) PollerWasInterrupted(name string) (bool, error) {
	return s.b.PollerWasInterrupted(name)
}
func (s *Scope) AddPoller(name string) (*Poller, error) { return s.b.AddPoller(name) }
