package api

import (
	"fmt"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/protection"
)

// liftPath is answered by the elected node, even if that node serves no clients.
const liftPath = "/cluster/lift"

var onlyParameter = []parameter{{"only", "string", "`logins` or `permissions`. The default is both."}}

var liftRoutes = []route{
	{"POST", liftPath, "let nodes without logins or permissions serve clients", model.Admin, onlyParameter, nil, console.Status{},
		func(c *call) (any, error) { return c.lift(false) }},
	{"DELETE", liftPath, "require logins or permissions again", model.Admin, onlyParameter, nil, console.Status{},
		func(c *call) (any, error) { return c.lift(true) }},
}

func (c *call) lift(undo bool) (any, error) {
	kinds := protection.All()
	if query := c.URL.Query(); query.Has("only") {
		only := protection.Kind(query.Get("only"))
		if !kinds.Has(only) {
			return nil, fmt.Errorf("%w: only=%.100q must be logins or permissions", model.ErrBad, only)
		}
		kinds = protection.Set{only}
	}
	if err := c.s.Lift(c.Context(), kinds, undo); err != nil {
		return nil, err
	}
	return c.s.Status(), nil
}
