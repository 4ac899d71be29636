package api

import (
	"time"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// A Configuration is a node's running configuration, with the result of `config check`. It contains
// no secrets.
type Configuration struct {
	File     string          `json:"file,omitempty"`
	Summary  []string        `json:"summary"`
	Settings []ConfigSetting `json:"settings"` // the keys that exist once per node
	Findings []ConfigFinding `json:"findings"` // every element, attribute, flag and variable
	Files    []ConfigFile    `json:"files"`    // the files in the configuration directory
}

// A ConfigSetting is the value of a configuration key. See config.EffectiveSetting.
type ConfigSetting struct {
	Name    string `json:"name"`
	Value   string `json:"value,omitempty"`
	Default string `json:"default"`
	From    string `json:"from,omitempty"`
	Note    string `json:"note,omitempty"`

	Lowered int64 `json:"loweredToBytes,omitempty"` // the limit in effect, if the disks have less space
}

// A ConfigFinding is one line of the output of `config check`.
type ConfigFinding struct {
	At      string `json:"at,omitempty"` // FILE:LINE; empty for a flag or a variable
	Setting string `json:"setting"`
	Verdict string `json:"verdict"` // honoured, mapped, ignored, warning or refused
	Warning bool   `json:"warning,omitempty"`
	Reason  string `json:"reason,omitempty"`
}

// A ConfigFile is a file in the configuration directory.
type ConfigFile struct {
	Name   string `json:"name"`
	Read   bool   `json:"read"`
	Reason string `json:"reason,omitempty"` // why the node does not read the file
}

// Backups describes the cluster's latest backup, and the backups and standby sites that read from one node.
type Backups struct {
	Node string    `json:"node"`
	Now  time.Time `json:"now"` // the node's clock, for comparison with each reader's last contact
	backup.Activity
}

// MemberBackups has the Backups of each member. Only the node that a backup or a standby site reads from knows its progress.
type MemberBackups struct {
	Answers []Backups `json:"answers"`
	Silent  []string  `json:"silent"` // the members without an answer
}

// nodeRoutes describe the node that receives the request.
var nodeRoutes = []route{
	{"GET", "/bridges", "list the network bridges with their backlogs", model.Monitor, nil, nil, model.BridgeReport{}, func(c *call) (any, error) { return result(c.s.Bridges()) }},
	{"GET", "/configuration", "show the running configuration and the result of its check, without secrets", model.Admin, nil, nil, Configuration{}, configuration},
	{"GET", "/inspection", "show the facts about this node that `quorate doctor` judges", model.Admin, nil, nil, console.Inspection{}, func(c *call) (any, error) { return result(c.s.Inspect()) }},
	{"GET", "/backups", "show the cluster's latest backup, and the backups and standby sites that read this node's log", model.Monitor, nil, nil, Backups{}, func(c *call) (any, error) { return result(c.ownBackups()) }},
	{"GET", "/backups/members", "show the result of `GET /backups` for each member", model.Monitor, nil, nil, MemberBackups{}, memberBackups},
	{"PUT", "/backups/latest", "record that a backup of this node is complete", model.Admin, nil, backup.Receipt{}, nil, func(c *call) (any, error) {
		var r backup.Receipt
		if err := c.read(&r); err != nil {
			return nil, err
		}
		return nil, c.s.RecordBackup(c.Context(), r)
	}},
}

// result drops the value after an error, so that the error is not treated as a partial success.
func result[T any](v T, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (c *call) ownBackups() (Backups, error) {
	a, err := c.s.Backups()
	return Backups{c.s.Status().Node, c.s.Now(), a}, err
}

func memberBackups(c *call) (any, error) {
	question := func(string) model.Question { return model.Question{Path: prefix + "/backups"} }
	own := func(string) (Backups, error) { return c.ownBackups() }
	all := MemberBackups{Answers: []Backups{}, Silent: []string{}}
	for _, a := range model.AskEach(c.Context(), c.s.Model, c.s.MemberNames(), question, own) {
		if a.Err == nil {
			all.Answers = append(all.Answers, a.Value)
		} else {
			all.Silent = append(all.Silent, a.Member)
		}
	}
	return all, nil
}

func configuration(c *call) (any, error) {
	cfg, report, err := c.s.Configuration()
	if err != nil {
		return nil, err
	}
	inEffect, lowered := *cfg, map[string]int64{}
	if l, ok := c.s.Node.(model.Limiter); ok {
		store, temp := l.UsableLimits()
		if store < cfg.Usage.Store {
			inEffect.Usage.Store, lowered["usage.store"] = store, store
		}
		if temp < cfg.Usage.Temp {
			inEffect.Usage.Temp, lowered["usage.temp"] = temp, temp
		}
	}
	out := Configuration{File: cfg.File, Summary: append(inEffect.Summary(), cfg.Store.Guarantee()), Findings: []ConfigFinding{}, Files: []ConfigFile{}}
	for _, s := range report.Effective() {
		out.Settings = append(out.Settings, ConfigSetting{s.Name, s.Value, s.Default, s.From, s.Note, lowered[s.Name]})
	}
	for _, f := range report.Findings {
		out.Findings = append(out.Findings, FindingOf(report, f))
	}
	for _, f := range report.ConfFiles() {
		out.Files = append(out.Files, ConfigFile(f))
	}
	return out, nil
}

// FindingOf converts a finding of report.
func FindingOf(report *config.Report, f config.Finding) ConfigFinding {
	out := ConfigFinding{Setting: f.What, Verdict: f.Label(), Warning: f.Warning, Reason: f.Reason}
	if f.Line > 0 {
		out.At = report.At(f.Line)
	}
	return out
}
