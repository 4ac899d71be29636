// Package jolokia implements the Jolokia protocol and ActiveMQ's MBeans at /api/jolokia. Monitoring
// tools, autoscalers and consoles written for ActiveMQ use this endpoint. No JVM is involved.
//
//	GET  /api/jolokia/read/MBEAN/ATTRIBUTE/PATH     also exec, write, list, search, version
//	POST /api/jolokia                               the same as JSON: one request or a bulk request
//
// The MBeans are views of package model. Each MBean class has a table of attributes and a table of
// operations. Operations that would load code, open connectors or stop the process are deliberately
// missing.
package jolokia

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

const (
	prefix          = "/api/jolokia"
	maxBody         = 1 << 20
	maxBulkRequests = 1000 // requests in one bulk request
)

// Handler returns a Jolokia handler without an access policy.
func Handler() http.Handler { return Restricted(func() *webaccess.Jolokia { return nil }, false) }

// Restricted returns a Jolokia handler that enforces the current policy. Set secure if clients connect with
// TLS.
func Restricted(current func() *webaccess.Jolokia, secure bool) http.Handler {
	listed := new(registrations)
	return http.HandlerFunc(func(client http.ResponseWriter, r *http.Request) {
		w := client.(*budget.Exchange)
		a, policy := newResponder(r), current()
		a.exchange, a.listed = w, listed
		a.client, a.policy, a.refusal = w, policy, checkTransport(policy, r, secure)
		kind := "text/plain"
		if a.options.text("mimeType") == "application/json" {
			kind = "application/json"
		}
		w.Header().Set("Content-Type", kind+"; charset=utf-8")
		list, bulk, err := receive(r, model.LimitJSON(w, http.MaxBytesReader(w, r.Body, maxBody)))
		if err == nil { // the server detects a disconnect only after the end of the body, which a GET may have too
			_, err = io.Copy(io.Discard, r.Body)
		}
		var body []byte
		switch {
		case err != nil:
			if w.Refuse(maxBody); errors.Is(err, budget.ErrShort) {
				http.Error(w, err.Error(), model.Status(err))
				return
			}
			body = a.appendJSON(nil, a.failure(err, http.StatusBadRequest), 0)
		case bulk:
			body = append(body, '[')
			for i := 0; i < len(list) && !errors.Is(context.Cause(r.Context()), context.Canceled); i++ {
				if a.refusal == nil {
					a.refusal = webaccess.RequestOf(r.Context()).Lapsed()
				}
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

// receive parses the Jolokia requests in an HTTP request, whose body is in.
func receive(r *http.Request, in io.Reader) (list []request, bulk bool, err error) {
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		path, err := url.PathUnescape(strings.TrimPrefix(r.URL.EscapedPath(), prefix))
		if p := r.URL.Query().Get("p"); p != "" { // Jolokia's workaround for servers that reject some characters in paths
			path = p
		}
		if err != nil {
			return nil, false, err
		}
		one, err := parsePath(path)
		return []request{one}, false, err
	case http.MethodPost:
		body, err := io.ReadAll(in)
		if err != nil {
			return nil, false, err
		}
		return parseBody(body)
	}
	return nil, false, errors.New("HTTP Method " + r.Method + " is not supported.")
}

// A responder handles the Jolokia requests of one HTTP request.
type responder struct {
	view
	options           options // from the URL
	sorted            bool    // format MBean names with their keys in alphabetical order
	maxDepth, maxSize int     // limits of the current request; 0 means unlimited

	// listCache is the option of that name. Only clients of Jolokia 2 send it, and its JMX connector
	// sends it with every request. It therefore also selects the error formats of Jolokia 2.
	listCache bool

	policy  *webaccess.Jolokia // nil allows everything
	refusal error              // set if the policy refuses the whole HTTP request

	listed *registrations // shared by all requests

	client  io.Writer
	flushed bool // part of the response has already been sent
}

// flushIfLarge sends b to the client once it reaches 1 MiB, so that a long response needs little
// memory. It returns the buffer to continue with.
func (a *responder) flushIfLarge(b []byte) []byte {
	if len(b) < 1<<20 || a.client == nil {
		return b
	}
	a.flushed = true
	_, _ = a.client.Write(b) // the client may have disconnected
	return b[:0]
}

func newResponder(r *http.Request) *responder {
	return &responder{view: newView(r.Context()), options: parseQuery(r.URL.Query()), sorted: true}
}

// option returns a processing option. The request's own options override those in the URL.
func (a *responder) option(r *request, name string) string {
	return cmp.Or(r.Config.text(name), a.options.text(name))
}

// number returns a numeric processing option, or 0 if it is missing or invalid.
func (a *responder) number(r *request, name string) int64 {
	n, err := strconv.ParseFloat(a.option(r, name), 64)
	if isValid := err == nil && n >= 0 && n <= 1<<53; !isValid {
		return 0
	}
	return int64(n)
}

// applyOptions sets the processing options for a request.
func (a *responder) applyOptions(r *request) {
	a.sorted = a.option(r, "canonicalNaming") != "false"
	a.listCache = a.option(r, "listCache") == "true"
	a.maxDepth, a.maxSize = int(min(a.number(r, "maxDepth"), 1<<30)), int(min(a.number(r, "maxCollectionSize"), 1<<30))
}

// formatName formats an MBean name in the key order that the client requested.
func (a *responder) formatName(n *name) string {
	if a.sorted {
		return n.canonical()
	}
	return n.String()
}

// respond runs one request and appends its response to b.
func (a *responder) respond(b []byte, r *request) []byte {
	a.applyOptions(r)
	var echo object
	if a.option(r, "includeRequest") != "false" {
		echo = object{{"request", r.echo()}}
	}
	began := a.s.Now().Unix() // the client's next ifModifiedSince, which must not be later than the state that it gets
	value, err := a.audited(r)
	err = cmp.Or(a.short, err)
	if err == nil && r.Type != "list" {
		value, _ = a.walk(value, slices.DeleteFunc(slices.Clone(r.path), func(p string) bool { return p == "" }))
	}
	depth := a.maxDepth
	a.maxDepth = 0 // the depth limit does not apply to the response envelope
	switch {
	case errors.Is(err, errNotModified):
		return a.appendJSON(b, append(echo, field{"timestamp", began}, field{"status", http.StatusNotModified}), 0)
	case err != nil:
		return a.appendJSON(b, append(echo, a.failure(err, 0)...), 0)
	}
	b = append(b, '{')
	if echo != nil {
		b = append(a.appendJSON(append(b, `"request":`...), echo[0].value, 0), ',')
	}
	b = append(b, `"value":`...)
	if a.maxDepth = depth; r.Type == "list" { // list has already applied the depth limit
		a.maxDepth = 0
	}
	b = a.appendJSON(b, value, 0)
	b = append(b, `,"timestamp":`...)
	b = strconv.AppendInt(b, began, 10)
	return append(b, `,"status":200}`...)
}

// audited runs a request, and writes an audit record if a change is refused.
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

// do dispatches a request by its type.
func (a *responder) do(r *request) (any, error) {
	if a.refusal != nil {
		return nil, a.refusal
	}
	if slices.Contains([]string{"version", "search", "list"}, r.Type) && !a.policy.AllowsCommand(r.Type) {
		return nil, forbidden("Command type %s not allowed due to policy used", r.Type)
	}
	if len(r.Target) > 0 && string(r.Target) != "null" {
		return nil, &javaError{"java.lang.IllegalArgumentException", "proxy requests with a target are not supported", http.StatusBadRequest}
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

// A verbatimError has the exact text of an error of Java, ActiveMQ or Jolokia.
type verbatimError string

// Error implements error.
func (s verbatimError) Error() string { return string(s) }

// A javaError is an error with a Java exception class and a Jolokia status.
type javaError struct {
	kind, text string
	status     int
}

// Error returns the exception class and the message, in Jolokia's format.
func (p *javaError) Error() string { return p.kind + " : " + p.text }

func missingBean(n string) error {
	return &javaError{"javax.management.InstanceNotFoundException", n, http.StatusNotFound}
}

// failure builds the response to a failed request.
func (a *responder) failure(err error, status int) object {
	p, ok := errors.AsType[*javaError](err)
	if !ok {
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
	if a.listCache && p.kind == "java.lang.Exception" { // the JMX connector drops the text of a checked exception
		o = append(o, field{"error_type_jmx", "javax.management.JMRuntimeException"})
	}
	return o
}

// unreadable returns the value of an attribute that cannot be read, in a response with several
// attributes.
func (a *responder) unreadable(err error) any {
	if a.listCache {
		return append(a.failure(err, 0), field{".error", true})
	}
	return "ERROR: " + err.Error()
}

// walk follows a Jolokia inner path into a value. The element "*" matches every child. walk returns
// nil and false if the path does not exist.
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

// walkAll follows a path into each child of a value, and omits the children in which the path does
// not exist.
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
