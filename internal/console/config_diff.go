package console

import (
	"fmt"
	"strings"
)

// A ConfigDiff lists the differences between a node's running configuration and its files.
type ConfigDiff struct {
	Node     string         `json:"node"`
	File     string         `json:"file,omitempty"`
	Changes  []ConfigChange `json:"changes"`
	Restart  bool           `json:"restart"`            // a change needs a restart, so a reload is refused
	Warnings []string       `json:"warnings,omitempty"` // new findings of the configuration check, such as ignored attributes
	Drops    []string       `json:"drops,omitempty"`    // pending messages that lower limits or changed routes would drop, so a reload must be forced

	Destinations []DestinationChanges `json:"destinations,omitempty"` // what the changes mean for each queue and topic
}

// DestinationChanges lists the effective settings and routes that change in the same way for some destinations.
type DestinationChanges struct {
	Names   []string       `json:"names"`   // such as queue://orders; a pattern also stands for destinations that do not exist yet
	Changes []ConfigChange `json:"changes"` // Setting is an attribute, or "route"
}

// A ConfigChange is one difference between two configurations. It contains no secret.
type ConfigChange struct {
	Action  string `json:"action"`            // added, removed or changed
	Element string `json:"element,omitempty"` // such as policyEntry queue="orders"; empty for a setting that exists once
	Setting string `json:"setting,omitempty"` // empty if the change adds or removes the element
	Old     string `json:"old,omitempty"`
	New     string `json:"new,omitempty"`
	Effect  string `json:"effect"`           // immediately, new consumers, new destinations or restart
	Reason  string `json:"reason,omitempty"` // why a setting that can usually be reloaded needs a restart
}

// String describes the change in one line, without its effect.
func (c ConfigChange) String() string {
	subject := strings.TrimSpace(c.Element + " " + c.Setting)
	switch {
	case c.Old == "" && c.New == "":
		return c.Action + " " + subject
	case c.Action != "changed":
		return fmt.Sprintf("%s %s: %s", c.Action, subject, c.Old+c.New)
	}
	orNone := func(text string) string {
		if text == "" {
			return "(none)"
		}
		return text
	}
	return fmt.Sprintf("changed %s: %s -> %s", subject, orNone(c.Old), orNone(c.New))
}

// A ConfigMismatch names the parts in which the running configuration of another node differs from
// that of this node.
type ConfigMismatch struct {
	Node  string   `json:"node"`
	Parts []string `json:"parts"`
}
