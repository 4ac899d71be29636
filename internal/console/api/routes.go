package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

var (
	listParameters   = []parameter{{"search", "string", "Returns only names that contain this text, ignoring case. Text with `*` is a pattern for the whole name."}, {"offset", "integer", "Number of items to skip."}, {"limit", "integer", "Maximum number of items. The default is 100 and the maximum is 1000."}}
	sortParameter    = parameter{"sort", "string", "Column to sort by. The prefix `-` selects descending order."}
	afterParameter   = parameter{"after", "string", "Continues after this position. Pass the field `next` of the previous response."}
	browseParameters = slices.Concat([]parameter{afterParameter, {"limit", "integer", "Maximum number of messages. The default is 100 and the maximum is 1000."}},
		filterParameters, []parameter{{"whole", "boolean", "If `true`, includes the whole bodies instead of their first 1,000 bytes."}})
	upToParameter   = parameter{"upTo", "string", "Excludes the messages that have arrived since an earlier page. Pass the field `upTo` of the first response."}
	countParameters = append([]parameter{afterParameter, {"limit", "integer", "Has no effect on the count."}}, filterParameters...)
)

var routes []route

func init() { // an init function avoids an initialization cycle
	routes = []route{
		{"GET", "/me", "show the current user and role", model.Monitor, nil, nil, Me{}, func(c *call) (any, error) {
			return Me{c.s.User.Name, c.s.User.Role.String()}, nil
		}},
		{"GET", "/cluster", "show the cluster status", model.Monitor, nil, nil, console.Status{}, func(c *call) (any, error) {
			st := c.s.Status()
			st.Alerts = st.Assess()
			return st, nil
		}},
		{"POST", "/cluster/transfer", "transfer leadership to another node", model.Admin, nil, Target{}, Transferred{}, transfer},
		{"GET", "/overview", "show the broker's totals, usage and warnings", model.Monitor, nil, nil, Overview{}, overview},
		{"GET", "/explain", "show the settings that apply to a destination and where they are configured", model.Monitor, []parameter{{"destination", "string", "`queue://NAME` or `topic://NAME`."}}, nil, console.Explanation{}, explain},

		{"GET", "/destinations", "list all queues, topics and durable subscriptions without paging", model.Monitor, nil, nil, []console.Destination{}, listEverything},
		{"GET", "/queues", "list queues", model.Monitor, append(listParameters[:3:3], sortParameter, oldestParameter), nil, List[Destination]{}, func(c *call) (any, error) { return c.list(message.Queue) }},
		{"POST", "/queues", "create a queue", model.Admin, nil, Name{}, nil, func(c *call) (any, error) { return c.create(message.Queue) }},
		{"GET", "/queues/{name}", "show a queue", model.Monitor, nil, nil, Destination{}, showDestination},
		{"DELETE", "/queues/{name}", "delete a queue and its messages", model.Admin, nil, nil, nil, deleteDestination},
		{"GET", "/queues/{name}/why", "diagnose why a queue is stalled", model.Monitor, nil, nil, []model.Reason{}, func(c *call) (any, error) { return c.s.Why(c.Context(), c.PathValue("name")) }},
		{"GET", "/queues/{name}/groups", "list the message groups of a queue", model.Monitor, nil, nil, []console.Group{}, func(c *call) (any, error) { return c.s.Groups(c.Context(), c.PathValue("name")) }},
		{"GET", "/queues/{name}/consumers", "list the consumers of a queue", model.Monitor, nil, nil, []Consumer{}, consumersOf},
		{"DELETE", "/queues/{name}/groups", "release message groups from their consumers", model.Operator, []parameter{{"group", "string", "The group to release. Omit the parameter to release all groups."}}, nil, Groups{}, func(c *call) (any, error) {
			if c.URL.Query().Has("group") && c.FormValue("group") == "" {
				return nil, fmt.Errorf("%w: the group name is empty; omit the parameter to release all groups", model.ErrBad)
			}
			n, err := c.s.DropGroup(c.Context(), c.PathValue("name"), c.FormValue("group"))
			return Groups{n}, err
		}},
		{"GET", "/queues/{name}/selectors", "list the cached selectors of a virtual topic's queue", model.Monitor, nil, nil, []string{}, cachedSelectors},
		{"DELETE", "/queues/{name}/selectors", "delete cached selectors", model.Admin, []parameter{{"selector", "string", "The selector to delete. Omit the parameter to delete all selectors."}}, nil, DeletedSelectors{}, deleteCachedSelectors},
		{"POST", "/queues/{name}/pause", "pause the deliveries of a queue", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Pause(c.Context(), c.PathValue("name"), true) }},
		{"POST", "/queues/{name}/resume", "resume the deliveries of a queue", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Pause(c.Context(), c.PathValue("name"), false) }},
		{"POST", "/queues/{name}/purge", "purge all messages from a queue", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Purge(c.Context(), c.PathValue("name")) }},

		{"GET", "/queues/{name}/messages", "browse the messages of a queue", model.Monitor, append(slices.Clip(browseParameters), upToParameter), nil, Messages{}, browse},
		{"GET", "/queues/{name}/messages/{place}", "show a message", model.Monitor, nil, nil, Message{}, showMessage},
		{"GET", "/queues/{name}/count", "count the matching messages of a queue", model.Monitor, countParameters, nil, Count{}, count},
		{"POST", "/queues/{name}/messages", "send a message to a queue", model.Operator, nil, NewMessage{}, Sent{}, send},
		{"POST", "/queues/{name}/remove", "remove messages from a queue", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(false, c.s.Remove) }},
		{"POST", "/queues/{name}/retry", "move messages from a dead letter queue back to their original destinations", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(false, c.s.Retry) }},
		{"POST", "/queues/{name}/move", "move messages to another destination", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(true, nil, c.s.Move) }},
		{"POST", "/queues/{name}/copy", "copy messages to another destination", model.Operator, nil, Selection{}, Change{}, func(c *call) (any, error) { return c.runBulkOp(true, nil, c.s.Copy) }},

		{"GET", "/topics", "list topics", model.Monitor, append(listParameters[:3:3], sortParameter), nil, List[Destination]{}, func(c *call) (any, error) { return c.list(message.Topic) }},
		{"POST", "/topics", "create a topic", model.Admin, nil, Name{}, nil, func(c *call) (any, error) { return c.create(message.Topic) }},
		{"GET", "/topics/{name}", "show a topic", model.Monitor, nil, nil, Destination{}, showDestination},
		{"DELETE", "/topics/{name}", "delete a topic", model.Admin, nil, nil, nil, deleteDestination},
		{"GET", "/topics/{name}/consumers", "list the connected subscribers of a topic", model.Monitor, nil, nil, []Consumer{}, consumersOf},
		{"POST", "/topics/{name}/messages", "send a message to a topic", model.Operator, nil, NewMessage{}, Sent{}, send},

		{"GET", "/subscriptions", "list durable subscriptions", model.Monitor, append(listParameters[:3:3], sortParameter, oldestParameter), nil, List[Subscription]{}, listSubscriptions},
		{"POST", "/subscriptions", "create a durable subscription", model.Admin, nil, NewSubscription{}, nil, subscribe},
		{"DELETE", "/subscriptions", "delete a durable subscription and its pending messages", model.Admin, subscriptionParameters, nil, nil,
			func(c *call) (any, error) {
				return nil, c.s.Unsubscribe(c.Context(), c.FormValue("client"), c.FormValue("name"))
			}},
		{"GET", "/consumers", "list all consumers", model.Monitor, listParameters, nil, List[Consumer]{}, paged((*master.Scope).ConsumerPage, consumerOf)},
		{"GET", "/connections", "list connections", model.Monitor, listParameters, nil, List[Connection]{}, paged((*master.Scope).ConnectionPage, connectionOf)},
		{"DELETE", "/connections/{id}", "close a connection", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Disconnect(c.PathValue("id")) }},

		{"GET", "/scheduled", "list scheduled messages", model.Monitor, []parameter{{"due", "integer", "The field `due` of the last item of the previous page, in milliseconds since 1970."}, {"id", "integer", "The field `id` of the last item of the previous page."}, {"limit", "integer", "Maximum number of items. The default is 100 and the maximum is 1000."}}, nil, []console.Job{}, scheduled},
		{"PUT", "/scheduled/{id}", "change the due time of a scheduled message", model.Operator, []parameter{{"force", "boolean", "If `true`, accepts a time in the past, which delivers the message at once."}}, Time{}, Rescheduled{}, reschedule},
		{"DELETE", "/scheduled/{id}", "remove a scheduled message", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.RemoveJob(c.Context(), c.PathValue("id")) }},

		{"GET", "/bin", "list the entries of the bin, newest first", model.Monitor, listParameters, nil, List[Discard]{}, bin},
		{"POST", "/bin/{id}/restore", "restore an entry of the bin", model.Operator, nil, nil, Change{}, func(c *call) (any, error) {
			done, err := c.s.RestoreFromBin(c.Context(), c.PathValue("id"))
			return Change(done), err
		}},
		{"DELETE", "/bin/{id}", "permanently delete an entry of the bin", model.Operator, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.Forget(c.Context(), c.PathValue("id")) }},

		{"GET", "/transactions", "list prepared XA transactions", model.Monitor, nil, nil, []console.Transaction{}, func(c *call) (any, error) {
			return c.s.Transactions()
		}},
		{"POST", "/transactions/{name}/commit", "commit a prepared XA transaction", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.EndTransaction(c.Context(), c.PathValue("name"), true) }},
		{"POST", "/transactions/{name}/rollback", "roll back a prepared XA transaction", model.Admin, nil, nil, nil, func(c *call) (any, error) { return nil, c.s.EndTransaction(c.Context(), c.PathValue("name"), false) }},
	}
	routes = slices.Concat(routes, historyRoutes, drainRoutes, restartRoutes, liftRoutes, verifyRoutes, deadLetterRoutes, nodeRoutes, auditRoutes, traceRoutes, searchRoutes, storedRoutes, consumedRoutes, replayRoutes, eraseRoutes, batchRoutes, tapRoutes, producerRoutes, backupRoutes, siteRoutes, reloadRoutes)
	routes = withPreviews(routes)
}

