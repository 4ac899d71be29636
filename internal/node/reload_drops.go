package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/client/endpoint"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/protocol/bridge"
	"github.com/quorate/quorate/internal/storage/store"
)

// dropSettings holds the settings whose change can drop pending messages. It has no secrets.
type dropSettings struct {
	Policies   policy.Set
	Connectors []connectorRoute
	Retention  retentionSettings
	Routes     string // a hash of the virtual destinations
}

// retentionSettings holds the settings that only a restart changes.
type retentionSettings struct {
	IdleDurables, BinTime       time.Duration
	BinLimit                    int64
	Scheduler, NoDurables       bool
	ConsumerDemand, QueueDemand bool
	MQTTQueues                  map[string]bool // by address of an MQTT connector: whether it has the subscriptionStrategy of virtual topics
}

type connectorRoute struct {
	Terms   bridge.Terms
	Brokers [][]string // the addresses of each remote broker
}

func (r *running) dropSettings() *dropSettings {
	m, u := &r.cfg.Messaging, &r.cfg.Usage
	binLimit := cmp.Or(u.BinLimit, cmp.Or(u.Store, math.MaxInt64)/10)
	demand := m.Virtual.ConsumerDemand && m.Advisories
	out := &dropSettings{Policies: r.messaging.Policies, Retention: retentionSettings{m.IdleDurables, u.BinTime, binLimit,
		m.Scheduler, r.messaging.NoDurables, demand, demand && m.Virtual.QueueDemand, map[string]bool{}}}
	for _, c := range r.cfg.Transports {
		if slices.Contains(c.Speaks, "mqtt") || slices.Contains(c.Speaks, "ws") {
			out.Retention.MQTTQueues[c.Bind] = c.VirtualTopics
		}
	}
	out.Routes = r.cfg.Fingerprints()["virtual destinations"]
	for _, network := range r.cfg.Networks {
		c := connectorRoute{Terms: *bridgeTerms(&network)}
		c.Terms.Password, c.Terms.RemotePassword = "", ""
		for _, b := range network.Brokers {
			c.Brokers = append(c.Brokers, b.Addresses)
		}
		out.Connectors = append(out.Connectors, c)
	}
	return out
}

func (r *dropSettings) connectors() (all []bridge.Connector) {
	for _, route := range r.Connectors {
		c := bridge.Connector{Terms: &route.Terms}
		for _, addresses := range route.Brokers {
			c.Brokers = append(c.Brokers, bridge.Far{Target: endpoint.Target{Addresses: addresses}})
		}
		all = append(all, c)
	}
	return all
}

// dropsPath is served only on the local socket.
const dropsPath = "/drops"

// AskDrops asks a running node which pending messages it would drop with another configuration. The node answers in every
// role, and without reading its files.
func AskDrops(ctx context.Context, socket *console.Client, next *config.Config) (lines []string, err error) {
	messaging, err := Messaging(next)
	if err != nil {
		return nil, err
	}
	err = socket.Ask(ctx, http.MethodPost, dropsPath, (&running{cfg: next, messaging: messaging}).dropSettings(), &lines)
	return lines, err
}

func readDropSettings(r io.Reader) (s dropSettings, ok bool) {
	err := json.NewDecoder(io.LimitReader(r, 64<<20)).Decode(&s)
	return s, err == nil && !slices.Contains(s.Policies.Drop.Only, nil)
}

// withDrops adds the route of AskDrops to a handler.
func (n *Node) withDrops(other http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != dropsPath {
			other.ServeHTTP(w, r)
			return
		}
		next, ok := readDropSettings(r.Body)
		if !ok {
			http.Error(w, "the body must be the settings that quorate restart sends", http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(n.drops(&next)) // an error means that the client has disconnected
	})
}

// drops describes the pending messages that the node would drop if next replaced its running settings.
func (n *Node) drops(next *dropSettings) []string {
	var queues []store.QueueInfo
	var others []string
	old := n.running.Load().dropSettings()
	if st := n.reload.store.Load(); st != nil {
		queues = queuesAfterCommits(st)
		others = retentionDrops(st, queues, &old.Retention, &next.Retention, n.env.Now())
		rerouted := next.Routes != old.Routes
		if (rerouted || !master.DiscardsAs(&old.Policies, &next.Policies, queues)) && n.waitsForSpace(st, queues, &old.Policies) {
			others = append(others, "dead letters or scheduled messages may be waiting for space in a full queue, and the changed routes, dead letter "+
				"strategies or limits could destroy them: first drain that queue, or raise only its limit")
		}
	}
	others = append(others, routeDrops(queues, old, next)...)
	hasBin := old.Retention.BinTime > 0 && next.Retention.BinTime > 0
	if b, err := n.masterBroker(); err == nil {
		if lines, err := b.ReloadDrops(next.Policies, hasBin); err == nil { // otherwise the node has just been demoted
			return append(lines, others...)
		}
	}
	return append(master.StoredDrops(queues, old.Policies, next.Policies, hasBin), others...)
}

// queuesAfterCommits returns the queues, and counts the sends of prepared XA branches as pending. No limit can refuse their commit.
func queuesAfterCommits(st *store.Store) []store.QueueInfo {
	messages, bytes := map[store.QueueID]uint64{}, map[store.QueueID]uint64{}
	for _, b := range st.Branches() { // first, so that a concurrent commit cannot hide its sends
		for _, t := range st.Touches(b.Xid) {
			for _, to := range t.Targets {
				messages[to.Queue]++
				bytes[to.Queue] += uint64(len(t.Header) + t.BodySize)
			}
		}
	}
	queues := st.Queues()
	for i := range queues {
		q := &queues[i]
		q.Depth, q.Bytes = q.Depth+messages[q.ID], q.Bytes+bytes[q.ID]
	}
	return queues
}

