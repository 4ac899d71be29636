package jolokia

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// stats is the subject of a destination's MBean.
type stats = *master.DestinationStats

// lazyStats loads the statistics of a destination on first use. Many listings need only the name.
type lazyStats struct {
	found  master.Found
	loaded bool
	stats  master.DestinationStats
}

func (l *lazyStats) load() stats {
	if !l.loaded {
		l.stats, l.loaded = l.found.Stats(), true
	}
	return &l.stats
}

func classOf(k message.Kind) *class {
	if k.IsTopic() {
		return &topicClass
	}
	return &queueClass
}

var queueClass, topicClass class

func init() { // an init function avoids an initialization cycle
	queueClass = class{java: "org.apache.activemq.broker.jmx.QueueView", attributes: slices.Concat(destinationAttributes, queueAttributes), operations: slices.Concat(destinationOperations, queueOperations)}
	topicClass = class{java: "org.apache.activemq.broker.jmx.TopicView", attributes: destinationAttributes, operations: destinationOperations}
}

var destinationAttributes = []attribute{
	attrOf("Name", kindText, "Name of this destination.", func(d stats) any { return d.Destination.Name }),
	attrOf("EnqueueCount", kindLong, "Messages that have been sent to the destination.", func(d stats) any { return d.Enqueued }),
	attrOf("DequeueCount", kindLong, "Messages that were acknowledged or otherwise left a queue.", func(d stats) any { return d.DequeueCount() }),
	attrOf("ForwardCount", kindLong, "Messages forwarded to another broker.", func(d stats) any { return d.Forwarded }),
	attrOf("DispatchCount", kindLong, "Messages that have been delivered.", func(d stats) any { return d.Dispatched }),
	attrOf("InFlightCount", kindLong, "Messages delivered and not yet acknowledged.", func(d stats) any { return d.InFlight }),
	attrOf("ExpiredCount", kindLong, "Messages that have expired.", func(d stats) any { return d.Expired }),
	attrOf("ConsumerCount", kindLong, "Number of consumers, including inactive durable subscribers.", func(d stats) any { return d.Consumers + d.Durables }),
	attrOf("ProducerCount", kindLong, "Number of producers.", func(d stats) any { return d.Producers }),
	attrOf("QueueSize", kindLong, "Pending messages, including those in flight.", func(d stats) any { return d.Pending }),
	attrOf("StoreMessageSize", kindLong, "Size of the persistent messages, in bytes.", func(d stats) any { return d.Bytes }),
	attrOf("MemoryPercentUsage", kindInt, "Percentage of the memory limit in use.", func(d stats) any { return model.Percent(d.Memory, int64(d.Policy.PendingBytes)) }),
	attrOf("MemoryUsageByteCount", kindLong, "Memory used by messages, in bytes.", func(d stats) any { return d.Memory }),
	attrOf("MemoryLimit", kindLong, "Memory limit for non-persistent messages, in bytes.", func(d stats) any { return d.Policy.PendingBytes }),
	attrOf("MemoryUsagePortion", "float", "Portion of the broker's memory limit.", func(stats) any { return 1.0 }),
	attrOf("TempUsagePercentUsage", kindInt, "Always 0: a destination has no temp limit of its own.", func(stats) any { return 0 }),
	attrOf("TempUsageLimit", kindLong, "Always 0: a destination has no temp limit of its own.", func(stats) any { return 0 }),
	attrOf("AverageEnqueueTime", kindDouble, "Average time from sending to delivery, in milliseconds.", func(d stats) any { return d.Waits.Mean() }),
	attrOf("MaxEnqueueTime", kindLong, "Longest time from sending to delivery, in milliseconds.", func(d stats) any { return d.Waits.Most }),
	attrOf("MinEnqueueTime", kindLong, "Shortest time from sending to delivery, in milliseconds.", func(d stats) any { return d.Waits.Least }),
	attrOf("AverageMessageSize", kindLong, "Average size of a message.", func(d stats) any { return int64(d.Sizes.Mean()) }),
	attrOf("MaxMessageSize", kindLong, "Maximum message size.", func(d stats) any { return d.Sizes.Most }),
	attrOf("MinMessageSize", kindLong, "Minimum message size.", func(d stats) any { return d.Sizes.Least }),
	attrOf("ProducerFlowControl", kindBool, "Whether producers are blocked when the destination is full.", func(d stats) any { return d.Policy.ProducerFlowControl }),
	attrOf("AlwaysRetroactive", kindBool, "Whether all subscribers are retroactive.", func(d stats) any { return d.Policy.AlwaysRetroactive }),
	attrOf("PrioritizedMessages", kindBool, "Whether messages are delivered in priority order.", func(d stats) any { return d.Policy.Prioritized }),
	attrOf("BlockedProducerWarningInterval", kindLong, "Interval between warnings about blocked producers, in milliseconds.", func(stats) any { return 30000 }),
	{"BlockedSends", kindLong, "Producers currently blocked by flow control.", func(v *view, of any) (any, error) { return v.blocked(of.(stats)), nil }},
	attrOf("AverageBlockedTime", kindDouble, "Not measured.", func(stats) any { return 0.0 }),
	attrOf("TotalBlockedTime", kindLong, "Not measured.", func(stats) any { return 0 }),
	attrOf("MaxAuditDepth", kindInt, "Number of recent messages per producer that are checked for duplicates.", func(stats) any { return broker.ProducerWindow }),
	attrOf("MaxProducersToAudit", kindInt, "Maximum number of producers tracked for duplicate detection.", func(stats) any { return 100_000 }),
	attrOf("EnableAudit", kindBool, "Whether duplicate detection is enabled. Always true.", func(stats) any { return true }),
	attrOf("MaxPageSize", kindInt, "Maximum number of messages paged into memory.", func(d stats) any { return d.Policy.WindowMessages }),
	attrOf("MaxBrowsePageSize", kindInt, "Maximum number of messages that browse returns.", func(stats) any { return maxBrowseRows }),
	attrOf("DuplicateFromStoreCount", kindLong, "Always 0: the store returns no duplicates.", func(stats) any { return 0 }),
	attrOf("SendDuplicateFromStoreToDLQ", kindBool, "Always false: the store returns no duplicates.", func(stats) any { return false }),
	attrOf("MaxUncommittedExceededCount", kindLong, "Not measured.", func(stats) any { return 0 }),
	attrOf("MessagesCachedCount", kindLong, "Not measured.", func(stats) any { return 0 }),
	attrOf("AdvancedMessageStatisticsEnabled", kindBool, "Always false.", func(stats) any { return false }),
	attrOf("AdvancedNetworkStatisticsEnabled", kindBool, "Always false.", func(stats) any { return false }),
	attrOf("NetworkEnqueues", kindLong, "Always 0, as in ActiveMQ without advanced network statistics.", func(stats) any { return 0 }),
	attrOf("NetworkDequeues", kindLong, "Always 0, as in ActiveMQ without advanced network statistics.", func(stats) any { return 0 }),
	attrOf("UseCache", kindBool, "Whether messages are cached in memory. Always true.", func(stats) any { return true }),
	attrOf("Options", kindText, "Options of the destination.", func(stats) any { return "" }),
	attrOf("DLQ", kindBool, "Whether the destination is a dead letter queue.", func(d stats) any { return d.DeadLetters }),
	{"Subscriptions", kindNames, "MBeans of the destination's subscriptions.", func(v *view, of any) (any, error) { return v.subscriptionsOf(of.(stats)), nil }},
	attrOf("SlowConsumerStrategy", kindName, "MBean of the slow consumer strategy. Always null.", func(stats) any { return nil }),
}