// Transferred is the status of the former master after a transfer.
type Transferred struct {
	console.Status
	Result string `json:"result"` // names the new master, and the messages that were passed on or discarded
}

func transfer(c *call) (any, error) {
	var t Target
	if err := c.read(&t); err != nil {
		return nil, err
	}
	outcome, err := c.s.HandOver(c.Context(), t.To)
	return result(Transferred{c.s.Status(), outcome}, err)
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
		Message: b.SizeLimits(), Blocked: []Blocked{}, Warnings: append([]model.Warning{}, c.s.Warnings()...), Totals: model.BalanceOf(b.Totals()).ReasonCounts,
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

func listEverything(c *call) (any, error) {
	if err := c.w.ReserveList(budget.List); err != nil {
		return nil, err
	}
	return c.s.Everything()
}

func (c *call) list(k message.Kind) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	all, total, err := c.s.Destinations(s, k)
	l := pageOf(all, total, c.destinationWithSenders)
	c.addOldest(all, func(i int) **time.Time { return &l.Items[i].Oldest })
	return l, err
}

func (c *call) create(k message.Kind) (any, error) {
	var n Name
	if err := c.read(&n); err != nil {
		return nil, err
	}
	return nil, c.s.Create(c.Context(), message.Destination{Kind: k, Name: n.Name})
}

