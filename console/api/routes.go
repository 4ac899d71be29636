package api

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

var (
	listParameters   = []parameter{{"search", "string", "text that a name has in it, in any case; * is any text"}, {"offset", "integer", "where the part begins"}, {"limit", "integer", "its length, 100 unless told otherwise, at most 1000"}}
	sortParameter    = parameter{"sort", "string", "a column, with - before it from the greatest down"}
	browseParameters = []parameter{{"after", "string", "the place behind which it goes on, as an earlier answer had it in next"}, {"limit", "integer", "messages, 100 unless told otherwise, at most 1000"},
		{"selector", "string", "a selector of JMS"}, {"text", "string", "text that a body has in it"}}
)

var routes []route

func init() { // the document is made of them
	routes = []route{
		{"GET", "/me", "tell who has logged in", model.Monitor, nil, nil, Me{}, func(c *call) (any, error) {
			return Me{c.s.User.Name, c.s.User.Role.String()}, nil
		}},
		{"GET", "/cluster", "show the nodes", model.Monitor, nil, nil, console.Status{}, func(c *call) (any, error) { return c.s.Status(), nil }},
		{"POST", "/cluster/transfer", "hand the mastership over", model.Admin, nil, Target{}, console.Status{}, transfer},
		{"GET", "/overview", "show the master at a glance", model.Monitor, nil, nil, Overview{}, overview},
		{"GET", "/explain", "tell what holds for a destination, and where that is configured", model.Monitor, []parameter{{"destination", "string", "queue://NAME or topic://NAME"}}, nil, console.Explanation{}, explain},

		{"GET", "/destinations", "list all queues, topics and durable subscriptions at once", model.Monitor, nil, nil, []console.Destination{}, func(c *call) (any, error) { return c.s.Everything() }},
		{"GET", "/queues", "list queues", model.Monitor, append(listParameters[:3:3], sortParameter, parameter{"oldest", "boolean", "whether to look for the first message of each"}), nil, List[Destination]{}, func(c *call) (any, error) { return c.list(message.Queue) }},
		{"POST", "/queues", "create a queue", model.Admin, nil, Name{}, nil, func(c *call) (any, error) { return c.create(message.Queue) }},
		{"GET", "/queues/{name}", "show a queue", model.Monitor, nil, nil, Destination{}, showDestination},
		{"DELETE", "/queues/{name}", "delete a queue with all that is in it", model.Admin, nil, nil, nil, deleteDestination},
		{"GET", "/queues/{name}/why", "tell why the messages of a queue do not move", model.Monitor, nil, nil, []model.Reason{}, func(c *call) (any, error) { return c.s.Why(c.Context(), c.PathValue("name")) }},
		{"GET", "/queues/{name}/groups", "list the message groups of a queue", model.Monitor, nil, nil, []console.Group{}, func(c *call) (any, error) { return c.s.Groups(c.Context(), c.PathValue("name")) }},
		{"GET", "/queues/{name}/consumers", "list the consumers of a queue", model.Monitor, nil, nil, []Consumer{}, consumersOf},
		{"DELETE", "/queues/{name}/groups", "take message groups from their consumers", model.Operator, []parameter{{"group", "string", "a group; without this parameter: all"}}, nil, Groups{}, func(c *call) (any, error) {
			if c.URL.Query().Has("group") && c.FormValue("group") == "" {
				return nil, fmt.Errorf("%w: the group has no name", model.ErrBad)
			}
			n, err := c.s.DropGroup(c.Context(), c.PathValue("name"), c.FormValue("group"))
			return Groups{n}, err
		}},
		{"GET", "/queues/{name}/selectors", "list the cached selectors of a virtual topic's queue", model.Monitor, nil, nil, []string{}, cachedSelectors},
		{"DELETE", "/queues/{name}/selectors", "delete cached selectors", model.Admin, []parameter{{"selector", "string", "a selector; without this parameter: all"}}, nil, DeletedSelectors{}, deleteCachedSelectors},
		{"POST", "/queues/{name}/pause", "stop the deliveries of a queue", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Pause(c.Context(), c.PathValue("name"), true) }},
		{"POST", "/queues/{name}/resume", "let the deliveries of a queue go on", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Pause(c.Context(), c.PathValue("name"), false) }},
		{"POST", "/queues/{name}/purge", "remove all messages of a queue", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Purge(c.Context(), c.PathValue("name")) }},

		{"GET", "/queues/{name}/messages", "look at the messages of a queue", model.Monitor, browseParameters, nil, Messages{}, browse},
		{"GET", "/queues/{name}/messages/{place}", "show a message", model.Monitor, nil, nil, Message{}, showMessage},
		{"GET", "/queues/{name}/count", "count the messages that an operation would mean", model.Monitor, browseParameters, nil, Count{}, count},
		{"POST", "/queues/{name}/messages", "send a message to a queue", model.Operator, nil, NewMessage{}, Sent{}, send},
		{"POST", "/queues/{name}/remove", "remove messages", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(false, c.s.Remove) }},
		{"POST", "/queues/{name}/retry", "send dead letters back to where they died", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(false, c.s.Retry) }},
		{"POST", "/queues/{name}/move", "move messages to another destination", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(true, nil, c.s.Move) }},
		{"POST", "/queues/{name}/copy", "copy messages to another destination", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(true, nil, c.s.Copy) }},

		{"GET", "/topics", "list topics", model.Monitor, append(listParameters[:3:3], sortParameter), nil, List[Destination]{}, func(c *call) (any, error) { return c.list(message.Topic) }},
		{"POST", "/topics", "create a topic", model.Admin, nil, Name{}, nil, func(c *call) (any, error) { return c.create(message.Topic) }},
		{"GET", "/topics/{name}", "show a topic", model.Monitor, nil, nil, Destination{}, showDestination},
		{"DELETE", "/topics/{name}", "delete a topic", model.Admin, nil, nil, nil, deleteDestination},
		{"GET", "/topics/{name}/consumers", "list the subscribers of a topic that are there", model.Monitor, nil, nil, []Consumer{}, consumersOf},
		{"POST", "/topics/{name}/messages", "send a message to a topic", model.Operator, nil, NewMessage{}, Sent{}, send},

		{"GET", "/subscriptions", "list durable subscriptions", model.Monitor, listParameters, nil, List[Subscription]{}, subscriptions},
		{"POST", "/subscriptions", "create a durable subscription", model.Admin, nil, NewSubscription{}, nil, subscribe},
		{"DELETE", "/subscriptions", "delete a durable subscription with all that waits for it", model.Admin, []parameter{{"client", "string", "its client id"}, {"name", "string", "its name"}}, nil, nil,
			func(c *call) (any, error) {
				return nil, c.s.Unsubscribe(c.Context(), c.FormValue("client"), c.FormValue("name"))
			}},
		{"GET", "/consumers", "list all consumers", model.Monitor, listParameters, nil, List[Consumer]{}, consumers},
		{"GET", "/connections", "list connections", model.Monitor, listParameters, nil, List[Connection]{}, connections},
		{"DELETE", "/connections/{id}", "end a connection", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Disconnect(c.PathValue("id")) }},

		{"GET", "/scheduled", "list messages that wait for their time", model.Monitor, []parameter{{"due", "integer", "the due of the last one seen, in milliseconds since 1970"}, {"id", "integer", "and its number"}, {"limit", "integer", "at most 1000"}}, nil, []console.Job{}, scheduled},
		{"PUT", "/scheduled/{id}", "have a scheduled message delivered at another time", model.Operator, nil, Time{}, nil, reschedule},
		{"DELETE", "/scheduled/{id}", "remove a scheduled message", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.RemoveJob(c.Context(), c.PathValue("id")) }},

		{"GET", "/bin", "list what was purged, removed or deleted and can be brought back, the latest first", model.Monitor, listParameters, nil, List[Discard]{}, bin},
		{"POST", "/bin/{id}/restore", "bring back what is in the bin", model.Operator, nil, nil, Change{}, func(c *call) (any, error) {
			done, err := c.s.BringBack(c.Context(), c.PathValue("id"))
			return Change(done), err
		}},
		{"DELETE", "/bin/{id}", "delete what is in the bin for good", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Forget(c.Context(), c.PathValue("id")) }},

		{"GET", "/transactions", "list prepared transactions", model.Monitor, nil, nil, []console.Transaction{}, func(c *call) (any, error) {
			return c.s.Transactions()
		}},
		{"POST", "/transactions/{name}/commit", "commit a prepared transaction", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.EndTransaction(c.Context(), c.PathValue("name"), true) }},
		{"POST", "/transactions/{name}/rollback", "roll a prepared transaction back", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.EndTransaction(c.Context(), c.PathValue("name"), false) }},
	}
	routes = slices.Concat(routes, traceRoutes, backupRoutes, siteRoutes)
}

