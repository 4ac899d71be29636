package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message/spelling"
)

// Management commands use the JSON API, as the web console does. A program can therefore perform
// the same operations over HTTP.

// api sends a request to the master's JSON API. It escapes the segments of path.
func (s *sockets) api(ctx context.Context, method string, path []string, query url.Values, in, out any) error {
	escaped := make([]string, len(path))
	for i, p := range path {
		if escaped[i] = url.PathEscape(p); strings.Trim(p, ".") == "" { // unescaped, "." and ".." would be resolved as path elements
			escaped[i] = strings.ReplaceAll(p, ".", "%2E")
		}
	}
	to := "/api/v1/" + strings.Join(escaped, "/")
	if len(query) > 0 {
		to += "?" + query.Encode()
	}
	return s.onMaster(ctx, func(m *console.Client) error { return m.Ask(ctx, method, to, in, out) })
}

// A fetcher gets the current value of something from the master.
type fetcher[T any] func(context.Context) (T, error)

// resource returns the fetcher for one GET request. query may be nil.
func (s *sockets) resource[T any](query url.Values, path ...string) fetcher[T] {
	return func(ctx context.Context) (v T, err error) {
		err = s.api(ctx, http.MethodGet, path, query, nil, &v)
		return v, err
	}
}

// allPages returns the fetcher for all items of an API list. The first element of search, if any, filters the list.
// key identifies an item.
func (s *sockets) allPages[T any](list string, search []string, key func(T) string) fetcher[[]T] {
	query := url.Values{"limit": {"1000"}}
	if len(search) > 0 {
		_, name := spelling.Split(search[0])
		query.Set("search", name)
	}
	return func(ctx context.Context) ([]T, error) {
		return joinPages(key, func(offset int) (api.List[T], error) {
			query.Set("offset", strconv.Itoa(offset))
			return s.resource[api.List[T]](query, list)(ctx)
		})
	}
}

// joinPages fetches a list whose items can come and go meanwhile. Each page must begin with a known item, or removals
// may have shifted others before its offset.
func joinPages[T any](key func(T) string, fetch func(offset int) (api.List[T], error)) ([]T, error) {
	const stepBack = 100
	all, known := []T{}, map[string]bool{}
	for offset := 0; ; {
		page, err := fetch(offset)
		if err != nil {
			return nil, err
		}
		if offset > 0 && (len(page.Items) == 0 || !known[key(page.Items[0])]) {
			offset = max(offset-stepBack, 0)
			continue
		}
		added := slices.DeleteFunc(slices.Clone(page.Items), func(item T) bool { return known[key(item)] })
		for _, item := range added {
			known[key(item)] = true
		}
		if all = append(all, added...); len(page.Items) <= 1 || offset+len(page.Items) >= page.Total {
			return all, nil
		}
		offset += len(page.Items) - 1
	}
}

func destinationName(d api.Destination) string { return d.Name }

// createCommand returns the command that creates a queue or a topic.
func createCommand(kind string) *cobra.Command {
	c := &cobra.Command{Use: "create NAME", Short: "Create a " + kind, Args: cobra.ExactArgs(1)}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := nameOf(kind, args[0])
		if err != nil {
			return err
		}
		existed, err := s.lookUp(c.Context(), []string{kind + "s", name}, nil, nil)
		if err != nil {
			return err
		}
		if err := s.api(c.Context(), http.MethodPost, []string{kind + "s"}, nil, api.Name{Name: name}, nil); err != nil {
			return err
		}
		result := changeOf(kind, name)
		if existed {
			return presentChange(c, result, "%s://%s exists already", kind, name)
		}
		result.undoing = undoWith(c, kind+" delete", []string{destinationArg(kind, name)})
		return presentChange(c, result, "%s://%s exists now", kind, name)
	}
	return c
}

// deleteCommand returns the command that deletes a queue or a topic.
func deleteCommand(kind, short, long string) *cobra.Command {
	c := &cobra.Command{Use: "delete NAME", Short: short, Long: long, Args: cobra.ExactArgs(1)}
	s := removalOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := s.nameToChange(c.Context(), kind, args[0])
		if err != nil {
			return err
		}
		result := changeOf(kind, name)
		return s.run(c, request{method: http.MethodDelete, path: []string{kind + "s", name}}, result, func() string {
			if result.isEmpty() { // the bin has no entry
				result.undoing = undoWith(c, kind+" create", []string{destinationArg(kind, name)})
			}
			return fmt.Sprintf("deleted %s://%s with %s", kind, name, result.messages())
		})
	}
	return c
}

func printResult(c *cobra.Command, format string, args ...any) error {
	_, err := fmt.Fprintln(c.OutOrStdout(), printable(fmt.Sprintf(format, args...)))
	return err
}
