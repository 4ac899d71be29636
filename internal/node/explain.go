package node

import (
	"strconv"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
)

// Explain returns the policies, limits and routes that cfg applies to d. It does not need a running
// node. The report must be the one that was loaded with cfg.
func Explain(cfg *config.Config, report *config.Report, d message.Destination) (console.Explanation, error) {
	c, err := Messaging(cfg)
	if err != nil {
		return console.Explanation{}, err
	}
	return explain(cfg, report, &c, d), nil
}

// Explain returns the policies, limits and routes that apply to d on this node.
func (n *Node) Explain(d message.Destination) console.Explanation {
	r := n.running.Load()
	x := explain(r.cfg, r.report, &r.messaging, d)
	x.File = n.cfg.File // the caller may have a different working directory
	return x
}

func explain(cfg *config.Config, report *config.Report, c *master.Config, d message.Destination) console.Explanation {
	p := c.Policies.Explain(d)
	x := console.Explanation{
		Destination: d.String(), File: report.File,
		Policy:     console.ExplainedEntry{Pattern: p.Entry.Pattern, From: p.Entry.At},
		Redelivery: console.ExplainedEntry{Pattern: p.Redelivery.Pattern, From: p.Redelivery.At},
		Settings:   explainSettings(&p),
		Limits:     sharedLimits(cfg, report, c.Limits),
	}
	for _, o := range p.Others {
		x.Others = append(x.Others, console.ExplainedEntry{Pattern: o.Pattern, From: o.At})
	}
	for _, w := range c.Virtual.Explain(d) {
		x.Routing = append(x.Routing, console.ExplainedWay{Verb: w.Verb, Other: w.Other, When: w.When, From: w.From})
	}
	return x
}

// explainSettings returns the settings of a policy in the notation of the configuration file.
func explainSettings(p *policy.Explanation) (settings []console.ExplainedSetting) {
	sizes := map[string]bool{}
	for _, k := range config.Keys() {
		sizes[k.Name] = k.Type == "size"
	}
	for _, v := range p.Settings {
		s := console.ExplainedSetting{Name: v.Name, Value: v.Value, Default: v.Default, From: v.From}
		if sizes["policy."+v.Name] {
			s.Value, s.Default = asSize(s.Value), asSize(s.Default)
		}
		if v.Name == "enableAudit" && p.Entry.At != "" { // as in ActiveMQ, any entry turns it on
			s.Default = "true"
		}
		settings = append(settings, s)
	}
	return settings
}

// sharedLimits returns the limits that all destinations share.
func sharedLimits(cfg *config.Config, report *config.Report, l master.Limits) []console.ExplainedSetting {
	const defaultWait = "blocks until there is space"
	wait := defaultWait
	if l.SendTimeout < 0 {
		wait = "fails immediately"
	} else if l.SendTimeout > 0 {
		wait = "blocks for " + l.SendTimeout.String()
	}
	defaults := map[string]string{}
	for _, k := range config.Keys() {
		defaults[k.Name] = k.Default
	}
	u := cfg.Usage
	return []console.ExplainedSetting{
		{Name: "memoryUsage", Value: config.FormatBytes(u.Memory), Default: defaults["usage.memory"], From: report.From("usage.memoryPercent", "usage.memory")},
		{Name: "storeUsage", Value: config.FormatBytes(u.Store), Default: defaults["usage.store"], From: report.From("usage.storePercent", "usage.store")},
		{Name: "tempUsage", Value: config.FormatBytes(u.Temp), Default: defaults["usage.temp"], From: report.From("usage.tempPercent", "usage.temp")},
		{Name: console.SendWhenFull, Value: wait, Default: defaultWait,
			From: report.From("usage.sendFailIfNoSpace", "usage.sendFailIfNoSpaceAfterTimeout")},
	}
}

// asSize formats a number of bytes in the size notation of the configuration file.
func asSize(bytes string) string {
	n, err := strconv.ParseInt(bytes, 10, 64)
	if err != nil {
		return bytes
	}
	return config.FormatBytes(n)
}
