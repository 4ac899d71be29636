// Package api implements a node's JSON API at /api/v1. The web console and the commands use only
// this API.
//
// The route table in routes.go drives the server, the role checks, the OpenAPI document at
// /api/v1/openapi.json, and the reference in docs/reference/http-api.md.
package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

const (
	prefix       = "/api/v1"
	maxOtherBody = 4 << 20 // maximum body size of any other request
)

// A route is one operation of the API.
type route struct {
	method, path, summary string
	role                  model.Role
	query                 []parameter
	in, out               any // values of the request and response types, for the OpenAPI document; nil means no body
	do                    func(*call) (any, error)
}

// streamed is the result of a handler that has written its response.
type streamed struct{}

type parameter struct{ name, kind, description string }

// Handler returns the handler for the API. It must be called by model.Session.Serve.
func Handler() http.Handler {
	mux := http.NewServeMux()
	for i := range routes {
		r := &routes[i]
		mux.HandleFunc(r.method+" "+prefix+r.path, func(w http.ResponseWriter, req *http.Request) { r.serve(w, req) })
	}
	mux.HandleFunc("GET "+prefix+"/openapi.json", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, document()) })
	mux.HandleFunc(prefix+"/", func(w http.ResponseWriter, req *http.Request) {
		WriteProblem(w, fmt.Errorf("%w for %s %s: see %s/openapi.json", model.ErrNoRoute, req.Method, req.URL.Path, prefix), nil)
	})
	return mux
}

// A call is a request that is being handled.
type call struct {
	*http.Request
	s *model.Session
	w *budget.Exchange
}

func (r *route) serve(client http.ResponseWriter, req *http.Request) {
	w := client.(*budget.Exchange)
	c := &call{req, model.From(req.Context()), w}
	var out any
	e := r.equivalent(req)
	run := func() error {
		err := cmp.Or(c.s.HasRole(r.role, r.summary), model.CheckQuery(req))
		if err == nil {
			err = r.checkUnusedInput(req)
		}
		if id := req.Header.Get(requestIDHeader); err == nil && id != "" && e.Do != "" {
			err = c.once(id)
		}
		if err != nil {
			return err
		}
		if name := c.PathValue("name"); strings.ContainsRune(name, utf8.RuneError) {
			c.SetPathValue("name", c.s.Written(c.destination()))
		} else if _, dots, _ := strings.Cut(name, "://"); dots == "." || dots == ".." { // a browser cannot put these names into a path
			c.SetPathValue("name", c.s.Typed(c.destination()).Name)
		}
		out, err = r.do(c)
		return err
	}
	var err error
	if e.Do == "" {
		err = run()
	} else {
		err = c.s.Attempt(e.Do, e.On, run)
	}
	switch {
	case err != nil:
		WriteProblem(w, err, out)
	case out == nil:
		w.WriteHeader(http.StatusNoContent)
	case out == any(streamed{}):
	case r.out == rawBody:
		streamBody(c.Context(), w, out.(io.ReadCloser))
	default:
		writeJSON(w, http.StatusOK, out)
	}
}

// checkUnusedInput refuses a parameter or body that a change would ignore. The caller may have
// meant it as a filter or a condition.
func (r *route) checkUnusedInput(req *http.Request) error {
	if r.method == http.MethodGet {
		return nil
	}
	for name, values := range req.URL.Query() {
		if len(values) > 1 {
			return fmt.Errorf("%w: the parameter %.100q is repeated: send one request for each value", model.ErrBad, name)
		}
		if name != "on" && name != forceParameter.name && !slices.ContainsFunc(r.query, func(p parameter) bool { return p.name == name }) {
			return fmt.Errorf("%w: this route has no parameter %.100q: see %s/openapi.json", model.ErrBad, name, prefix)
		}
	}
	if r.in != nil || req.Body == nil {
		return nil
	}
	if err := decodeBody(http.MaxBytesReader(nil, req.Body, 1<<10), &struct{}{}); err != nil {
		return fmt.Errorf("%w: the body for this route must be empty or {}: %w", model.ErrBad, err)
	}
	return nil
}