func deleteDestination(c *call) (any, error) { return nil, c.s.Delete(c.Context(), c.destination()) }

// existing returns the statistics of the destination in the path.
func (c *call) existing() (master.DestinationStats, error) {
	b, err := c.broker()
	if err != nil {
		return master.DestinationStats{}, err
	}
	d, exists := b.Destination(c.destination())
	if !exists {
		return d, fmt.Errorf("%w: there is no %s", model.ErrMissing, c.destination())
	}
	return d, nil
}

func showDestination(c *call) (any, error) {
	d, err := c.existing()
	if err != nil {
		return nil, err
	}
	o := c.destinationWithSenders(&d)
	o.Oldest = c.oldest(&d)
	return o, nil
}

func consumersOf(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	out := []Consumer{}
	for _, s := range b.ConsumersOf(c.destination()) {
		consumer := consumerOf(&s)
		if conn, err := b.Connection(s.Conn); err == nil { // otherwise the client has just disconnected
			consumer.Client = cmp.Or(conn.ClientID, conn.Remote)
		}
		out = append(out, consumer)
	}
	return out, nil
}

// browseQuery parses the parameters of a browse or count request.
func (c *call) browseQuery() (q master.Question, err error) {
	q.After, q.Filter = master.Place(c.FormValue("after")), c.filter()
	q.Most, err = c.number("limit", model.LongestPage)
	return q, err
}

