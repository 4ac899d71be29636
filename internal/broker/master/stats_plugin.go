package master

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// StatisticsPlugin configures ActiveMQ's statisticsBrokerPlugin, which answers request messages with map messages.
type StatisticsPlugin struct {
	Enabled       bool
	BrokerID      string
	DataDirectory string

	// The URLs of the first connector of each kind. The plain OpenWire URL is Config.URL.
	STOMP, SSL, STOMPSSL string
}

// The properties of statistics requests.
const (
	propResetStatistics = broker.BrokerStatistics + ".Reset"
	propEndOfList       = broker.DestinationStatistics + ".List.End.With.Null" // also accepted as a part of the name
	propFirstTimestamp  = broker.DestinationStatistics + ".Include.First.Message.Timestamp"
)

// ResetsStatistics reports whether a message asks the statistics plugin to reset the counters.
func (b *Broker) ResetsStatistics(m *message.Message) bool {
	_, reset := m.Property(propResetStatistics)
	return reset && b.cfg.Statistics.Enabled
}

// answerStatistics sends the replies to a request, outside any transaction. The replies are sends of the
// requesting connection, so its permissions and all limits apply to them.
func (c *localConn) answerStatistics(request *message.Message, done func(error)) error {
	if c.ignoresRequest(request, done) {
		return nil
	}
	if err := c.auth().maySendAll(c.master.dotted(request.ReplyTo)); err != nil {
		return err
	}
	if err := c.awaitRequests(); err != nil {
		return err
	}
	var err error
	switch name := request.Destination.Name; {
	case strings.HasPrefix(name, broker.DestinationStatistics):
		err = c.replyForDestinations(request)
	case request.Destination.Composite():
		err = broker.Errorf(broker.KindInvalidDestination, "send", "%s: a request for these statistics cannot be part of a list", request.Destination)
	case strings.HasPrefix(name, broker.SubscriptionStatistics):
		err = c.replyForSubscriptions(request)
	default:
		if c.master.broker.ResetsStatistics(request) {
			c.master.broker.ResetStatistics(message.Destination{})
		}
		err = c.replyWithStatistics(request, c.master.broker.brokerFields())
	}
	if err == nil {
		c.submit(&op{name: "send", done: done})
	}
	return err
}

// replyWithStatistics sends one map message. Without fields, it is the empty message that ends a list.
func (c *localConn) replyWithStatistics(request *message.Message, fields []message.Property) error {
	ms := c.master
	reply := &message.Message{
		ID: ms.name("ID:"), Destination: request.ReplyTo, CorrelationID: request.CorrelationID, Type: advisoryType,
		Timestamp: ms.now(), Priority: 4, Format: message.Map, Encoding: message.OpenWire,
	}
	if fields != nil {
		fields = append([]message.Property{{Name: "brokerName", Value: ms.cfg.Name}, {Name: "brokerId", Value: ms.cfg.Statistics.BrokerID}}, fields...)
	}
	var err error
	if reply.Body, err = payload.EncodeMap(fields); err != nil {
		return &broker.Error{Kind: broker.KindInternal, Op: "send statistics", Err: err}
	}
	return c.Send(broker.Producer{}, reply, nil, nil)
}

// replyForDestinations sends one reply for each matching destination. The pattern is the part of
// the request's destination name after DestinationStatistics, and matches only destinations of the
// same kind.
func (c *localConn) replyForDestinations(request *message.Message) error {
	query := strings.TrimPrefix(strings.TrimPrefix(request.Destination.Name, broker.DestinationStatistics), ".")
	_, endOfList := request.Property(propEndOfList)
	if strings.Contains(query, propEndOfList) {
		query, endOfList = strings.TrimSuffix(strings.ReplaceAll(query, propEndOfList, ""), "."), true
	}
	patterns, err := message.Destination{Kind: request.Destination.Kind, Name: query}.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: "send statistics", Err: err}
	}
	if request.Destination.Composite() {
		// Each name in a list needs the permission that a request for that name alone needs.
		for _, p := range patterns {
			single := message.Destination{Kind: p.Kind, Name: broker.DestinationStatistics + "." + p.Name}
			if p.Kind.IsTemp() {
				single.Kind = request.Destination.Kind
			}
			if err := c.auth().mayAll(access.Write, single); err != nil {
				return err
			}
		}
	}
	_, withTimestamp := request.Property(propFirstTimestamp)
	for _, s := range c.master.broker.matchingDestinations(patterns) {
		if !slices.Contains(patterns, s.Destination) && c.auth().may(access.Read, s.Destination) != nil {
			continue // a wildcard must not reveal the names of unreadable destinations
		}
		fields := destinationFields(&s)
		if withTimestamp && s.Destination.Kind == message.Queue {
			// A queue that was deleted in the meantime has no first message.
			if page, err := c.master.broker.Browse(c.Ctx, s.Destination.Name, Question{Most: 1, Patient: true, Bare: true}); err == nil && len(page.Messages) > 0 {
				fields = append(fields, message.Property{Name: "firstMessageTimestamp", Value: page.Messages[0].Message.ReceivedAt()})
			}
		}
		if err := c.replyWithStatistics(request, fields); err != nil {
			return err
		}
	}
	if endOfList {
		return c.replyWithStatistics(request, nil)
	}
	return nil
}

