// Package jolokia answers in the protocol of Jolokia, as ActiveMQ does at /api/jolokia, with the MBeans that
// ActiveMQ has. Monitors, autoscalers and consoles ask there; nothing of Java is behind it.
//
//	GET  /api/jolokia/read/MBEAN/ATTRIBUTE/PATH     also exec, write, list, search, version
//	POST /api/jolokia                               the same as JSON, one request or a list of them
//
// MBeans are projections of the model: a class has a table of attributes and one of operations. What would
// load code, open connectors or end the process is in neither.
package jolokia

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/webaccess"
)

const (
	prefix          = "/api/jolokia"
	maxBody         = 1 << 20
	maxBulkRequests = 1000 // requests of one list
)

// Handler answers requests.
func Handler() http.Handler { return Restricted(nil, false) }

// Restricted answers the requests that a policy allows. secure says that clients connect with TLS.
func Restricted(policy *webaccess.Jolokia, secure bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := newResponder(r)
		a.client, a.policy, a.refusal = w, policy, checkTransport(policy, r, secure)
		kind := "text/plain"
		if a.options.text("mimeType") == "application/json" {
			kind = "application/json"
		}
		w.Header().Set("Content-Type", kind+"; charset=utf-8")
		list, bulk, err := receive(w, r)
		var body []byte
		switch {
		case err != nil:
			body = a.appendJSON(nil, failure(object{}, err, http.StatusBadRequest), 0)
		case bulk:
			body = append(body, '[')
			for i := 0; i < len(list) && r.Context().Err() == nil; i++ {
				if i > 0 {
					body = append(body, ',')
				}
				body = a.flushIfLarge(a.respond(body, &list[i]))
			}
			body = append(body, ']')
		default:
			body = a.respond(nil, &list[0])
		}
		if !a.flushed {
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		}
		_, _ = w.Write(body)
	})
}

// receive reads the requests of an HTTP request.
func receive(w http.ResponseWriter, r *http.Request) (list []request, bulk bool, err error) {
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		path, err := url.PathUnescape(strings.TrimPrefix(r.URL.EscapedPath(), prefix))
		if p := r.URL.Query().Get("p"); p != "" { // for servers that do not like some characters in paths
			path = p
		}
		if err != nil {
			return nil, false, err
		}
		one, err := parsePath(path)
		return []request{one}, false, err
	case http.MethodPost:
		body, err := io.ReadAll(model.LimitJSON(http.MaxBytesReader(w, r.Body, maxBody)))
		if err != nil {
			return nil, false, err
		}
		return parseBody(body)
	}
	return nil, false, errors.New("HTTP Method " + r.Method + " is not supported.")
}

// An answerer answers the requests of one HTTP request.
type responder struct {
	view
	options           options // of the URL
	sorted            bool    // names have their keys in alphabetical order
	maxDepth, maxSize int     // of the request that is answered; 0: no bound

	policy  *webaccess.Jolokia // nil: everything is allowed
	refusal error              // of the whole HTTP request by the policy

	client  io.Writer
	flushed bool // the client has got the beginning of the answer
}

// pour sends what is written of the answer, if that is much, so that a long one takes little memory.
func (a *responder) flushIfLarge(b []byte) []byte {
	if len(b) < 1<<20 {
		return b
	}
	a.flushed = true
	_, _ = a.client.Write(b) // it may have gone
	return b[:0]
}

func newResponder(r *http.Request) *responder {
	return &responder{view: newView(r.Context()), options: parseQuery(r.URL.Query()), sorted: true}
}

// set takes the options that hold for a request: its own, else those of the URL.
func (a *responder) applyOptions(r *request) {
	get := func(name string) string {
		if v := r.Config.text(name); v != "" {
			return v
		}
		return a.options.text(name)
	}
	a.sorted = get("canonicalNaming") != "false"
	both := options{"depth": get("maxDepth"), "size": get("maxCollectionSize")}
	a.maxDepth, a.maxSize = both.number("depth"), both.number("size")
}

// named writes a name as the client wants it.
func (a *responder) formatName(n *name) string {
	if a.sorted {
		return n.canonical()
	}
	return n.String()
}

