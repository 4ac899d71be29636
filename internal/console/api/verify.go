package api

import (
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

var verifyRoutes = []route{
	{"POST", "/cluster/verify", "check the files of all nodes, compare the replicas, and wait for the result", model.Admin, nil, nil, console.Verification{}, func(c *call) (any, error) {
		defer c.suspendTimeout()()
		return c.s.Verify(c.Context())
	}},
}

// suspendTimeout lifts the server's write timeout for a request that reads the whole store, until resume is called.
func (c *call) suspendTimeout() (resume func()) {
	response := http.NewResponseController(c.w) // all connections of a node support deadlines
	_ = response.SetWriteDeadline(time.Time{})
	return func() { _ = response.SetWriteDeadline(time.Now().Add(writeIdleTimeout)) }
}
