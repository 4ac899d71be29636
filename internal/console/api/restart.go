package api

import "github.com/quorate/quorate/internal/console/model"

var restartParameters = []parameter{{"force", "boolean", "If `true`, accepts that the restart drops messages or pauses the service."}}

var restartRoutes = []route{
	{"GET", "/cluster/restart/check", "check that this node can restart with its present program and files", model.Admin, restartParameters, nil, nil, func(c *call) (any, error) {
		return nil, c.s.CheckRestart(c.Context(), c.forced())
	}},
	{"POST", "/cluster/restart", "make the same check, and then begin to restart this node", model.Admin, restartParameters, nil, nil, func(c *call) (any, error) {
		return nil, c.s.Restart(c.Context(), c.forced())
	}},
}