func browse(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	if name := c.PathValue("name"); b.IsQueuePattern(name) {
		return c.searchQueues(name)
	}
	return c.browseWith(c.page)
}

// browseWith returns the page of messages that read finds for the request's parameters.
func (c *call) browseWith(read func(*master.Scope, master.Question) (master.Page, error)) (any, error) {
	q, err := c.browseQuery()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	q.UpTo = master.Place(c.FormValue("upTo"))
	out := Messages{Items: []Message{}, Whole: c.wantsWhole()}
	err = c.w.Browse(func() (int, error) {
		page, err := read(b, q)
		return out.fill(c.s, &page), err
	})
	return out, err
}

func showMessage(c *call) (any, error) {
	place := master.Place(c.PathValue("place"))
	before, err := place.Before()
	if err != nil {
		return nil, err
	}
	return c.showFirst(func(b *master.Scope) (master.Page, error) {
		page, err := c.page(b, master.Question{After: before, Most: 1})
		there := len(page.Messages) > 0 && strings.HasPrefix(string(page.Messages[0].Place)+".", string(place)+".") // the suffix of a place is optional
		if err == nil && !there {
			err = fmt.Errorf("%w: the message at position %s is no longer in the queue", model.ErrMissing, place)
		}
		return page, err
	})
}

// showFirst returns the whole first message of the page that find returns.
func (c *call) showFirst(find func(*master.Scope) (master.Page, error)) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	var out any
	err = c.w.Browse(func() (kept int, err error) {
		page, err := find(b)
		if err != nil {
			return 0, err
		}
		if len(page.Messages) == 0 {
			return 0, fmt.Errorf("%w: there is no such message", model.ErrMissing)
		}
		m := inQueue(messagejson.Of(page.Messages[0].Message), c.s, &page.Messages[0])
		out = &m
		return m.Memory(), nil
	})
	return out, err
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
	var out Count
	scan := func() (int, error) {
		n, page, err := b.Count(c.Context(), c.PathValue("name"), q)
		out = Count{n, string(page.Next), string(page.UpTo)}
		return 0, err
	}
	if q.Text != "" { // it reads the bodies
		err = c.w.Browse(scan)
	} else if err = c.reserveScan(); err == nil {
		_, err = scan()
	}
	return out, err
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
	if err := c.reserveScan(); err != nil {
		return nil, err
	}
	return c.s.Jobs(console.JobPlace{Due: int64(due), ID: uint64(id)}, limit)
}

// recentPast is how long a time still counts as the current one, because clocks differ and users omit the seconds.
const recentPast = time.Minute

func reschedule(c *call) (any, error) {
	var t Time
	if err := c.read(&t); err != nil {
		return nil, err
	}
	if t.At.IsZero() {
		return nil, model.BadField("at", "the field \"at\" is required")
	}
	if t.At.Before(c.s.Now().Add(-recentPast)) && !c.forced() {
		return nil, model.BadField("at", "%s has passed, so the message would be delivered at once: to do that, give the current time", t.At.Format(time.RFC3339))
	}
	var review master.Review
	if err := c.s.Reschedule(master.WithReview(c.Context(), &review), c.PathValue("id"), t.At); err != nil {
		return nil, err
	}
	return Rescheduled{t.At, review.PreviousDue}, nil
}

// Rescheduled has the due times of a scheduled message after and before a change.
type Rescheduled struct {
	At       time.Time `json:"at"`
	Previous time.Time `json:"previous,omitzero"`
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
	return listOf(all, s, func(d *master.Discard) Discard { return discardOf(b, d) }, func(d *master.Discard) []string {
		texts := []string{d.Destination.Name}
		if d.Jobs {
			texts[0] = model.OriginOf(d)
		} else if d.Durable != nil {
			texts = append(texts, d.Durable.Client, d.Durable.Name)
		}
		return slices.DeleteFunc(append(texts, d.User), func(text string) bool { return text == "" })
	}), nil
}

func subscribe(c *call) (any, error) {
	var n NewSubscription
	if err := c.read(&n); err != nil {
		return nil, err
	}
	return nil, c.s.Subscribe(c.Context(), store.Subscription{Client: n.Client, Name: n.Name, Topic: n.Topic, Selector: n.Selector})
}
