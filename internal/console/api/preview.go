package api

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
)

// previewPrefix precedes the path of a route for its dry run. A query parameter would be unsafe,
// because a route without a dry run would ignore it and carry out the request.
const previewPrefix = "/preview"

// reviewed lists the routes whose operations honour a master.Review. The value says whether the
// request can be forced.
var reviewed = map[string]bool{
	"POST /cluster/transfer":             true,
	"POST /queues/{name}/purge":          true,
	"POST /queues/{name}/remove":         true,
	"POST /queues/{name}/move":           true,
	"POST /queues/{name}/retry":          true,
	"DELETE /queues/{name}":              true,
	"DELETE /topics/{name}":              true,
	"DELETE /subscriptions":              true,
	"DELETE /scheduled/{id}":             true,
	"POST /queues/{name}/copy":           false,
	"POST /bin/{id}/restore":             false,
	"DELETE /bin/{id}":                   false,
	"POST /transactions/{name}/commit":   false,
	"POST /transactions/{name}/rollback": false,
}

// endingHistory lists the reviewed routes that also end the history of what they select if they are forced.
var endingHistory = []string{"POST /queues/{name}/purge", "POST /queues/{name}/remove", "DELETE /queues/{name}", "DELETE /topics/{name}", "DELETE /subscriptions"}

// removing lists the reviewed routes that take messages away. Each of them returns a Removal.
var removing = append([]string{"DELETE /scheduled/{id}", "DELETE /bin/{id}"}, endingHistory...)

var keepHistoryParameter = parameter{"keepHistory", "boolean", "If `true`, a forced request keeps the history. Otherwise, it also erases the consumed messages that it selects."}

// A HistoryEffect says what a forced request does to the consumed messages that it selects.
type HistoryEffect struct {
	HistoryEnded bool   `json:"historyEnded,omitzero"`
	HistoryStays string `json:"historyStays,omitzero"` // the reason
	Consumed     int    `json:"consumed,omitzero"`     // the erased messages, if the request has searched for them
}

func historyEffectOf(review *master.Review) HistoryEffect {
	return HistoryEffect{review.HistoryEnded, review.HistoryStays, review.Consumed}
}

// A Removal is the result of a request that takes messages away.
type Removal struct {
	Change
	Bin       []string `json:"bin"`       // the entries of the bin that have the messages
	Permanent bool     `json:"permanent"` // pending messages were destroyed
	HistoryEffect
}

// removalOf adds the effect in review to the result of a route. A request that has failed without an effect has no result.
func removalOf(review *master.Review, result any, err error) (any, error) {
	change, counted := result.(Change)
	if err != nil && !counted && review.Taken == 0 {
		return nil, err
	}
	change.Done = review.Taken
	r := Removal{change, []string{}, review.Taken > 0 && (review.Permanent || len(review.Bin) == 0), historyEffectOf(review)}
	for _, id := range review.Bin {
		r.Bin = append(r.Bin, strconv.FormatUint(id, 10))
	}
	return r, err
}

var forceParameter = parameter{"force", "boolean", "If `true`, also changes an internal queue, and destroys messages that the bin or a transfer cannot keep."}

// A Preview is what a request would do now.
type Preview struct {
	Expected  Change `json:"expected"`
	Permanent bool   `json:"permanent"`         // the messages would be destroyed
	Cause     string `json:"cause,omitempty"`   // why messages would be left
	Creates   string `json:"creates,omitempty"` // the queue that a move or copy would create

	Forcible bool   `json:"forcible,omitempty"` // force=true also processes messages that would be left
	Detail   string `json:"detail,omitempty"`   // with Forcible: Cause without the advice to force
	Loss     string `json:"loss,omitempty"`     // with force=true: why the bin cannot keep the messages
	HistoryEffect
}

func previewOf(review *master.Review) Preview {
	p := Preview{Expected: Change(review.Expected), Permanent: review.Permanent, Cause: review.Cause, Creates: review.Creates, Loss: review.Loss, HistoryEffect: historyEffectOf(review)}
	if hint := review.HintIn(p.Cause); hint != "" {
		p.Forcible, p.Detail = true, strings.ReplaceAll(p.Cause, hint, "")
	}
	return p
}

// String describes the preview in one line.
func (p Preview) String() string {
	fate := "processed, and none destroyed"
	if p.Permanent {
		fate = "destroyed permanently"
	} else if p.HistoryEnded {
		fate = "processed, and no pending one destroyed"
	}
	text := fmt.Sprintf("%d messages would be %s%s", p.Expected.Done, fate, model.Skipped(master.Change(p.Expected), p.Cause))
	if p.Creates != "" {
		text += "; " + p.Creates + " does not exist, and would be created"
	}
	switch {
	case p.HistoryStays != "":
		text += "; the history would stay, because " + p.HistoryStays
	case p.Consumed > 0:
		text += fmt.Sprintf("; %d consumed messages would be erased", p.Consumed)
	case p.HistoryEnded:
		text += "; the consumed messages of the selection would be erased"
	}
	return text
}

func (c *call) forced() bool { return c.URL.Query().Get("force") == "true" }

// withPreviews passes a master.Review to each reviewed route, and adds the route's preview.
func withPreviews(all []route) []route {
	var previews []route
	for i, r := range all {
		forcible, listed := reviewed[r.method+" "+r.path]
		if !listed {
			continue
		}
		if forcible {
			all[i].query = append(slices.Clip(r.query), forceParameter)
		}
		endsHistory := slices.Contains(endingHistory, r.method+" "+r.path)
		if endsHistory {
			all[i].query = append(all[i].query, keepHistoryParameter)
		}
		run := func(c *call, review *master.Review) (any, error) {
			review.Force = c.forced()
			review.EndsHistory = review.Force && endsHistory && c.URL.Query().Get(keepHistoryParameter.name) != "true"
			c.Request = c.WithContext(master.WithReview(c.Context(), review))
			result, err := r.do(c)
			return result, markForcible(err, review)
		}
		all[i].do = func(c *call) (any, error) { return run(c, new(master.Review)) }
		if slices.Contains(removing, r.method+" "+r.path) {
			all[i].out, all[i].do = Removal{}, func(c *call) (any, error) {
				var review master.Review
				result, err := run(c, &review)
				return removalOf(&review, result, err)
			}
		}
		previews = append(previews, route{r.method, previewPrefix + r.path, "preview: " + r.summary, r.role, all[i].query, r.in, Preview{}, func(c *call) (any, error) {
			review := master.Review{DryRun: true}
			if _, err := run(c, &review); !errors.Is(err, master.ErrDryRun) {
				return nil, err
			}
			return previewOf(&review), nil
		}})
	}
	return append(all, previews...)
}