func transfer(c *call) (any, error) {
	var t Target
	if err := c.read(&t); err != nil {
		return nil, err
	}
	if err := c.s.HandOver(c.Context(), t.To); err != nil {
		return nil, err
	}
	return c.s.Status(), nil
}

func overview(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	t, u := model.Sum(b), b.Usage()
	o := Overview{
		Broker: c.s.Status().Broker, Version: c.s.Status().Version, Uptime: c.s.Uptime().Seconds(), Queues: t.Queues, Topics: t.Topics, Messages: t.Messages, InFlight: t.InFlight,
		Scheduled: u.Jobs, Consumers: t.Consumers, Producers: t.Producers, Connections: t.Connections, Enqueued: t.Enqueued, Dequeued: t.Dequeued, Expired: t.Expired, Dead: t.Dead,
		Memory: Limit{u.Memory, u.MemoryLimit}, Store: Limit{u.Store, u.StoreLimit}, Temp: Limit{u.Temp, u.TempLimit}, Bin: Limit{u.Bin, u.BinLimit},
		Blocked: []Blocked{}, Warnings: append([]model.Warning{}, c.s.Warnings()...), Totals: model.BalanceOf(b.Totals()).ReasonCounts,
	}
	for _, w := range b.Blocked() {
		o.Blocked = append(o.Blocked, Blocked{w.Conn, c.s.Client(w.Conn), w.Destination.String(), w.Since, w.Why})
	}
	return o, nil
}

