package api

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

var consumedParameters = slices.Concat([]parameter{
	{"from", "string", "Includes only messages that were consumed at or after this time, in RFC 3339. The default is the beginning of the history."},
	{"until", "string", "Includes only messages that were consumed before this time."},
}, browseParameters)

var consumedRoutes = []route{
	{"GET", "/queues/{name}/consumed", "list the consumed messages of a queue, until a page has no next", model.ConsumedRole, consumedParameters, nil, Messages{}, listConsumed},
	{"GET", "/subscription/consumed", "list the consumed messages of a durable subscription", model.ConsumedRole, slices.Concat(subscriptionParameters, consumedParameters), nil, Messages{}, listConsumed},
}

func listConsumed(c *call) (any, error) {
	q, err := c.historyQuery()
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	source := (&master.ReplayRequest{Queue: q.Queue, Client: q.Client, Subscription: q.Subscription}).Source()
	if b.IsQueuePattern(q.Queue) {
		q.Queue, q.Pattern = "", message.Destination{Kind: message.Queue, Name: q.Queue}
	}
	out := Messages{Items: []Message{}, Whole: c.wantsWhole()}
	err = c.w.Browse(func() (int, error) {
		page, err := b.Consumed(c.Context(), q)
		memory := out.fillConsumed(c.s, &page)
		for i := 0; i < len(out.Items) && !q.Pattern.IsZero(); i++ {
			out.Items[i].Queue = page.Messages[i].Place.Name
		}
		return memory, err
	})
	c.s.AuditConsumed(source, err)
	return result(out, err)
}

func (c *call) historyQuery() (q history.Query, err error) {
	f := c.filter()
	q = history.Query{Queue: c.PathValue("name"), ID: f.ID, CorrelationID: f.CorrelationID, Selector: f.Selector, Text: f.Text, Bodies: true}
	if q.Queue == "" {
		q.Client, q.Subscription = c.FormValue("client"), c.FormValue("name")
	}
	for name, t := range map[string]*time.Time{"from": &q.From, "until": &q.Until} {
		if text := c.FormValue(name); text != "" && t.UnmarshalText([]byte(text)) != nil {
			return q, model.BadField(name, "%s=%.100q must be a time in RFC 3339, such as 2030-01-31T12:00:00Z", name, text)
		}
	}
	if q.After, err = history.ParseCursor(c.FormValue("after")); err != nil {
		return q, model.BadField("after", "%w", err)
	}
	q.Limit, err = c.number("limit", model.LongestPage)
	q.Limit = cmp.Or(q.Limit, model.StandardPage)
	return q, cmp.Or(err, checkPeriod(q.From, q.Until))
}

func checkPeriod(from, until time.Time) error {
	if until.IsZero() || from.Before(until) {
		return nil
	}
	return model.BadField("until", "the period ends at %s, which is not after its beginning at %s", until.Format(time.RFC3339), from.Format(time.RFC3339))
}

// fillConsumed is fill for a page of the history.
func (out *Messages) fillConsumed(s *model.Session, page *history.Page) (memory int) {
	seen := master.Page{Messages: make([]master.Seen, len(page.Messages))}
	for i, m := range page.Messages {
		seen.Messages[i] = master.Seen{Message: m.Message, Place: master.Place(m.Cursor.String())}
	}
	if !page.Done {
		seen.Next = master.Place(page.Next.String())
	}
	if page.Gap != nil {
		out.Gaps = []string{page.Gap.String()}
	}
	memory = out.fill(s, &seen)
	for i := range out.Items {
		m, consumed := &out.Items[i], &page.Messages[i]
		m.Consumed, m.Sender, m.Consumer = new(consumed.At), clientName(&consumed.Sender), clientName(&consumed.Consumer)
	}
	return memory
}

func clientName(c *store.Client) string { return cmp.Or(c.ClientID, c.Remote, c.User) }
