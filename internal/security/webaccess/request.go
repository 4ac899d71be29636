package webaccess

import (
	"context"
	"encoding/json"
)

// A Request holds what the restrictions need to know about a request that sends a message. A scheduled message
// stores it, so that the request can be judged again before each delivery. It contains no argument and no credential.
type Request struct {
	Method string `json:"method"`
	Path   string `json:"path"` // escaped as in a URL

	Destination string   `json:"destination,omitempty"` // for /api/message: the name, with dots as separators
	MBean       MBean    `json:"mbean,omitzero"`        // for Jolokia
	Operation   []string `json:"operation,omitempty"`   // for Jolokia: the name and the signature

	Recheck func() error `json:"-"` // see Lapsed; may be nil
}

// Lapsed returns an error if the sender may no longer make the request. A handler calls it after it has waited.
func (r *Request) Lapsed() error {
	if r.Recheck == nil {
		return nil
	}
	return r.Recheck()
}

type requestKey struct{}

// Into returns a context that carries r. The request's handler completes r.
func (r *Request) Into(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the Request that Into has stored, or an empty one.
func RequestOf(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return new(Request)
}

// String returns the stored form, which is JSON.
func (r *Request) String() string {
	text, _ := json.Marshal(r) // strings and booleans always encode
	return string(text)
}