func (v *view) blocked(d stats) int {
	n := 0
	for _, b := range v.b.Blocked() {
		if b.Destination == d.Destination {
			n++
		}
	}
	return n
}

var queueAttributes = []attribute{
	attrOf("Paused", kindBool, "Whether deliveries are paused.", func(d stats) any { return d.Paused }),
	attrOf("CursorMemoryUsage", kindLong, "Memory used by messages, in bytes.", func(d stats) any { return d.Memory }),
	attrOf("CursorPercentUsage", kindInt, "Percentage of the cursor's memory limit in use.", func(d stats) any { return model.Percent(d.Memory, int64(d.Policy.WindowBytes)) }),
	attrOf("CursorFull", kindBool, "Whether the cursor's memory is full, so that further messages stay on disk.", func(d stats) any { return d.Memory >= int64(d.Policy.WindowBytes) }),
	attrOf("CacheEnabled", kindBool, "Whether messages are cached in memory. Always true.", func(stats) any { return true }),
	attrOf("MessageGroupType", kindText, "Type of the message group map.", func(stats) any { return "cached" }),
	{"MessageGroups", kindMap, "The consumer of each message group.", func(v *view, of any) (any, error) {
		o := object{}
		if of.(stats).Destination.Kind != message.Queue {
			return o, nil
		}
		groups, err := v.b.Groups(v.ctx, of.(stats).Destination.Name)
		for _, g := range groups {
			if g.Owner != nil {
				o = append(o, field{g.Name, g.Owner.ID()})
			}
		}
		return o, err
	}},
}

