package api

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A page of a search ends after the queue at which it reaches one of these limits.
const (
	searchTime   = 500 * time.Millisecond
	searchMemory = 4 << 20
)

var subscriptionParameters = []parameter{{"client", "string", "Client id of the subscription."}, {"name", "string", "Name of the subscription."}}

var searchRoutes = []route{
	{"GET", "/messages", "search the messages of several queues, until a page has no next", model.Monitor,
		slices.Concat([]parameter{{"queues", "string", "A pattern with ActiveMQ's wildcards, such as `orders.>`. The default selects all queues."},
			{"count", "boolean", "If `true`, returns the number of matches in each queue instead of the messages. Add up the pages."}}, browseParameters), nil, Messages{},
		func(c *call) (any, error) { return c.searchQueues(cmp.Or(c.FormValue("queues"), ">")) }},
	{"GET", "/subscription/messages", "browse the messages of a durable subscription", model.Monitor, slices.Concat(subscriptionParameters, browseParameters, []parameter{upToParameter}), nil, Messages{}, browse},
	{"GET", "/subscription/messages/{place}", "show a message of a durable subscription", model.Monitor, subscriptionParameters, nil, Message{}, showMessage},
}

// page browses the queue or the durable subscription that the request names.
func (c *call) page(b *master.Scope, q master.Question) (master.Page, error) {
	if queue := c.PathValue("name"); queue != "" {
		return b.Browse(c.Context(), queue, q)
	}
	s, err := c.subscription(b)
	if err != nil {
		return master.Page{}, err
	}
	return b.BrowseDurable(c.Context(), s.Durable.Client, s.Durable.Name, q)
}

// searchQueues returns a page of the pending messages in the queues that match a pattern.
func (c *call) searchQueues(pattern string) (any, error) {
	q, err := c.browseQuery()
	if err != nil {
		return nil, err
	}
	if err := q.Check("search"); err != nil { // also if all queues are empty
		return nil, err
	}
	first, place, upTo, err := parseSearchCursor(string(q.After))
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	found := b.Find(func(f *master.Found) bool {
		return f.Destination().Kind == message.Queue && wildcard.Match(pattern, f.Destination().Name)
	})
	if len(found) == 0 && first == "" && pattern != ">" {
		return nil, model.InField("queues", fmt.Errorf("%w: no queue matches %q; * stands for one part of a name between dots, and > for the rest", model.ErrMissing, pattern))
	}
	var names []string
	for _, f := range found {
		if name := f.Destination().Name; name >= first && f.Stats().Pending > 0 && b.MayRead(f.Destination()) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	out, limit := Messages{Items: []Message{}, Whole: c.wantsWhole(), Counts: map[string]int{}}, cmp.Or(q.Most, model.StandardPage)
	err = c.w.Browse(func() (memory int, err error) {
		began := time.Now()
		for i, name := range names {
			if q.Most = limit - len(out.Items); q.Most <= 0 || memory > searchMemory || i > 0 && time.Since(began) > timing.Timeout(searchTime) {
				out.Next = searchCursor(name, "", "")
				break
			}
			if q.After, q.UpTo = "", ""; name == first {
				q.After, q.UpTo = place, upTo
			}
			page, err := c.searchQueue(b, name, q, &out)
			if _, exists := b.Destination(message.Destination{Kind: message.Queue, Name: name}); err != nil && (exists || broker.KindOf(err) == broker.KindNotMaster) {
				return 0, err
			}
			part := Messages{Whole: out.Whole}
			memory += part.fill(c.s, &page)
			out.Damaged.Add(part.Damaged)
			for _, m := range part.Items {
				m.Queue = name
				out.Items = append(out.Items, m)
			}
			if part.Next != "" {
				out.Next = searchCursor(name, part.Next, cmp.Or(q.UpTo, page.UpTo))
				break
			}
		}
		return memory, nil
	})
	return result(out, err)
}

// searchQueue returns the matches in a part of one queue, or adds their number to out.
func (c *call) searchQueue(b *master.Scope, name string, q master.Question, out *Messages) (master.Page, error) {
	if c.FormValue("count") != "true" {
		return b.Browse(c.Context(), name, q)
	}
	if q.Filter == (master.Filter{}) { // a whole backlog needs no scan
		d, _ := b.Destination(message.Destination{Kind: message.Queue, Name: name})
		out.Counts[name] = int(d.Pending)
		return master.Page{}, nil
	}
	n, page, err := b.Count(c.Context(), name, q)
	if n > 0 {
		out.Counts[name] = n
	}
	return page, err
}

// searchCursor encodes the position of a search. A queue's name need not be valid UTF-8. upTo keeps a producer from
// prolonging the search of a queue.
func searchCursor(queue, place string, upTo master.Place) string {
	return base64.RawURLEncoding.EncodeToString([]byte(queue)) + "." + place + "~" + string(upTo)
}

func parseSearchCursor(cursor string) (queue string, place, upTo master.Place, err error) {
	encoded, rest, ok := strings.Cut(cursor, ".")
	name, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || !ok && cursor != "" {
		return "", "", "", model.BadField("after", "after=%.100q must be the field \"next\" of an earlier search", cursor)
	}
	after, end, _ := strings.Cut(rest, "~")
	return string(name), master.Place(after), master.Place(end), nil
}
