package console

import (
	"context"
	"net/url"

	"github.com/quorate/quorate/internal/message"
)

// An Explanation lists the settings that apply to a destination, and the configuration lines that
// set them. An empty From field means that the value is the default.
type Explanation struct {
	Destination string             `json:"destination"`
	File        string             `json:"file,omitempty"` // the configuration file that was loaded
	Policy      ExplainedEntry     `json:"policy"`
	Others      []ExplainedEntry   `json:"otherPolicies,omitempty"` // entries that also match but do not apply
	Redelivery  ExplainedEntry     `json:"redeliveryPolicy"`
	Settings    []ExplainedSetting `json:"settings"`
	Routing     []ExplainedWay     `json:"routing,omitempty"`
	Limits      []ExplainedSetting `json:"limits"` // limits shared by all destinations
}

// An ExplainedEntry identifies an entry of a policy map. The zero value means that no entry
// matches.
type ExplainedEntry struct {
	Pattern string `json:"pattern,omitempty"` // empty for the default entry
	From    string `json:"from,omitempty"`
}

// An ExplainedSetting is one setting with its effective value, its default and its source.
type ExplainedSetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Default string `json:"default"`
	From    string `json:"from,omitempty"`
}

// An ExplainedWay is a route that carries messages to or from another destination.
type ExplainedWay struct {
	Verb  string `json:"verb"`
	Other string `json:"other"`
	When  string `json:"when,omitempty"` // the condition; empty if the route always applies
	From  string `json:"from,omitempty"`
}

// Explain returns the settings and routes that apply to a destination.
func (c *Client) Explain(ctx context.Context, d message.Destination) (Explanation, error) {
	var x Explanation
	err := c.getReport(ctx, "/api/v1/explain", "?destination="+url.QueryEscape(d.String()), &x)
	return x, err
}

// SendWhenFull is the name of the ExplainedSetting that says what happens to a send at a limit. The name is part of the
// JSON output, so it cannot change. The command and the console show a clearer label.
const SendWhenFull = "a sender to what is full"
