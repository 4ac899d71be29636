package model

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console/forward"
)

// memberTimeout is how long AskEach waits for a member, which may be frozen.
const memberTimeout = 5 * time.Second

// MemberNames returns the sorted names of this node and of the other members.
func (m *Model) MemberNames() []string {
	st := m.Status()
	names := []string{st.Node}
	for _, member := range st.Members {
		if !member.Vacant {
			names = append(names, member.MemberName)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// An Answer is one member's part of the response to a question about the whole cluster.
type Answer[T any] struct {
	Member string
	Value  T
	Err    error
}

// AskEach sends a GET request to all given members at once, in the name of the caller in ctx, and decodes their JSON.
// path returns the request for a member. For this node, AskEach calls own instead.
func AskEach[T any](ctx context.Context, m *Model, members []string, path func(member string) string, own func(member string) (T, error)) []Answer[T] {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(memberTimeout))
	defer cancel()
	answers, self := make([]Answer[T], len(members)), m.Status().Node
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			a := &answers[i]
			if a.Member = member; member == self {
				a.Value, a.Err = own(member)
			} else {
				a.Err = m.ask(ctx, member, path(member), &a.Value)
			}
		})
	}
	asking.Wait()
	return answers
}

// ask decodes the response of another member into v.
func (m *Model) ask(ctx context.Context, member, path string, v any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	stream, err := m.Reach(ctx, member)
	if stream == nil {
		return cmp.Or(err, ErrUnavailable)
	}
	defer stream.Close()
	response, err := forward.Over(stream).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(v)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, 4<<10))
	if err != nil {
		return err
	}
	var problem struct{ Error string }
	if json.Unmarshal(text, &problem) != nil { // the console's own refusals are plain text
		problem.Error = strings.TrimSpace(string(text))
	}
	return errors.New(cmp.Or(problem.Error, response.Status))
}