// answer appends the answer to one request.
func (a *responder) respond(b []byte, r *request) []byte {
	a.applyOptions(r)
	echo := r.echo()
	value, err := a.audited(r)
	if err == nil && r.Type != "list" {
		value, _ = a.walk(value, slices.DeleteFunc(slices.Clone(r.path), func(p string) bool { return p == "" }))
	}
	depth := a.maxDepth
	a.maxDepth = 0 // the frame of the answer has no bound
	if err != nil {
		return a.appendJSON(b, failure(echo, err, 0), 0)
	}
	b = append(b, `{"request":`...)
	b = append(a.appendJSON(b, echo, 0), `,"value":`...)
	if a.maxDepth = depth; r.Type == "list" { // which has seen to that
		a.maxDepth = 0
	}
	b = a.appendJSON(b, value, 0)
	b = append(b, `,"timestamp":`...)
	b = strconv.AppendInt(b, a.s.Now().Unix(), 10)
	return append(b, `,"status":200}`...)
}

// audited runs a request, and has a refused change written to the audit log.
func (a *responder) audited(r *request) (value any, err error) {
	if r.Type != "exec" && r.Type != "write" {
		return a.do(r)
	}
	err = a.s.Attempt(fmt.Sprintf("%s %.200s", r.Type, r.Operation+strings.Join(r.attributes, ",")), fmt.Sprintf("%.1000s", r.MBean), func() error {
		value, err = a.do(r)
		return err
	})
	return value, err
}

// do finds what is asked for.
func (a *responder) do(r *request) (any, error) {
	if a.refusal != nil {
		return nil, a.refusal
	}
	if slices.Contains([]string{"version", "search", "list"}, r.Type) && !a.policy.AllowsCommand(r.Type) {
		return nil, forbidden("Command type %s not allowed due to policy used", r.Type)
	}
	if len(r.Target) > 0 && string(r.Target) != "null" {
		return nil, &javaError{"java.lang.IllegalArgumentException", "this agent is no proxy for others", http.StatusBadRequest}
	}
	switch r.Type {
	case "version":
		return a.version(), nil
	case "search":
		return a.search(r)
	case "read":
		return a.read(r)
	case "write":
		return a.write(r)
	case "exec":
		return a.exec(r)
	case "list":
		return a.list(r)
	}
	return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("No type with name '%s' exists", r.Type), http.StatusBadRequest}
}

// said is an error in the words of Java, ActiveMQ or Jolokia.
type verbatimError string

// Error returns the words.
func (s verbatimError) Error() string { return string(s) }

// A problem is an error as Java tells it.
type javaError struct {
	kind, text string
	status     int
}

// Error gives the text.
func (p *javaError) Error() string { return p.kind + " : " + p.text }

func missingBean(n string) error {
	return &javaError{"javax.management.InstanceNotFoundException", n, http.StatusNotFound}
}

// failure is the answer to a request that came to nothing.
func failure(echo object, err error, status int) object {
	var p *javaError
	if !errors.As(err, &p) {
		p = &javaError{"java.lang.Exception", err.Error(), status}
		if status == 0 {
			p.status = model.Status(err)
		}
		switch p.status {
		case http.StatusBadRequest:
			p.kind = "java.lang.IllegalArgumentException"
		case http.StatusForbidden:
			p.kind = "java.lang.SecurityException"
		}
	}
	o := object{{"error_type", p.kind}, {"error", p.Error()}, {"status", p.status}}
	if len(echo) > 0 {
		o = append(object{{"request", echo}}, o...)
	}
	return o
}

// walk goes into a value; "*" goes into all that is there. Where nothing is, null is.
func (a *responder) walk(v any, path []string) (any, bool) {
	for i, p := range path {
		if p == "*" {
			return a.walkAll(v, path[i+1:])
		}
		var next any
		found := false
		switch v := v.(type) {
		case object:
			next, found = v.get(p)
		case name:
			next, found = a.formatName(&v), p == "objectName"
		case []any:
			if i, err := strconv.Atoi(p); err == nil && i >= 0 && i < len(v) {
				next, found = v[i], true
			}
		case []name:
			if i, err := strconv.Atoi(p); err == nil && i >= 0 && i < len(v) {
				next, found = v[i], true
			}
		}
		if !found {
			return nil, false
		}
		v = next
	}
	return v, true
}

// walkAll goes into each part of a value, and leaves out those in which the path leads nowhere.
func (a *responder) walkAll(v any, path []string) (any, bool) {
	switch v := v.(type) {
	case object:
		some := object{}
		for _, f := range v {
			if inner, found := a.walk(f.value, path); found {
				some = append(some, field{f.name, inner})
			}
		}
		return some, len(some) > 0
	case []any:
		some := []any{}
		for _, e := range v {
			if inner, found := a.walk(e, path); found {
				some = append(some, inner)
			}
		}
		return some, len(some) > 0
	case []name:
		some := make([]any, len(v))
		for i := range v {
			some[i] = v[i]
		}
		return a.walkAll(some, path)
	}
	return nil, false
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
