package jolokia

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A request is one Jolokia request, parsed from a URL or from JSON.
type request struct {
	Type      string            `json:"type"`
	MBean     string            `json:"mbean"`
	Attribute json.RawMessage   `json:"attribute"` // a name, or a list of names
	Operation string            `json:"operation"`
	Arguments []json.RawMessage `json:"arguments"`
	Value     json.RawMessage   `json:"value"`
	Path      any               `json:"path"` // inner path into the value: a slash-separated string, or a list
	Config    options           `json:"config"`
	Target    json.RawMessage   `json:"target"`

	attributes   []string
	single       bool // the request names one attribute, and not as a list
	oneAttribute bool // the JSON request names exactly one attribute, possibly as a list
	path         []string
	fromPath     bool // the request came from a URL, so its arguments are strings
}

// options holds Jolokia's processing parameters. Clients send the values as any JSON type.
type options map[string]any

func (o options) text(name string) string {
	switch v := o[name].(type) {
	case nil:
		return ""
	case string:
		return v
	default:
		return fmt.Sprint(v)
	}
}

// parseQuery returns the options in a URL's query.
func parseQuery(q url.Values) options {
	o := options{}
	for name, values := range q {
		if len(values) > 0 {
			o[name] = values[0]
		}
	}
	return o
}

// parsePath parses a GET request of the form type/part/part. Within a part, "!" escapes a slash or
// an exclamation mark.
func parsePath(path string) (request, error) {
	parts := split(strings.TrimLeft(path, "/"))
	for len(parts) > 1 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	r := request{Type: strings.ToLower(parts[0]), fromPath: true}
	parts = parts[1:]
	if r.Type == "" {
		r.Type = "version"
	}
	switch r.Type {
	case "version":
	case "list":
		r.path = parts
	case "search", "read", "write", "exec":
		if len(parts) == 0 {
			return r, fmt.Errorf("%s: the MBean name is missing", r.Type)
		}
		r.MBean, parts = parts[0], parts[1:]
		r.parseRest(parts)
	default:
		return r, verbatimError(fmt.Sprintf("No type with name '%s' exists", r.Type))
	}
	err := r.checkAttributes()
	return r, err
}

// parseRest parses the path elements after the MBean name.
func (r *request) parseRest(parts []string) {
	switch {
	case len(parts) == 0:
	case r.Type == "read":
		if parts[0] != "" {
			r.attributes = strings.Split(parts[0], ",")
			r.single = len(r.attributes) == 1
		}
		r.path = parts[1:]
	case r.Type == "write":
		r.attributes, r.single = parts[:1], true
		if len(parts) > 1 {
			r.Value, _ = json.Marshal(parts[1]) // encoding a string cannot fail
			r.path = parts[2:]
		}
	case r.Type == "exec":
		r.Operation = parts[0]
		for _, p := range parts[1:] {
			arg, _ := json.Marshal(p) // encoding a string cannot fail
			r.Arguments = append(r.Arguments, arg)
		}
	}
}

// split splits a path at its unescaped slashes.
func split(path string) []string {
	var parts []string
	part := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		switch {
		case path[i] == '!' && i+1 < len(path):
			i++
			part = append(part, path[i])
		case path[i] == '/':
			parts, part = append(parts, string(part)), part[:0]
		default:
			part = append(part, path[i])
		}
	}
	return append(parts, string(part))
}

// maxAttributes limits the number of attribute names in one request, because each name is looked up
// for every matching MBean.
const maxAttributes = 1000

// checkAttributes enforces maxAttributes and removes duplicate attribute names, which would produce
// duplicate keys in the response.
func (r *request) checkAttributes() error {
	if len(r.attributes) > maxAttributes {
		return fmt.Errorf("%d attributes in one request: at most %d are allowed", len(r.attributes), maxAttributes)
	}
	seen := map[string]bool{}
	r.attributes = slices.DeleteFunc(r.attributes, func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	})
	return nil
}

// parseBody parses a single request or a bulk request.
func parseBody(body []byte) (list []request, bulk bool, err error) {
	body = bytes.TrimSpace(body)
	if bytes.HasPrefix(body, []byte("[")) {
		var texts []json.RawMessage // count the requests first, because decoded requests take much more memory
		if bulk = true; json.Unmarshal(body, &texts) == nil && len(texts) > maxBulkRequests {
			return nil, bulk, fmt.Errorf("%d requests in one bulk request: at most %d are allowed", len(texts), maxBulkRequests)
		}
		err = json.Unmarshal(body, &list)
	} else {
		list = make([]request, 1)
		err = json.Unmarshal(body, &list[0])
	}
	if err != nil {
		return nil, bulk, verbatimError(fmt.Sprintf("Invalid JSON request: %v", err))
	}
	for i := range list {
		if err := list[i].normalize(); err != nil {
			return nil, bulk, err
		}
	}
	return list, bulk, nil
}

// normalize parses the fields that can have several JSON types.
func (r *request) normalize() error {
	r.Type = strings.ToLower(r.Type)
	if len(r.Attribute) > 0 && string(r.Attribute) != "null" {
		var one string
		switch {
		case json.Unmarshal(r.Attribute, &one) == nil:
			r.attributes = strings.Split(one, ",")
			r.single = len(r.attributes) == 1
		case json.Unmarshal(r.Attribute, &r.attributes) != nil:
			return errors.New("attribute must be a name or a list of names")
		case len(r.attributes) == 0:
			r.attributes = nil // an empty list selects all attributes
		}
		r.oneAttribute = len(r.attributes) == 1
	}
	switch p := r.Path.(type) {
	case nil:
	case string:
		if p != "" {
			r.path = split(strings.TrimPrefix(p, "/"))
		}
	case []any:
		for _, e := range p {
			r.path = append(r.path, fmt.Sprint(e))
		}
	default:
		return errors.New("path must be a slash-separated string or a list")
	}
	return r.checkAttributes()
}

// echo returns the request in the form that the response repeats.
func (r *request) echo() object {
	var o object
	if len(r.path) > 0 {
		o = append(o, field{"path", strings.Join(r.path, "/")})
	}
	if r.MBean != "" {
		text := r.MBean
		if n, err := parseName(text); err == nil {
			text = n.canonical()
		}
		o = append(o, field{"mbean", text})
	}
	switch {
	case r.single, r.oneAttribute:
		o = append(o, field{"attribute", r.attributes[0]})
	case r.attributes != nil:
		o = append(o, field{"attribute", r.attributes})
	}
	if r.Operation != "" {
		o = append(o, field{"operation", r.Operation})
	}
	if len(r.Arguments) > 0 {
		args := make([]any, len(r.Arguments))
		for i, raw := range r.Arguments {
			args[i] = decodeValue(raw)
		}
		o = append(o, field{"arguments", args})
	}
	if r.Type == "write" {
		o = append(o, field{"value", decodeValue(r.Value)})
	}
	return append(o, field{"type", r.Type})
}

// decodeValue decodes a JSON value from a request into the types that appendJSON accepts. It
// returns nil for invalid JSON.
func decodeValue(raw json.RawMessage) any {
	var v any
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return nil
	}
	return simplify(v)
}

func simplify(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64() // an out-of-range number becomes infinity
		return f
	case map[string]any:
		var o object
		for _, k := range sortedKeys(v) {
			o = append(o, field{k, simplify(v[k])})
		}
		return o
	case []any:
		for i := range v {
			v[i] = simplify(v[i])
		}
	}
	return v
}