func explain(c *call) (any, error) {
	d, err := message.ParseDestination(c.FormValue("destination"))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrBad, err)
	}
	return c.s.Explain(d), nil
}

func (c *call) list(k message.Kind) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	all, total, err := c.s.Destinations(s, k)
	l := List[Destination]{Total: total, Items: make([]Destination, len(all))}
	for i := range all {
		l.Items[i] = destinationOf(&all[i])
	}
	if c.FormValue("oldest") == "true" {
		c.addOldest(all, l.Items)
	}
	return l, err
}

// oldest adds since when the first message of each destination waits.
func (c *call) addOldest(all []broker.DestinationStats, items []Destination) {
	var lookups sync.WaitGroup
	for i := range all {
		if all[i].Pending > 0 {
			lookups.Go(func() {
				if t := c.s.Oldest(c.Context(), all[i].Destination); !t.IsZero() {
					items[i].Oldest = &t
				}
			})
		}
	}
	lookups.Wait()
}

func (c *call) create(k message.Kind) (any, error) {
	var n Name
	if err := c.read(&n); err != nil {
		return nil, err
	}
	return nil, c.s.Create(c.Context(), message.Destination{Kind: k, Name: n.Name})
}

func deleteDestination(c *call) (any, error) { return nil, c.s.Delete(c.Context(), c.destination()) }

func showDestination(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	d, exists := b.Destination(c.destination())
	if !exists {
		return nil, fmt.Errorf("%w: there is no %s", model.ErrMissing, c.destination())
	}
	o := destinationOf(&d)
	o.Oldest = timeFromMillis(c.s.Oldest(c.Context(), d.Destination).UnixMilli())
	return o, nil
}

func consumersOf(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	out := []Consumer{}
	for _, s := range b.ConsumersOf(c.destination()) {
		out = append(out, consumerOf(&s))
	}
	return out, nil
}

// question reads what a look at a queue is to find.
func (c *call) browseQuery() (q broker.Question, err error) {
	q.After, q.Selector = broker.Place(c.FormValue("after")), c.FormValue("selector")
	if text := c.FormValue("text"); text != "" {
		q.Match = func(m *message.Message) bool { return model.Contains(m, text) }
	}
	q.Most, err = c.number("limit", model.LongestPage)
	return q, err
}

func browse(c *call) (any, error) {
	q, err := c.browseQuery()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	page, err := b.Browse(c.Context(), c.PathValue("name"), q)
	out := Messages{Items: make([]Message, len(page.Messages)), Next: string(page.Next), UpTo: string(page.UpTo)}
	for i := range page.Messages {
		out.Items[i] = messageOf(c.s, &page.Messages[i], previewBytes)
	}
	return out, err
}

