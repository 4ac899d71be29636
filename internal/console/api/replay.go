package api

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// A NewReplay selects the consumed messages of queues or a durable subscription, to send them again.
type NewReplay struct {
	ReplaySelection
	Filter
	To         string `json:"to,omitzero"` // by default, only the queue or subscription itself gets the messages
	NewIDs     bool   `json:"newIds,omitzero"`
	SkipGaps   bool   `json:"skipGaps,omitzero"`
	Label      string `json:"label,omitzero"`      // see master.ReplayRequest
	Unfinished string `json:"unfinished,omitzero"` // "resume" or "restart"; see master.IfUnfinished
}

// A ReplaySelection has either Queue, which may have wildcards, or Client and Subscription.
type ReplaySelection struct {
	Queue        string    `json:"queue,omitzero"`
	Client       string    `json:"client,omitzero"`
	Subscription string    `json:"subscription,omitzero"`
	From         time.Time `json:"from,omitzero"`
	Until        time.Time `json:"until,omitzero"`
}

// A Replay is the state of a replay. See master.Replay for its fields.
type Replay struct {
	ID string `json:"id"`
	ReplaySelection
	MessageID     string `json:"messageId,omitzero"` // this field and the next three are the Filter, until the replay is done
	CorrelationID string `json:"correlationId,omitzero"`
	Selector      string `json:"selector,omitzero"`
	Text          string `json:"text,omitzero"`

	To        string   `json:"to,omitzero"`
	NewIDs    bool     `json:"newIds,omitzero"`
	Source    string   `json:"source"` // Source and Target are for display
	Target    string   `json:"target"`
	Creates   string   `json:"creates,omitzero"`
	User      string   `json:"user"`
	Total     int      `json:"total"`
	Repeats   int      `json:"repeats"`
	Sent      int      `json:"sent"`
	Unrouted  int      `json:"unrouted"`
	Refused   int      `json:"refused"` // further messages, which their source no longer accepts
	Gaps      []string `json:"gaps,omitempty"`
	Omissions []string `json:"omissions,omitempty"` // sentences about the refused and the non-persistent messages
	Resumed   bool     `json:"resumed"`
	Waiting   bool     `json:"waiting"`
	Done      bool     `json:"done"`
}

var replayRoutes = []route{
	{"GET", "/replays", "list the unfinished replays", model.Monitor, nil, nil, []Replay{}, listReplays},
	{"POST", "/replays", "begin or resume a replay of consumed messages", model.Operator, nil, NewReplay{}, Replay{}, beginReplay},
	{"POST", previewPrefix + "/replays", "preview: count the messages of a replay", model.Operator, nil, NewReplay{}, Replay{}, func(c *call) (any, error) {
		c.Request = c.WithContext(master.WithReview(c.Context(), &master.Review{DryRun: true}))
		return beginReplay(c)
	}},
	{"POST", "/replays/{id}/continue", "send the next messages of a replay, until it is done", model.Operator, nil, nil, Replay{}, func(c *call) (any, error) {
		return replayResult(c.s.ContinueReplay(c.Context(), c.PathValue("id")))
	}},
	{"DELETE", "/replays/{id}", "end a replay that is done, or abandon it", model.Operator, nil, nil, nil, func(c *call) (any, error) {
		return nil, c.s.EndReplay(c.Context(), c.PathValue("id"))
	}},
}

var ifUnfinished = map[string]master.IfUnfinished{"": master.ResumeSame, "resume": master.Resume, "restart": master.Restart}

func beginReplay(c *call) (any, error) {
	var n NewReplay
	if err := c.read(&n); err != nil {
		return nil, err
	}
	q, err := n.request()
	if err != nil {
		return nil, err
	}
	if err := c.checkNoPattern(c.s.Typed(q.To)); err != nil {
		return nil, err
	}
	return replayResult(c.s.BeginReplay(c.Context(), q, ifUnfinished[n.Unfinished]))
}

// momentLike matches a day, a date with or without a time, and a time of day.
var momentLike = regexp.MustCompile(`(?i)^(now|today|yesterday|tomorrow|\d{4}-\d\d?-\d\d?([T ]\d.*)?|\d\d?:\d\d(:[\d.]+)? ?[a-z]{0,4}|\d\d? ?[ap]m)$`)

// ReadsAsTime reports whether the target of a replay was more likely meant as the end of its period.
func ReadsAsTime(to string) bool {
	to = strings.TrimSpace(to)
	_, err := config.ParseDuration(strings.TrimPrefix(to, "-"))
	return momentLike.MatchString(to) || err == nil && strings.ContainsFunc(to, unicode.IsLetter)
}

func (n *NewReplay) request() (q master.ReplayRequest, err error) {
	unfinished, known := ifUnfinished[n.Unfinished]
	switch {
	case !known:
		return q, fmt.Errorf(`%w: the field "unfinished" must be "resume" or "restart"`, model.ErrBad)
	case (n.Queue == "") == (n.Client+n.Subscription == ""):
		return q, fmt.Errorf(`%w: specify either "queue", or "client" and "subscription"`, model.ErrBad)
	case n.From.IsZero() && unfinished != master.Resume:
		return q, fmt.Errorf(`%w: the field "from" is required`, model.ErrBad)
	case n.Selector != "" && strings.TrimSpace(n.Selector) == "": // it must not select all messages by accident
		return q, fmt.Errorf("%w: the selector %q is blank", model.ErrBad, n.Selector)
	case ReadsAsTime(n.To):
		return q, model.BadField("to", `the target %q reads as a time: the field "until" ends the period, and "queue://%[1]s" names such a queue`, n.To)
	}
	q = master.ReplayRequest{Queue: n.Queue, Client: n.Client, Subscription: n.Subscription, From: n.From, Until: n.Until,
		MessageID: n.ID, CorrelationID: n.CorrelationID, Selector: n.Selector, Text: n.Text, NewIDs: n.NewIDs, SkipGaps: n.SkipGaps, Label: n.Label}
	if n.To != "" {
		if q.To, err = message.ParseDestination(n.To); err != nil {
			return q, fmt.Errorf(`%w: invalid field "to": %w`, model.ErrBad, err)
		}
	}
	return q, checkPeriod(n.From, n.Until)
}

// replayResult returns the state of a replay also with an error, if there is a state.
func replayResult(r master.Replay, err error) (any, error) {
	switch {
	case r.ID == "":
		return nil, err
	case errors.Is(err, master.ErrDryRun):
		err = nil
	}
	return replayOf(&r), err
}

func replayOf(r *master.Replay) Replay {
	from, until := r.Period()
	refused, omissions := r.Omissions()
	return Replay{ID: r.ID, ReplaySelection: ReplaySelection{r.Queue, r.Client, r.Subscription, from, until},
		MessageID: r.MessageID, CorrelationID: r.CorrelationID, Selector: r.Selector, Text: r.Text, NewIDs: r.NewIDs,
		To: r.To.String(), Source: r.Source(), Target: r.Target(), Creates: r.Creates, User: r.User, Total: r.Total, Repeats: r.Repeats,
		Sent: r.Sent, Unrouted: r.Unrouted, Refused: refused, Gaps: r.Gaps, Omissions: omissions, Resumed: r.Resumed, Waiting: r.Waiting, Done: r.Done}
}

func listReplays(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	all, err := b.Replays()
	return result(pageOf(all, len(all), replayOf).Items, err)
}