// destinationOp returns an operation on a destination.
func destinationOp(name, result, description string, do func(v *view, d message.Destination, args []any) (any, error), args ...argument) operation {
	return operation{name, args, result, description, func(v *view, of any, given []any) (any, error) { return do(v, of.(stats).Destination, given) }}
}

// queueOp is destinationOp for an operation that finds its queue by name. A temporary queue can have
// the name of another queue.
func queueOp(name, result, description string, do func(v *view, d message.Destination, args []any) (any, error), args ...argument) operation {
	return destinationOp(name, result, description, func(v *view, d message.Destination, given []any) (any, error) {
		if d.Kind != message.Queue {
			return nil, errors.New("this operation is not supported on temporary queues")
		}
		return do(v, d, given)
	}, args...)
}

var destinationOperations = []operation{
	destinationOp("resetStatistics", kindVoid, "Resets statistics.", func(v *view, d message.Destination, _ []any) (any, error) { return nil, v.s.ResetStatistics(d) }),
	destinationOp("browse", kindRows, "Returns the pending messages.", func(v *view, d message.Destination, _ []any) (any, error) { return v.browse(d, "", row) }),
	destinationOp("browse", kindRows, "Returns the messages that match a selector.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.browse(d, stringArg(args[0]), row)
	}, argument{"selector", kindText}),
	destinationOp("browseAsTable", kindTable, "Returns the pending messages, by id.", func(v *view, d message.Destination, _ []any) (any, error) {
		return byID(v.rows(d, master.Question{Most: maxBrowseRows}, row))
	}),
	destinationOp("browseAsTable", kindTable, "Returns the messages that match a selector, by id.", func(v *view, d message.Destination, args []any) (any, error) {
		return byID(v.rows(d, master.Question{Most: maxBrowseRows, Selector: stringArg(args[0])}, row))
	}, argument{"selector", kindText}),
	destinationOp("browseMessages", "java.util.List", "Returns the pending messages.", func(v *view, d message.Destination, _ []any) (any, error) { return v.browse(d, "", messageBean) }),
	destinationOp("browseMessages", "java.util.List", "Returns the messages that match a selector.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.browse(d, stringArg(args[0]), messageBean)
	}, argument{"selector", kindText}),
	destinationOp("sendTextMessage", kindText, "Sends a text message.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.send(d, nil, stringArg(args[0]))
	}, argument{"body", kindText}),
	destinationOp("sendTextMessage", kindText, "Sends a text message with headers.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.send(d, args[0], stringArg(args[1]))
	}, argument{"headers", kindMap}, argument{"body", kindText}),
	destinationOp("sendTextMessage", kindText, "Sends a text message as the console user. The user and password arguments are ignored.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.send(d, nil, stringArg(args[0]))
	}, argument{"body", kindText}, argument{"user", kindText}, argument{"password", kindText}),
	destinationOp("sendTextMessage", kindText, "Sends a text message with headers as the console user. The user and password arguments are ignored.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.send(d, args[0], stringArg(args[1]))
	}, argument{"headers", kindMap}, argument{"body", kindText}, argument{"user", kindText}, argument{"password", kindText}),
	destinationOp("sendTextMessageWithProperties", kindText, "Sends a text message given as body=TEXT,NAME=VALUE.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.sendWithProperties(d, stringArg(args[0]), ",")
	}, argument{"properties", kindText}),
	destinationOp("sendTextMessageWithProperties", kindText, "Sends a text message whose properties have another delimiter than the comma.", func(v *view, d message.Destination, args []any) (any, error) {
		return v.sendWithProperties(d, stringArg(args[0]), cmp.Or(stringArg(args[1]), ","))
	}, argument{"properties", kindText}, argument{"delimiter", kindText}),
}

