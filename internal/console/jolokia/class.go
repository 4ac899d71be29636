package jolokia

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/console/model"
)

// A class is a type of MBean, with its attributes and operations.
type class struct {
	java       string
	attributes []attribute
	operations []operation
}

// An attribute is one value of an MBean.
type attribute struct {
	name        string
	kind        string // the Java type
	description string
	value       func(v *view, of any) (any, error)
}

// An operation is a method of an MBean. The function do receives arguments that are already
// converted to their declared types.
type operation struct {
	name        string
	args        []argument
	result      string
	description string
	do          func(v *view, of any, args []any) (any, error)
}

type argument struct{ name, kind string }

// Common Java type names.
const (
	kindText   = "java.lang.String"
	kindLong   = "long"
	kindInt    = "int"
	kindBool   = "boolean"
	kindDouble = "double"
	kindTexts  = "[Ljava.lang.String;"
	kindBytes  = "[B"
	kindName   = "javax.management.ObjectName"
	kindNames  = "[Ljavax.management.ObjectName;"
	kindMap    = "java.util.Map"
	kindRow    = "javax.management.openmbean.CompositeData"
	kindRows   = "[Ljavax.management.openmbean.CompositeData;"
	kindTable  = "javax.management.openmbean.TabularData"
	kindVoid   = "void"
)

// A bean is one MBean.
type bean struct {
	name    name
	class   *class
	subject any // the value that the attributes are read from
}

// load returns the value that the bean's attributes are read from. It loads lazy statistics on
// first use.
func (b *bean) load() any {
	if l, ok := b.subject.(*lazyStats); ok {
		return l.load()
	}
	return b.subject
}

// attrOf returns an attribute that is read from a bean's subject of type T and cannot fail.
func attrOf[T any](name, kind, description string, value func(T) any) attribute {
	return attribute{name, kind, description, func(_ *view, of any) (any, error) { return value(of.(T)), nil }}
}

// find returns the named attribute, or nil.
func (c *class) find(name string) *attribute {
	for i := range c.attributes {
		if c.attributes[i].name == name {
			return &c.attributes[i]
		}
	}
	return nil
}

// get reads one attribute of a bean.
func (a *responder) get(b *bean, name string) (any, error) {
	attr := b.class.find(name)
	if attr == nil {
		return nil, &javaError{"javax.management.AttributeNotFoundException", "No such attribute: " + name, http.StatusNotFound}
	}
	if rules := a.rulesFor(b); !rules.Allows("read", name) {
		return nil, forbiddenAttribute(b, "Reading", name)
	}
	return attr.value(&a.view, b.load())
}

// read handles a read request for one, several or all attributes. For a pattern, the result is
// grouped by MBean name.
func (a *responder) read(r *request) (any, error) {
	if err := a.s.May(model.Monitor, "read"); err != nil {
		return nil, err
	}
	n, err := parseBean(r.MBean)
	if err != nil {
		return nil, err
	}
	if p := a.policy; !p.AllowsCommand("read") && len(p.Allow) == 0 {
		return nil, forbidden("Command type read not allowed due to policy used")
	}
	if !n.pattern() {
		b := a.findBean(&n)
		switch {
		case b == nil:
			return nil, missingBean(a.formatName(&n))
		case r.attributes == nil && !a.readable(b, b.class.selectAttributes(nil)):
			return nil, forbiddenAttribute(b, "Reading", "*")
		case r.single:
			return a.get(b, r.attributes[0])
		}
		return a.readNamed(b, r.attributes, r.Config.text("ignoreErrors") == "true" || a.options.text("ignoreErrors") == "true")
	}
	return a.readAll(&n, r)
}

