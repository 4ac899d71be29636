package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console"
)

// A target is one node, together with the way to reach it.
type target struct {
	member string // empty for whichever node answers at via
	via    *console.Client
}

// String names the node.
func (t target) String() string {
	if t.member == "" {
		return t.via.String()
	}
	return t.member
}

// ask sends a request to a route of the API that each node answers itself.
func (t target) ask(ctx context.Context, method, route string, force bool, out any) error {
	query := url.Values{}
	if t.member != "" {
		query.Set("on", t.member)
	}
	if force {
		query.Set("force", "true")
	}
	return t.via.Ask(ctx, method, strings.TrimSuffix("/api/v1"+route+"?"+query.Encode(), "?"), nil, out)
}

// blame adds the node's name to an error that lacks it.
func (t target) blame(err error) error {
	if err == nil || strings.HasPrefix(err.Error(), t.String()+":") {
		return err
	}
	return fmt.Errorf("%s: %w", t, err)
}

// targets returns the selected nodes, or with all every member of their cluster.
func (s *sockets) targets(ctx context.Context, all bool) (nodes []target, err error) {
	if all {
		v, err := s.view(ctx)
		if err != nil || len(v.Members) > 0 {
			return v.members(), err
		}
		return nil, fmt.Errorf("--all needs a member of a cluster, but the state of %s is %s", v.Node, describeState(v.Status))
	}
	clients, err := s.clients()
	for _, c := range clients {
		nodes = append(nodes, target{via: c})
	}
	return nodes, err
}

// A clusterView is what the selected nodes report about their cluster at one moment.
type clusterView struct {
	console.Status // of the best informed node
	answers        []console.Status
	responders     []*console.Client
}

// view fails only if no selected node responds.
func (s *sockets) view(ctx context.Context) (clusterView, error) {
	clients, err := s.clients()
	if err != nil {
		return clusterView{}, err
	}
	answers, responders, err := queryStatus(ctx, clients)
	if len(answers) == 0 {
		return clusterView{}, err
	}
	return clusterView{bestInformed(answers), answers, responders}, nil
}

// target reaches a member directly if it is selected, and otherwise through the best informed node.
func (v *clusterView) target(member string) target {
	i := slices.IndexFunc(v.answers, func(st console.Status) bool { return st.Node == member })
	if i < 0 {
		i = slices.IndexFunc(v.answers, func(st console.Status) bool { return st.Node == v.Node })
	}
	return target{member, v.responders[i]}
}

// members returns a target for each member, whether it is running or not.
func (v *clusterView) members() (all []target) {
	for _, m := range v.Members {
		if !m.Vacant {
			all = append(all, v.target(m.MemberName))
		}
	}
	return all
}