// sendWithProperties sends a message that is given as pairs NAME=VALUE. As in ActiveMQ, delimiter is a regular expression.
func (v *view) sendWithProperties(d message.Destination, pairs, delimiter string) (any, error) {
	between, err := regexp.Compile(delimiter)
	if err != nil || len(delimiter) > maxDelimiter || between.MatchString("") {
		return nil, fmt.Errorf("%w: the delimiter must be a regular expression of at most %d bytes that matches no empty text: write | as \\|", model.ErrBad, maxDelimiter)
	}
	var headers object
	body := ""
	for _, part := range between.Split(pairs, -1) {
		switch name, value, ok := strings.Cut(part, "="); {
		case !ok, name == "username", name == "password":
		case name == "body":
			body = value
		default:
			headers = append(headers, field{name, value})
		}
	}
	return v.send(d, headers, body)
}

const maxDelimiter = 100

var (
	messageArg = argument{"messageId", kindText}
	selectArg  = argument{"selector", kindText}
	toArg      = argument{"destinationName", kindText}
	limitArg   = argument{"maximumMessages", kindInt}
)

// bulkOp returns an MBean operation on selected messages of a queue. The operation returns the
// number of processed messages. If the parameter one is true, the operation instead addresses a
// single message and returns whether that message was processed.
func bulkOp(name, description string, one bool, do func(v *view, queue string, sel master.Selection, to string) (master.Change, error), args ...argument) operation {
	result := kindInt
	if one {
		result = kindBool
	}
	return queueOp(name, result, description, func(v *view, d message.Destination, given []any) (any, error) {
		sel, to := master.Selection{}, ""
		for i, a := range args {
			switch a {
			case messageArg:
				sel.ID, sel.Most = stringArg(given[i]), 1
			case selectArg:
				sel.Selector = stringArg(given[i])
			case toArg:
				to = stringArg(given[i])
			case limitArg:
				n, _ := given[i].(int64)
				sel.Most = int(max(n, 0))
			}
		}
		if one && sel.ID == "" {
			return nil, &javaError{"java.lang.IllegalArgumentException", "the message id is missing", http.StatusBadRequest}
		}
		c, err := do(v, d.Name, sel, to)
		if one {
			if errors.Is(err, model.ErrIncomplete) && c.Left == 0 { // false reports a message that a consumer holds
				err = nil
			}
			return c.Done > 0, err
		}
		return c.Done, err
	}, args...)
}

func removeMessages(v *view, queue string, sel master.Selection, _ string) (master.Change, error) {
	return v.s.Remove(v.ctx, queue, sel)
}

func moveMessages(v *view, queue string, sel master.Selection, to string) (master.Change, error) {
	return transferMessages(v, queue, sel, to, v.s.Move)
}

func copyMessages(v *view, queue string, sel master.Selection, to string) (master.Change, error) {
	return transferMessages(v, queue, sel, to, v.s.Copy)
}

// transferMessages moves or copies messages to another destination. As in ActiveMQ, it does nothing
// if the target is the source queue.
func transferMessages(v *view, queue string, sel master.Selection, to string, do func(context.Context, string, master.Selection, message.Destination) (master.Change, error)) (master.Change, error) {
	d, err := message.ParseDestination(to)
	switch d.Name = strings.TrimSpace(d.Name); {
	case err != nil:
		return master.Change{}, fmt.Errorf("%w: %w", model.ErrBad, err)
	case d == message.Destination{Kind: message.Queue, Name: queue}:
		return master.Change{}, nil
	}
	return do(v.ctx, queue, sel, d)
}