// decodeBody decodes a body that is empty or has exactly one JSON value.
func decodeBody(body io.Reader, v any) error {
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	d.UseNumber()
	err := d.Decode(v)
	if err == nil {
		_, err = d.Token()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return cmp.Or(err, errors.New("more than one JSON value: send one request for each"))
}

func writeJSON(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	if m, ok := body.(interface{ Write(io.Writer) error }); ok { // messages, which can be too large for a buffer
		if m.Write(w) == nil {
			_, _ = io.WriteString(w, "\n") // as below
		}
		return
	}
	_ = json.NewEncoder(w).Encode(body) // an error means that the client has disconnected
}

// read decodes the JSON request body into v.
func (c *call) read(v any) error { return c.readWith(model.LimitJSON, decodeBody, maxOtherBody, v) }

// readWith decodes a request body of at most limit bytes. To prevent cross-site request forgery, it requires the
// JSON content type, which an HTML form cannot send.
func (c *call) readWith(meter func(*budget.Exchange, io.Reader) io.Reader, decode func(io.Reader, any) error, limit int64, v any) error {
	if kind, _, _ := mime.ParseMediaType(c.Header.Get("Content-Type")); kind != "application/json" {
		return fmt.Errorf("%w: Content-Type is %q, but must be application/json", model.ErrBad, c.Header.Get("Content-Type"))
	}
	if c.ContentLength > limit {
		return fmt.Errorf("%w: the body has %d bytes: at most %d are allowed", model.ErrBad, c.ContentLength, limit)
	}
	if err := decode(meter(c.w, http.MaxBytesReader(c.w, c.Body, limit)), v); err != nil {
		reflect.ValueOf(v).Elem().SetZero() // drops what was decoded
		if c.w.Refuse(limit); errors.Is(err, budget.ErrShort) {
			return err
		}
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			field, _, _ := strings.Cut(wrong.Field, ".")
			err = model.InField(field, err)
		}
		return fmt.Errorf("%w: invalid request body: %w", model.ErrBad, err)
	}
	return nil
}

// reserveScan waits for the memory of a request that decodes one page of headers at a time, and keeps little of each.
func (c *call) reserveScan() error {
	const page = 8 << 20
	return c.w.Reserve(budget.Browse, page)
}

// search parses the filter, sort and paging parameters of a list request, and waits for the memory of a long page.
func (c *call) search() (s model.Search, err error) {
	const itemBytes = 1280 // its statistics and its text
	s.Text, s.Sort = c.FormValue("search"), c.FormValue("sort")
	if s.Offset, err = c.number("offset", 1<<31-1); err == nil {
		s.Limit, err = c.number("limit", model.LongestPage)
	}
	return s, cmp.Or(err, c.w.Reserve(budget.List, itemBytes*s.Limit))
}

func (c *call) number(name string, maxValue int) (int, error) {
	text := c.FormValue(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > maxValue {
		return 0, model.BadField(name, "%s=%q must be an integer from 0 to %d", name, text, maxValue)
	}
	return n, nil
}

// broker returns the master's broker.
func (c *call) broker() (*master.Scope, error) {
	b, err := c.s.Serving()
	if errors.Is(err, console.ErrNotMaster) {
		err = c.s.Elsewhere(err)
	}
	return b, err
}

// destination returns the queue or topic that the request's path names.
func (c *call) destination() message.Destination {
	d := message.Destination{Kind: message.Queue, Name: c.PathValue("name")}
	if path := strings.TrimPrefix(c.URL.Path, prefix); strings.HasPrefix(strings.TrimPrefix(path, previewPrefix), "/topics/") {
		d.Kind = message.Topic
	}
	return d
}

// A List is one page of a list.
type List[T any] struct {
	Total int `json:"total"` // the number of matching items on all pages
	Items []T `json:"items"`
}

// listOf filters all by the search text and returns the requested page. show converts an item, and
// fields returns the item's searchable texts. The search matches one of them, or all joined with spaces.
func listOf[T, U any](all []T, s model.Search, show func(*T) U, fields func(*T) []string) List[U] {
	if matches := s.Listing().Matches; matches != nil {
		all = slices.DeleteFunc(slices.Clone(all), func(item T) bool { return !matches(fields(&item)...) })
	}
	return pageOf(model.Part(all, s), len(all), show)
}

// pageOf returns one page of a list that has total items.
func pageOf[T, U any](page []T, total int, show func(*T) U) List[U] {
	l := List[U]{Total: total, Items: make([]U, len(page))}
	for i := range page {
		l.Items[i] = show(&page[i])
	}
	return l
}

// paged returns the handler of a list that the broker divides into pages.
func paged[T, U any](read func(*master.Scope, master.Listing) ([]T, int), show func(*T) U) func(*call) (any, error) {
	return func(c *call) (any, error) {
		s, err := c.search()
		if err != nil {
			return nil, err
		}
		b, err := c.broker()
		if err != nil {
			return nil, err
		}
		page, total := read(b, s.Listing())
		return pageOf(page, total, show), nil
	}
}
