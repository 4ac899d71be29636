package api

import (
	"net/url"

	"github.com/quorate/quorate/internal/broker/master"
)

// A Filter selects messages by their content. A message must match all fields that are not empty. A request without
// a body has parameters with the same names.
type Filter struct {
	ID            string `json:"id,omitzero"` // the JMSMessageID
	CorrelationID string `json:"correlationId,omitzero"`
	Selector      string `json:"selector,omitzero"`
	Text          string `json:"text,omitzero"` // a part of the body
}

var (
	selectorParameter = parameter{"selector", "string", "Includes only messages that match this JMS selector."}
	filterParameters  = []parameter{
		{"id", "string", "Includes only messages with this JMSMessageID."},
		{"correlationId", "string", "Includes only messages with this JMSCorrelationID."},
		selectorParameter,
		{"text", "string", "Includes only messages whose body contains this text."},
	}
)

// Query returns the filter as the parameters of a request.
func (f Filter) Query() url.Values {
	return url.Values{"id": {f.ID}, "correlationId": {f.CorrelationID}, "selector": {f.Selector}, "text": {f.Text}}
}

// filter is the inverse of Filter.Query.
func (c *call) filter() master.Filter {
	return master.Filter{ID: c.FormValue("id"), CorrelationID: c.FormValue("correlationId"), Selector: c.FormValue("selector"), Text: c.FormValue("text")}
}
