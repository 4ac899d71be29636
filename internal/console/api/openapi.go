package api

import (
	"reflect"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console/audit"
	"github.com/quorate/quorate/internal/console/messagejson"
)

type dict = map[string]any

// document builds the OpenAPI 3.1 document from the route table and the Go types.
func document() any {
	d := &schemas{all: dict{}}
	paths := dict{}
	problem := response("The request failed.", d.of(reflect.TypeFor[Problem]()))
	for i := range routes {
		r := &routes[i]
		o := dict{
			"summary": strings.ToUpper(r.summary[:1]) + r.summary[1:], "operationId": operationID(r), "description": "Requires the role " + r.role.String() + ".",
			"parameters": r.parameters(), "responses": dict{"200": dict{"description": "The request succeeded."}, "default": problem},
		}
		if r.out == rawBody {
			o["responses"] = dict{"200": dict{"description": "The request succeeded.", "content": dict{"application/octet-stream": dict{}}}, "default": problem}
		} else if r.out == nil {
			o["responses"] = dict{"204": dict{"description": "The request succeeded."}, "default": problem}
		} else {
			o["responses"].(dict)["200"] = response("The request succeeded.", d.of(reflect.TypeOf(r.out)))
		}
		if r.in != nil {
			o["requestBody"] = dict{"required": true, "content": dict{"application/json": dict{"schema": d.of(reflect.TypeOf(r.in))}}}
		}
		if paths[r.path] == nil {
			paths[r.path] = dict{}
		}
		paths[r.path].(dict)[strings.ToLower(r.method)] = o
	}
	return dict{
		"openapi": "3.1.0", "info": dict{"title": "Quorate", "version": "1", "description": conventions},
		"servers": []any{dict{"url": prefix}}, "paths": paths, "security": []any{dict{"login": []any{}}},
		"components": dict{"schemas": d.all, "securitySchemes": dict{"login": dict{"type": "http", "scheme": "basic"}}},
	}
}

// conventions describes what the routes have in common.
const conventions = `Manages a node and its cluster. Every node answers every request. A slave forwards it to the master, and waits up to 8 seconds for an election. Each node answers for itself below /me, /cluster (except a transfer), /explain, /configuration, /backups, /copies, /log, /site and /trace/history. There, the parameter "on" selects another member by its name, or the master by "master".

No node repeats a request. If your client or proxy might, add the header "Quorate-Request: TERM-TEXT" to a change, with the master's "term" and a unique text. The master refuses another term, and the last 1,024 values.

Log in with basic authentication or a bearer token. Percent-encode names in paths. A body needs the content type application/json, and unknown fields are an error. In a paged list, "total" counts the items on all pages.

A Selection needs "places" (the "place" of browsed messages), "id", "selector", "deadLetterGroup" or "all". A message must match every given field. "upTo", from an earlier browse or count, excludes later messages. "most" limits the number of messages. "to" is queue://NAME or topic://NAME. The response counts the messages that were processed ("done"), that consumers hold ("busy"), and whose target was full or missing ("left"). A request that skips messages fails with status 409.

A path below /preview runs the checks of a request and changes nothing.

A list of consumed messages is complete only if none of its pages has "gaps". To replay such messages, post a NewReplay to /replays, repeat /replays/{id}/continue until the answer is "done", and delete the replay. It is complete if it has no "gaps", no "omissions" and no "unrouted" messages. Each of these requests is safe to repeat, also at another master. If a replay with the same source, filters and target is unfinished, /replays returns it if the period or the "label" is the same too. Otherwise "unfinished" must be "resume" or "restart".

A request for dead letter groups reads one section of a queue. Repeat it with "next" as "after" and the same "upTo", and add up "messages" for each "id". The sums are lower bounds if a section had more groups than "limit". An "id" stays valid after a change of master.

A failure has the status 400 (invalid request), 401 (wrong login), 403 (not permitted), 404 (not found), 409 (in use, or another failure), 410 (log entries no longer available), 503 (no master, unknown outcome, or too many connections) or 507 (resource limit). Decide by its "code" and not by the text in "error", which may change. "field" names the field or parameter at fault, and "forcible" says that force=true overcomes the refusal. If an operation on messages fails, "done" has its result up to the failure.`

