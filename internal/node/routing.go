package node

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/message/selector"
)

// virtual translates the configured virtual destinations. It also validates their selectors,
// because package config cannot parse selectors.
func virtual(cfg *config.Config) (policy.Virtual, error) {
	v, src := &cfg.Messaging.Virtual, sourceOf(cfg)
	out := policy.Virtual{Topics: []policy.VirtualTopic{}, PathSeparators: cfg.Messaging.PathSeparators} // an empty list, because nil selects the default
	out.ConsumerDemand, out.QueueDemand = v.ConsumerDemand, v.QueueDemand
	at := func(line int) string {
		if line == 0 {
			return "" // a default, which has no line
		}
		return src.line(line)
	}
	for _, t := range v.Topics {
		out.Topics = append(out.Topics, policy.VirtualTopic{Name: t.Name, Prefix: t.Prefix, Postfix: t.Postfix,
			SelectorAware: t.SelectorAware, Local: t.Local, Original: t.Original, Said: at(t.Line), Stage: t.Stage})
	}
	var errs []error
	for _, c := range v.Composites {
		b := policy.Composite{Destination: destination(config.Destination{Kind: c.Kind, Name: c.Name}),
			ForwardOnly: c.ForwardOnly, Unmatched: c.Unmatched, Said: at(c.Line), Stage: c.Stage}
		for _, f := range c.Forward {
			if _, err := selector.Parse(f.Selector); err != nil {
				errs = append(errs, fmt.Errorf("%s: refused: <filteredDestination %s=%q>: %w", src.line(f.Line), f.Kind, f.Name, err))
			}
			b.Forward = append(b.Forward, policy.Forward{Destination: destination(f.Destination), Selector: f.Selector})
		}
		out.Composites = append(out.Composites, b)
	}
	for _, m := range v.EarlierMirrors {
		out.EarlierMirrors = append(out.EarlierMirrors, policy.Mirror{Prefix: m.Prefix, Postfix: m.Postfix, Said: at(m.Line), Stage: m.Stage})
	}
	if m := v.Mirror; m != nil {
		out.Mirror = &policy.Mirror{Prefix: m.Prefix, Postfix: m.Postfix, Said: at(m.Line), Stage: m.Stage}
	}
	return out, errors.Join(errs...)
}