// matchingDestinations returns the statistics of the destinations that match any of the patterns. A
// single name without wildcards is looked up directly, because monitoring programs poll such names
// and a broker may have 100,000 queues.
func (b *Broker) matchingDestinations(patterns []message.Destination) (all []DestinationStats) {
	if len(patterns) == 1 && !wildcard.IsPattern(patterns[0].Name) {
		if s, ok := b.Destination(patterns[0]); ok {
			all = append(all, s)
		}
		return all
	}
	b.Walk(func(f *Found) bool {
		d := f.Destination()
		if !f.Durable() && slices.ContainsFunc(patterns, func(p message.Destination) bool { return p.Kind == d.Kind && wildcard.Match(p.Name, d.Name) }) {
			all = append(all, f.Stats())
		}
		return true
	})
	return all
}

// replyForSubscriptions sends one reply for each consumer of a queue, and for each non-durable consumer of a topic.
func (c *localConn) replyForSubscriptions(request *message.Message) error {
	for _, conn := range c.master.conns.list() {
		for _, sub := range conn.subscriptions() {
			s := sub.stats()
			if s.Spec.IsDurable() || s.Spec.Destination.Kind.IsTemp() || c.auth().mayAll(access.Read, s.Spec.Destination) != nil {
				continue
			}
			if err := c.replyWithStatistics(request, subscriptionFields(&s, conn.name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// The following code has the fields of the statistics plugin's replies, with ActiveMQ's names and Java types.

func counterFields(s *DestinationStats) []message.Property {
	return []message.Property{
		{Name: "size", Value: int64(s.Pending)},
		{Name: "enqueueCount", Value: int64(s.Enqueued)},
		{Name: "dequeueCount", Value: int64(s.DequeueCount())},
		{Name: "dispatchCount", Value: int64(s.Dispatched)},
		{Name: "expiredCount", Value: int64(s.Expired)},
		{Name: "inflightCount", Value: int64(s.InFlight)},
		{Name: "messagesCached", Value: int64(0)}, // ActiveMQ never changes this counter
		{Name: "averageMessageSize", Value: int64(s.Sizes.Mean())},
		{Name: "averageEnqueueTime", Value: s.Waits.Mean()},
		{Name: "maxEnqueueTime", Value: float64(s.Waits.Most)},
		{Name: "minEnqueueTime", Value: float64(s.Waits.Least)},
		{Name: "consumerCount", Value: int64(s.Consumers + s.Durables)},
		{Name: "producerCount", Value: int64(s.Producers)},
	}
}

func appendUsageFields(fields []message.Property, resource string, used, limit int64) []message.Property {
	var percent int32
	if limit > 0 {
		percent = int32(used * 100 / limit)
	}
	return append(fields, message.Property{Name: resource + "PercentUsage", Value: percent},
		message.Property{Name: resource + "Usage", Value: used}, message.Property{Name: resource + "Limit", Value: limit})
}

func destinationFields(s *DestinationStats) []message.Property {
	fields := append(counterFields(s), message.Property{Name: "destinationName", Value: s.Destination.String()})
	return appendUsageFields(fields, "memory", s.Memory, int64(s.Policy.PendingBytes))
}

func (b *Broker) brokerFields() []message.Property {
	usage := b.Usage()
	total := DestinationStats{Pending: usage.Stored}
	b.Walk(func(f *Found) bool {
		s := f.Counted()
		total.Pending += s.Pending
		total.InFlight += s.InFlight
		total.Left += s.DequeueCount()
		total.Dispatched += s.Dispatched
		total.Expired += s.Expired
		total.Consumers += s.Consumers
		total.Producers += s.Producers
		total.Waits = total.Waits.With(s.Waits)
		if s.Durable == nil { // the topic has counted the messages of its durable subscriptions
			total.Enqueued += s.Enqueued
			total.Sizes = total.Sizes.With(s.Sizes)
		}
		return true
	})
	fields := appendUsageFields(counterFields(&total), "memory", usage.Memory, usage.MemoryLimit)
	fields = appendUsageFields(fields, "store", usage.Store, usage.StoreLimit)
	fields = appendUsageFields(fields, "temp", usage.Temp, usage.TempLimit)
	plugin := &b.cfg.Statistics
	return append(fields, []message.Property{
		{Name: "openwire", Value: b.cfg.URL},
		{Name: "stomp", Value: plugin.STOMP},
		{Name: "ssl", Value: plugin.SSL},
		{Name: "stomp+ssl", Value: plugin.STOMPSSL},
		{Name: "vm", Value: "vm://" + b.cfg.Name},
		{Name: "dataDirectory", Value: plugin.DataDirectory},
	}...)
}

func subscriptionFields(s *ConsumerStats, client string) []message.Property {
	var selector any
	if s.Spec.Selector != "" {
		selector = s.Spec.Selector
	}
	var session int64
	if parts := strings.Split(s.ID, ":"); len(parts) > 1 {
		session, _ = strconv.ParseInt(parts[len(parts)-2], 10, 64) // an id of another form has no session
	}
	return []message.Property{
		{Name: "destinationName", Value: s.Spec.Destination.Name},
		{Name: "clientId", Value: client},
		{Name: "connectionId", Value: s.Conn},
		{Name: "sessionId", Value: session},
		{Name: "selector", Value: selector},
		{Name: "enqueueCounter", Value: int64(s.Dispatched + s.Waiting)},
		{Name: "dequeueCounter", Value: int64(s.Dequeued)},
		{Name: "dispatchedCounter", Value: int64(s.Dispatched)},
		{Name: "dispatchedQueueSize", Value: int64(s.Outstanding)},
		{Name: "prefetchSize", Value: int32(s.Prefetch)},
		{Name: "maximumPendingMessageLimit", Value: int32(s.Spec.MaxWaiting)},
		{Name: "exclusive", Value: s.Spec.Exclusive},
		{Name: "retroactive", Value: s.Spec.Retroactive},
		{Name: "slowConsumer", Value: s.Prefetch > 0 && s.Outstanding >= s.Prefetch},
	}
}