const valueConventions = `A whole number is an int, or a long if an int is too small. Any other number is a double. An object gives the type: {"byte":1}, {"short":1}, {"long":1}, {"float":1.5}, {"double":2}, {"char":"a"}, {"bytes":"Base64"} or {"map":{}}. Such a number may also be a string, as in {"double":"NaN"}.`

func response(description string, schema any) dict {
	return dict{"description": description, "content": dict{"application/json": dict{"schema": schema}}}
}

// operationID derives an id from a route's method and path, such as getQueuesNameWhy.
func operationID(r *route) string {
	id := strings.ToLower(r.method)
	for _, p := range strings.FieldsFunc(r.path, func(c rune) bool { return strings.ContainsRune("/{}", c) }) {
		id += strings.ToUpper(p[:1]) + p[1:]
	}
	return id
}

func (r *route) parameters() []any {
	all := []any{}
	for _, p := range strings.Split(r.path, "/") {
		if name, ok := strings.CutPrefix(p, "{"); ok {
			all = append(all, dict{"name": strings.TrimSuffix(name, "}"), "in": "path", "required": true, "schema": dict{"type": "string"}})
		}
	}
	for _, p := range r.query {
		all = append(all, dict{"name": p.name, "in": "query", "description": p.description, "schema": dict{"type": p.kind}})
	}
	return all
}

// schemaNames renames the types whose Go name is also the name of a type in package console, or
// is unclear without its package.
var schemaNames = map[reflect.Type]string{
	reflect.TypeFor[Destination](): "QueueOrTopic",
	reflect.TypeFor[Site]():        "SiteRelation",

	reflect.TypeFor[audit.Record]():        "AuditRecord",
	reflect.TypeFor[backup.Verification](): "BackupVerification",
	reflect.TypeFor[backup.Receipt]():      "BackupReceipt",
}

// schemas collects the schemas of the types that the API uses.
type schemas struct{ all dict }

func (d *schemas) of(t reflect.Type) any {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return dict{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[[]byte]():
		return dict{"type": "string", "contentEncoding": "base64"}
	case t == reflect.TypeFor[messagejson.Values]():
		return dict{"type": "object", "additionalProperties": true, "description": valueConventions}
	case t.Kind() == reflect.Pointer:
		return d.of(t.Elem())
	case t.Kind() == reflect.Slice:
		return dict{"type": "array", "items": d.of(t.Elem())}
	case t.Kind() == reflect.Map && t.Elem().Kind() != reflect.Interface:
		return dict{"type": "object", "additionalProperties": d.of(t.Elem())}
	case t.Kind() == reflect.Map:
		return dict{"type": "object", "additionalProperties": true}
	case t.Kind() == reflect.Struct:
		return d.object(t)
	case t.Kind() == reflect.String:
		return dict{"type": "string"}
	case t.Kind() == reflect.Bool:
		return dict{"type": "boolean"}
	case t.Kind() == reflect.Float64:
		return dict{"type": "number"}
	case t.Kind() == reflect.Interface:
		return dict{}
	}
	return dict{"type": "integer"}
}

// object registers the schema of a struct type under the type's name, and returns a reference to
// it.
func (d *schemas) object(t reflect.Type) any {
	name := t.Name()
	if _, of, generic := strings.Cut(name, "["); generic { // List[T] becomes TList
		name = strings.TrimSuffix(of[strings.LastIndexByte(of, '.')+1:], "]") + "List"
	}
	if other, renamed := schemaNames[t]; renamed {
		name = other
	}
	ref := dict{"$ref": "#/components/schemas/" + name}
	if d.all[name] != nil {
		return ref
	}
	properties, required := dict{}, []any{}
	d.all[name] = dict{"type": "object", "properties": properties}
	d.fields(t, properties, &required)
	if len(required) > 0 && t != reflect.TypeFor[NewMessage]() { // it embeds a Message, but needs no field
		d.all[name].(dict)["required"] = required
	}
	return ref
}

func (d *schemas) fields(t reflect.Type, properties dict, required *[]any) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			d.fields(f.Type, properties, required)
			continue
		case name == "" || name == "-":
			continue
		case !strings.Contains(options, "omit"):
			*required = append(*required, name)
		}
		if properties[name] = d.of(f.Type); strings.HasSuffix(options, ",string") {
			properties[name] = dict{"type": "string"}
		}
	}
}
