package api

import (
	"encoding"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/console/model"
)

var update = flag.Bool("update", false, "regenerate docs/http-api.md")

const referencePath = "../../docs/http-api.md"

// referenceSections groups the routes by the first element of their path.
var referenceSections = []struct {
	title string
	roots []string
}{
	{"Node and cluster", []string{"me", "cluster", "overview", "explain", "bridges", "configuration", "audit", "destinations"}},
	{"Queues and their messages", []string{"queues"}},
	{"Topics and durable subscriptions", []string{"topics", "subscriptions", "subscription"}},
	{"Clients", []string{"consumers", "connections"}},
	{"Scheduled messages", []string{"scheduled"}},
	{"The bin", []string{"bin"}},
	{"XA transactions", []string{"transactions"}},
	{"Message tracing", []string{"trace", "reasons"}},
	{"Backups and standby sites", []string{"backups", "copies", "log", "site"}},
}

// TestReferenceIsCurrent compares docs/http-api.md with the route table.
func TestReferenceIsCurrent(t *testing.T) {
	template, err := os.ReadFile("testdata/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	ref := &reference{t: t, types: map[string]reflect.Type{}}
	routeText := ref.routes() // collects the types, so it must run first
	want := strings.NewReplacer("ROUTES\n", routeText, "\nTYPES\n", ref.typeTables(),
		"COLUMNS", "`"+strings.Join(model.Columns(), "`, `")+"`").Replace(string(template))
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referencePath); err != nil || string(got) != want {
		t.Fatalf("docs/http-api.md is out of date (%v): run go test ./console/api -run TestReferenceIsCurrent -update", err)
	}
}

// A reference formats the routes and the types that they use as Markdown.
type reference struct {
	t     *testing.T
	types map[string]reflect.Type // the struct types seen so far, by their name on the page
}

func (ref *reference) routes() string {
	var b strings.Builder
	written := 0
	for _, section := range referenceSections {
		fmt.Fprintf(&b, "## %s\n\n", section.title)
		for i := range routes {
			if root, _, _ := strings.Cut(routes[i].path[1:], "/"); slices.Contains(section.roots, root) {
				ref.writeRoute(&b, &routes[i])
				written++
			}
		}
	}
	if written != len(routes) {
		ref.t.Fatalf("the reference has %d of %d routes: add the new path to referenceSections", written, len(routes))
	}
	return b.String()
}

func (ref *reference) writeRoute(b *strings.Builder, r *route) {
	fmt.Fprintf(b, "### `%s %s%s`\n\n%s%s.\n\n- Role: `%s`\n", r.method, prefix, r.path, strings.ToUpper(r.summary[:1]), r.summary[1:], r.role)
	if r.in != nil {
		fmt.Fprintf(b, "- Request body: %s\n", ref.typeName(reflect.TypeOf(r.in)))
	}
	switch r.out {
	case nil:
		b.WriteString("- Response: status 204 without a body\n\n")
	case rawBody:
		b.WriteString("- Response: `application/octet-stream`\n\n")
	default:
		fmt.Fprintf(b, "- Response: %s\n\n", ref.typeName(reflect.TypeOf(r.out)))
	}
	if len(r.query) == 0 {
		return
	}
	b.WriteString("| query parameter | type | description |\n| --- | --- | --- |\n")
	for _, p := range r.query {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", p.name, p.kind, p.description)
	}
	b.WriteString("\n")
}

// typeName describes the JSON form of a type. It records each struct type that it links to.
func (ref *reference) typeName(t reflect.Type) string {
	switch {
	case t.Kind() == reflect.Pointer:
		return ref.typeName(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return "time"
	case t.Kind() == reflect.String, t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return "string"
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "Base64 string"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "array of " + ref.typeName(t.Elem())
	case t.Kind() == reflect.Map:
		return "map of " + ref.typeName(t.Elem())
	case t.Kind() == reflect.Struct:
		return ref.structName(t)
	case t.Kind() == reflect.Bool:
		return "boolean"
	case t.Kind() == reflect.Float64:
		return "number"
	case t.Kind() == reflect.Interface:
		return "any"
	}
	return "integer"
}

func (ref *reference) structName(t reflect.Type) string {
	if items, ok := t.FieldByName("Items"); ok && strings.HasPrefix(t.Name(), "List[") {
		return "paged list of " + ref.typeName(items.Type.Elem())
	}
	name := t.Name()
	if other, renamed := schemaNames[t]; renamed {
		name = other
	}
	switch seen := ref.types[name]; seen {
	case nil:
		ref.types[name] = t
		ref.fieldRows(t) // records the types of the fields
	case t:
	default:
		ref.t.Fatalf("%v and %v have the same name: add one of them to schemaNames", seen, t)
	}
	return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(name))
}

// fieldRows returns a table row for each JSON field of a struct type.
func (ref *reference) fieldRows(t reflect.Type) string {
	var b strings.Builder
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		kind := ref.typeName(f.Type)
		if strings.Contains(options, "omit") {
			kind += ", optional"
		}
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, kind)
	}
	return b.String()
}

func (ref *reference) typeTables() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(ref.types)) {
		fmt.Fprintf(&b, "\n### %s\n\n| field | type |\n| --- | --- |\n%s", name, ref.fieldRows(ref.types[name]))
	}
	return b.String()
}
