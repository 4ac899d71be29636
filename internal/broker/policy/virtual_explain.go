package policy

import (
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A Way describes one route by which the configuration of virtual destinations forwards or copies
// messages from or to a destination.
type Way struct {
	Verb  string // one of "copied to", "forwarded to", "gets copies from", "gets what is sent to" and "keeps"
	Other string // the other destination or pattern; if Verb is "keeps", either "nothing" or "what no filter takes"
	When  string // the condition for the messages; empty: all
	From  string // location in the configuration; empty for the default
}

// Explain returns the routes from and to d.
func (v *Virtual) Explain(d message.Destination) []Way {
	if d.Kind.IsTemp() {
		return nil
	}
	return append(v.from(d), v.to(d)...)
}

// from returns the routes that start at d.
func (v *Virtual) from(d message.Destination) (routes []Way) {
	for _, stage := range v.Stages() {
		var limit Way // what d keeps, unless a rule keeps everything
		keepsAll := false
		for _, c := range v.Composites {
			if c.Stage != stage || !c.Covers(d) {
				continue
			}
			for _, f := range c.Forward {
				routes = append(routes, Way{Verb: "forwarded to", Other: f.Destination.String(), When: f.Selector, From: c.Said})
			}
			switch {
			case c.Unmatched:
				limit = Way{Verb: "keeps", Other: "what no filter takes", From: c.Said}
			case !c.ForwardOnly:
				keepsAll = true
			case limit == Way{}:
				limit = Way{Verb: "keeps", Other: "nothing", From: c.Said}
			}
		}
		for _, m := range v.Mirrors() {
			if m.Covers(d) && m.Stage == stage {
				routes = append(routes, Way{Verb: "copied to", Other: m.Topic(d).String(), From: m.Said})
			}
		}
		for _, t := range v.Topics {
			if t.Stage != stage || !t.Covers(d) {
				continue
			}
			w := Way{Verb: "copied to", Other: message.Destination{Kind: message.Queue, Name: t.Prefix + d.Name + t.Postfix}.String(), From: t.Said}
			if t.SelectorAware {
				w.When = "a consumer of the queue selects it"
			}
			routes, keepsAll = append(routes, w), true
		}
		if !keepsAll && limit != (Way{}) {
			if routes = append(routes, limit); limit.Other == "nothing" {
				break
			}
		}
	}
	return routes
}

// to returns the routes that end at d.
func (v *Virtual) to(d message.Destination) []Way {
	var routes []Way
	for _, c := range v.Composites {
		for _, f := range c.Forward {
			if f.Destination == d {
				routes = append(routes, Way{Verb: "gets what is sent to", Other: c.Destination.String(), When: f.Selector, From: c.Said})
			}
		}
	}
	if d.Kind == message.Topic {
		for _, m := range v.Mirrors() {
			if queue, ok := trimAffixes(d.Name, m.Prefix, m.Postfix); ok {
				routes = append(routes, Way{Verb: "gets copies from", Other: message.Destination{Kind: message.Queue, Name: queue}.String(), From: m.Said})
			}
		}
		return routes
	}
	for _, t := range v.Topics {
		consumer, rest, ok := wildcard.CutElements(d.Name, strings.Count(t.Prefix, "."))
		if !ok || !wildcard.Match(strings.TrimSuffix(t.Prefix, "."), consumer) {
			continue
		}
		if topic, ok := trimAffixes(rest, "", t.Postfix); ok && wildcard.Reaches(t.Name, topic) {
			w := Way{Verb: "gets copies from", Other: message.Destination{Kind: message.Topic, Name: topic}.String(), From: t.Said}
			if t.SelectorAware {
				w.When = "a consumer of the queue selects it"
			}
			routes = append(routes, w)
		}
	}
	return routes
}

// trimAffixes removes a prefix and a postfix from name. It reports false if one is missing or
// nothing remains.
func trimAffixes(name, prefix, postfix string) (string, bool) {
	name, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return "", false
	}
	name, ok = strings.CutSuffix(name, postfix)
	return name, ok && name != ""
}
