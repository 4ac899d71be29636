package openwire

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// With syncDurableSubs, a remote broker requests the list of this broker's durable subscriptions to
// the topics in its dynamicallyIncludedDestinations. The list is sent after the login. It must be
// complete, because ActiveMQ deletes each durable subscription of its bridge that has no subscriber
// in the list, together with the backlog.

// A durablesRequest holds the topics and options of a request for the list of durable
// subscriptions.
type durablesRequest struct {
	all     []string
	forced  []string // topics with ?forceDurable=true: every consumer counts as a durable subscriber
	virtual bool     // useVirtualDestSubs: consumers of virtual destinations also count
	counts  bool     // pendingCounts: see withCounts
	qos     bool     // changedQoS: see withChangedQoS
	inParts bool     // see wire.ListInParts
}

// parseDurablesRequest parses the properties of a network connector, and reports whether they
// request the list of durable subscriptions.
func parseDurablesRequest(connectorProperties string) (topics durablesRequest, requested bool) {
	values := map[string]string{}
	for _, p := range java.ParseProperties(connectorProperties) {
		values[p.Name] = p.Value
	}
	for entry := range strings.SplitSeq(strings.Trim(values["dynamicallyIncludedDestinations"], "[]"), ",") {
		name, options, _ := strings.Cut(strings.TrimSpace(entry), "?")
		if d, err := message.ParseDestination(name); err == nil && d.Kind == message.Topic {
			topics.all = append(topics.all, d.Name)
			if slices.Contains(strings.Split(strings.ToLower(options), "&"), "forcedurable=true") {
				topics.forced = append(topics.forced, d.Name)
			}
		}
	}
	topics.virtual, topics.qos = values["useVirtualDestSubs"] == "true", values["changedQoS"] == "true"
	topics.counts, topics.inParts = values["pendingCounts"] == "true", values[wire.ListInParts] == "true"
	return topics, values["syncDurableSubs"] == "true"
}

// matchingTopics returns the topics of a subscription that match one of the patterns. A
// subscription may name several topics, separated by commas.
func matchingTopics(patterns []string, topics string) []string {
	if slices.Contains(patterns, ">") {
		return []string{topics}
	}
	return slices.DeleteFunc(strings.Split(topics, ","), func(name string) bool {
		return !slices.ContainsFunc(patterns, func(p string) bool { return wildcard.Match(p, name) })
	})
}

// withCounts adds to the list of durable subscriptions the message counts that quorate migrate
// needs to verify that no messages remain. This is an extension that ActiveMQ does not have. Each
// entry's MaximumPendingMessageLimit is set to the number of pending messages plus one, so 0 means
// unknown. An extra entry without a destination means that the user's permissions hide a
// subscription or a prepared transaction, or that the user cannot list a scheduled message.
func (c *connection) withCounts(list []*wire.ConsumerInfo) []*wire.ConsumerInfo {
	pending, hidden := c.bc.Backlogs()
	for _, s := range list {
		if n, ok := pending[[2]string{s.ClientID, s.SubscriptionName}]; ok {
			s.MaximumPendingMessageLimit = int32(min(n+1, math.MaxInt32))
		}
	}
	if hidden {
		list = append(list, &wire.ConsumerInfo{})
	}
	return list
}

// These patterns match the names in which MQTT stores the first QoS of a subscription.
var (
	mqttDurable = regexp.MustCompile(`^(AT_LEAST|EXACTLY)_ONCE:(.*)`)
	mqttQueue   = regexp.MustCompile(`^Consumer\.([^.]*):(AT_LEAST|EXACTLY)_ONCE\.VirtualTopic\.(.*)`)
	toMQTT      = strings.NewReplacer("/", ".", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#")
)

// withChangedQoS is another extension for quorate migrate. It sets Exclusive for each subscription whose MQTT client
// has changed its QoS, and adds such an entry for each queue of that kind.
func (c *connection) withChangedQoS(list []*wire.ConsumerInfo) []*wire.ConsumerInfo {
	sessions := map[string]map[string]session.Subscription{} // one client can have thousands of filters
	changed := func(client, qos, filter string) bool {
		if _, read := sessions[client]; !read {
			notes, err := c.bc.Notes(client)
			if err != nil {
				return true
			}
			sessions[client] = session.Parse(notes).Subscriptions
		}
		s, ok := sessions[client][filter]
		return ok && s.QoS != map[string]byte{"AT_LEAST": 1, "EXACTLY": 2}[qos]
	}
	for _, s := range list {
		parts := mqttDurable.FindStringSubmatch(s.SubscriptionName)
		s.Exclusive = parts != nil && changed(s.ClientID, parts[1], parts[2])
	}
	for _, name := range c.bc.QueuesWith("Consumer.") {
		parts := mqttQueue.FindStringSubmatch(name)
		if parts != nil && changed(toMQTT.Replace(parts[1]), parts[2], toMQTT.Replace(parts[3])) && c.bc.MayRead(message.Destination{Kind: message.Queue, Name: name}, false) == nil {
			list = append(list, &wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: name}, Exclusive: true})
		}
	}
	return list
}

// maxRefreshes is the maximum number of lists that are sent for one request after the login.
const maxRefreshes = 3