// readAll reads all beans that match a pattern. There may be 100,000 matches, so readAll encodes
// each bean as soon as it is read. That is not possible if the request has an inner path, a size
// limit or a depth limit.
func (a *responder) readAll(n *name, r *request) (any, error) {
	var all object
	var text rawJSON
	var of *class // the class whose attributes are in list
	var list []*attribute
	var values object
	encoder := responder{sorted: a.sorted} // without a client, because text must not overtake the response's beginning
	whole := a.maxDepth == 0 && a.maxSize == 0 && len(r.path) == 0
	for b := range a.matching(n) {
		if of != b.class {
			of, list = b.class, b.class.selectAttributes(r.attributes)
		}
		switch {
		case len(list) == 0, !a.readable(&b, list):
		case whole:
			if cap(text)-len(text) < 4<<10 { // grow in large steps, because append alone would copy a large response five times
				text = slices.Grow(text, len(text)+64<<10)
			}
			values = a.readLenient(values[:0], &b, list)
			text = append(appendString(append(text, ','), a.formatName(&b.name)), ':')
			text = encoder.appendObject(text, values, 0)
		default:
			all = append(all, field{a.formatName(&b.name), a.readLenient(nil, &b, list)})
		}
	}
	switch {
	case text != nil:
		text[0] = '{'
		return append(text, '}'), nil
	case all != nil:
		return all, nil
	}
	return nil, &javaError{"javax.management.InstanceNotFoundException", fmt.Sprintf("No MBean with pattern %s found for reading attributes", a.formatName(n)), http.StatusNotFound}
}

// selectAttributes returns those of the named attributes that the class has. If names is nil, it
// returns all attributes.
func (c *class) selectAttributes(names []string) (list []*attribute) {
	for i := range c.attributes {
		if names == nil {
			list = append(list, &c.attributes[i])
		}
	}
	for _, name := range names {
		if attr := c.find(name); attr != nil {
			list = append(list, attr)
		}
	}
	return list
}

// readLenient reads the attributes that the policy allows, and appends them to o. If reading an
// attribute fails, its value describes the error.
func (a *responder) readLenient(o object, b *bean, list []*attribute) object {
	of := b.load()
	o = slices.Grow(o, len(list))
	rules := a.rulesFor(b)
	for _, attr := range list {
		if a.policy != nil && !rules.Allows("read", attr.name) {
			continue
		}
		v, err := attr.value(&a.view, of)
		if err != nil {
			v = a.unreadable(err)
		}
		o = append(o, field{attr.name, v})
	}
	return o
}

// readNamed reads the named attributes of a bean, or all attributes if names is nil. Unless lenient
// is set, a named attribute that cannot be read fails the request.
func (a *responder) readNamed(b *bean, names []string, lenient bool) (any, error) {
	if names == nil {
		return a.readLenient(nil, b, b.class.selectAttributes(nil)), nil
	}
	o := make(object, 0, len(names))
	for _, name := range names {
		v, err := a.get(b, name)
		switch {
		case err != nil && !lenient:
			return nil, err
		case err != nil:
			v = a.unreadable(err)
		}
		o = append(o, field{name, v})
	}
	return o, nil
}

// singleStars collapses each run of * in a pattern, so that the cost of a match is bounded by the
// length of the name.
func singleStars(pattern string) string {
	return string(slices.CompactFunc([]byte(pattern), func(a, b byte) bool { return a == '*' && b == '*' }))
}

func parseBean(text string) (name, error) {
	n, err := parseName(text)
	if err != nil {
		return n, &javaError{"java.lang.IllegalArgumentException", "Invalid object name. " + err.Error(), http.StatusBadRequest}
	}
	n.domain = singleStars(n.domain)
	for i := range n.keys {
		n.keys[i].value = singleStars(n.keys[i].value)
	}
	return n, nil
}

// target returns the MBean that a write or exec request addresses. As in Java, a name with
// wildcards addresses no MBean, because the request would otherwise change an arbitrary one of the
// matching MBeans.
func (a *responder) target(r *request) (*bean, error) {
	n, err := parseBean(r.MBean)
	if err != nil {
		return nil, err
	}
	if !n.pattern() {
		if b := a.findBean(&n); b != nil {
			if b.class == &connectionClass && a.countBeans(&n) > 1 {
				return nil, fmt.Errorf("several connections have the MBean name %s: use the other connectionViewType, or /api/v1/connections", a.formatName(&n))
			}
			return b, nil
		}
	}
	return nil, missingBean(a.formatName(&n))
}

// write handles a write request, which always fails. Attributes can be set only in the
// configuration, so that they are the same on all nodes.
func (a *responder) write(r *request) (any, error) {
	b, err := a.target(r)
	if err != nil {
		return nil, err
	}
	if err := a.s.HasRole(model.Admin, "write"); err != nil {
		return nil, err
	}
	if rules := a.rulesFor(b); len(r.attributes) == 1 && !rules.Allows("write", r.attributes[0]) {
		return nil, forbiddenAttribute(b, "Writing", r.attributes[0])
	}
	if len(r.attributes) != 1 || b.class.find(r.attributes[0]) == nil {
		return nil, &javaError{"javax.management.AttributeNotFoundException", fmt.Sprintf("No such attribute: %s", strings.Join(r.attributes, ",")), http.StatusNotFound}
	}
	return nil, &javaError{"javax.management.AttributeNotFoundException", "No setter for attribute " + r.attributes[0] + ": change the setting in the configuration of all nodes", http.StatusNotFound}
}

