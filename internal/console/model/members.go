package model

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console/forward"
)

const (
	memberTimeout  = 5 * time.Second // how long AskEach waits for a member, which may be frozen
	maxAnswerBytes = 32 << 20        // of one member
)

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

// A Question is the request that AskEach sends to another member.
type Question struct {
	Path string // with the query
	Body any    // sent as JSON with the method POST; nil selects GET
}

func (q Question) request(ctx context.Context) (*http.Request, error) {
	if q.Body == nil {
		return http.NewRequestWithContext(ctx, http.MethodGet, q.Path, nil)
	}
	body, err := json.Marshal(q.Body)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, q.Path, bytes.NewReader(body))
	if err == nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return request, err
}

// An Answer is one member's part of the response to a question about the whole cluster.
type Answer[T any] struct {
	Member string
	Value  T
	Err    error
}

// AskEach asks all given members at once, in the name of the caller in ctx, and decodes their JSON. For this node,
// AskEach calls own instead of question. The answers have the order of members.
func AskEach[T any](ctx context.Context, m *Model, members []string, question func(member string) Question, own func(member string) (T, error)) []Answer[T] {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(memberTimeout))
	defer cancel()
	answers := make([]Answer[T], len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			a := &answers[i]
			a.Member = member
			switch stream, err := m.Reach(ctx, member); {
			case err != nil:
				a.Err = err
			case stream == nil:
				a.Value, a.Err = own(member)
			default:
				a.Err = question(member).ask(ctx, stream, &a.Value)
			}
		})
	}
	asking.Wait()
	return answers
}

// ask decodes the response of another member into v, and closes the stream.
func (q Question) ask(ctx context.Context, stream net.Conn, v any) error {
	defer stream.Close()
	request, err := q.request(ctx)
	if err != nil {
		return err
	}
	response, err := forward.Over(stream).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(io.LimitReader(response.Body, maxAnswerBytes)).Decode(v)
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