func retryMessages(v *view, queue string, sel master.Selection, _ string) (master.Change, error) {
	return v.s.Retry(v.ctx, queue, sel)
}

var queueOperations = []operation{
	destinationOp("getMessage", kindRow, "Returns the message with an id.", func(v *view, d message.Destination, args []any) (any, error) {
		rows, err := v.rows(d, master.Question{Most: 1, Patient: true, ID: stringArg(args[0])}, row)
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		return rows[0], nil
	}, messageArg),
	bulkOp("removeMessage", "Removes a message. Returns false if a consumer holds the message.", true, removeMessages, messageArg),
	bulkOp("removeMatchingMessages", "Removes the messages that match a selector.", false, removeMessages, selectArg),
	bulkOp("removeMatchingMessages", "Removes up to maximumMessages messages that match a selector.", false, removeMessages, selectArg, limitArg),
	bulkOp("moveMessageTo", "Moves a message to another destination.", true, moveMessages, messageArg, toArg),
	bulkOp("moveMatchingMessagesTo", "Moves the messages that match a selector.", false, moveMessages, selectArg, toArg),
	bulkOp("moveMatchingMessagesTo", "Moves up to maximumMessages messages that match a selector.", false, moveMessages, selectArg, toArg, limitArg),
	bulkOp("copyMessageTo", "Copies a message to another destination.", true, copyMessages, messageArg, toArg),
	bulkOp("copyMatchingMessagesTo", "Copies the messages that match a selector.", false, copyMessages, selectArg, toArg),
	bulkOp("copyMatchingMessagesTo", "Copies up to maximumMessages messages that match a selector.", false, copyMessages, selectArg, toArg, limitArg),
	bulkOp("retryMessage", "Moves a dead-lettered message back to its original destination.", true, retryMessages, messageArg),
	bulkOp("retryMessages", "Moves all dead-lettered messages back to their original destinations.", false, retryMessages),
	queueOp("purge", kindVoid, "Removes all messages.", func(v *view, d message.Destination, _ []any) (any, error) { return nil, v.s.Purge(v.ctx, d.Name) }),
	queueOp("purge", kindVoid, "Removes the first messages.", func(v *view, d message.Destination, args []any) (_ any, err error) {
		if n, _ := args[0].(int64); n > 0 {
			_, err = v.s.Remove(v.ctx, d.Name, master.Selection{Most: int(n)})
		}
		return nil, err
	}, argument{"numberOfMessages", kindLong}),
	queueOp("pause", kindVoid, "Pauses deliveries.", func(v *view, d message.Destination, _ []any) (any, error) {
		return nil, v.s.Pause(v.ctx, d.Name, true)
	}),
	queueOp("resume", kindVoid, "Resumes deliveries.", func(v *view, d message.Destination, _ []any) (any, error) {
		return nil, v.s.Pause(v.ctx, d.Name, false)
	}),
	queueOp("removeMessageGroup", kindVoid, "Releases a message group from its consumer.", func(v *view, d message.Destination, args []any) (any, error) {
		if stringArg(args[0]) == "" {
			return nil, nil
		}
		_, err := v.s.DropGroup(v.ctx, d.Name, stringArg(args[0]))
		return nil, err
	}, argument{"groupName", kindText}),
	queueOp("removeAllMessageGroups", kindVoid, "Releases all message groups from their consumers.", func(v *view, d message.Destination, _ []any) (any, error) {
		_, err := v.s.DropGroup(v.ctx, d.Name, "")
		return nil, err
	}),
	destinationOp("cursorSize", kindInt, "Returns the number of pending messages, including those in flight.", func(v *view, d message.Destination, _ []any) (any, error) {
		s, _ := v.b.Destination(d)
		return s.Pending, nil
	}),
	destinationOp("doesCursorHaveSpace", kindBool, "Reports whether the cursor has memory for more messages.", func(v *view, d message.Destination, _ []any) (any, error) {
		s, exists := v.b.Destination(d)
		return exists && s.Memory < int64(s.Policy.WindowBytes), nil
	}),
	destinationOp("doesCursorHaveMessagesBuffered", kindBool, "Reports whether any messages are in memory.", func(v *view, d message.Destination, _ []any) (any, error) {
		s, _ := v.b.Destination(d)
		return s.Memory > 0, nil
	}),
}

