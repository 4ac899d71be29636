package config

import (
	"cmp"
	"slices"
	"time"
)

const pathReload = pathPlugins + "/runtimeConfigurationPlugin"

var reloadKeys = []Key{
	{Name: "broker.checkPeriod", XML: []string{pathReload + "@checkPeriod"},
		Type: "duration", Default: "0", set: minusOneAsZero(duration(func(t *target) *time.Duration { return &t.cfg.CheckPeriod }, 0, maxPolicyDuration)),
		Doc: "Interval at which the node checks its configuration files, and [reloads](../reloading.md) them if they have changed. With 0, the node reloads only on request."},
}

// Report returns the report that Load returned with c. It is empty if c is not from Load.
func (c *Config) Report() *Report { return cmp.Or(c.report, &Report{}) }

// Files returns the paths of the files that the configuration was read from.
func (r *Report) Files() []string {
	files := slices.DeleteFunc(slices.Clone(r.read), func(path string) bool { return path == "" })
	slices.Sort(files)
	return slices.Compact(files)
}

// written holds inputs that a Config has only in a form that cannot be compared between two loads.
type written struct {
	percents   percents // the limits that are a share of this machine's memory or disk
	heap       int64    // -Xmx
	addresses  []string // the address sets of jetty.xml
	plaintexts []string // the decrypted values, which are never shown
}
