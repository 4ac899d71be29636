package api

import "github.com/quorate/quorate/internal/console/model"

var historyParameters = []parameter{{"range", "string", "`10m`, `1h` or `24h`. The default is `10m`. A point without a measurement is `null`."}}

var historyRoutes = []route{
	{"GET", "/cluster/history", "show the time series of the whole cluster", model.Monitor, historyParameters, nil, model.History{}, func(c *call) (any, error) {
		return historyResult(c.s.ClusterHistory(c.FormValue("range")))
	}},
	{"GET", "/queues/{name}/history", "show the time series of a queue", model.Monitor, historyParameters, nil, model.History{}, func(c *call) (any, error) {
		return historyResult(c.s.QueueHistory(c.PathValue("name"), c.FormValue("range")))
	}},
}

// historyResult omits the history after an error, which would otherwise count as a partial success.
func historyResult(h model.History, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return h, nil
}
