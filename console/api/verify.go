package api

import (
	"net/http"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
)

var verifyRoutes = []route{
	{"POST", "/cluster/verify", "check the files of all nodes, compare the replicas, and wait for the result", model.Admin, nil, nil, console.Verification{}, func(c *call) (any, error) {
		// A large store takes longer than the server's write timeout. All connections of a node support deadlines.
		response := http.NewResponseController(c.w)
		_ = response.SetWriteDeadline(time.Time{})
		result, err := c.s.Verify(c.Context())
		_ = response.SetWriteDeadline(time.Now().Add(writeIdleTimeout))
		return result, err
	}},
}