// waitsForSpace reports whether stored messages may be waiting for a full queue. Their final destination depends on
// too many rules to predict.
func (n *Node) waitsForSpace(st *store.Store, queues []store.QueueInfo, policies *policy.Set) bool {
	if b, err := n.masterBroker(); err == nil && b.HoldsDeadLetters() || master.HasFull(policies, queues) {
		return true
	}
	jobs, err := st.Jobs(store.JobPos{}, 1, 1)
	return err != nil || len(jobs) > 0 && jobs[0].Due < n.env.Now().Add(-time.Second).UnixMilli()
}

// changesStrategy reports whether MQTT clients can get another strategy: at their port, at a new one, or at every remaining one.
// hasQueues means that sessions have the queues of the virtual strategy. They may be older than the running connectors.
func changesStrategy(old, next map[string]bool, hasQueues bool) bool {
	uses := func(connectors map[string]bool, virtual bool, suffix string) bool {
		for address, v := range connectors {
			if v == virtual && strings.HasSuffix(address, suffix) {
				return true
			}
		}
		return false
	}
	if len(old) == 0 {
		return len(next) > 0 && !uses(next, hasQueues, "")
	}
	for address, virtual := range next {
		was, known := old[address]
		if port := address[max(strings.LastIndex(address, ":"), 0):]; !known && uses(old, virtual, port) && !uses(old, !virtual, port) {
			was, known = virtual, true // only the host has changed
		}
		if uses(old, !virtual, "") && (!known || was != virtual || !uses(next, !virtual, "")) {
			return true
		}
	}
	return false
}

// retentionDrops describes the stored messages that next would delete sooner than old, or never deliver.
func retentionDrops(st *store.Store, queues []store.QueueInfo, old, next *retentionSettings, now time.Time) (lines []string) {
	var backlogs []string
	for _, q := range queues {
		if q.Depth > 0 && isClientSubscription(q.Subscription) { // the restart disconnects the active ones too
			backlogs = append(backlogs, q.Subscription.Client+":"+q.Subscription.Name)
		} else if q.Depth > 0 && session.IsQueue(q.Name) {
			backlogs = append(backlogs, q.Name)
		}
	}
	if t := next.IdleDurables; len(backlogs) > 0 && t > 0 && (old.IdleDurables <= 0 || t < old.IdleDurables) {
		lines = append(lines, fmt.Sprintf("offlineDurableSubscriberTimeout would destroy the pending messages of these subscriptions after %s offline: %s", t, firstNames(backlogs)))
	}
	if next.NoDurables && !old.NoDurables && slices.ContainsFunc(queues, func(q store.QueueInfo) bool { return isClientSubscription(q.Subscription) }) {
		lines = append(lines, "with rejectDurableConsumers, the existing durable subscriptions would collect messages that no client can read")
	}
	ofSession := func(q store.QueueInfo) bool {
		if q.Subscription == nil {
			return session.IsQueue(q.Name)
		}
		return session.IsSubscription(q.Subscription.Name)
	}
	hasQueues := slices.ContainsFunc(queues, func(q store.QueueInfo) bool { return q.Subscription == nil && ofSession(q) })
	if changesStrategy(old.MQTTQueues, next.MQTTQueues, hasQueues) && slices.ContainsFunc(queues, ofSession) {
		lines = append(lines, "with another subscriptionStrategy, stored MQTT sessions can miss messages, and a connector without virtual topics does not deliver their queues")
	}
	if old.ConsumerDemand && !next.ConsumerDemand || old.QueueDemand && !next.QueueDemand {
		lines = append(lines, "without advisorySupport, useVirtualDestSubs or useVirtualDestSubsOnCreation, virtual topics can miss a backlog at another broker, "+
			"so first check that the NC-DS_ subscriptions there are empty")
	}
	var early uint64
	var size int64
	for _, q := range slices.Backward(st.InBin()) { // the newest entries stay
		size += int64(q.Bytes)
		if next.BinTime < old.BinTime && now.Sub(time.UnixMilli(q.Binned.Wall)) >= next.BinTime || next.BinLimit < old.BinLimit && size > next.BinLimit {
			early += q.Depth
		}
	}
	if early > 0 {
		lines = append(lines, fmt.Sprintf("up to %d messages in the bin exceed the new binTime or binLimit, and would be destroyed", early))
	}
	if old.Scheduler && !next.Scheduler {
		if jobs, err := st.Jobs(store.JobPos{}, 1, 1); err != nil || len(jobs) > 0 {
			lines = append(lines, "the scheduled messages would not be delivered while schedulerSupport is false")
		}
	}
	return lines
}

// isClientSubscription reports false for a queue, and for the subscriptions in which the broker keeps its own state.
func isClientSubscription(s *store.Subscription) bool {
	return s != nil && (s.Client != "" || !strings.HasPrefix(s.Topic, "ActiveMQ."))
}

// routeDrops describes the messages that the bridges would no longer relay.
func routeDrops(queues []store.QueueInfo, old, next *dropSettings) (lines []string) {
	var stored []bridge.Durable
	for _, q := range queues {
		if s := q.Subscription; isClientSubscription(s) {
			stored = append(stored, bridge.Durable{Name: s.Name, Topic: s.Topic})
		}
	}
	after := next.connectors()
	for _, c := range old.connectors() {
		if topics := c.CutOff(after, stored); len(topics) > 0 {
			lines = append(lines, fmt.Sprintf("networkConnector %q would relay fewer messages of the topics %s: a backlog at an earlier broker can be dropped, "+
				"so first check that the NC-DS_ subscriptions there are empty", c.Terms.Name, firstNames(topics)))
		}
	}
	return lines
}

func firstNames(names []string) string {
	const most = 10
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