// A demandSource returns the durable subscriptions and the other consumers of topics.
type demandSource func() ([]store.Subscription, []broker.Spec)

// sendCurrent calls send with the result of read, at most limit times, until the durable
// subscriptions are unchanged after the call. An advisory can overtake a list that was read before
// the change, and the receiver would then apply the outdated list last.
func sendCurrent(limit int, read demandSource, send func([]store.Subscription, []broker.Spec)) {
	var sent map[store.Subscription]bool
	for range limit {
		durables, consumers := read()
		current := make(map[store.Subscription]bool, len(durables))
		for _, s := range durables {
			current[s] = true
		}
		if sent != nil && maps.Equal(current, sent) {
			return
		}
		send(durables, consumers)
		sent = current
	}
}

// sendDurables sends the list of durable subscriptions if the remote broker has requested it. It
// sends up to limit lists if the subscriptions change in the meantime.
func (c *connection) sendDurables(limit int) {
	topics, requested := parseDurablesRequest(c.networkProperties)
	if !requested || c.agreed.Version < 12 {
		return
	}
	sendCurrent(limit, c.bc.TopicDemand, func(durables []store.Subscription, consumers []broker.Spec) {
		c.sendDurableList(topics, durables, consumers)
	})
}

// sendDurableList sends the subscriptions that match the request.
func (c *connection) sendDurableList(topics durablesRequest, durables []store.Subscription, consumers []broker.Spec) {
	var list []*wire.ConsumerInfo
	if topics.virtual {
		consumers = append(consumers, c.bc.VirtualTopicDemand()...)
	}
	for _, s := range durables {
		for _, name := range matchingTopics(topics.all, s.Topic) {
			if topics.counts { // quorate migrate subscribes to the list at another broker
				name = message.Topics(name).Name
			}
			// The ids must differ: ActiveMQ ignores a second consumer with the same id.
			id := &wire.ConsumerID{ConnectionID: "OFFLINE-" + c.bc.Info().ID, SessionID: 1, Value: int64(len(list))}
			list = append(list, &wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name},
				ClientID: s.Client, SubscriptionName: s.Name, BlankSubscription: s.Name == "", Selector: broker.PortableSelector(s.Selector), NoLocal: s.NoLocal})
		}
	}
	if topics.qos {
		list = c.withChangedQoS(list)
	}
	if topics.counts {
		list = c.withCounts(list)
	}
	for _, s := range consumers {
		for _, name := range matchingTopics(topics.forced, s.Destination.TopicNames()) {
			list = append(list, &wire.ConsumerInfo{ConsumerID: consumerID(s.ID), Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name},
				BrokerPath: parsePath(s.Via), NetworkSubscription: s.Via != ""})
		}
	}
	for _, info := range list {
		c.out.outgoing.hideLineages(info)
	}
	parts := c.divideList(list, topics.inParts)
	if parts == nil { // without a list, the other broker keeps all its subscriptions
		c.opt.Logger.Warn("Too many durable subscriptions to send the list to a remote broker: it will discover each subscription when its subscriber connects",
			"broker", c.bridge, "subscriptions", len(list))
		return
	}
	pushList(c, parts)
}

// pushList sends the commands of one list. It waits while maxUnwrittenLists lists are unwritten.
func pushList[C wire.Command](c *connection, parts []C) {
	if len(parts) == 0 {
		return
	}
	select {
	case c.unwrittenLists <- struct{}{}:
	case <-c.Over:
		return
	}
	for i, part := range parts {
		c.Push(item{command: part, endsList: i == len(parts)-1})
	}
}

// maxUnwrittenLists bounds the memory of a peer that requests lists and does not read them.
const maxUnwrittenLists = 4

// divideList returns the commands for a list of durable subscriptions, or nil if the peer cannot receive it.
func (c *connection) divideList(list []*wire.ConsumerInfo, inParts bool) (parts []*wire.BrokerSubscriptionInfo) {
	trial, size := wire.NewEncoder(), len(list)
	if trial.Use(c.agreed); inParts {
		size = min(size, 1000)
	}
	for {
		part := &wire.BrokerSubscriptionInfo{BrokerName: c.opt.BrokerName, SubscriptionInfos: list[:min(size, len(list))]}
		if size < len(list) {
			part.BrokerID = &wire.BrokerID{Value: wire.MoreParts}
		}
		switch _, err := trial.Append(nil, part); {
		case err == nil && size <= math.MaxInt16: // the Java client cannot read a longer list
			if parts = append(parts, part); size >= len(list) {
				return parts
			}
			list = list[size:]
		case inParts && size > 1:
			size /= 2
		default:
			return nil
		}
	}
}

// sendReadable answers a bridge whose subscription to a topic pattern was refused. It sends one BrokerInfo with the
// pattern and a part for each part that the user may read.
func (c *connection) sendReadable(pattern string) {
	var replies []*wire.BrokerInfo
	for _, part := range c.bc.ReadableTopics(pattern) {
		replies = append(replies, &wire.BrokerInfo{NetworkProperties: "quorateReadable=" + pattern + "," + part})
	}
	pushList(c, replies)
}