// exec calls an operation.
func (a *responder) exec(r *request) (any, error) {
	b, err := a.target(r)
	if err != nil {
		return nil, err
	}
	op, err := b.class.operation(r.Operation, len(r.Arguments))
	names := []string{r.Operation}
	if err == nil {
		names = []string{op.name, op.signature()}
	}
	if rules := a.rulesFor(b); !rules.Allows("exec", names...) {
		return nil, forbidden("Operation %.200s forbidden for MBean %s", r.Operation, b.name.canonical())
	}
	if err != nil {
		return nil, err
	}
	args := make([]any, len(op.args))
	for i, raw := range r.Arguments {
		if args[i], err = convert(raw, op.args[i].kind); err != nil {
			return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("argument %d of %s (%s): %v", i+1, op.name, op.args[i].kind, err), http.StatusBadRequest}
		}
	}
	if err := cmp.Or(a.short, a.exchange.Reserve(budget.Browse, 0)); err != nil { // an operation may wait for long, so it keeps no turn
		return nil, err
	}
	a.recordOperation(r, b, names)
	v, err := op.do(&a.view, b.load(), args)
	a.refresh() // the remaining requests in the same bulk request must see the change
	return v, err
}

// signature returns the form that selects an overloaded operation: name(type,type).
func (o *operation) signature() string {
	kinds := make([]string, len(o.args))
	for i, arg := range o.args {
		kinds[i] = arg.kind
	}
	return o.name + "(" + strings.Join(kinds, ",") + ")"
}

// operation finds an operation by name or signature. Without a signature, the number of arguments
// selects the overload.
func (c *class) operation(requested string, args int) (*operation, error) {
	bare, _, signed := strings.Cut(strings.ReplaceAll(requested, " ", ""), "(")
	var named, fitting []*operation
	for i := range c.operations {
		o := &c.operations[i]
		switch {
		case o.name != bare:
			continue
		case signed && o.signature() != strings.ReplaceAll(requested, " ", ""):
			continue
		case len(o.args) == args:
			fitting = append(fitting, o)
		}
		named = append(named, o)
	}
	switch {
	case len(fitting) == 1:
		return fitting[0], nil
	case len(named) == 0:
		return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("No operation %s on MBean %s exists. Known signatures: %s", requested, c.java, signatures(c.operations)), http.StatusBadRequest}
	case len(fitting) > 1:
		return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("Operation %s is overloaded: use a signature", requested), http.StatusBadRequest}
	}
	return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("Invalid number of operation arguments. Operation %s requires %d parameters, not %d as given", named[0].signature(), len(named[0].args), args), http.StatusBadRequest}
}

func signatures(all []operation) string {
	list := make([]string, len(all))
	for i := range all {
		list[i] = all[i].signature()
	}
	return strings.Join(list, ", ")
}

// convert converts an argument to a Java type. A number may be given as a string, because all
// arguments in a URL are strings.
func convert(raw json.RawMessage, kind string) (any, error) {
	v := decodeValue(raw)
	if (v == nil || v == "[null]") && kind != kindInt && kind != kindLong {
		return nil, nil
	}
	if v == `""` {
		v = ""
	}
	text, isText := v.(string)
	switch kind {
	case kindText:
		if isText {
			return text, nil
		}
		return string(raw), nil
	case kindMap:
		if isText {
			v = decodeValue(json.RawMessage(text))
		}
		if o, ok := v.(object); ok {
			return o, nil
		}
		return nil, fmt.Errorf("expected an object, got %.100s", raw)
	case kindInt, kindLong:
		if isText {
			v = decodeValue(json.RawMessage(text))
		}
		if n, ok := v.(int64); ok {
			return n, nil
		}
		return nil, fmt.Errorf("expected an integer, got %.100s", raw)
	case kindBool:
		if isText {
			return strings.EqualFold(text, "true"), nil
		}
		return v == true, nil
	}
	return v, nil
}
