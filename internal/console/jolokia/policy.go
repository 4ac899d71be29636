package jolokia

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// forbidden returns the error for a request that jolokia-access.xml does not allow.
func forbidden(format string, args ...any) error {
	return fmt.Errorf("%w: %s (jolokia-access.xml)", model.ErrForbidden, fmt.Sprintf(format, args...))
}

// checkTransport applies the parts of the policy that concern the whole HTTP request. The <remote>
// section is applied by package web instead, because only that package knows the client addresses
// behind a proxy.
func checkTransport(policy *webaccess.Jolokia, r *http.Request, secure bool) error {
	origin := cmp.Or(r.Header.Get("Origin"), r.Referer())
	switch {
	case !policy.AllowsMethod(r.Method):
		return forbidden("HTTP method %s is not allowed", r.Method)
	case !policy.AllowsOrigin(origin, secure):
		return forbidden("Origin %.200s is not allowed to call this agent; strict-checking needs a header such as Origin: http://%s", cmp.Or(origin, "null"), r.Host)
	}
	return nil
}

// rulesFor returns the part of the policy that concerns an MBean.
func (a *responder) rulesFor(b *bean) webaccess.MBeanPolicy {
	if a.policy == nil {
		return webaccess.MBeanPolicy{}
	}
	return a.policy.For(a.nameInPolicy(b))
}

func (a *responder) nameInPolicy(b *bean) webaccess.MBean {
	m := webaccess.MBean{Domain: b.name.domain, Keys: make([]webaccess.Key, len(b.name.keys))}
	for i, p := range b.name.keys {
		m.Keys[i] = webaccess.Key{Name: p.key, Value: p.value}
		if d, renamed := a.lists.byUniqueName[p.value]; renamed { // the policy uses ActiveMQ's name, without the checksum
			m.Keys[i].Value = encode(d.Name)
		}
		if p.key == "connectorName" && b.class == &connectionClass && len(a.st.Connectors) > 1 { // connectorOf only guesses
			m.Keys[i].Value = webaccess.AnyValue
		}
	}
	return m
}

// recordOperation completes the webaccess.Request, which the operation stores if it schedules a message.
func (a *responder) recordOperation(r *request, b *bean, names []string) {
	sent := webaccess.RequestOf(a.ctx)
	sent.MBean, sent.Operation = a.nameInPolicy(b), names
	if r.fromPath { // the arguments may contain a password
		sent.Path = (&url.URL{Path: prefix + "/exec/" + r.MBean + "/" + r.Operation + "/"}).EscapedPath()
	}
}

// Commands returns the types of the Jolokia requests in r, as the handler will parse them. The type of an invalid
// request is empty. The body of r remains readable.
func Commands(r *http.Request) (types []string) {
	var read bytes.Buffer
	list, _, err := receive(r, model.LimitJSON(nil, http.MaxBytesReader(nil, io.NopCloser(io.TeeReader(r.Body, &read)), maxBody)))
	if read.Len() > 0 {
		r.Body = io.NopCloser(io.MultiReader(&read, r.Body))
	}
	if err != nil {
		return []string{""}
	}
	for i := range list {
		types = append(types, list[i].Type)
	}
	return types
}

func forbiddenAttribute(b *bean, action, attribute string) error {
	return forbidden("%s attribute %s is forbidden for MBean %s", action, attribute, b.name.canonical())
}

// readable reports whether the policy allows reading at least one of the attributes.
func (a *responder) readable(b *bean, list []*attribute) bool {
	if a.policy == nil {
		return true
	}
	rules := a.rulesFor(b)
	return slices.ContainsFunc(list, func(attr *attribute) bool { return rules.Allows("read", attr.name) })
}