// send sends a text message and returns its id. headers may be nil.
func (v *view) send(d message.Destination, headers any, body string) (any, error) {
	m := &message.Message{Destination: d, Format: message.Text, Body: []byte(body), Persistent: true, Priority: 4, Timestamp: v.s.Now().UnixMilli()}
	o, _ := headers.(object)
	for _, f := range o {
		if err := model.SetHeader(m, f.name, f.value); err != nil {
			return nil, err
		}
	}
	return v.s.Send(v.ctx, m)
}

// queryOp returns the operation with which web consoles filter, sort and page through destinations.
func queryOp(kind message.Kind) func(*view, any, []any) (any, error) {
	return func(v *view, _ any, args []any) (any, error) {
		var q struct{ Name, Filter, SortColumn, SortOrder string }
		if text := stringArg(args[0]); text != "" {
			if err := json.Unmarshal([]byte(text), &q); err != nil {
				return nil, fmt.Errorf("%w: invalid filter: %w", model.ErrBad, err)
			}
		}
		c := classOf(kind)
		var found []stats
		for i := range v.destinations() {
			if d := &v.destinations()[i]; d.Durable == nil && d.Destination.Kind == kind && strings.Contains(d.Destination.Name, q.Name) && matchesFilter(d, q.Filter) {
				found = append(found, d)
			}
		}
		if attr := c.find(strings.ToUpper(q.SortColumn[:min(1, len(q.SortColumn))]) + q.SortColumn[min(1, len(q.SortColumn)):]); attr != nil {
			sortBy(v, found, attr, strings.EqualFold(q.SortOrder, "desc"))
		}
		page, _ := args[1].(int64)
		size, _ := args[2].(int64)
		size = min(max(size, 1), model.LongestPage)
		data := object{}
		for _, d := range model.Part(found, model.Search{Offset: int((max(page, 1) - 1) * size), Limit: int(size)}) {
			row := object{}
			for _, a := range c.attributes {
				if a.name == "Subscriptions" || a.name == "MessageGroups" {
					continue // expensive, and no console shows these columns
				}
				value, err := a.value(v, d)
				if err != nil {
					return nil, err
				}
				name := strings.ToLower(a.name[:1]) + a.name[1:]
				if a.name == "DLQ" {
					name = "dlq"
				}
				row = append(row, field{name, value})
			}
			n := v.destinationName(d.Destination)
			data = append(data, field{n.String(), row})
		}
		plain := responder{}
		return string(plain.appendJSON(nil, object{{"data", data}, {"count", len(found)}}, 0)), nil
	}
}

func matchesFilter(d stats, filter string) bool {
	switch filter {
	case "empty":
		return d.Pending == 0
	case "nonEmpty":
		return d.Pending != 0
	case "noConsumer":
		return d.Consumers == 0
	case "nonAdvisory":
		return !strings.HasPrefix(d.Destination.Name, "ActiveMQ.Advisory.")
	}
	return true
}

// sortBy sorts destinations by an attribute. Strings compare as text, and all other values as
// numbers.
func sortBy(v *view, list []stats, attr *attribute, descending bool) {
	type keyed struct {
		d      stats
		text   string
		number float64
	}
	all := make([]keyed, len(list))
	for i, d := range list {
		all[i].d = d
		switch value, _ := attr.value(v, d); n := value.(type) {
		case string:
			all[i].text = n
		case int:
			all[i].number = float64(n)
		case int64:
			all[i].number = float64(n)
		case uint64:
			all[i].number = float64(n)
		case float64:
			all[i].number = n
		}
	}
	slices.SortStableFunc(all, func(a, b keyed) int {
		if descending {
			a, b = b, a
		}
		if c := strings.Compare(a.text, b.text); c != 0 {
			return c
		}
		switch {
		case a.number < b.number:
			return -1
		case a.number > b.number:
			return 1
		}
		return 0
	})
	for i := range all {
		list[i] = all[i].d
	}
}
