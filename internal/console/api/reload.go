package api

import (
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

var reloadRoutes = []route{
	{"GET", "/configuration/diff", "compare this node's configuration files with its running configuration", model.Admin, nil, nil, console.ConfigDiff{}, func(c *call) (any, error) { return c.s.DiffConfig() }},
	{"POST", "/configuration/reload", "reload this node's configuration", model.Admin, []parameter{{"force", "boolean", "If `true`, reloads even if pending messages are dropped."}}, nil, console.ConfigDiff{}, reload},
}

func reload(c *call) (any, error) {
	if c.forced() {
		return c.s.ForceReloadConfig()
	}
	return c.s.ReloadConfig()
}
