package jolokia

import (
	"fmt"
	"net/http"

	"github.com/quorate/quorate/internal/console/model"
)

// protocol is the supported version of the Jolokia protocol.
const protocol = "7.2"

func (a *responder) version() any {
	return object{
		{"agent", "1.3.5"}, {"protocol", protocol},
		{"info", object{{"product", "activemq"}, {"vendor", "Quorate"}, {"version", a.st.Version}}},
		{"config", object{{"agentId", a.st.Broker}, {"agentType", "servlet"}, {"maxDepth", "0"}, {"maxCollectionSize", "0"}}},
	}
}

// list handles a list request. The result is a tree of domains, MBean keys, and attributes and
// operations. The request's path selects a subtree and maxDepth truncates it, which keeps the
// response small if there are many MBeans.
func (a *responder) list(r *request) (any, error) {
	if err := a.s.May(model.Monitor, "list"); err != nil {
		return nil, err
	}
	path := r.path
	if err := a.checkModified(r, len(path) < 2 && a.maxDepth != 1); err != nil {
		return nil, err
	}
	if pattern, cached := a.listPattern(path); cached {
		return a.listCached(&pattern), nil
	}
	depth := a.maxDepth - len(path)
	if a.maxDepth == 0 {
		depth = 10
	}
	if a.listCache && len(path) > 1 {
		if n, err := parseBean(path[0] + ":" + path[1]); err == nil && a.findBean(&n) == nil {
			return nil, missingBean(a.formatName(&n))
		}
	}
	domains := object{}
	for _, d := range []string{domain, "java.lang"} {
		if len(path) > 0 && path[0] != d {
			continue
		}
		if depth <= 1 && len(path) == 0 {
			domains = append(domains, field{d, "1"})
			continue
		}
		all := name{domain: d, open: true}
		if len(path) < 2 && depth > 2-len(path) {
			domains = append(domains, field{d, a.describeAll(&all)})
			continue
		}
		beans := object{}
		if len(path) > 1 {
			n, err := parseBean(d + ":" + path[1])
			if err != nil {
				return nil, err
			}
			all = n
		}
		for b := range a.matching(&all) {
			own := a.formatName(&b.name)[len(d)+1:]
			if depth <= 2-len(path) {
				beans = append(beans, field{own, "1"})
			} else {
				beans = append(beans, field{own, b.class.describe(true)})
			}
		}
		domains = append(domains, field{d, beans})
	}
	return intoList(domains, path)
}

// describeAll streams the descriptions of all beans of a domain. A description takes about 10 KB,
// and there may be 100,000 beans.
func (a *responder) describeAll(all *name) streamedJSON {
	return func(b []byte) []byte {
		texts, between := map[*class][]byte{}, byte('{')
		for bean := range a.matching(all) {
			if a.ctx.Err() != nil {
				break // the client has disconnected
			}
			text := texts[bean.class]
			if text == nil {
				text = a.appendJSON(nil, bean.class.describe(false), 0)
				texts[bean.class] = text
			}
			b = append(appendString(append(b, between), a.formatName(&bean.name)[len(all.domain)+1:]), ':')
			b, between = a.flushIfLarge(append(b, text...)), ','
		}
		if between == '{' {
			b = append(b, between)
		}
		return append(b, '}')
	}
}

// intoList follows the path of a list request. The path may give an MBean's keys in any order.
func intoList(domains object, path []string) (any, error) {
	var v any = domains
	for i, p := range path {
		o, _ := v.(object)
		next, found := o.get(p)
		if i == 1 && len(o) == 1 {
			next, found = o[0].value, true
		}
		if !found {
			return nil, &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf("Path element %q not found in the list of MBeans", p), http.StatusNotFound}
		}
		v = next
	}
	return v, nil
}

// describe returns the attributes and operations of a class. If whole is set, the result also
// has the JMX open types.
func (c *class) describe(whole bool) object {
	attributes, operations := object{}, object{}
	for _, attr := range c.attributes {
		one := object{{"rw", false}, {"r", true}, {"w", false}, {"type", attr.kind}, {"desc", attr.description}}
		if whole {
			one = withOpenType(one, "openType", attr.name)
		}
		attributes = append(attributes, field{attr.name, one})
	}
	for i := range c.operations {
		o := &c.operations[i]
		args := make([]any, len(o.args))
		for k, arg := range o.args {
			args[k] = object{{"name", arg.name}, {"type", arg.kind}, {"desc", arg.name}}
		}
		one := object{{"args", args}, {"ret", o.result}, {"desc", o.description}}
		if whole {
			one = withOpenType(one, "openRet", o.name)
		}
		exists := false
		for k := range operations {
			if operations[k].name != o.name {
				continue
			}
			exists = true
			if several, ok := operations[k].value.([]any); ok { // Jolokia describes an overloaded operation as a list
				operations[k].value = append(several, one)
			} else {
				operations[k].value = []any{operations[k].value, one}
			}
		}
		if !exists {
			operations = append(operations, field{o.name, one})
		}
	}
	d := object{{"class", c.java}, {"desc", c.java}, {"attr", attributes}}
	if all := platformInterfaces[c]; all != nil {
		d = append(d, field{"interfaces", all})
	}
	if len(operations) > 0 {
		d = append(d, field{"op", operations})
	}
	return d
}