func showMessage(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	place := broker.Place(c.PathValue("place"))
	before, err := place.Before()
	if err != nil {
		return nil, err
	}
	page, err := b.Browse(c.Context(), c.PathValue("name"), broker.Question{After: before, Most: 1})
	if err != nil {
		return nil, err
	}
	if len(page.Messages) == 0 || page.Messages[0].Place != place {
		return nil, fmt.Errorf("%w: there is no message at %s any more", model.ErrMissing, place)
	}
	return messageOf(c.s, &page.Messages[0], math.MaxInt32), nil
}

func count(c *call) (any, error) {
	q, err := c.browseQuery()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	n, page, err := b.Count(c.Context(), c.PathValue("name"), q)
	return Count{n, string(page.Next), string(page.UpTo)}, err
}

func send(c *call) (any, error) {
	var n NewMessage
	if err := c.read(&n); err != nil {
		return nil, err
	}
	m := &message.Message{Destination: c.destination(), CorrelationID: n.CorrelationID, Type: n.Type, GroupID: n.Group, Priority: 4, Persistent: true,
		Timestamp: c.s.Now().UnixMilli(), Format: message.Text, Body: []byte(n.Text)}
	if n.Base64 != "" {
		raw, err := base64.StdEncoding.DecodeString(n.Base64)
		if err != nil || n.Text != "" {
			return nil, fmt.Errorf("%w: base64: want bytes in Base64, and no text beside them", model.ErrBad)
		}
		m.Format, m.Body = message.Bytes, raw
	}
	if n.Persistent != nil {
		m.Persistent = *n.Persistent
	}
	for name, v := range map[string]any{"JMSReplyTo": n.ReplyTo, "JMSTimeToLive": n.TimeToLive} {
		if err := model.SetHeader(m, name, v); err != nil {
			return nil, err
		}
	}
	if n.Priority != nil {
		if err := model.SetHeader(m, "JMSPriority", *n.Priority); err != nil {
			return nil, err
		}
	}
	for name, v := range n.Properties {
		if err := model.SetHeader(m, name, javaNumber(v)); err != nil {
			return nil, err
		}
	}
	id, err := c.s.Send(c.Context(), m)
	return Sent{id}, err
}

// plain gives a number of JSON as one of Java: a whole one as that, which delays and selectors want.
func javaNumber(v any) any {
	n, ok := v.(json.Number)
	if !ok {
		return v
	}
	if whole, err := n.Int64(); err == nil {
		return whole
	}
	f, _ := n.Float64() // out of range it is infinite
	return f
}

func scheduled(c *call) (any, error) {
	due, err := c.number("due", 1<<53)
	if err != nil {
		return nil, err
	}
	id, err := c.number("id", 1<<62)
	if err != nil {
		return nil, err
	}
	limit, err := c.number("limit", model.LongestPage)
	if err != nil {
		return nil, err
	}
	if limit == 0 {
		limit = model.StandardPage
	}
	return c.s.Jobs(console.JobPlace{Due: int64(due), ID: uint64(id)}, limit)
}

func reschedule(c *call) (any, error) {
	var t Time
	if err := c.read(&t); err != nil {
		return nil, err
	}
	if t.At.IsZero() {
		return nil, fmt.Errorf("%w: no time is given", model.ErrBad)
	}
	return nil, c.s.Reschedule(c.Context(), c.PathValue("id"), t.At)
}

func subscriptions(c *call) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	var all []broker.DestinationStats
	for _, d := range b.Destinations() {
		if d.Durable != nil {
			all = append(all, d)
		}
	}
	return listOf(all, s, subscriptionOf, func(d *broker.DestinationStats) string {
		return d.Durable.Client + " " + d.Durable.Name + " " + d.Durable.Topic
	}), nil
}

func bin(c *call) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	all := b.InBin()
	slices.Reverse(all)
	return listOf(all, s, discardOf, func(d *broker.Discard) string { return d.Destination.Name + " " + d.User }), nil
}

func subscribe(c *call) (any, error) {
	var n NewSubscription
	if err := c.read(&n); err != nil {
		return nil, err
	}
	return nil, c.s.Subscribe(c.Context(), store.Subscription{Client: n.Client, Name: n.Name, Topic: n.Topic, Selector: n.Selector})
}

func consumers(c *call) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	return listOf(b.Consumers(), s, consumerOf, func(o *broker.ConsumerStats) string { return o.Conn + " " + o.Spec.Destination.String() }), nil
}

func connections(c *call) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	return listOf(b.Connections(), s, connectionOf, func(o *broker.ConnStats) string { return o.ID + " " + o.ClientID + " " + o.User + " " + o.Remote }), nil
}
