package api

import (
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
)

// DeadLetterGroups holds the largest groups in one section of a queue. To count the whole queue, a
// client adds up the sections.
type DeadLetterGroups struct {
	Items   []DeadLetterGroup `json:"items"`          // largest first
	Scanned int               `json:"scanned"`        // messages in the section, including those of unlisted groups
	Next    string            `json:"next,omitempty"` // the start of the next section
	UpTo    string            `json:"upTo"`           // see Messages
}

// A DeadLetterGroup describes dead letters that have the same origin and cause. See
// master.DeadLetterGroup.
type DeadLetterGroup struct {
	ID           string    `json:"id"`
	Original     string    `json:"original,omitempty"`
	Subscription string    `json:"subscription,omitempty"`
	Cause        string    `json:"cause,omitempty"`
	Example      string    `json:"example,omitempty"`
	Retryable    bool      `json:"retryable"`
	Messages     int       `json:"messages"`
	First        string    `json:"first"`
	Oldest       time.Time `json:"oldest,omitzero"`
	Newest       time.Time `json:"newest,omitzero"`
}

var deadLetterRoutes = []route{
	{"GET", "/queues/{name}/dead-letters", "group the messages of a dead letter queue by original destination and cause", model.Monitor, []parameter{
		{"by", "string", "`similar` (the default) ignores the words of a cause that contain a digit and are no status code, `exact` compares whole causes, and `destination` ignores the cause."},
		{"group", "string", "Counts only the group with this id."},
		afterParameter,
		{"upTo", "string", "Ignores later messages. Pass the field `upTo` of the first response."},
		{"limit", "integer", "Maximum number of groups. The default is 100 and the maximum is 1000."},
	}, nil, DeadLetterGroups{}, deadLetterGroups},
}

func deadLetterGroups(c *call) (any, error) {
	limit, err := c.number("limit", model.LongestPage)
	if err != nil {
		return nil, err
	}
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	if err := c.reserveScan(); err != nil {
		return nil, err
	}
	scan, err := b.DeadLetterGroups(c.Context(), c.PathValue("name"), master.GroupQuery{
		By: master.Grouping(c.FormValue("by")), Only: c.FormValue("group"), After: master.Place(c.FormValue("after")), UpTo: master.Place(c.FormValue("upTo")),
	})
	if err != nil {
		return nil, err
	}
	out := DeadLetterGroups{Items: []DeadLetterGroup{}, Scanned: scan.Scanned, Next: string(scan.Next), UpTo: string(scan.UpTo)}
	for _, g := range model.Part(scan.Groups, model.Search{Limit: limit}) {
		out.Items = append(out.Items, DeadLetterGroup{
			ID: g.ID, Original: g.Original, Subscription: g.Subscription, Cause: g.Cause, Example: g.Example,
			Retryable: g.Retryable, Messages: g.Messages, First: string(g.First), Oldest: g.Oldest, Newest: g.Newest,
		})
	}
	return out, nil
}
