package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A startRecord describes the effective settings of a start, without secrets.
type startRecord struct {
	File        string
	Data, Store string // directories; Data differs in a copy of the record
	Bind        string // the replication address of a cluster member
	StopTimeout time.Duration
	Levels      map[string]int64 // see safeguards
}

func recordPath(cfg *config.Config) string { return filepath.Join(cfg.DataDir, "last-start") }

// lastStart returns the zero record if the data directory has no readable one.
func lastStart(cfg *config.Config) (r startRecord) {
	if raw, err := os.ReadFile(recordPath(cfg)); err != nil || json.Unmarshal(raw, &r) != nil {
		return startRecord{}
	}
	return r
}

func writeRecord(cfg *config.Config) error {
	r := startRecord{File: cfg.File, Data: cfg.DataDir, Store: cfg.Store.Dir, StopTimeout: cfg.StopTimeout, Levels: safeguards(cfg)}
	if cfg.Store.Election != config.Alone {
		r.Bind = cfg.Store.Bind
	}
	text, _ := json.Marshal(r) // strings and numbers always encode
	return replaceRecord(recordPath(cfg), string(text))
}

// lostSinceLastStart lists the safeguards and the store that the node had at its last start and lacks with cfg.
// A start only warns of them, because the change may be intended, and a refusal would keep the node down.
func lostSinceLastStart(cfg *config.Config) string {
	last := lastStart(cfg)
	lost := weakened(last.Levels, safeguards(cfg))
	if last.Data == cfg.DataDir && exists(filepath.Join(last.Store, disk.LogDir)) && !isSameFile(last.Store, cfg.Store.Dir) {
		lost = append(lost, "the store in "+last.Store)
	}
	return printable(strings.Join(lost, ", "))
}

// checkFileKept returns an error if a node that had logins would start without them and without any file.
func checkFileKept(cfg *config.Config) error {
	if last := lastStart(cfg); cfg.File == "" && last.File != "" && safeguards(cfg)[logins] < last.Levels[logins] {
		return fmt.Errorf("the node last ran with the logins of %[1]s: add --config %[1]s. To run without them, delete %[2]s", printable(last.File), recordPath(cfg))
	}
	return nil
}

// logins is the name of a safeguard.
const logins = "the logins"

// safeguards rates the settings of cfg that a node must not lose by accident. A higher level is safer.
func safeguards(cfg *config.Config) map[string]int64 {
	count := func(facts ...bool) int64 {
		return int64(len(slices.DeleteFunc(facts, func(f bool) bool { return !f })))
	}
	a, s, web := cfg.Access, cfg.Store, cfg.Console
	all := map[string]int64{
		logins:            count(a != nil, a != nil && !a.Open()),
		"the permissions": count(a != nil && a.Permissions != nil),
		"TLS":             count(cfg.SSL != nil), // without the file, the connectors have other names
		"store.election":  count(s.Election != config.Alone, s.Election == config.Peers || cfg.Report().From("store.zkAddress") != ""),
		"usage.binTime":   int64(cfg.Usage.BinTime),
		"usage.binLimit":  cmp.Or(cfg.Usage.BinLimit, cfg.Usage.Store/10),
	}
	for _, t := range cfg.Transports {
		all["TLS for "+t.Name] = count(t.TLS != nil, t.TLS != nil && t.TLS.Need)
	}
	if len(web.Ports) > 0 {
		all["the console's restrictions"] = count(web.Users != nil || a != nil, web.Ports[0].TLS != nil,
			web.Policy != nil, web.Policy != nil && web.Policy.Jolokia != nil)
	}
	if s.Election != config.Alone {
		all["TLS for replication"] = count(s.TLS, s.TLS && !s.PlainLinks)
	}
	if s.Election == config.ZooKeeper {
		all["TLS for ZooKeeper"] = count(s.ZK.Secure)
	}
	return all
}

// weakened returns the safeguards that apply to both configurations, and whose level has fallen.
func weakened(before, after map[string]int64) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(name string) bool { return after[name] >= before[name] })
}
