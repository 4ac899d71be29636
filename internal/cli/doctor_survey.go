package cli

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

// A survey holds what the nodes of a cluster say about themselves. The doctor's checks read nothing else.
type survey struct {
	view  console.Status // the master's, or else that of the best informed node
	nodes []*patient     // the members that are connected

	maxBackupAge time.Duration
}

// A patient is one node of a survey. A pointer is nil if the node did not give that answer, and err then says why.
type patient struct {
	name       string
	status     *console.Status
	backups    *api.Backups
	inspection *console.Inspection
	overview   *api.Overview // only of the master
	err        error         // the first failure

	// With backups: the node's clock is at least minAhead and at most maxAhead ahead of this command's clock.
	// The difference between the two is the duration of the request.
	minAhead, maxAhead time.Duration
}

// surveyCluster asks all connected members through one node. It fails only if no node responds.
func surveyCluster(ctx context.Context, clients []*console.Client) (*survey, error) {
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return nil, err
	}
	s := &survey{view: bestInformed(answers)}
	entry := responders[slices.IndexFunc(answers, func(a console.Status) bool { return a.Node == s.view.Node })]
	var wg sync.WaitGroup
	visit := func(name, query string) {
		p := &patient{name: name}
		s.nodes = append(s.nodes, p)
		wg.Go(func() { p.visit(ctx, entry, query) })
	}
	if !forwards(s.view) {
		visit(s.view.Node, "")
	} else {
		for _, m := range s.view.Members {
			if m.Up {
				visit(m.MemberName, "?on="+url.QueryEscape(m.MemberName))
			}
		}
	}
	wg.Wait()
	for _, p := range s.nodes {
		if p.isMaster() && p.status.Term >= s.view.Term {
			s.view = *p.status
		}
	}
	return s, ctx.Err()
}

func (p *patient) isMaster() bool { return p.status != nil && p.status.Role == console.Master }

// visit sends the requests for one node, which query selects.
func (p *patient) visit(ctx context.Context, entry *console.Client, query string) {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(20*time.Second))
	defer cancel()
	get := func(route string, out any) error {
		return entry.Ask(ctx, http.MethodGet, "/api/v1/"+route+query, nil, out)
	}
	if p.status = answerOf[console.Status](p, get, "cluster"); p.status == nil {
		return
	}
	sent := time.Now()
	if p.backups = answerOf[api.Backups](p, get, "backups"); p.backups != nil {
		p.minAhead, p.maxAhead = time.Until(p.backups.Now), p.backups.Now.Sub(sent)
	}
	if p.inspection = answerOf[console.Inspection](p, get, "inspection"); p.inspection != nil {
		ahead := time.Duration(p.inspection.ClockAhead) * time.Millisecond
		p.minAhead, p.maxAhead = p.minAhead+ahead, p.maxAhead+ahead
	}
	if p.isMaster() {
		p.overview = answerOf[api.Overview](p, get, "overview")
	}
}

// answerOf returns the answer to a route. After a failure, it records the error in p and returns nil.
func answerOf[T any](p *patient, get func(route string, out any) error, route string) *T {
	answer := new(T)
	if err := get(route, answer); err != nil {
		p.err = cmp.Or(p.err, err)
		return nil
	}
	return answer
}
