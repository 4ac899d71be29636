package api

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// A NewErasure selects messages to destroy in all their states.
type NewErasure struct {
	Destination string `json:"destination"` // a name or wildcard; without queue:// or topic://, it stands for both kinds
	Filter
	All bool `json:"all,omitzero"` // selects all messages; excludes Filter
}

// An Erasure is the result of an erasure, or of its dry run.
type Erasure struct {
	Done      int           `json:"done"`
	Found     []ErasedCount `json:"found"`
	Remaining []string      `json:"remaining,omitempty"` // sentences about the selected messages that are not erased
}

// An ErasedCount is the number of messages that an erasure has found in one place and state.
type ErasedCount struct {
	Destination  string `json:"destination"`
	Client       string `json:"client,omitzero"` // Client and Subscription name a durable subscription
	Subscription string `json:"subscription,omitzero"`
	State        string `json:"state"` // see master.State
	Messages     int    `json:"messages"`
}

var eraseParameters = []parameter{{"force", "boolean", "If `true`, also runs while a damaged store waits for the repetition of a migration."}}

var eraseRoutes = []route{
	{"POST", "/erasures", "destroy messages in all their states, including consumed ones", model.Admin, eraseParameters, NewErasure{}, Erasure{},
		func(c *call) (any, error) { return c.erase(false) }},
	{"POST", previewPrefix + "/erasures", "preview: count the messages of an erasure", model.Admin, eraseParameters, NewErasure{}, Erasure{},
		func(c *call) (any, error) { return c.erase(true) }},
}

func (c *call) erase(dryRun bool) (any, error) {
	var n NewErasure
	if err := c.read(&n); err != nil {
		return nil, err
	}
	if (n.Filter != Filter{}) == n.All {
		return nil, fmt.Errorf(`%w: specify either id, correlationId, selector or text, or "all": true`, model.ErrBad)
	}
	done, err := c.s.Erase(master.WithReview(c.Context(), &master.Review{DryRun: dryRun, Force: c.forced()}),
		master.Erasure{Destination: patternOf(n.Destination), Filter: master.Filter(n.Filter)})
	if errors.Is(err, master.ErrDryRun) {
		err = nil
	} else if err != nil && len(done.Found)+len(done.Remaining) == 0 {
		return nil, err
	}
	out := Erasure{Done: done.Messages(), Found: []ErasedCount{}, Remaining: done.Remaining}
	for _, f := range done.Found {
		out.Found = append(out.Found, ErasedCount{f.Destination.String(), f.Client, f.Subscription, string(f.State), f.Messages})
	}
	return out, err
}

// patternOf parses a name that may have wildcards. The result has a kind only if the text has a prefix such as queue://.
func patternOf(text string) message.Destination {
	pattern := message.Destination{Name: strings.TrimSpace(text)}
	if withKind, err := message.ParseDestination(pattern.Name); err == nil && withKind.Name != pattern.Name {
		return withKind
	}
	return pattern
}
